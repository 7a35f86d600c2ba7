//! Recorded cases of snapshots: what Serf's agents left in theirs, and what an agent prints that starts with one.

use std::collections::BTreeMap;

use tidings_core::Restored;

use crate::serf::harness::{Peer, Program, Serf, Tidings, all_alive};
use crate::serf::recorded::{normal, recorded};
use crate::support::{AgentBuilder, Host, needs};

/// Starts an agent with a recorded snapshot, in which the agent's address replaces the recorded one.
fn start_from_snapshot(agent: AgentBuilder, case: &str, recorded_ip: &str) -> Peer {
    let host = Host::own();
    let snapshot = recorded(case).replace(&format!("{recorded_ip}:"), &format!("{}:", host.ip));
    Peer::start(agent.on(host).file("x.snap", snapshot).flags("-snapshot=x.snap"))
}

#[test]
fn a_snapshot_of_serf_is_read_as_serf_reads_it() {
    needs!(MANY_IPS);
    let clocks = |program: Program| {
        let agent = start_from_snapshot(program.agent("alpha"), "file-alpha.snap", "127.0.0.1");
        let info = agent.command("info -format=json").succeeds().json();
        let times = ["member_time", "event_time", "query_time"];
        times.map(|time| info["serf"][time].as_str().unwrap().to_owned())
    };
    let ours = clocks(Tidings);
    assert_eq!(ours, ["17", "12", "32"]);
    // Only the rest of the test needs Serf.
    needs!(SERF);
    assert_eq!(ours, clocks(Serf));
}

#[test]
fn who_was_alone_starts_and_leaves_alone_as_recorded() {
    needs!(MANY_IPS);
    let mut agent = start_from_snapshot(Tidings.agent("snapB"), "file-snapshot-killed", "127.0.0.24");
    agent.signal("INT");
    let printed = agent.end().succeeds().stdout;
    // Ours reports no missing member: the only member in its snapshot is itself.
    let expected =
        recorded("agent-snapshot-restart-stdout").replace("127.0.0.24", &agent.gossip().ip().to_string());
    // Which member notices the exit first is a race in Serf.
    let is_ours = |line: &String| !line.contains("Failed to re-join") && !line.contains("shutdown detected");
    let expected: Vec<_> = normal(&expected, &[]).into_iter().filter(is_ours).collect();
    assert_eq!(normal(&printed, &[]), expected);
    // Our file restores the same state as the recorded one.
    let read = |text: &str| {
        let restored = Restored::read(text.as_bytes(), false, 10);
        (restored.alive.len(), restored.left, restored.ignored)
    };
    let left = agent.read("x.snap");
    assert_eq!(read(&left), read(&recorded("file-snapshot-left")), "{left}");
}

#[test]
fn a_member_that_left_rejoins_if_configured_as_recorded() {
    needs!(MANY_IPS);
    let first = Peer::start(Tidings.agent("snapA"));
    let mut second = Peer::start(Tidings.agent("snapC").flags("-snapshot=x.snap -rejoin"));
    second.join(&first);
    all_alive(&[&first, &second]);
    second.signal("INT");
    second.end().succeeds();
    second.start_again();
    second.wait_for("Re-joined to previously known node: snapA", 1);
    second.wait_for("EventMemberJoin: snapA", 1);
    second.wait_for("Refuting", 1);
    // A claim may be refuted more than once.
    let once = |lines: Vec<String>| lines.into_iter().map(|line| (line, ())).collect::<BTreeMap<_, _>>();
    let at = [(&first, "127.0.0.23"), (&second, "127.0.0.25")];
    let expected = normal(&recorded("agent-snapshot-rejoin-stdout"), &[]);
    assert_eq!(once(normal(&second.printed(), &at)), once(expected));
}
