//! Helpers of the `leading` tests that both programs use.

use std::time::{Duration, Instant};

use crate::support::Process;
use crate::support::commands::Store;

/// Beats for as long as it runs, and ends by force only. Its group gets the signal of a password prompt.
pub(crate) const BEATS: &str = "trap '' TERM TTIN; kill -TTIN 0; while :; do echo >> beats; sleep 0.02; done";
/// A busy machine may need so much longer.
pub(crate) const SLACK: Duration = Duration::from_secs(10);

impl Store {
    /// Whether a command that beats has ended.
    pub(crate) fn is_silent(&self) -> bool {
        let beats = self.file("beats");
        std::thread::sleep(Duration::from_millis(300));
        self.file("beats") == beats
    }

    /// Runs the next command, and returns how long it has waited. The one before must have ended by then.
    pub(crate) fn next(&self, words: &[&str]) -> Duration {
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
