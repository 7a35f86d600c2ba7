//! The `replicated::operations` tests that need other programs, root or long timers.

use std::process::Command;

use serde_json::{Value, json};
use tidings_test_support::wait::until_async;

use crate::support::cluster::agents::Agent;
use crate::support::replicated::operations::{COMPARED, REPLICAS};
use crate::support::replicated::{Cluster, TIDINGS};
use crate::support::web::get;
use crate::support::{Host, skipped};

#[tokio::test]
#[ignore = "needs the agent of the last release: `.ci/long mixed` builds it"]
async fn a_rolling_upgrade_and_a_rollback_lose_nothing() {
    let Ok(released) = std::env::var("TIDINGS_RELEASED") else {
        return skipped("released-agent", "TIDINGS_RELEASED does not name the agent of the last release");
    };
    let mut cluster = Cluster::new(tempfile::tempdir().unwrap(), &[], "");
    let join = format!("-retry-join={}", cluster.client.gossip);
    for name in REPLICAS {
        let host = Host::own();
        let mut agent = Agent::of_program(&released, host, cluster.path(), name, &["-store=3", &join]);
        agent.come_back();
        cluster.replicas.push((name.to_owned(), agent));
    }
    // Replicas compare their data since 0.5.0.
    let version = Command::new(&released).arg("version").output().unwrap().stdout;
    let with_0_4_0 = [
        "not compared on a, b, c",
        "not compared on c",
        COMPARED,
        "not compared on a",
        "not compared on a, b, c",
    ];
    let statuses =
        if String::from_utf8_lossy(&version).contains("0.4.0") { with_0_4_0 } else { [COMPARED; 5] };
    cluster.status_is(0, statuses[0]);
    let (holder, mut written) = (cluster.hold("lock"), 0);
    let steps =
        [TIDINGS, &released, TIDINGS].into_iter().flat_map(|program| REPLICAS.map(|name| (program, name)));
    for (step, (program, name)) in steps.enumerate() {
        let agent = cluster.agent(name);
        agent.stop("TERM");
        program.clone_into(&mut agent.server.program);
        agent.come_back();
        let address = agent.http;
        cluster.status_is(0, statuses.get(step % 6).unwrap_or(&statuses[0]));
        let is_ready = async || get(address, "/v1/status/replica").await.status == 200;
        until_async("the replica is ready", is_ready).await;
        // These values fill the log, so each version also reads a snapshot that the other has written.
        for _ in 0..12 {
            written += 1;
            cluster.put(&format!("key/{written}"), "value").await;
            cluster.put(&format!("tree/{written}"), "value").await;
            cluster.put("large", &written.to_string().repeat(400_000 / written.to_string().len())).await;
        }
        // One follower has just been rolled back, so the leader must not log even this tree as a range.
        if step == REPLICAS.len() {
            for batch in 0..1320 {
                let set = |n| json!({"KV": {"Verb": "set", "Key": format!("tree/{batch}/{n}")}});
                let body = Value::from_iter((0..100).map(set)).to_string();
                assert_eq!(cluster.call(&cluster.client, "PUT", "/v1/txn", &body).await.status, 200);
            }
        }
        // The versions apply this differently, and the next step compares their data.
        assert_eq!(cluster.call(&cluster.client, "DELETE", "/v1/kv/tree/?recurse", "").await.json(), true);
        assert_eq!(cluster.count_keys("key").await, written);
    }
    for name in REPLICAS {
        assert!(!cluster.path().join(name).join("set-aside").exists(), "{name} has set its files aside");
    }
    holder.assert_uninterrupted();
}
