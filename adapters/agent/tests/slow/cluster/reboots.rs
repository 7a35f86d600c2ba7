//! The store host is stopped, loses its disk or is replaced. Only `leave` and `force-leave` remove its store.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use tidings_test_support::wait::until_async;

use super::agents::Agent;
use crate::support::start_alpha;
use crate::support::web::{get, put, send};

/// A store host with the key `x`, and another agent that has read the key.
async fn cluster(dir: &Path) -> (Agent, Agent) {
    let other = Agent::start(dir, "other", &[], &[]);
    let host = Agent::start(dir, "host", &["-store"], &[&other]);
    assert_eq!(put(host.http, "/v1/kv/x", "1").await.json(), json!(true));
    reads_the_key(&other).await;
    until_async("it is remembered", async || dir.join("other/known-store.json").exists()).await;
    (host, other)
}

async fn reads_the_key(agent: &Agent) {
    until_async("the key is read", async || get(agent.http, "/v1/kv/x?raw").await.text() == "1").await;
}

/// Waits until a read fails with this message. No read may claim that the key or the store does not exist.
async fn fails_with(agent: &Agent, message: &str) {
    until_async(message, async || {
        let response = get(agent.http, "/v1/kv/x").await;
        assert!(matches!(response.status, 200 | 500), "{} {}", response.status, response.text());
        response.text().starts_with("No cluster leader: ") && response.text().contains(message)
    })
    .await;
}

async fn has_status(agent: &Agent, status: u16) {
    until_async("the status is returned", async || get(agent.http, "/v1/kv/x").await.status == status).await;
}

async fn force_leave(agent: &Agent, name: &str) -> Value {
    let response =
        send(agent.http, "POST", "/v1/control/remove", &[], &json!({"name": name}).to_string()).await;
    assert_eq!(response.status, 200, "{}", response.text());
    response.json()
}

#[tokio::test]
async fn requests_wait_for_a_stopped_store_host_and_then_fail_with_its_name() {
    let dir = tempfile::tempdir().unwrap();
    let (mut host, other) = cluster(dir.path()).await;
    host.stop("INT");
    let query = async {
        let response = put_query(&other).await;
        assert_eq!(response.0, 500, "a prepared query must not stay at one agent: {}", response.1);
    };
    tokio::join!(fails_with(&other, "the store host \"host\" was stopped at 20"), query);
    // Agents of release 0.2.0 return 501 for a host that has left.
    let members = get(other.http, "/v1/agent/members").await.json();
    assert!(members.as_array().unwrap().iter().all(|it| it["Status"] != 3), "{members}");
    host.come_back();
    reads_the_key(&other).await;
}

async fn put_query(agent: &Agent) -> (u16, String) {
    let response = send(agent.http, "POST", "/v1/query", &[], r#"{"Service": {"Service": "web"}}"#).await;
    (response.status, response.text())
}

#[tokio::test]
async fn the_store_is_remembered_after_its_host_is_forgotten() {
    let dir = tempfile::tempdir().unwrap();
    let (mut host, mut other) = cluster(dir.path()).await;
    other.kill();
    host.kill();
    // Without a snapshot it knows no member, as after the host was reaped.
    other.come_back();
    let new = Agent::start(dir.path(), "new", &[], &[&other]);
    let message = "the store host \"host\" has been unreachable since 20";
    tokio::join!(fails_with(&other, message), fails_with(&new, message));

    let second = Agent::start(dir.path(), "second", &["-store"], &[&other]);
    for agent in [&second, &other, &new] {
        fails_with(
            agent,
            "\"second\" has a new store, which may be empty, but the cluster's store was on \"host\"",
        )
        .await;
    }
    assert_eq!(force_leave(&new, "host").await["store_removed"], true);
    for agent in [&second, &other, &new] {
        has_status(agent, 404).await;
    }
}

#[tokio::test]
async fn a_host_that_returns_with_an_empty_disk_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let (mut host, other) = cluster(dir.path()).await;
    let (data, unmounted) = (dir.path().join("host"), dir.path().join("unmounted"));
    host.kill();
    fs::rename(&data, &unmounted).unwrap();
    host.come_back();
    for agent in [&host, &other] {
        fails_with(agent, "\"host\" came back with a new store").await;
    }
    // A leave of the host without its store does not remove that store.
    host.stop("INT");
    host.with(&[&format!("-join={}", other.gossip)]);
    host.come_back();
    other.process().wait_for("has been running without the store since", 1);
    host.stop("INT");
    fails_with(&other, "\"host\" left the cluster at").await;

    fs::remove_dir_all(&data).unwrap();
    fs::rename(&unmounted, &data).unwrap();
    host.with(&["-store", &format!("-join={}", other.gossip)]);
    host.come_back();
    reads_the_key(&other).await;
}

#[tokio::test]
async fn an_emptied_log_is_a_new_store_until_force_leave_accepts_it() {
    let dir = tempfile::tempdir().unwrap();
    let (mut host, other) = cluster(dir.path()).await;
    host.kill();
    fs::write(dir.path().join("host/store.log"), "").unwrap();
    host.come_back();
    for agent in [&host, &other] {
        fails_with(agent, "run `tidings force-leave host`").await;
    }
    assert_eq!(force_leave(&other, "host").await["store_removed"], true);
    for agent in [&host, &other] {
        has_status(agent, 404).await;
    }
}

#[tokio::test]
async fn a_store_moves_with_its_data_directory() {
    let dir = tempfile::tempdir().unwrap();
    let (mut host, other) = cluster(dir.path()).await;
    host.stop("INT");
    fs::rename(dir.path().join("host"), dir.path().join("moved")).unwrap();
    let moved = Agent::start(dir.path(), "moved", &["-store"], &[&other]);
    reads_the_key(&moved).await;
    reads_the_key(&other).await;
}

#[tokio::test]
async fn leave_removes_the_store_also_for_an_agent_that_was_down() {
    let dir = tempfile::tempdir().unwrap();
    let (host, other) = cluster(dir.path()).await;
    let mut absent = Agent::start(dir.path(), "absent", &[], &[&other]);
    until_async("it is remembered", async || dir.path().join("absent/known-store.json").exists()).await;
    absent.kill();
    assert_eq!(put(host.http, "/v1/agent/leave", "").await.status, 200);
    let _second = Agent::start(dir.path(), "second", &["-store"], &[&other]);
    has_status(&other, 404).await;
    absent.come_back();
    has_status(&absent, 404).await;
}

#[tokio::test]
async fn a_dev_agent_keeps_its_own_store_and_a_second_store_leaves_when_stopped() {
    let dir = tempfile::tempdir().unwrap();
    let (_host, other) = cluster(dir.path()).await;
    let join = format!("-join={}", other.gossip);
    let dev = start_alpha(dir.path(), &["-dev", "-http-addr=127.0.0.1:0", "-dns-addr=127.0.0.1:0", &join]);
    assert_eq!(get(dev.shown("HTTP addr"), "/v1/kv/x").await.status, 404);
    let mut second = Agent::start(dir.path(), "second", &["-store"], &[&other]);
    second.process().wait_for("multiple agents host a store", 1);
    second.stop("INT");
    other.process().wait_for("EventMemberLeave: second", 1);
    reads_the_key(&other).await;
}
