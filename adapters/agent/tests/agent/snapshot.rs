//! Agents that are killed, or leave, and find their way back by their snapshots; also by those of Serf's agent, and the
//! other way round.

use std::fs;

use crate::support::wait::poll;
use crate::support::{Agent, AgentBuilder, Http as _, needs, own_addr};

/// An agent without HTTP that keeps `NAME.snap`.
fn with_snapshot(name: &str) -> AgentBuilder {
    Agent::named(name).without("-http-addr").separate_stderr().arg(format!("-snapshot={name}.snap"))
}

/// Waits until one of an agent's files has this line.
#[track_caller]
fn written(agent: &Agent, file: &str, line: &str) {
    poll(|| match agent.read(file) {
        content if content.lines().any(|it| it == line) => Ok(()),
        content => Err(format!("no {line:?} in {content:?}")),
    });
}

#[test]
fn an_agent_that_is_killed_in_a_quiet_cluster_is_back_by_itself() {
    let mut a = with_snapshot("a").fixed_addresses().start();
    let mut b = with_snapshot("b").fixed_addresses().arg(format!("-join={}", a.gossip())).spawn();
    written(&b, "b.snap", &format!("alive: a {}", a.gossip()));
    written(&a, "a.snap", &format!("alive: b {}", b.gossip()));
    b.remove_flag("-join");
    b.restart("KILL");
    b.wait_for(&format!("Re-joined to previously known node: a: {}", a.gossip()), 1);
    // All at once, as after a power cut: the one that is first finds no member, and goes on looking.
    a.kill();
    b.kill();
    a.set_flags(["-retry-interval=1s"]);
    a.spawn();
    a.wait_for("Failed to re-join any previously known node", 1);
    b.spawn();
    a.wait_for("EventMemberJoin: b", 1);
    b.wait_for("EventMemberJoin: a", 1);
}

#[test]
fn a_member_that_does_not_come_back_is_failed_unless_it_has_left() {
    let [a_addr, b_addr, c_addr] = [(); 3].map(|()| own_addr());
    let timings = serde_json::json!({"timings": {"gossip": {"to_the_dead": "1s"}}});
    let b = with_snapshot("b").arg(format!("-bind={b_addr}")).config(&timings).start();
    let mut d = with_snapshot("d").arg(format!("-join={b_addr}")).start();
    let d_addr = d.gossip();
    d.stop("INT");
    b.wait_for("EventMemberLeave: d", 1);
    let snapshot =
        format!("alive: b {b_addr}\nalive: c {c_addr}\nalive: d {d_addr}\nalive: former {a_addr}\n");
    let a = with_snapshot("a").arg(format!("-bind={a_addr}")).file("a.snap", snapshot);
    let a = a.arg("-event-handler=member-failed=cut -f1 >> failed").spawn();
    a.wait_for("have not rejoined (1): c\n", 1);
    written(&a, "failed", "c");
    assert_eq!(a.read("failed"), "c\n");
    let snapshot = fs::read_to_string(a.path("a.snap")).unwrap();
    assert!(!snapshot.contains("not-alive: c"), "the next start tries it again");
    let _c = with_snapshot("c").flags(&format!("-bind={c_addr} -join={b_addr}")).spawn();
    a.wait_for("EventMemberJoin: c", 1);
}

#[test]
fn a_snapshot_whose_directory_comes_late_leads_back_to_the_cluster() {
    let b = with_snapshot("b").spawn();
    let alpha = with_snapshot("alpha").arg("-snapshot=mount/snap").spawn();
    alpha.wait_for("Cannot write the snapshot", 1);
    alpha.write("disk/snap", format!("alive: b {}\n", b.gossip()));
    fs::rename(alpha.path("disk"), alpha.path("mount")).unwrap();
    b.wait_for("EventMemberJoin: alpha", 1);
    written(&alpha, "mount/snap", &format!("alive: alpha {}", alpha.gossip()));
}

