//! `Options::data_dir`, on real sockets and files.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use tidings_core::{Config, Event, KeyCommand, Status};
use tidings_tokio::{Error, Events, Handle, Notice, Options, SpawnError, mpsc};

use super::Host;
use crate::{loopback, wait};

fn config(name: &str) -> Config {
    let mut config = Config::local(name, loopback::own_addr());
    config.registry.enabled = true;
    config.events.order_within = Duration::from_millis(200);
    config
}

fn in_dir(dir: &Path) -> Options {
    let mut options = Options::default();
    options.data_dir = Some(dir.into());
    options
}

fn next<H: Host>(events: &mut Events, select: impl Fn(Notice) -> Option<String>) -> String {
    H::wait(async {
        loop {
            if let Some(text) = select(events.next().await.unwrap()) {
                return text;
            }
        }
    })
}

fn warning(notice: Notice) -> Option<String> {
    if let Notice::DataDirWarning(text) = notice { Some(text) } else { None }
}

fn user_event(notice: Notice) -> Option<String> {
    let Notice::Event(event) = notice else { return None };
    if let Event::User(event) = &*event { Some(event.name.to_string()) } else { None }
}

fn start_error<H: Host>(options: Options) -> ErrorKind {
    match H::try_start(config("a"), options) {
        Err(SpawnError::DataDir { error, .. }) => error.kind(),
        other => panic!("unexpected {other:?}"),
    }
}

fn until_alive(node: &Handle, name: &str) {
    wait::until("the member is alive", || {
        node.view().get(name).is_some_and(|it| it.status() == Status::Alive)
    });
}

pub fn a_whole_cluster_restarts_without_seeds<H: Host>() {
    let (dir, configs) = (tempfile::tempdir().unwrap(), ["a", "b"].map(config));
    let start =
        |at: usize| H::start(configs[at].clone(), in_dir(&dir.path().join("new").join(&configs[at].name)));
    let [(a, _), (b, _)] = [0, 1].map(start);
    H::wait(b.join(vec![a.local_addr().to_string()], false)).unwrap();
    H::wait(b.set_property("shard", "7")).unwrap();
    until_alive(&a, "b");
    [a, b].iter().for_each(|it| H::wait(it.shutdown()).unwrap());

    let [(a, _), (b, _)] = [0, 1].map(start);
    until_alive(&b, "a");
    wait::until("the property is back", || a.property("b", "shard").as_deref() == Some("7"));
}

pub fn a_restarted_member_gets_only_the_events_that_it_missed<H: Host>() {
    let (dir, config_b) = (tempfile::tempdir().unwrap(), config("b"));
    let (a, _) = H::start(config("a"), Options::default());
    let (b, mut events) = H::start(config_b.clone(), in_dir(dir.path()));
    H::wait(b.join(vec![a.local_addr().to_string()], false)).unwrap();
    H::wait(a.user_event("delivered", "", false)).unwrap();
    assert_eq!(next::<H>(&mut events, user_event), "delivered");
    H::wait(b.shutdown()).unwrap();
    H::wait(a.user_event("missed", "", false)).unwrap();
    let (_b, mut events) = H::start(config_b, in_dir(dir.path()));
    assert_eq!(next::<H>(&mut events, user_event), "missed");
}

pub fn a_member_rejoins_after_a_leave_unless_it_forgets_its_cluster<H: Host>() {
    let (dir, config_b) = (tempfile::tempdir().unwrap(), config("b"));
    let (a, _) = H::start(config("a"), Options::default());
    let (mut b, _) = H::start(config_b.clone(), in_dir(dir.path()));
    H::wait(b.join(vec![a.local_addr().to_string()], false)).unwrap();
    for _ in 0..2 {
        H::wait(b.leave_and_shutdown()).unwrap();
        b = H::start(config_b.clone(), in_dir(dir.path())).0;
        until_alive(&b, "a");
    }
    H::wait(b.leave_and_shutdown()).unwrap();
    let mut forgetful = in_dir(dir.path());
    forgetful.forget_cluster_on_leave = true;
    // The first run leaves the same file as version 0.6.0 did. The second must not return to the old cluster either.
    for options in [forgetful, in_dir(dir.path())] {
        let (b, _) = H::start(config_b.clone(), options);
        // An event waits for the first attempt to join.
        H::wait(b.user_event("started", "", false)).unwrap();
        assert_eq!(b.view().len(), 1);
        H::wait(b.shutdown()).unwrap();
    }
}

pub fn a_snapshot_of_an_earlier_release_causes_no_replay<H: Host>() {
    let (a, _) = H::start(config("a"), Options::default());
    H::wait(a.user_event("old", "", false)).unwrap();
    let peer = format!("alive: a {}\n", a.local_addr());
    // The first member skipped the event when it joined. The second delivered it, left, and skipped it when it joined again.
    for (name, snapshot) in
        [("b", peer.clone()), ("c", format!("{peer}event-clock: 1\nleave\n{peer}leave\n"))]
    {
        let (dir, mut config) = (tempfile::tempdir().unwrap(), config(name));
        config.events.order_within = Duration::ZERO;
        fs::write(dir.path().join("snapshot"), snapshot).unwrap();
        let (node, mut events) = H::start(config, in_dir(dir.path()));
        until_alive(&node, "a");
        H::wait(a.user_event(name, "", false)).unwrap();
        assert_eq!(next::<H>(&mut events, user_event), name);
        H::wait(node.leave_and_shutdown()).unwrap();
    }
}

