//! The store of an earlier release grows from one agent to three, and voters leave.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use tidings_test_support::wait::until_async;

use super::Cluster;
use crate::cluster::agents::Agent;
use crate::support::web::{get, send};
use crate::support::{Host, skipped};

const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored/0.2.0");

#[tokio::test]
async fn a_released_directory_grows_to_three_voters_while_a_lock_is_held() {
    let (dir, released) = (tempfile::tempdir().unwrap(), Path::new(RELEASED));
    fs::create_dir(dir.path().join("alpha")).unwrap();
    for file in fs::read_dir(released.join("host")).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), dir.path().join("alpha").join(file.file_name())).unwrap();
    }
    fs::write(dir.path().join("key.hcl"), r#"store_key = "MDEyMzQ1Njc4OWFiY2RlZg==""#).unwrap();
    fs::write(dir.path().join("other.hcl"), r#"store_key = "ZmVkY2JhOTg3NjU0MzIxMA==""#).unwrap();
    let access = format!("-config-file={RELEASED}/access.hcl");
    let mut cluster = Cluster::new(dir, &[&access], "the-secret-of-the-operator");
    cluster.start("alpha", &["-store"]);
    cluster.status_is(0, "is available on alpha, and is not replicated");
    let holder = cluster.hold("lock");
    let before = cluster.call(&cluster.client, "GET", "/v1/kv/?recurse", "").await.json();
    assert_eq!(before.as_array().unwrap().len(), 2, "the released key, and the lock: {before}");

    let replica = ["-store=3", "-config-file=key.hcl"];
    cluster.restart("alpha", &replica);
    cluster.status_is(2, "waiting for spares: start 2 more with -store=3");
    cluster.start("impostor", &["-store=3", "-config-file=other.hcl"]);
    cluster.status_is(2, "the spare impostor cannot join, because it has a different store_key");
    cluster.start("beta", &replica);
    cluster.start("gamma", &replica);
    cluster.status_is(0, "can lose 1 of its 3 voters");
    assert!(!cluster.path().join("impostor/store.log").exists());
    for name in ["alpha", "beta", "gamma"] {
        let file = fs::read(cluster.path().join(name).join("store.log")).unwrap();
        assert!(file.windows(8).any(|part| part == b"app/name"), "{name} has the released key");
    }

    cluster.agent("alpha").kill();
    let queries: Value =
        serde_json::from_slice(&fs::read(released.join("answers/queries.json")).unwrap()).unwrap();
    for (_, agent) in cluster.replicas.iter().filter(|(name, _)| name != "alpha") {
        assert_eq!(cluster.call(agent, "GET", "/v1/kv/?recurse", "").await.json(), before);
        let has_queries = async || cluster.call(agent, "GET", "/v1/query", "").await.json() == queries;
        until_async("the prepared queries are served", has_queries).await;
        // Whichever agent a client calls, the leader applies the rules.
        let both =
            r#"[{"KV": {"Verb": "set", "Key": "x"}}, {"Node": {"Verb": "get", "Node": {"Node": "beta"}}}]"#;
        assert_eq!(send(agent.http, "PUT", "/v1/txn", &[], both).await.status, 409);
        let is_denied = async || send(agent.http, "PUT", "/v1/kv/x", &[], "1").await.status == 403;
        until_async("an anonymous write is denied", is_denied).await;
        assert_eq!(send(agent.http, "GET", "/v1/control/store-status", &[], "").await.status, 403);
    }
    assert_eq!(cluster.get("x").await, "");
    holder.assert_uninterrupted();
}

#[test]
fn leave_reports_its_handover_and_needs_force_to_take_the_quorum() {
    let mut cluster = Cluster::of_three();
    let rpc = format!("-rpc-addr={}", crate::support::own_addr());
    cluster.restart("b", &["-store=3", &rpc]);
    cluster.healthy();
    cluster.start("d", &["-store=3"]);
    cluster.status_is(0, "spare");
    for (name, flags, status, texts) in [
        ("a", "", 0, ["A spare now votes in this agent's place", "Graceful leave complete"]),
        ("b", "", 0, ["Waiting for the leader to find a spare", "Warning: no spare has taken"]),
        ("c", "", 1, ["would have no quorum", "use -force"]),
        ("c", " -force", 0, ["Warning: this replica has left although", "Graceful leave complete"]),
    ] {
        let agent =
            if name == "b" { rpc.clone() } else { format!("-http-addr={}", cluster.agent(name).http) };
        let (found, output) = cluster.run(&format!("leave {agent}{flags}"));
        assert!(
            found == status && texts.iter().all(|text| output.contains(text)),
            "{name}: {found} {output}"
        );
    }
    assert_eq!(cluster.run("backup -stale last.tgz").0, 0);
}

#[tokio::test]
#[ignore = "needs the agent of 0.2.0: `.ci/long mixed` builds it"]
async fn a_release_without_replicas_hands_over_its_store_and_never_serves_a_second_one() {
    let Ok(released) = std::env::var("TIDINGS_RELEASED") else {
        return skipped("released-agent", "TIDINGS_RELEASED does not name the agent of 0.2.0");
    };
    let mut cluster = Cluster::new(tempfile::tempdir().unwrap(), &[], "");
    let (dir, join) = (cluster.path().to_owned(), format!("-join={}", cluster.client.gossip));
    let start_released = |name: &str, flags: &[&str]| {
        let mut agent = Agent::of_program(&released, Host::own(), &dir, name, &[flags, &[&join]].concat());
        agent.come_back();
        agent
    };
    let mut host = start_released("a", &["-store"]);
    cluster.put("x", "kept").await;
    let holder = cluster.hold("lock");
    host.stop("TERM");
    ["a", "b", "c"].iter().for_each(|name| cluster.start(name, &["-store=3"]));
    cluster.healthy();
    cluster.agent("a").kill();
    assert_eq!(cluster.get("x").await, "kept");
    holder.assert_uninterrupted();

    let snapshot = fs::read(dir.join("a/store.log")).unwrap();
    let flags = ["agent", "-node=a", "-bind=127.0.0.1:0", "-rpc-addr=127.0.0.1:0", "-data-dir=a", "-store"];
    assert_eq!(
        Command::new(&released).args(flags).current_dir(&dir).output().unwrap().status.code(),
        Some(1)
    );
    assert_eq!(fs::read(dir.join("a/store.log")).unwrap(), snapshot);
    for (name, flags) in [("old-client", &[][..]), ("old-host", &["-store"])] {
        let agent = start_released(name, flags);
        until_async("it refuses requests", async || get(agent.http, "/v1/kv/x").await.status == 500).await;
    }
}
