//! The channel between an agent and the store host: many watches and frozen peers.

use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::elsewhere::{blocking_queries, gauge, sockets};
use super::{member, wait_for_store};
use crate::support::Http as _;
use crate::support::wait::until_async;

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
async fn more_watches_than_streams_share_one_connection() {
    const KEYS: usize = 800;
    let holder = member("holder").arg("-store").start();
    let limits = json!({"limits": {"http_max_conns_per_client": 1000}});
    let other = member("other").config(&limits).join(holder.gossip()).start();
    wait_for_store(&other);
    assert_eq!(other.put("/v1/kv/0", "").await.json(), json!(true));
    let (index, before) = (other.get("/v1/kv/0").await.index(), sockets(&holder));
    let watch = |key| other.get(&format!("/v1/kv/many/{key}?raw&index={index}&wait=60s"));
    let mut clients: Vec<_> = (0..KEYS).map(|key| tokio::spawn(watch(key).into_future())).collect();
    until_async("all wait", async || {
        if let Some(early) = clients.iter_mut().find(|client| client.is_finished()) {
            panic!("a query returned early: {}", early.await.unwrap());
        }
        blocking_queries(&holder).await > KEYS
    })
    .await;
    assert!(sockets(&holder) < before + 10, "{} connections after {before}", sockets(&holder));
    for keys in Vec::from_iter(0..KEYS).chunks(100) {
        let set = |key| json!({"KV": {"Verb": "set", "Key": format!("many/{key}"), "Value": "bmV3"}});
        other.put("/v1/txn", Value::from_iter(keys.iter().map(set))).await.ok();
    }
    for client in clients {
        assert_eq!(client.await.unwrap().ok().text(), "new");
    }
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
async fn a_frozen_agent_costs_the_store_host_little_and_catches_up() {
    const WATCHES: usize = 150;
    let holder = member("holder").arg("-store").start();
    let [frozen, other] = ["frozen", "other"].map(|name| member(name).join(holder.gossip()).start());
    wait_for_store(&frozen);
    wait_for_store(&other);
    other.put("/v1/kv/large", "").await;
    let index = frozen.get("/v1/kv/large").await.index();
    let mut clients = JoinSet::new();
    for n in 0..WATCHES {
        // The parameter keeps the clients from sharing a watch.
        let watch = frozen.get(&format!("/v1/kv/large?raw&index={index}&wait=60s&client={n}"));
        clients.spawn(async move { watch.await.body.len() });
    }
    until_async("all wait", async || blocking_queries(&holder).await > WATCHES).await;
    frozen.signal("STOP");
    let before = gauge(&holder, "process_resident_memory_bytes").await;
    other.put("/v1/kv/large", "x".repeat(500_000)).await.ok();
    for n in 0..20 {
        other.put("/v1/kv/small", n.to_string()).await.ok();
        assert_eq!(other.get("/v1/kv/small?raw").await.text(), n.to_string());
    }
    // All responses together have 75 MB.
    let growth = gauge(&holder, "process_resident_memory_bytes").await.saturating_sub(before);
    assert!(growth < 20 << 20, "{growth}");
    frozen.signal("CONT");
    assert_eq!(clients.join_all().await, [500_000; WATCHES]);
}
