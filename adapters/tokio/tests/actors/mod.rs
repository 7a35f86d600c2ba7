//! Actors on real sockets and files. The test binary names the runtime: `Tested`, and its `spawn_actor`.

#[path = "../../docs/hits.rs"]
#[allow(unreachable_pub, reason = "it is written as a library")]
mod hits;
mod scripted;

use std::io::ErrorKind;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Instant;
use std::{fs, thread};

use futures_lite::future::poll_once;
use tempfile::TempDir;
use tidings_core::Config;
use tidings_core::log::{self, Entry};
use tidings_test_support::loopback;
use tidings_test_support::wait::TIMEOUT;
use tidings_tokio::{ActorHandle, Error, Options, SpawnError, mpsc};

use self::hits::Hits;
use self::scripted::{Scripted, eval, step};
use crate::hosted::Host as _;
use crate::{Tested, spawn_actor};

fn config() -> Config {
    Config::local("a", "127.0.0.1:0".parse().unwrap())
}

fn stored_in(path: &Path) -> Options {
    let mut options = Options::default();
    options.actor_storage = Some(path.to_owned());
    options
}

fn new_file() -> (TempDir, PathBuf) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("actor.log");
    (dir, path)
}

fn open(path: &Path) -> Result<ActorHandle<Scripted>, SpawnError> {
    spawn_actor(config(), stored_in(path), Scripted::default())
}

fn refusal(path: &Path) -> (ErrorKind, String) {
    let error = open(path).unwrap_err();
    let text = error.to_string();
    assert!(text.contains(path.to_str().unwrap()), "{text}");
    let SpawnError::Storage { error, .. } = error else { panic!("{text}") };
    (error.kind(), text)
}

fn put(actor: &ActorHandle<Scripted>, key: &'static str) -> Result<String, Error> {
    Tested::wait(actor.call(eval(|cx| cx.persist(key.as_bytes(), "value"))))
}

/// The keys in its storage, joined.
fn keys(actor: &ActorHandle<Scripted>) -> String {
    let list = step(|_, cx, id| {
        let keys = cx.storage().keys().map(|key| String::from_utf8_lossy(key)).collect();
        cx.reply(id, keys);
    });
    Tested::wait(actor.call(list)).unwrap()
}

fn stop(actor: &tidings_tokio::Handle) {
    Tested::wait(actor.shutdown()).unwrap();
}

/// A log with the keys a, b and c, and its length after each of them.
fn three_writes(path: &Path) -> (Vec<u8>, [usize; 3]) {
    let actor = open(path).unwrap();
    let ends = ["a", "b", "c"].map(|key| {
        put(&actor, key).unwrap();
        fs::read(path).unwrap().len()
    });
    stop(&actor);
    (fs::read(path).unwrap(), ends)
}

#[test]
fn three_members_continue_to_count_after_each_has_restarted() {
    let dir = tempfile::tempdir().unwrap();
    let addrs = [(); 3].map(|()| loopback::own_addr());
    let start = |n: usize| {
        let mut config = Config::local(format!("n{n}"), addrs[n]);
        config.tags.insert("app", "hits");
        let options = stored_in(&dir.path().join(format!("n{n}")));
        spawn_actor(config, options, Hits { size: 3, ..Hits::default() }).unwrap()
    };
    let join = |member: &ActorHandle<Hits>| {
        Tested::wait(member.join(addrs.iter().map(ToString::to_string).collect(), false)).unwrap();
    };
    // A hit without a count may have been counted.
    let (mut last, mut unknown) = (0, 0);
    let mut hit = |member: &ActorHandle<Hits>| {
        let started = Instant::now();
        loop {
            if let Some(hits) = Tested::wait(member.call("/index".into())).unwrap() {
                assert!((last + 1..=last + 1 + unknown).contains(&hits), "{hits} after {last}");
                (last, unknown) = (hits, 0);
                return;
            }
            unknown += 1;
            assert!(started.elapsed() < TIMEOUT, "no hit is counted");
            thread::sleep(TIMEOUT / 1000);
        }
    };
    let mut members = [0, 1, 2].map(start);
    members.iter().for_each(join);
    for n in 0..3 {
        members.iter().for_each(&mut hit);
        stop(&members[n]);
        members[n] = start(n);
        join(&members[n]);
    }
    members.iter().for_each(&mut hit);
}

#[test]
fn a_reply_arrives_after_the_write_and_the_file_is_private() {
    let (_dir, path) = new_file();
    let actor = open(&path).unwrap();
    for key in ["a", "b", "c"] {
        assert_eq!(put(&actor, key).unwrap(), "Ok(())");
        let bytes = fs::read(&path).unwrap();
        assert_eq!(
            log::replay(&bytes).entries().last(),
            Some(Entry::Put { key: key.as_bytes(), value: b"value" })
        );
    }
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
}

#[test]
fn a_file_cut_at_any_byte_loses_only_the_torn_write() {
    let (_dir, path) = new_file();
    let (bytes, ends) = three_writes(&path);
    for len in 0..=bytes.len() {
        fs::write(&path, &bytes[..len]).unwrap();
        let complete = &"abc"[..ends.iter().filter(|end| **end <= len).count()];
        let actor = open(&path).unwrap();
        assert_eq!(keys(&actor), complete, "cut at {len}");
        put(&actor, "d").unwrap();
        stop(&actor);
        let actor = open(&path).unwrap();
        assert_eq!(keys(&actor), format!("{complete}d"), "cut at {len}");
        stop(&actor);
    }
}

