//! Commands under a lock and as leaders, whose `tidings` is killed or stands still: never two are at work, and the next one
//! follows in time.

use std::fs;
use std::process::Command;
use std::time::Duration;

use tidings_test_support::wait::until;

use crate::support::Process;
use crate::support::commands::Store;
use crate::support::leading::{BEATS, SLACK};

#[test]
fn ctrl_z_suspends_a_command_with_its_lock() {
    let store = Store::start();
    // Builtins only: a shell that waits for a stopped child to start does not show as stopped itself.
    let script = "echo $$ > id; read x < go; echo done";
    assert!(Command::new("mkfifo").arg(store.dir.path().join("go")).status().unwrap().success());
    let lock = Process::spawn(&mut store.command(&["lock", "-shell=false", "job", "sh", "-c", script]));
    until("it runs", || store.file("id").ends_with('\n'));
    let ids = [lock.id(), store.file("id").trim().parse().unwrap()];
    let is_stopped = |id| crate::support::ps_column(id, "stat").starts_with('T');
    lock.signal("TSTP");
    until("both are stopped", || ids.into_iter().all(is_stopped));
    lock.signal("CONT");
    until("both run again", || !ids.into_iter().any(is_stopped));
    fs::write(store.dir.path().join("go"), "\n").unwrap();
    assert_eq!(lock.end(), (Some(0), "done\n".into()));
}

#[test]
fn a_new_leader_follows_within_a_ttl_and_the_old_one_gives_its_lead_back() {
    let store = Store::start();
    let words = &["elect", "-ttl=10s", "job"];
    let first = Process::spawn(&mut store.command(&[&words[..], &["sh", "-c", BEATS]].concat()));
    until("it runs", || !store.file("beats").is_empty());
    // A write to its key does not end the leadership.
    store.stdout_of(&["kv", "put", "job/.lock", "a note"]);
    std::thread::sleep(Duration::from_secs(5));
    assert!(!store.is_silent(), "a note has ended it");
    first.signal("KILL");
    let waited = store.next(words);
    assert!(waited < Duration::from_secs(11) + SLACK, "{waited:?}");
    first.end();
    fs::remove_file(store.dir.path().join("beats")).unwrap();
}

#[test]
fn a_command_is_guarded_from_its_first_instruction() {
    let store = Store::start();
    // No kill comes earlier than one by the command itself. The signal to its group must not end the guard either.
    let script = "trap '' TERM; kill -TERM 0; kill -KILL $PPID; sleep 20; echo >> survived";
    for round in 0..10 {
        for words in [["lock", "-shell=false"], ["elect", "-once"]] {
            let name = format!("{}-{round}", words[0]);
            // The output ends when the command has ended, too.
            let output =
                store.command(&[&words[..], &[&name, "sh", "-c", script]].concat()).output().unwrap();
            assert_eq!((output.status.code(), store.file("survived")), (None, String::new()), "{name}");
        }
    }
}
