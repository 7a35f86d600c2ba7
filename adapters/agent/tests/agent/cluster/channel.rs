//! The channel between an agent and the store host: many watches, frozen peers, and agents of the last release.

use std::net::SocketAddr;

use serde_json::json;
use tidings_test_support::wait::until_async;
use tokio::task::JoinSet;

use super::elsewhere::{blocking_queries, gauge, sockets};
use crate::support::cluster::agents::Agent;
use crate::support::cluster::channel::{index, wait_for};
use crate::support::cluster::elsewhere::finds_the_store;
use crate::support::web::{get, put};

/// Writes the keys `0` to `count - 1`, and returns an index that none of them exceeds.
async fn write_keys(http: SocketAddr, count: usize) -> String {
    for key in 0..count {
        assert_eq!(put(http, &format!("/v1/kv/{key}"), "").await.json(), json!(true));
    }
    index(http, &(count - 1).to_string()).await
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
async fn more_watches_than_streams_share_one_connection() {
    const KEYS: usize = 800;
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("limits.json"), r#"{"limits": {"http_max_conns_per_client": 1000}}"#)
        .unwrap();
    let holder = Agent::start(dir.path(), "holder", &["-store"], &[]);
    let other = Agent::start(dir.path(), "other", &["-config-file=limits.json"], &[&holder]);
    finds_the_store(&other).await;
    let (first, before) = (write_keys(other.http, 1).await, sockets(&holder));
    let mut clients: Vec<_> =
        (0..KEYS).map(|key| wait_for(other.http, &format!("many/{key}"), &first)).collect();
    until_async("all wait", async || {
        if let Some(early) = clients.iter_mut().find(|client| client.is_finished()) {
            let response = early.await.unwrap();
            panic!("a query returned early: {} {}", response.status, response.text());
        }
        blocking_queries(&holder).await > KEYS
    })
    .await;
    assert!(sockets(&holder) < before + 10, "{} connections after {before}", sockets(&holder));
    for keys in Vec::from_iter(0..KEYS).chunks(100) {
        let set = |key| json!({"KV": {"Verb": "set", "Key": format!("many/{key}"), "Value": "bmV3"}});
        assert_eq!(
            put(other.http, "/v1/txn", &json!(keys.iter().map(set).collect::<Vec<_>>()).to_string())
                .await
                .status,
            200
        );
    }
    for client in clients {
        let response = client.await.unwrap();
        assert_eq!((response.status, response.text()), (200, "new".into()));
    }
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
async fn a_frozen_agent_costs_the_store_host_little_and_catches_up() {
    const WATCHES: usize = 150;
    let dir = tempfile::tempdir().unwrap();
    let holder = Agent::start(dir.path(), "holder", &["-store"], &[]);
    let [frozen, other] = ["frozen", "other"].map(|name| Agent::start(dir.path(), name, &[], &[&holder]));
    finds_the_store(&frozen).await;
    finds_the_store(&other).await;
    put(other.http, "/v1/kv/large", "").await;
    let (http, index) = (frozen.http, index(frozen.http, "large").await);
    let mut clients = JoinSet::new();
    for n in 0..WATCHES {
        // The parameter keeps the clients from sharing a watch.
        let path = format!("/v1/kv/large?raw&index={index}&wait=60s&client={n}");
        clients.spawn(async move { get(http, &path).await.body.len() });
    }
    until_async("all wait", async || blocking_queries(&holder).await > WATCHES).await;
    frozen.process().signal("STOP");
    let before = gauge(&holder, "process_resident_memory_bytes").await;
    assert_eq!(put(other.http, "/v1/kv/large", &"x".repeat(500_000)).await.status, 200);
    for n in 0..20 {
        assert_eq!(put(other.http, "/v1/kv/small", &n.to_string()).await.status, 200);
        assert_eq!(get(other.http, "/v1/kv/small?raw").await.text(), n.to_string());
    }
    // All responses together have 75 MB.
    let growth = gauge(&holder, "process_resident_memory_bytes").await.saturating_sub(before);
    assert!(growth < 20 << 20, "{growth}");
    frozen.process().signal("CONT");
    assert_eq!(clients.join_all().await, [500_000; WATCHES]);
}
