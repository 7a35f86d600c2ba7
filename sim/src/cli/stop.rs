//! `tidings-sim replay --stop-at`: prints the cluster's state at a given time in a run.

use std::path::Path;
use std::time::Duration;

use tidings_core::Time;

use super::{Failure, print_line, read};
use crate::harness::cluster::Cluster;

/// Maximum number of differences listed. The rest are only counted.
const LISTED_MAX: usize = 40;

/// Prints the cluster's state at a given time. Fails if a violation occurred by then.
pub(super) fn stop(path: &Path, seed: u64, at: Duration) -> Result<(), Failure> {
    let script = read(path)?;
    let (cluster, violation) = script.stop_at(seed, Time::ZERO + at);
    let end = match &violation {
        Some(found) => format!("a violation ended the run: {found}"),
        None if cluster.now() < Time::ZERO + at => "the run ended before the requested time".into(),
        None => "no violation so far".into(),
    };
    print_line(format_args!(
        "seed {seed}  {} of virtual time  digest {}\n{}{end}",
        cluster.now(),
        cluster.digest(),
        picture(&cluster)
    ));
    violation.map_or(Ok(()), |_| Err(Failure::Found))
}

fn picture(cluster: &Cluster) -> String {
    let mut text = String::from("each row shows one member's view of all members:\n");
    text.push_str(&cluster.picture());
    text.push_str(
        "A alive, s suspect, F failed, l leaving, L left, . unknown; an empty row means the member is not running\n",
    );
    let faults: Vec<String> = cluster.faults_under_way().map(ToString::to_string).collect();
    if !faults.is_empty() {
        text.push_str(&format!("active faults: {}\n", faults.join("; ")));
    }
    let differences = cluster.differences();
    if differences.is_empty() {
        text.push_str("all running members agree\n");
    }
    for wrong in differences.iter().take(LISTED_MAX) {
        text.push_str(&format!("{} as seen by {}: {}\n", wrong.about, wrong.at, wrong.what));
    }
    if let more @ 1.. = differences.len().saturating_sub(LISTED_MAX) {
        text.push_str(&format!("... and {more} more\n"));
    }
    text
}
