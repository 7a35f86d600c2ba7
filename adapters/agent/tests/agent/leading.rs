//! Commands under a lock and as leaders, whose `tidings` is killed or stands still: never two are at work, and the next one
//! follows in time.

use std::fs;
use std::time::{Duration, Instant};

use tidings_test_support::process::ps_column;

use crate::commands::{entries, is_silent};
use crate::support::wait::until;
use crate::support::{Agent, Command, needs};

/// Beats for as long as it runs, and ends by force only. Its group gets the signal of a password prompt.
const BEATS: &str = "trap '' TERM TTIN; kill -TTIN 0; while :; do echo >> beats; sleep 0.02; done";
/// A busy machine may need so much longer.
const SLACK: Duration = Duration::from_secs(10);

/// Starts the next contender, and returns how long it waited for its turn. The previous command must have ended by then.
fn time_takeover(store: &Agent, line: &str) -> Duration {
    let start = Instant::now();
    let next = store.command(line).args(["sh", "-c", "echo up; sleep 60"]).spawn();
    next.wait_for("up", 1);
    let waited = start.elapsed();
    assert!(is_silent(store), "two are at work");
    next.stop("KILL");
    waited
}

#[test]
fn ctrl_z_suspends_a_command_with_its_lock() {
    let store = Agent::named("alpha").store().start();
    // Builtins only: a shell that waits for a stopped child to start does not show as stopped itself.
    let script = "echo $$ > id; read x < go; echo done";
    Command::new("mkfifo").arg(store.path("go")).succeeds();
    let lock = store.command("lock -shell=false job sh -c").arg(script).spawn();
    until("it runs", || store.read("id").ends_with('\n'));
    let ids = [lock.id(), store.read("id").trim().parse().unwrap()];
    let is_stopped = |id| ps_column(id, "stat").starts_with('T');
    lock.signal("TSTP");
    until("both are stopped", || ids.into_iter().all(is_stopped));
    lock.signal("CONT");
    until("both run again", || !ids.into_iter().any(is_stopped));
    store.write("go", "\n");
    assert_eq!(lock.end().succeeds().stdout, "done\n");
}

#[test]
fn a_new_leader_follows_within_a_ttl_and_the_old_one_gives_its_lead_back() {
    let store = Agent::named("alpha").store().start();
    let line = "elect -ttl=10s job";
    let first = store.command(line).args(["sh", "-c", BEATS]).spawn();
    until("it runs", || !store.read("beats").is_empty());
    // A write to its key does not end the leadership.
    store.command("kv put job/.lock").arg("a note").run_in_process().succeeds().without_stderr();
    std::thread::sleep(Duration::from_secs(5));
    assert!(!is_silent(&store), "a note has ended it");
    first.signal("KILL");
    let waited = time_takeover(&store, line);
    assert!(waited < Duration::from_secs(11) + SLACK, "{waited:?}");
    first.end();
    fs::remove_file(store.path("beats")).unwrap();
}

#[test]
fn a_command_is_guarded_from_its_first_instruction() {
    let store = Agent::named("alpha").store().start();
    // No kill comes earlier than one by the command itself. The signal to its group must not end the guard either.
    let script = "trap '' TERM; kill -TERM 0; kill -KILL $PPID; sleep 20; echo >> survived";
    for round in 0..10 {
        for words in [["lock", "-shell=false"], ["elect", "-once"]] {
            let name = format!("{}-{round}", words[0]);
            // The output ends when the command has ended, too.
            let output = store.command(words[0]).args([words[1], &name, "sh", "-c", script]).run();
            assert_eq!((output.status, store.read("survived")), (None, String::new()), "{name}");
        }
    }
}

#[test]
fn a_lock_passes_on_after_its_command_has_ended_though_no_process_could_stop_it() {
    needs!(FULL_RUN);
    for line in ["lock -shell=false job", "lock -n=2 -shell=false job"] {
        let store = Agent::named("alpha").store().start();
        // With two holders allowed, another one has the second place.
        let other = line.contains("-n=2").then(|| store.command("lock -n=2 job").arg("sleep 600").spawn());
        if other.is_some() {
            until("the other one has its place", || entries(&store).contains_key("job/.lock"));
        }
        let first = store.command(line).args(["sh", "-c", BEATS]).spawn();
        until("it runs", || !store.read("beats").is_empty());
        first.signal("STOP");
        let waited = time_takeover(&store, line);
        assert!(waited < Duration::from_secs(20) + SLACK, "{waited:?}");
        first.signal("CONT");
        first.end().fails_with(4);
    }
}
