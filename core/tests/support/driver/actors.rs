//! Actors on real sockets and files.

use std::io::ErrorKind;
#[cfg(unix)]
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Instant;
use std::{fs, thread};

use crate::loopback;
use crate::wait::TIMEOUT;
use futures_lite::future::poll_once;
use tempfile::TempDir;
use tidings_core::log::{self, Entry};
use tidings_core::{Actor, Config};
use tidings_tokio::{ActorHandle, Error, Options, SpawnError, mpsc};

use super::Host;
use super::hits::Hits;
use super::scripted::{Scripted, eval, step};

/// A runtime that can run actors.
pub trait ActorHost: Host {
    fn spawn_actor<A: Actor>(
        config: Config,
        options: Options,
        actor: A,
    ) -> Result<ActorHandle<A>, SpawnError>;
}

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

fn open<H: ActorHost>(path: &Path) -> Result<ActorHandle<Scripted>, SpawnError> {
    H::spawn_actor(config(), stored_in(path), Scripted::default())
}

fn refusal<H: ActorHost>(path: &Path) -> (ErrorKind, String) {
    let error = open::<H>(path).unwrap_err();
    let text = error.to_string();
    assert!(text.contains(path.to_str().unwrap()), "{text}");
    let SpawnError::Storage { error, .. } = error else { panic!("{text}") };
    (error.kind(), text)
}

fn put<H: ActorHost>(actor: &ActorHandle<Scripted>, key: &'static str) -> Result<String, Error> {
    H::wait(actor.call(eval(|cx| cx.persist(key.as_bytes(), "value"))))
}

/// The keys in its storage, joined.
fn keys<H: ActorHost>(actor: &ActorHandle<Scripted>) -> String {
    let list = step(|_, cx, id| {
        let keys = cx.storage().keys().map(|key| String::from_utf8_lossy(key)).collect();
        cx.reply(id, keys);
    });
    H::wait(actor.call(list)).unwrap()
}

fn stop<H: ActorHost>(actor: &tidings_tokio::Handle) {
    H::wait(actor.shutdown()).unwrap();
}

/// A log with the keys a, b and c, and its length after each of them.
fn three_writes<H: ActorHost>(path: &Path) -> (Vec<u8>, [usize; 3]) {
    let actor = open::<H>(path).unwrap();
    let ends = ["a", "b", "c"].map(|key| {
        put::<H>(&actor, key).unwrap();
        fs::read(path).unwrap().len()
    });
    stop::<H>(&actor);
    (fs::read(path).unwrap(), ends)
}

