//! A new directory survives a power loss only if its parent has been synced.

use std::fs;
use std::path::Path;

use crate::support::needs::Need;
use crate::support::wait::until;
use crate::support::{Agent, needs, shell, tidings};

const STRACE: Need = Need::Capability("strace", "`strace` is not installed or not allowed", || {
    shell("true").under(["strace", "-qqq", "--trace=none"]).works()
});

/// Logs each `fsync` with its path to the file `trace`. With `-D`, the traced program remains the test's child.
const TRACER: [&str; 7] = ["strace", "-D", "-f", "-y", "--seccomp-bpf", "--trace=fsync", "--output=trace"];

fn has_synced(dir: &Path, synced: &str) -> bool {
    let synced = dir.join(synced).canonicalize().unwrap();
    fs::read_to_string(dir.join("trace")).unwrap().contains(&format!("<{}>", synced.display()))
}

#[test]
fn the_parents_of_a_new_data_directory_are_synced() {
    needs!(STRACE);
    let agent = Agent::named("alpha").arg("-data-dir=new/data").under(TRACER).start();
    for parent in [".", "new"] {
        until(parent, || has_synced(agent.dir(), parent));
    }
}

#[test]
fn the_parents_of_the_directory_with_the_secrets_of_a_cluster_are_synced() {
    needs!(STRACE);
    let dir = tempfile::tempdir().unwrap();
    tidings("init -servers=a new/cluster").dir(dir.path()).under(TRACER).succeeds();
    for parent in [".", "new"] {
        until(parent, || has_synced(dir.path(), parent));
    }
}
