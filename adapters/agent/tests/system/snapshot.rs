//! The `snapshot` tests that need other programs, root or long timers.

use std::process::{Command, Stdio};

use crate::support::snapshot::{agent, written};
use crate::support::{Process, is_here};

#[test]
fn a_snapshot_is_taken_over_from_serf_and_by_serf() {
    if !is_here("serf", "version", "serf") {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let a = agent(dir.path(), "a", "127.0.0.1:0", &[]);
    let a_addr: String = a.shown("Bind addr");
    let serf = |flags: &[&str]| {
        let fixed = ["agent", "-node=b", "-bind=127.0.0.1:0", "-rpc-addr=127.0.0.1:0", "-profile=local"];
        let mut command = Command::new("serf");
        command
            .args(fixed)
            .args(["-snapshot=b.snap"])
            .args(flags)
            .current_dir(dir.path())
            .stderr(Stdio::null());
        Process::spawn(&mut command)
    };
    let b = serf(&[&format!("-join={a_addr}")]);
    b.wait_for("EventMemberJoin: a", 1);
    b.wait_for("Received event: member-join", 1);
    // It writes what it has known for longer when it ends in order.
    b.signal("TERM");
    b.end();
    written(&dir.path().join("b.snap"), &format!("alive: a {a_addr}"));
    let b = agent(dir.path(), "b", "127.0.0.1:0", &[]);
    b.wait_for(&format!("Re-joined to previously known node: a: {a_addr}"), 1);
    b.signal("TERM");
    b.end();
    let b = serf(&[]);
    b.wait_for(&format!("Re-joined to previously known node: a: {a_addr}"), 1);
}
