//! Sessions end with their checks and their nodes, and the lock-delay begins.

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tidings_test_support::wait::poll_async;

use super::server::{Etcd, is_installed};
use super::{http, log, on};
use crate::support::web::{get, put};
use crate::support::{Spec, cluster, start_alpha};

async fn begin(addr: SocketAddr, body: Value) -> String {
    let answer = put(addr, "/v1/session/create", &body.to_string()).await;
    answer.json()["ID"].as_str().unwrap_or_else(|| panic!("{}", answer.text())).to_owned()
}

async fn is_there(addr: SocketAddr, session: &str) -> bool {
    get(addr, &format!("/v1/session/info/{session}")).await.json() != json!([])
}

/// Waits until a session has ended, and returns how long that took.
async fn until_ended(addr: SocketAddr, session: &str) -> Duration {
    let start = Instant::now();
    while is_there(addr, session).await {
        assert!(start.elapsed() < Duration::from_secs(60), "it does not end");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    start.elapsed()
}

#[tokio::test]
async fn a_session_ends_with_its_check_and_all_with_a_node_that_leaves() {
    if !is_installed() {
        return;
    }
    let etcd = Etcd::alone(&[]);
    let store = format!("-store=etcd://{}", etcd.client);
    let spec = |name| Spec::new(name, &["-http-addr=127.0.0.1:0", &store]);
    let mut agents = cluster(&[spec("alpha"), spec("beta")]).await.agents;
    let (alpha, beta) = (http(&agents[0]), http(&agents[1]));
    let service = json!({ "Name": "web", "Check": { "CheckID": "c", "TTL": "1h", "Status": "passing" } });
    assert_eq!(put(beta, "/v1/agent/service/register", &service.to_string()).await.status, 200);
    let checked = begin(beta, json!({ "ServiceChecks": [{ "ID": "c" }], "LockDelay": "2s" })).await;
    let plain = begin(beta, json!({ "NodeChecks": [] })).await;
    let other = begin(alpha, json!({})).await;
    assert_eq!(put(alpha, &format!("/v1/kv/lock?acquire={checked}"), "").await.text(), "true");
    assert_eq!(put(beta, "/v1/agent/check/warn/c", "").await.status, 200);
    assert_eq!(put(alpha, &format!("/v1/kv/lock?acquire={other}"), "").await.text(), "false");
    assert!(is_there(alpha, &checked).await, "a warning does not count");
    let start = Instant::now();
    assert_eq!(put(beta, "/v1/agent/check/fail/c", "").await.status, 200);
    until_ended(alpha, &checked).await;
    while put(alpha, &format!("/v1/kv/lock?acquire={other}"), "").await.text() == "false" {
        assert!(start.elapsed() < Duration::from_secs(60), "it is not free again");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!(start.elapsed() > Duration::from_secs(1), "there was no lock-delay");
    assert!(is_there(alpha, &plain).await);
    let leaving = agents.pop().unwrap();
    leaving.control().leave().await.unwrap();
    leaving.shutdown(true).await;
    assert!(!is_there(alpha, &plain).await, "it outlives a node that has left");
    assert!(is_there(alpha, &other).await);
}

#[tokio::test]
async fn a_session_lives_on_if_its_agent_comes_back_soon_and_ends_if_not() {
    if !is_installed() {
        return;
    }
    let (etcd, dir) = (Etcd::alone(&[]), tempfile::tempdir().unwrap());
    let store = format!("-store=etcd://{}", etcd.client);
    let start = |dir: &Path| start_alpha(dir, &["-http-addr=127.0.0.1:0", &store]);
    let witness = on("beta", &format!("etcd://{}", etcd.client)).await;
    let witness = http(&witness);
    let process = start(dir.path());
    let session = begin(process.shown("HTTP addr"), json!({})).await;
    process.signal("KILL");
    process.end();
    let process = start(dir.path());
    process.shown::<SocketAddr>("HTTP addr");
    // Longer than a dead agent's sessions live.
    tokio::time::sleep(Duration::from_secs(18)).await;
    assert!(is_there(witness, &session).await, "it did not outlive a restart");
    process.signal("KILL");
    process.end();
    let took = until_ended(witness, &session).await;
    assert!(took > Duration::from_secs(5), "its failure was not yet detected, after {took:?}");
}

#[tokio::test]
async fn a_lease_ends_no_sooner_than_its_ttl_and_frees_its_key_at_once() {
    if !is_installed() {
        return;
    }
    let etcd = Etcd::alone(&[]);
    let agent = on("alpha", &format!("etcd://{}", etcd.client)).await;
    let addr = http(&agent);
    let next = begin(addr, json!({ "Lease": "1h" })).await;
    // etcd counts whole seconds, of which it gives two at least.
    for lease in [Duration::from_secs(1), Duration::from_millis(2500), Duration::from_secs(4)] {
        let session = begin(addr, json!({ "Lease": format!("{}ms", lease.as_millis()) })).await;
        assert_eq!(put(addr, &format!("/v1/kv/job?acquire={session}"), "").await.text(), "true");
        tokio::time::sleep(lease / 2).await;
        let renewed = Instant::now();
        assert_eq!(put(addr, &format!("/v1/session/renew/{session}"), "").await.status, 200);
        while put(addr, &format!("/v1/kv/job?acquire={next}"), "").await.text() != "true" {
            assert!(renewed.elapsed() < Duration::from_secs(60), "it is not free again");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        assert!(renewed.elapsed() >= lease, "{lease:?} were over after {:?}", renewed.elapsed());
        assert_eq!(put(addr, &format!("/v1/kv/job?release={next}"), "").await.text(), "true");
    }
}

#[tokio::test]
async fn all_keys_of_a_session_are_freed_however_large_they_are_and_whatever_becomes_of_one() {
    if !is_installed() {
        return;
    }
    let etcd = Etcd::alone(&[]);
    let agent = on("alpha", &format!("etcd://{}", etcd.client)).await;
    let addr = http(&agent);
    let large = "x".repeat(400_000);
    let hold = async |session: &str, key: &str, value: &str| {
        assert_eq!(
            put(addr, &format!("/v1/kv/{key}?acquire={session}"), value).await.text(),
            "true",
            "{key}"
        );
    };
    let session = begin(addr, json!({ "LockDelay": "0s" })).await;
    for n in 0..10 {
        hold(&session, &format!("large/{n}"), &large).await;
    }
    let destroyed = put(addr, &format!("/v1/session/destroy/{session}"), "").await;
    assert_eq!((destroyed.status, &*destroyed.text()), (200, "true"));
    let entries = get(addr, "/v1/kv/large/?recurse").await.json();
    let entries = entries.as_array().unwrap();
    let is_free =
        |entry: &Value| entry.get("Session").is_none() && entry["Value"].as_str().unwrap().len() > 500_000;
    assert!(entries.len() == 10 && entries.iter().all(is_free));

    // One record is of a later version, which wrote it meanwhile.
    let [first, second] = [(); 2].map(|()| json!({ "Lease": "2s" }));
    let (first, second) = (begin(addr, first).await, begin(addr, second).await);
    for key in ["few/a", "few/b", "few/c"] {
        hold(&first, key, "1").await;
    }
    hold(&second, "other", "1").await;
    etcd.ctl(&["put", "tidings/v1/k/few/b", "\u{2}"]);
    let next = begin(addr, json!({ "Lease": "1h" })).await;
    for key in ["few/a", "few/c", "other"] {
        poll_async(async || {
            if put(addr, &format!("/v1/kv/{key}?acquire={next}"), "").await.text() == "true" {
                Ok(())
            } else {
                Err(format!("{key} stays locked"))
            }
        })
        .await;
    }
    let printed = log(&agent);
    let lines: Vec<&str> =
        printed.lines().filter(|line| line.contains("Failed to release the locks")).collect();
    assert!(lines.len() == 1 && lines[0].contains(&first) && lines[0].contains("k/few/b"), "{printed}");
}
