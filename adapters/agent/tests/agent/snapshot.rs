//! Agents that are killed, or leave, and find their way back by their snapshots; also by those of Serf's agent, and the
//! other way round.

use std::fs;

use crate::support::snapshot::{agent, written};
use crate::support::web::request;
use crate::support::{Process, own_addr, start_alpha};

fn killed(process: Process) {
    process.signal("KILL");
    process.end();
}

#[test]
fn an_agent_that_is_killed_in_a_quiet_cluster_is_back_by_itself() {
    let dir = tempfile::tempdir().unwrap();
    let [a_addr, b_addr] = [(), ()].map(|()| own_addr().to_string());
    let a = agent(dir.path(), "a", &a_addr, &[]);
    a.wait_for("Log data will now stream", 1);
    let b = agent(dir.path(), "b", &b_addr, &[&format!("-join={a_addr}")]);
    written(&dir.path().join("b.snap"), &format!("alive: a {a_addr}"));
    written(&dir.path().join("a.snap"), &format!("alive: b {b_addr}"));
    killed(b);
    let b = agent(dir.path(), "b", &b_addr, &[]);
    b.wait_for(&format!("Re-joined to previously known node: a: {a_addr}"), 1);
    // All at once, as after a power cut: the one that is first finds no member, and goes on looking.
    killed(a);
    killed(b);
    let a = agent(dir.path(), "a", &a_addr, &["-retry-interval=1s"]);
    a.wait_for("Failed to re-join any previously known node", 1);
    let b = agent(dir.path(), "b", &b_addr, &[]);
    a.wait_for("EventMemberJoin: b", 1);
    b.wait_for("EventMemberJoin: a", 1);
}

#[test]
fn a_member_that_does_not_come_back_is_failed_unless_it_has_left() {
    let dir = tempfile::tempdir().unwrap();
    let [a_addr, b_addr, c_addr] = [(); 3].map(|()| own_addr().to_string());
    fs::write(dir.path().join("b.json"), r#"{"timings": {"gossip": {"to_the_dead": "1s"}}}"#).unwrap();
    let b = agent(dir.path(), "b", &b_addr, &["-config-file=b.json"]);
    b.wait_for("Log data will now stream", 1);
    let d = agent(dir.path(), "d", "127.0.0.1:0", &[&format!("-join={b_addr}")]);
    let d_addr: String = d.shown("Bind addr");
    d.signal("INT");
    d.end();
    b.wait_for("EventMemberLeave: d", 1);
    let path = dir.path().join("a.snap");
    fs::write(
        &path,
        format!("alive: b {b_addr}\nalive: c {c_addr}\nalive: d {d_addr}\nalive: former {a_addr}\n"),
    )
    .unwrap();
    let a = agent(dir.path(), "a", &a_addr, &["-event-handler=member-failed=cut -f1 >> failed"]);
    a.wait_for("have not rejoined (1): c\n", 1);
    written(&dir.path().join("failed"), "c");
    assert_eq!(fs::read_to_string(dir.path().join("failed")).unwrap(), "c\n");
    assert!(!fs::read_to_string(&path).unwrap().contains("not-alive: c"), "the next start tries it again");
    let _c = agent(dir.path(), "c", &c_addr, &[&format!("-join={b_addr}")]);
    a.wait_for("EventMemberJoin: c", 1);
}

#[test]
fn a_snapshot_whose_directory_comes_late_leads_back_to_the_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let b = agent(dir.path(), "b", "127.0.0.1:0", &[]);
    let alpha = start_alpha(dir.path(), &["-snapshot=mount/snap"]);
    alpha.wait_for("Cannot write the snapshot", 1);
    fs::create_dir(dir.path().join("disk")).unwrap();
    fs::write(dir.path().join("disk/snap"), format!("alive: b {}\n", b.shown::<String>("Bind addr")))
        .unwrap();
    fs::rename(dir.path().join("disk"), dir.path().join("mount")).unwrap();
    b.wait_for("EventMemberJoin: alpha", 1);
    written(&dir.path().join("mount/snap"), &format!("alive: alpha {}", alpha.shown::<String>("Bind addr")));
}

