//! Recorded cases of snapshots: what Serf's agents left in theirs, and what an agent prints that starts with one.

use std::collections::BTreeMap;
use std::fs;
use std::net::{IpAddr, SocketAddr};

use serde_json::Value;
use tidings_core::Restored;
use tidings_test_support::loopback::many_ips_or_skip;

use crate::serf::harness::{Peer, Program, Serf, Tidings, all_alive, serf_is_here, unused_ip};
use crate::serf::recorded::{normal, recorded};

/// Starts an agent with this snapshot at an address of its own, which stands in the snapshot for the recorded one.
fn start(program: Program, name: &str, there: &str, dir: &tempfile::TempDir, flags: &[&str]) -> Peer {
    let ip = unused_ip();
    let path = dir.path().join("x.snap");
    if let Ok(text) = fs::read_to_string(&path) {
        fs::write(&path, text.replace(&format!("{there}:"), &format!("{ip}:"))).unwrap();
    }
    let at = |port| SocketAddr::new(IpAddr::V4(ip), port);
    let snapshot = format!("-snapshot={}", path.display());
    Peer::start_at(program, name, at(7946), at(7373), &[&[snapshot.as_str()], flags].concat())
}

#[test]
fn a_snapshot_of_serf_is_read_as_serf_reads_it() {
    if !many_ips_or_skip() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let clocks = |program| {
        fs::write(dir.path().join("x.snap"), recorded("file-alpha.snap")).unwrap();
        let agent = start(program, "alpha", "127.0.0.1", &dir, &[]);
        let info: Value = serde_json::from_str(&agent.stdout_of(Tidings, &["info", "-format=json"])).unwrap();
        let times = ["member_time", "event_time", "query_time"];
        times.map(|time| info["serf"][time].as_str().unwrap().to_owned())
    };
    let ours = clocks(Tidings);
    assert_eq!(ours, ["17", "12", "32"]);
    if serf_is_here() {
        assert_eq!(ours, clocks(Serf));
    }
}

#[test]
fn who_was_alone_starts_and_leaves_alone_as_recorded() {
    if !many_ips_or_skip() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("x.snap"), recorded("file-snapshot-killed")).unwrap();
    let mut agent = start(Tidings, "snapB", "127.0.0.24", &dir, &[]);
    agent.signal("INT");
    let (status, printed) = agent.end();
    assert_eq!(status, Some(0));
    // Ours reports no missing member: the only member in its snapshot is itself.
    let expected =
        recorded("agent-snapshot-restart-stdout").replace("127.0.0.24", &agent.gossip.ip().to_string());
    // Which member notices the exit first is a race in Serf.
    let is_ours = |line: &String| !line.contains("Failed to re-join") && !line.contains("shutdown detected");
    let expected: Vec<_> = normal(&expected, &[]).into_iter().filter(is_ours).collect();
    assert_eq!(normal(&printed, &[]), expected);
    // Our file restores the same state as the recorded one.
    let read = |text: &str| {
        let restored = Restored::read(text.as_bytes(), false, 10);
        (restored.alive.len(), restored.left, restored.ignored)
    };
    let left = fs::read_to_string(dir.path().join("x.snap")).unwrap();
    assert_eq!(read(&left), read(&recorded("file-snapshot-left")), "{left}");
}

#[test]
fn a_member_that_left_rejoins_if_configured_as_recorded() {
    if !many_ips_or_skip() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let first = Peer::start(Tidings, "snapA", &[]);
    let mut second = start(Tidings, "snapC", "127.0.0.25", &dir, &["-rejoin"]);
    second.join(&first);
    all_alive(&[&first, &second]);
    second.signal("INT");
    assert_eq!(second.end().0, Some(0));
    second.restart();
    second.wait_for("Re-joined to previously known node: snapA", 1);
    second.wait_for("EventMemberJoin: snapA", 1);
    second.wait_for("Refuting", 1);
    // A claim may be refuted more than once.
    let once = |lines: Vec<String>| lines.into_iter().map(|line| (line, ())).collect::<BTreeMap<_, _>>();
    let at = [(&first, "127.0.0.23"), (&second, "127.0.0.25")];
    let expected = normal(&recorded("agent-snapshot-rejoin-stdout"), &[]);
    assert_eq!(once(normal(&second.printed(), &at)), once(expected));
}
