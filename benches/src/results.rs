//! Passes measurements to the script that builds the tables (`benches/tables`).

use std::fs::File;
use std::io::Write as _;
use std::time::Duration;

/// Appends a line of tab-separated values to the file in `TIDINGS_RESULTS`, if that variable is set.
///
/// A program that measures only one system leaves `system` empty. For the unit `/s`, a higher value is better.
///
/// # Panics
/// The file cannot be written.
pub fn record(system: &str, measurement: &str, value: f64, unit: &str) {
    let Some(path) = std::env::var_os("TIDINGS_RESULTS") else { return };
    let file = File::options().create(true).append(true).open(path);
    file.and_then(|mut file| writeln!(file, "{system}\t{measurement}\t{value}\t{unit}"))
        .expect("cannot write to the file in TIDINGS_RESULTS");
}

/// Like [`record`], for a duration.
pub fn record_time(system: &str, measurement: &str, time: Duration) {
    record(system, measurement, time.as_secs_f64(), "s");
}

/// Records what an idle agent uses in a cluster of `members`. Memory is in KiB.
pub fn record_idle(members: usize, cpu_per_minute: Duration, resident: u64, private: u64) {
    let what = format!("Idle agent among {members}");
    record_time("", &format!("{what}: CPU time per minute"), cpu_per_minute);
    record("", &format!("{what}: resident memory"), resident as f64, "KiB");
    record("", &format!("{what}: private memory"), private as f64, "KiB");
}