#[test]
fn an_idle_agent_restores_files_that_were_removed() {
    let mut a = with_snapshot("a").flags("-data-dir=data -http-addr=127.0.0.1:0").start();
    a.put("/v1/agent/service/register", r#"{"Name": "web"}"#).send().ok();
    for file in ["a.snap", "data/registrations.log"] {
        fs::remove_file(a.path(file)).unwrap();
    }
    a.wait_for("a.snap was removed", 1);
    a.wait_for("registrations.log was removed", 1);
    written(&a, "a.snap", &format!("alive: a {}", a.gossip()));
    a.restart("KILL");
    a.get("/v1/agent/service/web").send().ok();
}

#[test]
fn no_confirmed_key_is_lost_with_a_store_log_that_was_removed() {
    let mut a = with_snapshot("a").flags("-data-dir=data -http-addr=127.0.0.1:0 -store").start();
    a.put("/v1/kv/before", "x").send().ok();
    fs::remove_file(a.path("data/store.log")).unwrap();
    a.wait_for("store.log was removed", 1);
    fs::rename(a.path("data"), a.path("away")).unwrap();
    a.put("/v1/kv/refused", "x").send().has_status(500);
    fs::remove_file(a.path("away/store.log")).unwrap();
    fs::rename(a.path("away"), a.path("data")).unwrap();
    a.put("/v1/kv/after", "x").send().ok();
    a.restart("KILL");
    assert_eq!(a.get("/v1/kv/?keys").send().json(), serde_json::json!(["after", "before"]));
}

#[test]
fn an_agent_that_left_rejoins_only_if_configured() {
    let a = with_snapshot("a").start();
    for (flags, is_back) in [("", false), ("-rejoin", true)] {
        // The snapshot is written during the join, which a signal would abort.
        let mut b = with_snapshot("b").flags(flags).arg(format!("-join={}", a.gossip())).start();
        written(&b, "b.snap", &format!("alive: a {}", a.gossip()));
        b.take_process().stop("INT").succeeds();
        b.remove_flag("-join");
        b.spawn();
        if is_back {
            b.wait_for("Ignoring previous leave in snapshot", 1);
            b.wait_for("Re-joined to previously known node: a", 1);
        } else {
            b.wait_for("Ignoring the members in the snapshot because this agent left", 1);
        }
        let printed = b.take_process().stop("INT").stdout;
        assert_eq!(printed.contains("Attempting re-join"), is_back, "{printed}");
    }
}

#[test]
fn a_damaged_snapshot_is_kept_and_another_file_is_left_alone() {
    let damaged = "alive: b 127.0.0.1:9\nal\u{0}ve: c 127.0.0.1:9\nclock: 7\nclock: ";
    let mut a = with_snapshot("a").file("a.snap", damaged).spawn();
    a.wait_for("a.snap: ignoring invalid lines (1 in total); the original file was saved as", 1);
    a.wait_for("Attempting re-join to previously known node: b: 127.0.0.1:9", 1);
    a.stop("INT");
    let now = a.read("a.snap");
    assert!(now.contains("clock: ") && !now.contains('\u{0}'), "{now:?}");
    assert!(a.path("a.snap.damaged").exists());

    for content in ["clock: 7\nalive: b 127.0.", "\0\0\0\0"] {
        a.write("a.snap", content);
        a.spawn();
        a.wait_for("a.snap: ignoring the truncated last line; the original file was saved as", 1);
        a.stop("INT");
    }

    a.write("a.snap", "{\"tags\": {}}\n");
    a.spawn();
    a.end().fails_with(1).stdout_has("a.snap is not a snapshot: choose another path");
    assert_eq!(a.read("a.snap"), "{\"tags\": {}}\n");
}

#[test]
fn a_snapshot_is_taken_over_from_serf_and_by_serf() {
    needs!(SERF);
    let a = with_snapshot("a").start();
    let tidings = with_snapshot("b").dir(a.dir());
    let serf = tidings.clone().program("serf");
    let mut b = serf.clone().arg(format!("-join={}", a.gossip())).spawn();
    b.wait_for("EventMemberJoin: a", 1);
    b.wait_for("Received event: member-join", 1);
    // It writes what it has known for longer when it ends in order.
    b.stop("TERM");
    written(&b, "b.snap", &format!("alive: a {}", a.gossip()));
    let rejoined = format!("Re-joined to previously known node: a: {}", a.gossip());
    let mut b = tidings.spawn();
    b.wait_for(&rejoined, 1);
    b.stop("TERM");
    serf.spawn().wait_for(&rejoined, 1);
}
