//! The channel between an agent and the store host: many watches, frozen peers, and agents of the last release.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde_json::json;
use tidings_test_support::wait::until_async;
use tokio::task::JoinSet;

use super::agents::Agent;
use super::elsewhere::{blocking_queries, finds_the_store, gauge, sockets};
use super::waiting::{index, wait_for, write_keys};
use crate::support::web::{get, put};
use crate::support::{Host, skipped};

/// Longer than the silence after which a channel fails.
const FREEZE: Duration = Duration::from_secs(8);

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
    let clients: Vec<_> = (0..KEYS).map(|key| wait_for(other.http, &format!("many/{key}"), &first)).collect();
    until_async("all wait", async || blocking_queries(&holder).await > KEYS).await;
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

/// Creates sessions with distinct names until it is told to stop, and returns the response for each name.
async fn create_sessions(http: SocketAddr, client: usize, stop: Arc<AtomicBool>) -> Vec<(String, String)> {
    let mut responses = Vec::new();
    while !stop.load(Ordering::Relaxed) {
        let name = format!("{client}-{}", responses.len());
        let body = json!({"Name": name, "Checks": []}).to_string();
        responses.push((name, put(http, "/v1/session/create", &body).await.text()));
    }
    responses
}

#[tokio::test]
async fn a_write_to_a_frozen_host_is_applied_at_most_once_and_only_if_its_error_allows_it() {
    let dir = tempfile::tempdir().unwrap();
    let holder = Agent::start(dir.path(), "holder", &["-store"], &[]);
    let [busy, quiet] = ["busy", "quiet"].map(|name| Agent::start(dir.path(), name, &[], &[&holder]));
    finds_the_store(&busy).await;
    finds_the_store(&quiet).await;
    let stop = Arc::new(AtomicBool::new(false));
    let clients: JoinSet<_> = (0..8).map(|n| create_sessions(busy.http, n, Arc::clone(&stop))).collect();
    let sessions = async || get(busy.http, "/v1/session/list").await.json().as_array().unwrap().clone();
    until_async("the writes flow", async || sessions().await.len() > 50).await;
    holder.process().signal("STOP");
    let frozen = tokio::time::sleep(FREEZE);
    tokio::time::sleep(Duration::from_millis(500)).await;
    // An agent whose channel was quiet finds out that the host is gone before it sends the write.
    let held = put(quiet.http, "/v1/kv/held", "1").await.text();
    assert!(held.starts_with("No cluster leader"), "{held}");
    frozen.await;
    stop.store(true, Ordering::Relaxed);
    holder.process().signal("CONT");
    let responses = clients.join_all().await.concat();
    let mut created = BTreeMap::<String, usize>::new();
    for session in sessions().await {
        *created.entry(session["Name"].as_str().unwrap().to_owned()).or_default() += 1;
    }
    let is_unknown = |response: &str| response.starts_with("it is not known whether");
    for (name, response) in &responses {
        let allowed = if is_unknown(response) {
            0..=1
        } else if response.contains("\"ID\"") {
            1..=1
        } else {
            0..=0
        };
        assert!(allowed.contains(created.get(name).unwrap_or(&0)), "{name}: {response}");
    }
    assert!(responses.iter().any(|(_, response)| is_unknown(response)));
    assert_eq!(get(holder.http, "/v1/kv/held").await.status, 404);
}

#[tokio::test]
#[ignore = "needs a build of the last release: `.ci/long mixed` runs it"]
async fn the_last_release_works_as_store_host_and_as_client() {
    let Ok(released) = std::env::var("TIDINGS_RELEASED") else {
        return skipped("released-agent", "TIDINGS_RELEASED does not name the agent of the last release");
    };
    let current = env!("CARGO_BIN_EXE_tidings");
    for (host, client) in [(released.as_str(), current), (current, &released)] {
        let dir = tempfile::tempdir().unwrap();
        let mut holder = Agent::of_program(host, Host::own(), dir.path(), "holder", &["-store"]);
        holder.come_back();
        let join = format!("-join={}", holder.gossip);
        let mut other = Agent::of_program(client, Host::own(), dir.path(), "other", &[&join]);
        other.come_back();
        finds_the_store(&other).await;
        let session = put(other.http, "/v1/session/create", r#"{"TTL": "60s"}"#).await.json();
        let session = session["ID"].as_str().unwrap();
        assert_eq!(put(other.http, &format!("/v1/kv/x?acquire={session}"), "1").await.json(), json!(true));
        let waiting = wait_for(other.http, "x", &index(other.http, "x").await);
        assert_eq!(put(other.http, &format!("/v1/session/renew/{session}"), "").await.status, 200);
        holder.stop("TERM");
        holder.come_back();
        assert_eq!(put(other.http, "/v1/kv/x", &"2".repeat(100_000)).await.json(), json!(true));
        assert_eq!(waiting.await.unwrap().body.len(), 100_000);
        assert_eq!(get(other.http, "/v1/snapshot").await.status, 200);
    }
}
