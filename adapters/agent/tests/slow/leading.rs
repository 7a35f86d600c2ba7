//! Commands under a lock and as leaders, whose `tidings` is killed or stands still: never two are at work, and the next one
//! follows in time.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use tidings_test_support::wait::until;

use super::commands::Store;
use crate::support::Process;

/// Beats for as long as it runs, and ends by force only. Its group gets the signal of a password prompt.
const BEATS: &str = "trap '' TERM TTIN; kill -TTIN 0; while :; do echo >> beats; sleep 0.02; done";
/// A busy machine may need so much longer.
const SLACK: Duration = Duration::from_secs(10);

impl Store {
    /// Whether a command that beats has ended.
    fn is_silent(&self) -> bool {
        let beats = self.file("beats");
        std::thread::sleep(Duration::from_millis(300));
        self.file("beats") == beats
    }

    /// Runs the next command, and returns how long it has waited. The one before must have ended by then.
    fn next(&self, words: &[&str]) -> Duration {
        let start = Instant::now();
        let next = Process::spawn(&mut self.command(&[words, &["sh", "-c", "echo up; sleep 60"]].concat()));
        next.wait_for("up", 1);
        let waited = start.elapsed();
        assert!(self.is_silent(), "two are at work");
        next.signal("KILL");
        next.end();
        waited
    }
}

#[test]
fn a_lock_passes_on_after_its_command_has_ended_though_no_process_could_stop_it() {
    for words in [&["lock", "-shell=false", "job"][..], &["lock", "-n=2", "-shell=false", "job"]] {
        let store = Store::start();
        // With two holders allowed, another one has the second place.
        let other = (words.len() == 4)
            .then(|| Process::spawn(&mut store.command(&["lock", "-n=2", "job", "sleep 600"])));
        if other.is_some() {
            until("the other one has its place", || store.entries().contains_key("job/.lock"));
        }
        let first = Process::spawn(&mut store.command(&[words, &["sh", "-c", BEATS]].concat()));
        until("it runs", || !store.file("beats").is_empty());
        first.signal("STOP");
        let waited = store.next(words);
        assert!(waited < Duration::from_secs(20) + SLACK, "{waited:?}");
        first.signal("CONT");
        assert_eq!(first.end().0, Some(4));
    }
}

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
