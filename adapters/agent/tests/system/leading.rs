//! The `leading` tests that need other programs, root or long timers.

use std::time::Duration;

use tidings_test_support::wait::until;

use crate::support::Process;
use crate::support::commands::Store;
use crate::support::leading::{BEATS, SLACK};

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