pub fn three_members_continue_to_count_after_each_has_restarted<H: ActorHost>() {
    let dir = tempfile::tempdir().unwrap();
    let addrs = [(); 3].map(|()| loopback::own_addr());
    let start = |n: usize| {
        let mut config = Config::local(format!("n{n}"), addrs[n]);
        config.tags.insert("app", "hits");
        let options = stored_in(&dir.path().join(format!("n{n}")));
        H::spawn_actor(config, options, Hits { size: 3, ..Hits::default() }).unwrap()
    };
    let join = |member: &ActorHandle<Hits>| {
        H::wait(member.join(addrs.iter().map(ToString::to_string).collect(), false)).unwrap();
    };
    // A hit without a count may have been counted.
    let (mut last, mut unknown) = (0, 0);
    let mut hit = |member: &ActorHandle<Hits>| {
        let started = Instant::now();
        loop {
            if let Some(hits) = H::wait(member.call("/index".into())).unwrap() {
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
        stop::<H>(&members[n]);
        members[n] = start(n);
        join(&members[n]);
    }
    members.iter().for_each(&mut hit);
}

pub fn a_reply_arrives_after_the_write_and_the_file_is_private<H: ActorHost>() {
    let (_dir, path) = new_file();
    let actor = open::<H>(&path).unwrap();
    for key in ["a", "b", "c"] {
        assert_eq!(put::<H>(&actor, key).unwrap(), "Ok(())");
        let bytes = fs::read(&path).unwrap();
        assert_eq!(
            log::replay(&bytes).entries().last(),
            Some(Entry::Put { key: key.as_bytes(), value: b"value" })
        );
    }
    #[cfg(unix)]
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
}

pub fn a_file_cut_at_any_byte_loses_only_the_torn_write<H: ActorHost>() {
    let (_dir, path) = new_file();
    let (bytes, ends) = three_writes::<H>(&path);
    for len in 0..=bytes.len() {
        fs::write(&path, &bytes[..len]).unwrap();
        let complete = &"abc"[..ends.iter().filter(|end| **end <= len).count()];
        let actor = open::<H>(&path).unwrap();
        assert_eq!(keys::<H>(&actor), complete, "cut at {len}");
        put::<H>(&actor, "d").unwrap();
        stop::<H>(&actor);
        let actor = open::<H>(&path).unwrap();
        assert_eq!(keys::<H>(&actor), format!("{complete}d"), "cut at {len}");
        stop::<H>(&actor);
    }
}

pub fn a_file_damaged_at_any_byte_is_refused_and_unchanged<H: ActorHost>() {
    let (_dir, path) = new_file();
    let (bytes, _) = three_writes::<H>(&path);
    for at in 0..bytes.len() {
        let mut damaged = bytes.clone();
        damaged[at] ^= 0x10;
        fs::write(&path, &damaged).unwrap();
        assert_eq!(refusal::<H>(&path).0, ErrorKind::InvalidData, "byte {at}");
        assert_eq!(fs::read(&path).unwrap(), damaged);
    }
}

pub fn a_path_that_cannot_be_a_log_is_refused_at_once<H: ActorHost>() {
    let (dir, _) = new_file();
    assert_eq!(refusal::<H>(&dir.path().join("missing/actor.log")).0, ErrorKind::NotFound);
    assert_eq!(refusal::<H>(dir.path()).0, ErrorKind::InvalidInput);
}

pub fn a_file_has_one_node_at_a_time_under_any_name<H: ActorHost>() {
    let (dir, path) = new_file();
    let first = open::<H>(&path).unwrap();
    put::<H>(&first, "a").unwrap();
    // Creating a symbolic link on Windows requires a privilege, so the second name differs only in case there.
    let link = dir.path().join(if cfg!(windows) { "ACTOR.LOG" } else { "link" });
    #[cfg(unix)]
    symlink(&path, &link).unwrap();
    for name in [&path, &link] {
        let (kind, text) = refusal::<H>(name);
        assert!(kind == ErrorKind::ResourceBusy && text.contains("another node is using it"), "{text}");
    }
    stop::<H>(&first);
    let second = open::<H>(&link).unwrap();
    put::<H>(&second, "b").unwrap();
    assert_eq!(keys::<H>(&second), "ab");
    assert_eq!(link.is_symlink(), cfg!(unix));
}

pub fn the_file_is_free_after_a_shutdown_during_a_write<H: ActorHost>() {
    let (_dir, path) = new_file();
    for _ in 0..5 {
        let actor = open::<H>(&path).unwrap();
        let mut call = pin!(actor.call(eval(|cx| cx.persist(b"large", vec![0; 1 << 20]))));
        H::wait(poll_once(&mut call));
        stop::<H>(&actor);
    }
}

pub fn a_grown_file_is_compacted<H: ActorHost>() {
    let (_dir, path) = new_file();
    let actor = open::<H>(&path).unwrap();
    for round in 0..24 {
        H::wait(actor.call(eval(move |cx| cx.persist(b"large", vec![round; 1 << 20])))).unwrap();
    }
    assert!(fs::metadata(&path).unwrap().len() < 12 << 20);
    assert_eq!(refusal::<H>(&path).0, ErrorKind::ResourceBusy, "the lock outlasts the file");
    stop::<H>(&actor);
    let last = eval(|cx| cx.storage()[&b"large"[..]][0]);
    assert_eq!(H::wait(open::<H>(&path).unwrap().call(last)).unwrap(), "23");
}

#[cfg(target_os = "linux")]
pub fn a_full_disk_ends_the_node_and_confirms_nothing<H: ActorHost>() {
    let (dir, path) = new_file();
    let actor = open::<H>(&path).unwrap();
    put::<H>(&actor, "a").unwrap();
    let aside = dir.path().join("aside");
    fs::rename(&path, &aside).unwrap();
    symlink("/dev/full", &path).unwrap();

    let error = put::<H>(&actor, "b").unwrap_err();
    assert!(matches!(&error, Error::Storage(text) if text.ends_with("actor.log: no space left on device")));
    assert_eq!(H::wait(actor.ended()), error);
    assert_eq!(H::wait(actor.shutdown()), Err(error));
    fs::rename(&aside, &path).unwrap();
    assert_eq!(keys::<H>(&open::<H>(&path).unwrap()), "a");
}

pub fn a_failed_replacement_leaves_the_old_file<H: ActorHost>() {
    let (dir, path) = new_file();
    let (bytes, _) = three_writes::<H>(&path);
    fs::create_dir(dir.path().join("actor.log.tmp")).unwrap();
    assert!(matches!(put::<H>(&open::<H>(&path).unwrap(), "d"), Err(Error::Storage(_))));
    assert_eq!(fs::read(&path).unwrap(), bytes);
}

pub fn a_panic_ends_the_node_and_frees_the_file<H: ActorHost>() {
    let (_dir, path) = new_file();
    let actor = open::<H>(&path).unwrap();
    put::<H>(&actor, "a").unwrap();
    let error = Error::Panicked("a bug".into());
    assert_eq!(H::wait(actor.call(step(|_, _, _| panic!("a bug")))), Err(error.clone()));
    assert_eq!(put::<H>(&actor, "b"), Err(error));
    assert_eq!(keys::<H>(&open::<H>(&path).unwrap()), "a");
}

pub fn without_a_file_nothing_is_persisted<H: ActorHost>() {
    let actor = H::spawn_actor(config(), Options::default(), Scripted::default()).unwrap();
    assert_eq!(put::<H>(&actor, "a").unwrap(), "Err(NoStorage)");
}

pub fn a_second_responder_is_refused<H: ActorHost>() {
    let mut options = Options::default();
    options.requests = Some(mpsc::channel(1).0);
    let refused = H::spawn_actor(config(), options, Scripted::default());
    assert!(matches!(refused, Err(SpawnError::TwoResponders)));
}

pub fn a_waiting_call_ends_with_the_node<H: ActorHost>() {
    let actor = H::spawn_actor(config(), Options::default(), Scripted::default()).unwrap();
    let mut call = pin!(actor.call(step(|_, _, _| {})));
    assert_eq!(H::wait(poll_once(&mut call)), None);
    stop::<H>(&actor);
    assert_eq!(H::wait(call), Err(Error::Stopped));
}

/// Declares each test of this module for an [`ActorHost`].
#[macro_export]
macro_rules! actor_conformance {
    ($host:ty) => {
        $crate::actor_conformance!(
            $host:
            three_members_continue_to_count_after_each_has_restarted,
            a_reply_arrives_after_the_write_and_the_file_is_private,
            a_file_cut_at_any_byte_loses_only_the_torn_write,
            a_file_damaged_at_any_byte_is_refused_and_unchanged,
            a_path_that_cannot_be_a_log_is_refused_at_once,
            a_file_has_one_node_at_a_time_under_any_name,
            the_file_is_free_after_a_shutdown_during_a_write,
            a_grown_file_is_compacted,
            #[cfg(target_os = "linux")]
            a_full_disk_ends_the_node_and_confirms_nothing,
            a_failed_replacement_leaves_the_old_file,
            a_panic_ends_the_node_and_frees_the_file,
            without_a_file_nothing_is_persisted,
            a_second_responder_is_refused,
            a_waiting_call_ends_with_the_node,
        );
    };
    ($host:ty: $($(#[$condition:meta])* $test:ident),* $(,)?) => {
        $(
            #[test]
            $(#[$condition])*
            fn $test() {
                $crate::driver::actors::$test::<$host>();
            }
        )*
    };
}