#[test]
fn a_file_damaged_at_any_byte_is_refused_and_unchanged() {
    let (_dir, path) = new_file();
    let (bytes, _) = three_writes(&path);
    for at in 0..bytes.len() {
        let mut damaged = bytes.clone();
        damaged[at] ^= 0x10;
        fs::write(&path, &damaged).unwrap();
        assert_eq!(refusal(&path).0, ErrorKind::InvalidData, "byte {at}");
        assert_eq!(fs::read(&path).unwrap(), damaged);
    }
}

#[test]
fn a_path_that_cannot_be_a_log_is_refused_at_once() {
    let (dir, _) = new_file();
    assert_eq!(refusal(&dir.path().join("missing/actor.log")).0, ErrorKind::NotFound);
    assert_eq!(refusal(dir.path()).0, ErrorKind::InvalidInput);
}

#[test]
fn a_file_has_one_node_at_a_time_under_any_name() {
    let (dir, path) = new_file();
    let first = open(&path).unwrap();
    put(&first, "a").unwrap();
    let link = dir.path().join("link");
    symlink(&path, &link).unwrap();
    for name in [&path, &link] {
        let (kind, text) = refusal(name);
        assert!(kind == ErrorKind::ResourceBusy && text.contains("another node uses it"), "{text}");
    }
    stop(&first);
    let second = open(&link).unwrap();
    put(&second, "b").unwrap();
    assert_eq!(keys(&second), "ab");
    assert!(link.is_symlink());
}

#[test]
fn the_file_is_free_after_a_shutdown_during_a_write() {
    let (_dir, path) = new_file();
    for _ in 0..5 {
        let actor = open(&path).unwrap();
        let mut call = pin!(actor.call(eval(|cx| cx.persist(b"large", vec![0; 1 << 20]))));
        Tested::wait(poll_once(&mut call));
        stop(&actor);
    }
}

#[test]
fn a_grown_file_is_compacted() {
    let (_dir, path) = new_file();
    let actor = open(&path).unwrap();
    for round in 0..24 {
        Tested::wait(actor.call(eval(move |cx| cx.persist(b"large", vec![round; 1 << 20])))).unwrap();
    }
    assert!(fs::metadata(&path).unwrap().len() < 12 << 20);
    assert_eq!(refusal(&path).0, ErrorKind::ResourceBusy, "the lock outlasts the file");
    stop(&actor);
    let last = eval(|cx| cx.storage()[&b"large"[..]][0]);
    assert_eq!(Tested::wait(open(&path).unwrap().call(last)).unwrap(), "23");
}

#[cfg(target_os = "linux")]
#[test]
fn a_full_disk_ends_the_node_and_confirms_nothing() {
    let (dir, path) = new_file();
    let actor = open(&path).unwrap();
    put(&actor, "a").unwrap();
    let aside = dir.path().join("aside");
    fs::rename(&path, &aside).unwrap();
    symlink("/dev/full", &path).unwrap();

    let error = put(&actor, "b").unwrap_err();
    assert!(matches!(&error, Error::Storage(text) if text.ends_with("actor.log: no space left on device")));
    assert_eq!(Tested::wait(actor.ended()), error);
    assert_eq!(Tested::wait(actor.shutdown()), Err(error));
    fs::rename(&aside, &path).unwrap();
    assert_eq!(keys(&open(&path).unwrap()), "a");
}

#[test]
fn a_failed_replacement_leaves_the_old_file() {
    let (dir, path) = new_file();
    let (bytes, _) = three_writes(&path);
    fs::create_dir(dir.path().join("actor.log.tmp")).unwrap();
    assert!(matches!(put(&open(&path).unwrap(), "d"), Err(Error::Storage(_))));
    assert_eq!(fs::read(&path).unwrap(), bytes);
}

#[test]
fn a_panic_ends_the_node_and_frees_the_file() {
    let (_dir, path) = new_file();
    let actor = open(&path).unwrap();
    put(&actor, "a").unwrap();
    let error = Error::Panicked("a bug".into());
    assert_eq!(Tested::wait(actor.call(step(|_, _, _| panic!("a bug")))), Err(error.clone()));
    assert_eq!(put(&actor, "b"), Err(error));
    assert_eq!(keys(&open(&path).unwrap()), "a");
}

#[test]
fn without_a_file_nothing_is_persisted() {
    let actor = spawn_actor(config(), Options::default(), Scripted::default()).unwrap();
    assert_eq!(put(&actor, "a").unwrap(), "Err(NoStorage)");
}

#[test]
fn a_second_responder_is_refused() {
    let mut options = Options::default();
    options.requests = Some(mpsc::channel(1).0);
    let refused = spawn_actor(config(), options, Scripted::default());
    assert!(matches!(refused, Err(SpawnError::TwoResponders)));
}

#[test]
fn a_waiting_call_ends_with_the_node() {
    let actor = spawn_actor(config(), Options::default(), Scripted::default()).unwrap();
    let mut call = pin!(actor.call(step(|_, _, _| {})));
    assert_eq!(Tested::wait(poll_once(&mut call)), None);
    stop(&actor);
    assert_eq!(Tested::wait(call), Err(Error::Stopped));
}