pub fn a_retired_gossip_key_does_not_come_back<H: Host>() {
    let (dir, mut config) = (tempfile::tempdir().unwrap(), config("a"));
    let [old, new, spare] = [1, 2, 0].map(|byte| Bytes::from(vec![byte; 16]));
    config.security.keys = vec![old.clone(), spare.clone()];
    let (node, _) = H::start(config.clone(), in_dir(dir.path()));
    for command in [KeyCommand::Install(new.clone()), KeyCommand::Use(new.clone()), KeyCommand::Remove(old)] {
        H::wait(node.keys(command)).unwrap();
    }
    H::wait(node.shutdown()).unwrap();
    let (node, mut events) = H::start(config.clone(), in_dir(dir.path()));
    assert_eq!(node.config().security.keys, [new.clone(), spare.clone()]);
    assert!(next::<H>(&mut events, warning).starts_with("Ignoring a configured gossip key"));
    H::wait(node.shutdown()).unwrap();
    config.security.keys = vec![spare, new];
    let (node, mut events) = H::start(config, in_dir(dir.path()));
    assert!(next::<H>(&mut events, warning).starts_with("Ignoring the configured primary gossip key"));
    assert!(
        next::<H>(&mut node.subscribe(), warning).starts_with("Ignoring the configured primary gossip key")
    );
}

pub fn a_directory_has_one_member_at_a_time<H: Host>() {
    let dir = tempfile::tempdir().unwrap();
    let (node, _) = H::start(config("a"), in_dir(dir.path()));
    assert_eq!(start_error::<H>(in_dir(dir.path())), ErrorKind::ResourceBusy);
    let other = dir.path().join("other");
    let same_port = H::try_start(Config::clone(node.config()), in_dir(&other));
    assert!(matches!(same_port, Err(SpawnError::Bind { .. })), "{same_port:?}");
    H::wait(node.shutdown()).unwrap();
    // Both a shutdown and a failed start release the lock.
    for dir in [dir.path(), &other] {
        H::wait(H::start(config("a"), in_dir(dir)).0.shutdown()).unwrap();
    }
}

pub fn unusable_files_and_options_are_rejected<H: Host>() {
    let dir = tempfile::tempdir().unwrap();
    for (file, content) in [
        ("snapshot", "my notes\n"),
        ("registrations.log", "my notes\n"),
        ("keyring.log", "my notes\n"),
        ("keyring.log", ""),
    ] {
        let path = dir.path().join(file);
        fs::write(&path, content).unwrap();
        assert_eq!(start_error::<H>(in_dir(dir.path())), ErrorKind::InvalidData, "{file}");
        assert_eq!(start_error::<H>(in_dir(&path)), ErrorKind::NotADirectory);
        assert_eq!(fs::read_to_string(&path).unwrap(), content);
        fs::remove_file(path).unwrap();
    }
    let mut options = in_dir(dir.path());
    options.persist = Some(mpsc::channel(1).0);
    assert_eq!(start_error::<H>(options), ErrorKind::InvalidInput);
}

pub fn failed_writes_are_reported_and_retried<H: Host>() {
    let dir = tempfile::tempdir().unwrap();
    // This makes every attempt to create the log fail, on any system and for any user.
    let obstacle = dir.path().join("registrations.log.tmp");
    fs::create_dir(&obstacle).unwrap();
    let (node, _) = H::start(config("a"), in_dir(dir.path()));
    H::wait(node.set_property("shard", "5")).unwrap_err();
    assert!(matches!(H::wait(node.shutdown()), Err(Error::NotSaved(_))));
    let (node, mut events) = H::start(config("a"), in_dir(dir.path()));
    let error = H::wait(node.set_property("shard", "6")).unwrap_err().to_string();
    assert!(error.contains("registrations.log"), "{error}");
    assert!(next::<H>(&mut events, warning).starts_with("Cannot write registrations"));
    assert!(next::<H>(&mut node.subscribe(), warning).starts_with("Cannot write registrations"));
    fs::remove_dir(obstacle).unwrap();
    wait::until("writes work again", || H::wait(node.set_property("shard", "7")).is_ok());
    H::wait(node.shutdown()).unwrap();
    assert_eq!(H::start(config("a"), in_dir(dir.path())).0.property("a", "shard").as_deref(), Some("7"));
}

pub fn a_directory_of_the_earlier_example_opens<H: Host>() {
    let dir = tempfile::tempdir().unwrap();
    let (node, _) = H::start(config("a"), in_dir(dir.path()));
    H::wait(node.set_property("shard", "7")).unwrap();
    H::wait(node.shutdown()).unwrap();
    fs::rename(dir.path().join("registrations.log"), dir.path().join("registrations")).unwrap();
    assert_eq!(H::start(config("a"), in_dir(dir.path())).0.property("a", "shard").as_deref(), Some("7"));
}

/// Defines these tests for a [`Host`].
#[macro_export]
macro_rules! data_dir_tests {
    ($host:ty) => {
        $crate::data_dir_tests!(
            $host:
            a_whole_cluster_restarts_without_seeds,
            a_restarted_member_gets_only_the_events_that_it_missed,
            a_member_rejoins_after_a_leave_unless_it_forgets_its_cluster,
            a_snapshot_of_an_earlier_release_causes_no_replay,
            a_retired_gossip_key_does_not_come_back,
            a_directory_has_one_member_at_a_time,
            unusable_files_and_options_are_rejected,
            failed_writes_are_reported_and_retried,
            a_directory_of_the_earlier_example_opens
        );
    };
    ($host:ty: $($test:ident),*) => {
        $(
            #[test]
            fn $test() {
                $crate::driver::data_dir::$test::<$host>();
            }
        )*
    };
}
