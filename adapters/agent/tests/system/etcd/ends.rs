//! Sessions end with their checks and their nodes, and the lock-delay begins.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::on;
use crate::support::etcd::Etcd;
use crate::support::wait::{TIMEOUT, until_async};
use crate::support::{Agent, Cluster, Http, needs};

async fn begin(agent: &impl Http, body: Value) -> String {
    let answer = agent.put("/v1/session/create", body).await;
    answer.json()["ID"].as_str().unwrap_or_else(|| panic!("{}", answer.text())).to_owned()
}

async fn is_there(agent: &impl Http, session: &str) -> bool {
    agent.get(&format!("/v1/session/info/{session}")).await.json() != json!([])
}

/// Waits until a session has ended, and returns how long that took.
async fn until_ended(agent: &impl Http, session: &str) -> Duration {
    let start = Instant::now();
    until_async("the session ends", async || !is_there(agent, session).await).await;
    start.elapsed()
}

#[tokio::test]
async fn a_session_ends_with_its_check_and_all_with_a_node_that_leaves() {
    needs!(ETCD, ETCDCTL);
    let etcd = Etcd::alone(&[]);
    let store = format!("-store=etcd://{}", etcd.client);
    let mut cluster = Cluster::named(["alpha", "beta"]).flags(&store).start_in_process().await;
    let (beta, alpha) = (cluster.agents.remove(1), cluster.agents.remove(0));
    let service = json!({ "Name": "web", "Check": { "CheckID": "c", "TTL": "1h", "Status": "passing" } });
    beta.put("/v1/agent/service/register", &service).await.ok();
    let checked = begin(&beta, json!({ "ServiceChecks": [{ "ID": "c" }], "LockDelay": "2s" })).await;
    let plain = begin(&beta, json!({ "NodeChecks": [] })).await;
    let other = begin(&alpha, json!({})).await;
    assert_eq!(alpha.put(&format!("/v1/kv/lock?acquire={checked}"), "").await.text(), "true");
    beta.put("/v1/agent/check/warn/c", "").await.ok();
    assert_eq!(alpha.put(&format!("/v1/kv/lock?acquire={other}"), "").await.text(), "false");
    assert!(is_there(&alpha, &checked).await, "a warning does not count");
    let start = Instant::now();
    beta.put("/v1/agent/check/fail/c", "").await.ok();
    until_ended(&alpha, &checked).await;
    alpha.put(&format!("/v1/kv/lock?acquire={other}"), "").until_async(|it| it.text() != "false").await;
    assert!(start.elapsed() > Duration::from_secs(1), "there was no lock-delay");
    assert!(is_there(&alpha, &plain).await);
    beta.control().leave().await.unwrap();
    beta.shutdown(true).await;
    assert!(!is_there(&alpha, &plain).await, "it outlives a node that has left");
    assert!(is_there(&alpha, &other).await);
}

#[tokio::test]
async fn a_session_lives_on_if_its_agent_comes_back_soon_and_ends_if_not() {
    needs!(ETCD, ETCDCTL);
    let etcd = Etcd::alone(&[]);
    let store = format!("etcd://{}", etcd.client);
    let witness = on("beta", &store).await;
    let mut alpha = Agent::named("alpha").arg(format!("-store={store}")).start();
    let session = begin(&alpha, json!({})).await;
    alpha.restart("KILL");
    // Longer than a dead agent's sessions live.
    tokio::time::sleep(Duration::from_secs(18)).await;
    assert!(is_there(&witness, &session).await, "it did not outlive a restart");
    alpha.kill();
    let took = until_ended(&witness, &session).await;
    assert!(took > Duration::from_secs(5), "its failure was not yet detected, after {took:?}");
}

#[tokio::test]
async fn a_lease_ends_no_sooner_than_its_ttl_and_frees_its_key_at_once() {
    needs!(ETCD, ETCDCTL);
    let etcd = Etcd::alone(&[]);
    let agent = on("alpha", &format!("etcd://{}", etcd.client)).await;
    let next = begin(&agent, json!({ "Lease": "1h" })).await;
    // etcd counts whole seconds, of which it gives two at least.
    for lease in [Duration::from_secs(1), Duration::from_millis(2500), Duration::from_secs(4)] {
        let session = begin(&agent, json!({ "Lease": format!("{}ms", lease.as_millis()) })).await;
        assert_eq!(agent.put(&format!("/v1/kv/job?acquire={session}"), "").await.text(), "true");
        tokio::time::sleep(lease / 2).await;
        let renewed = Instant::now();
        agent.put(&format!("/v1/session/renew/{session}"), "").await.ok();
        // This loop measures when the key is free, so its pause must stay short.
        while agent.put(&format!("/v1/kv/job?acquire={next}"), "").await.text() != "true" {
            assert!(renewed.elapsed() < TIMEOUT, "it is not free again");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        assert!(renewed.elapsed() >= lease, "{lease:?} were over after {:?}", renewed.elapsed());
        assert_eq!(agent.put(&format!("/v1/kv/job?release={next}"), "").await.text(), "true");
    }
}

#[tokio::test]
async fn all_keys_of_a_session_are_freed_however_large_they_are_and_whatever_becomes_of_one() {
    needs!(ETCD, ETCDCTL);
    let etcd = Etcd::alone(&[]);
    let agent = on("alpha", &format!("etcd://{}", etcd.client)).await;
    let large = "x".repeat(400_000);
    let hold = async |session: &str, key: &str, value: &str| {
        assert_eq!(
            agent.put(&format!("/v1/kv/{key}?acquire={session}"), value).await.text(),
            "true",
            "{key}"
        );
    };
    let session = begin(&agent, json!({ "LockDelay": "0s" })).await;
    for n in 0..10 {
        hold(&session, &format!("large/{n}"), &large).await;
    }
    let destroyed = agent.put(&format!("/v1/session/destroy/{session}"), "").await;
    assert_eq!((destroyed.status, &*destroyed.text()), (200, "true"));
    let entries = agent.get("/v1/kv/large/?recurse").await.json();
    let entries = entries.as_array().unwrap();
    let is_free =
        |entry: &Value| entry.get("Session").is_none() && entry["Value"].as_str().unwrap().len() > 500_000;
    assert!(entries.len() == 10 && entries.iter().all(is_free));

    // One record is of a later version, which wrote it meanwhile.
    let [first, second] = [(); 2].map(|()| json!({ "Lease": "2s" }));
    let (first, second) = (begin(&agent, first).await, begin(&agent, second).await);
    for key in ["few/a", "few/b", "few/c"] {
        hold(&first, key, "1").await;
    }
    hold(&second, "other", "1").await;
    etcd.ctl(&["put", "tidings/v1/k/few/b", "\u{2}"]);
    let next = begin(&agent, json!({ "Lease": "1h" })).await;
    for key in ["few/a", "few/c", "other"] {
        agent.put(&format!("/v1/kv/{key}?acquire={next}"), "").until_async(|it| it.text() == "true").await;
    }
    let printed = agent.log();
    let lines: Vec<&str> =
        printed.lines().filter(|line| line.contains("Failed to release the locks")).collect();
    assert!(lines.len() == 1 && lines[0].contains(&first) && lines[0].contains("k/few/b"), "{printed}");
}
