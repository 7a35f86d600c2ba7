//! Clients that wait for changes at an agent without a store.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use serde_json::json;
use tidings_test_support::wait::until_async;
use tokio::task::JoinHandle;

use super::agents::Agent;
use super::elsewhere::{finds_the_store, sockets};
use crate::support::web::{Response, get, put, request};

pub(super) async fn index(http: SocketAddr, key: &str) -> String {
    get(http, &format!("/v1/kv/{key}")).await.headers["x-consul-index"].clone()
}

/// Writes the keys `0` to `count - 1`, and returns an index that none of them exceeds.
pub(super) async fn write_keys(http: SocketAddr, count: usize) -> String {
    for key in 0..count {
        assert_eq!(put(http, &format!("/v1/kv/{key}"), "").await.json(), json!(true));
    }
    index(http, &(count - 1).to_string()).await
}

pub(super) fn wait_for(http: SocketAddr, key: &str, index: &str) -> JoinHandle<Response> {
    let path = format!("/v1/kv/{key}?raw&index={index}&wait=60s");
    tokio::spawn(async move { get(http, &path).await })
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
async fn clients_that_wait_for_the_same_share_a_request() {
    const CLIENTS: usize = 150;
    let dir = tempfile::tempdir().unwrap();
    let holder = Agent::start(dir.path(), "holder", &["-store"], &[]);
    let other = Agent::start(dir.path(), "other", &[], &[&holder]);
    finds_the_store(&other).await;
    assert_eq!(put(other.http, "/v1/kv/x", "1").await.json(), json!(true));
    let index = index(other.http, "x").await;
    let before = sockets(&holder);
    let clients: Vec<_> = (0..CLIENTS).map(|_| wait_for(other.http, "x", &index)).collect();
    until_async("all wait", async || sockets(&other) > CLIENTS).await;
    tokio::time::sleep(Duration::from_millis(500)).await;
    let streams = sockets(&holder);
    assert!(streams < before + 10, "{streams} connections after {before}");
    assert_eq!(put(other.http, "/v1/kv/x", "2").await.json(), json!(true));
    // What was written is seen by all that begin to wait after that, though a request is under way for others.
    let late = wait_for(other.http, "x", &index);
    for client in clients.into_iter().chain([late]) {
        assert_eq!(client.await.unwrap().text(), "2");
    }
    // A blocking query that times out gets the current value.
    let begun = Instant::now();
    let path = format!("/v1/kv/x?raw&index={}&wait=1s", self::index(other.http, "x").await);
    let unchanged = get(other.http, &path).await;
    assert_eq!((unchanged.status, unchanged.text()), (200, "2".into()));
    assert!(begun.elapsed() >= Duration::from_secs(1));
}

#[tokio::test]
async fn clients_that_wait_for_many_things_leave_room_for_writes() {
    let dir = tempfile::tempdir().unwrap();
    let holder = Agent::start(dir.path(), "holder", &["-store"], &[]);
    let limits = dir.path().join("limits.json");
    // Allows 100 watches.
    std::fs::write(&limits, r#"{"timings": {"requests": {"per_member_max": 1}}}"#).unwrap();
    let other = Agent::start(dir.path(), "other", &["-config-file=limits.json"], &[&holder]);
    finds_the_store(&other).await;
    let session = put(other.http, "/v1/session/create", "").await.json();
    let renewal = format!("/v1/session/renew/{}", session["ID"].as_str().unwrap());
    let index = write_keys(other.http, 110).await;
    let clients: Vec<_> = (0..110).map(|key| wait_for(other.http, &key.to_string(), &index)).collect();
    let refused = "Refusing requests: too many blocking queries: this agent is already forwarding";
    until_async("there are too many", async || other.process().printed().contains(refused)).await;
    let begun = Instant::now();
    for _ in 0..20 {
        assert_eq!(put(other.http, "/v1/kv/x", "1").await.json(), json!(true));
        assert_eq!(put(other.http, &renewal, "").await.status, 200);
    }
    assert!(begun.elapsed() < Duration::from_secs(10), "{:?}", begun.elapsed());
    let mut statuses = BTreeSet::new();
    for client in clients {
        if client.is_finished() {
            let answer = client.await.unwrap();
            assert!(answer.text().contains("timings.requests.per_member_max"), "{}", answer.text());
            statuses.insert(answer.status);
        } else {
            client.abort();
        }
    }
    assert_eq!(statuses, BTreeSet::from([429]));
    assert_eq!(other.process().printed().matches(refused).count(), 1, "{}", other.process().printed());
}

#[tokio::test]
async fn the_agent_with_the_store_keeps_room_for_writes_too() {
    let dir = tempfile::tempdir().unwrap();
    let timings = r#"{"timings": {"requests": {"open_max": 1, "per_member_max": 1}}}"#;
    std::fs::write(dir.path().join("timings.json"), timings).unwrap();
    let holder = Agent::start(dir.path(), "holder", &["-store", "-config-file=timings.json"], &[]);
    // Its own bound is the usual one.
    let other = Agent::start(dir.path(), "other", &[], &[&holder]);
    finds_the_store(&other).await;
    let index = write_keys(other.http, 104).await;
    let clients: Vec<_> = (0..104).map(|key| wait_for(other.http, &key.to_string(), &index)).collect();
    // A hundred may wait.
    let refused = || clients.iter().filter(|client| client.is_finished()).count();
    until_async("some are refused", async || refused() == 4).await;
    for _ in 0..10 {
        assert_eq!(put(other.http, "/v1/kv/x", "1").await.json(), json!(true));
    }
    assert_eq!(refused(), 4);
    for client in clients {
        if client.is_finished() {
            let answer = client.await.unwrap();
            assert_eq!(answer.status, 429, "{}", answer.text());
            assert!(answer.text().contains("timings.requests.open_max"), "{}", answer.text());
        } else {
            client.abort();
        }
    }
}

#[tokio::test]
async fn blocking_queries_on_sessions_use_three_quarters_of_the_streams() {
    let dir = tempfile::tempdir().unwrap();
    let timings = r#"{"timings": {"requests": {"open_max": 8, "per_member_max": 8}}}"#;
    std::fs::write(dir.path().join("timings.json"), timings).unwrap();
    let holder = Agent::start(dir.path(), "holder", &["-store", "-config-file=timings.json"], &[]);
    let other = Agent::start(dir.path(), "other", &[], &[&holder]);
    finds_the_store(&other).await;
    let (http, index) =
        (other.http, get(other.http, "/v1/session/list").await.headers["x-consul-index"].clone());
    let mut clients = tokio::task::JoinSet::new();
    for node in 0..10 {
        let path = format!("/v1/session/node/n{node}?index={index}&wait=60s");
        clients.spawn(async move { get(http, &path).await.status });
    }
    for _ in 0..4 {
        assert_eq!(clients.join_next().await.unwrap().unwrap(), 429);
    }
    assert_eq!(put(http, "/v1/session/create", "").await.status, 200);
    assert_eq!(clients.join_all().await, [200; 6]);
}

#[tokio::test]
async fn a_client_that_waits_outlives_a_restart_of_the_agent_with_the_store() {
    let dir = tempfile::tempdir().unwrap();
    let mut holder = Agent::start(dir.path(), "holder", &["-store"], &[]);
    let other = Agent::start(dir.path(), "other", &[], &[&holder]);
    finds_the_store(&other).await;
    assert_eq!(put(other.http, "/v1/kv/x", "1").await.json(), json!(true));
    let waiting = wait_for(other.http, "x", &index(other.http, "x").await);
    for signal in ["KILL", "TERM"] {
        tokio::time::sleep(Duration::from_millis(500)).await;
        holder.stop(signal);
        holder.come_back();
    }
    until_async("the store is back", async || get(other.http, "/v1/kv/x?raw").await.text() == "1").await;
    assert!(!waiting.is_finished(), "{:?}", waiting.await);
    assert_eq!(put(other.http, "/v1/kv/x", "2").await.json(), json!(true));
    assert_eq!(waiting.await.unwrap().text(), "2");
}

/// Sends a request as soon as anything listens there.
fn send_early(http: SocketAddr, path: &'static str) -> std::thread::JoinHandle<Response> {
    std::thread::spawn(move || {
        while std::net::TcpStream::connect(http).is_err() {
            std::thread::sleep(Duration::from_millis(5));
        }
        request(http, "GET", path, "")
    })
}

#[tokio::test]
async fn agents_that_start_together_do_not_report_that_there_is_no_store() {
    let dir = tempfile::tempdir().unwrap();
    let holder = Agent::start(dir.path(), "holder", &["-store"], &[]);
    let mut a = Agent::start(dir.path(), "a", &["-snapshot=a.snap"], &[&holder]);
    let mut b = Agent::start(dir.path(), "b", &[], &[&a]);
    finds_the_store(&a).await;
    finds_the_store(&b).await;
    assert_eq!(put(b.http, "/v1/kv/x", "1").await.json(), json!(true));
    // From now on it finds the others in its snapshot alone.
    a.with(&["-snapshot=a.snap"]);
    a.kill();
    b.kill();
    let early = [a.http, b.http].map(|http| send_early(http, "/v1/kv/x?raw"));
    b.come_back();
    a.come_back();
    for answer in early {
        let answer = answer.join().unwrap();
        assert_eq!((answer.status, answer.text()), (200, "1".into()));
    }
}