#[test]
fn an_idle_agent_restores_files_that_were_removed() {
    let dir = tempfile::tempdir().unwrap();
    let flags = ["-data-dir=data", "-http-addr=127.0.0.1:0"];
    let a = agent(dir.path(), "a", "127.0.0.1:0", &flags);
    let answer = request(a.shown("HTTP addr"), "PUT", "/v1/agent/service/register", r#"{"Name": "web"}"#);
    assert_eq!(answer.status, 200);
    for file in ["a.snap", "data/registrations.log"] {
        fs::remove_file(dir.path().join(file)).unwrap();
    }
    a.wait_for("a.snap was removed", 1);
    a.wait_for("registrations.log was removed", 1);
    written(&dir.path().join("a.snap"), &format!("alive: a {}", a.shown::<String>("Bind addr")));
    killed(a);
    let a = agent(dir.path(), "a", "127.0.0.1:0", &flags);
    assert_eq!(request(a.shown("HTTP addr"), "GET", "/v1/agent/service/web", "").status, 200);
}

#[test]
fn no_confirmed_key_is_lost_with_a_store_log_that_was_removed() {
    let dir = tempfile::tempdir().unwrap();
    let flags = ["-data-dir=data", "-http-addr=127.0.0.1:0", "-store"];
    let (a, data) = (agent(dir.path(), "a", "127.0.0.1:0", &flags), dir.path().join("data"));
    let put = |key: &str| request(a.shown("HTTP addr"), "PUT", &format!("/v1/kv/{key}"), "x").status;
    assert_eq!(put("before"), 200);
    fs::remove_file(data.join("store.log")).unwrap();
    a.wait_for("store.log was removed", 1);
    fs::rename(&data, dir.path().join("away")).unwrap();
    assert_eq!(put("refused"), 500);
    fs::remove_file(dir.path().join("away/store.log")).unwrap();
    fs::rename(dir.path().join("away"), &data).unwrap();
    assert_eq!(put("after"), 200);
    killed(a);
    let a = agent(dir.path(), "a", "127.0.0.1:0", &flags);
    let keys = request(a.shown("HTTP addr"), "GET", "/v1/kv/?keys", "").json();
    assert_eq!(keys, serde_json::json!(["after", "before"]));
}

#[test]
fn an_agent_that_left_rejoins_only_if_configured() {
    let dir = tempfile::tempdir().unwrap();
    let a = agent(dir.path(), "a", "127.0.0.1:0", &[]);
    let a_addr: String = a.shown("Bind addr");
    for (flags, is_back) in [(&[][..], false), (&["-rejoin"][..], true)] {
        let join = format!("-join={a_addr}");
        let first: Vec<&str> = flags.iter().copied().chain([&*join]).collect();
        let b = agent(dir.path(), "b", "127.0.0.1:0", &first);
        written(&dir.path().join("b.snap"), &format!("alive: a {a_addr}"));
        // The snapshot is written during the join, which a signal would abort.
        b.wait_for("Log data will now stream", 1);
        b.signal("INT");
        let (status, printed) = b.end();
        assert_eq!(status, Some(0), "{printed}");
        let b = agent(dir.path(), "b", "127.0.0.1:0", flags);
        if is_back {
            b.wait_for("Ignoring previous leave in snapshot", 1);
            b.wait_for("Re-joined to previously known node: a", 1);
        } else {
            b.wait_for("Ignoring the members in the snapshot because this agent left", 1);
        }
        b.signal("INT");
        let (_, printed) = b.end();
        assert_eq!(printed.contains("Attempting re-join"), is_back, "{printed}");
        fs::remove_file(dir.path().join("b.snap")).unwrap();
    }
}

#[test]
fn a_damaged_snapshot_is_kept_and_another_file_is_left_alone() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.snap");
    fs::write(&path, "alive: b 127.0.0.1:9\nal\u{0}ve: c 127.0.0.1:9\nclock: 7\nclock: ").unwrap();
    let a = agent(dir.path(), "a", "127.0.0.1:0", &[]);
    a.wait_for("a.snap: ignoring invalid lines (1 in total); the original file was saved as", 1);
    a.wait_for("Attempting re-join to previously known node: b: 127.0.0.1:9", 1);
    a.signal("INT");
    a.end();
    let now = fs::read_to_string(&path).unwrap();
    assert!(now.contains("clock: ") && !now.contains('\u{0}'), "{now:?}");
    assert!(dir.path().join("a.snap.damaged").exists());

    for content in ["clock: 7\nalive: b 127.0.", "\0\0\0\0"] {
        fs::write(&path, content).unwrap();
        let a = agent(dir.path(), "a", "127.0.0.1:0", &[]);
        a.wait_for("a.snap: ignoring the truncated last line; the original file was saved as", 1);
        a.signal("INT");
        a.end();
    }

    fs::write(&path, "{\"tags\": {}}\n").unwrap();
    let (status, printed) = agent(dir.path(), "a", "127.0.0.1:0", &[]).end();
    assert!(
        status == Some(1) && printed.contains("a.snap is not a snapshot: choose another path"),
        "{printed}"
    );
    assert_eq!(fs::read_to_string(&path).unwrap(), "{\"tags\": {}}\n");
}
