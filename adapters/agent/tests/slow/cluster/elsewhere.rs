//! An agent without a store forwards requests to the agent that has it.

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tidings_test_support::wait::until_async;

use super::agents::Agent;
use crate::support::web::{Response, get, put, send};

/// Longest time until a client learns that the store is unavailable, plus a margin for a busy machine.
const UNAVAILABLE_WITHIN: Duration = Duration::from_secs(7 + 30);

/// Until an agent knows which member has the store.
pub(crate) async fn finds_the_store(agent: &Agent) {
    until_async("the store is found", async || get(agent.http, "/v1/kv/?keys").await.status != 501).await;
}

/// The value of one of an agent's gauges.
pub(crate) async fn gauge(agent: &Agent, name: &str) -> usize {
    let (text, start) = (get(agent.http, "/metrics").await.text(), format!("tidings_{name} "));
    text.lines().find_map(|line| line.strip_prefix(&start)?.parse().ok()).unwrap()
}

/// Includes one query of the store host itself, for changes of the prepared queries.
pub(crate) async fn blocking_queries(store_host: &Agent) -> usize {
    gauge(store_host, "store_blocking_queries").await
}

#[track_caller]
fn assert_unavailable(answer: &Response) {
    assert_eq!(answer.status, 500, "{}", answer.text());
    assert!(answer.text().starts_with("No cluster leader: the store host \"holder\" "), "{}", answer.text());
}

#[tokio::test]
async fn an_unavailable_store_gives_only_that_error() {
    let dir = tempfile::tempdir().unwrap();
    let mut holder = Agent::start(dir.path(), "holder", &["-store"], &[]);
    let a = Agent::start(dir.path(), "a", &[], &[&holder]);
    let b = Agent::start(dir.path(), "b", &[], &[&holder, &a]);
    finds_the_store(&a).await;
    finds_the_store(&b).await;
    assert_eq!(put(a.http, "/v1/kv/x", "1").await.json(), json!(true));
    let session = put(b.http, "/v1/session/create", "").await.json()["ID"].as_str().unwrap().to_owned();
    let info = get(a.http, &format!("/v1/session/info/{session}")).await.json();
    assert_eq!(info[0]["Node"], "b", "a session is on the node whose agent was asked");
    assert_eq!(put(a.http, &format!("/v1/kv/lock?acquire={session}"), "").await.json(), json!(true));
    let index = get(b.http, "/v1/kv/x").await.headers["x-consul-index"].clone();
    let waiting = tokio::spawn({
        let (http, path) = (b.http, format!("/v1/kv/x?index={index}&wait=60s"));
        async move { get(http, &path).await }
    });
    tokio::time::sleep(Duration::from_millis(300)).await;
    holder.kill();
    assert_unavailable(&waiting.await.unwrap());
    // Each waits for the store, all at once.
    let requests = [
        ("GET", "/v1/kv/x"),
        ("GET", "/v1/kv/x?stale"),
        ("GET", "/v1/kv/missing"),
        ("PUT", "/v1/kv/x"),
        ("PUT", "/v1/kv/lock?acquire=94fc5ae0-3d8b-4ce2-a6b9-5b9a1a4e5b3c"),
        ("DELETE", "/v1/kv/x"),
        ("PUT", "/v1/session/create"),
        ("GET", "/v1/session/list"),
        ("PUT", "/v1/txn"),
    ]
    .map(|(method, path)| {
        let (http, begun) = (a.http, Instant::now());
        tokio::spawn(async move {
            assert_unavailable(&send(http, method, path, &[], "[]").await);
            assert!(begun.elapsed() < UNAVAILABLE_WITHIN, "{method} {path}: {:?}", begun.elapsed());
        })
    });
    for answered in requests {
        answered.await.unwrap();
    }
    // A request during its restart is answered after the start.
    let early = tokio::spawn({
        let http = a.http;
        async move { get(http, "/v1/kv/x?raw").await }
    });
    tokio::time::sleep(Duration::from_millis(100)).await;
    let begun = Instant::now();
    holder.come_back();
    let (early, in_time) = (early.await.unwrap(), begun.elapsed() < Duration::from_secs(5));
    assert!(early.text() == "1" || !in_time, "{} {}", early.status, early.text());
    assert_eq!(get(b.http, "/v1/kv/lock").await.json()[0]["Session"], json!(session));

    // A paused agent is unavailable as well; requests sent to it may still be applied.
    holder.process().signal("STOP");
    let begun = Instant::now();
    assert_unavailable(&get(a.http, "/v1/kv/x").await);
    assert!(begun.elapsed() < UNAVAILABLE_WITHIN, "{:?}", begun.elapsed());
    holder.process().signal("CONT");
    until_async("it goes on", async || get(a.http, "/v1/kv/x?raw").await.text() == "1").await;
    // One that leaves takes its store along.
    assert_eq!(put(holder.http, "/v1/agent/leave", "").await.status, 200);
    until_async("it has left", async || get(a.http, "/v1/kv/x").await.status == 501).await;
}

#[tokio::test]
async fn of_two_stores_none_answers_until_one_is_removed() {
    let dir = tempfile::tempdir().unwrap();
    let first = Agent::start(dir.path(), "first", &["-store"], &[]);
    let other = Agent::start(dir.path(), "other", &[], &[&first]);
    finds_the_store(&other).await;
    assert_eq!(put(other.http, "/v1/kv/x", "1").await.json(), json!(true));
    let mut second = Agent::start(dir.path(), "second", &["-store"], &[&first]);
    let both = |answer: Response| {
        answer.status == 500
            && answer.text().contains("multiple agents host a store: \"first\" and \"second\"")
    };
    for http in [first.http, second.http, other.http] {
        until_async("both are named", async || both(get(http, "/v1/kv/x").await)).await;
        assert!(both(put(http, "/v1/kv/x", "2").await));
    }
    // One that has failed may come back.
    second.kill();
    until_async("it has failed", async || {
        let members = get(first.http, "/v1/agent/members").await.json();
        members.as_array().unwrap().iter().any(|it| it["Name"] == "second" && it["Status"] == 4)
    })
    .await;
    assert!(both(get(other.http, "/v1/kv/x").await));
    second.with(&[&format!("-retry-join={}", first.gossip)]);
    second.come_back();
    for http in [first.http, second.http, other.http] {
        until_async("one is left", async || get(http, "/v1/kv/x?raw").await.text() == "1").await;
    }
}

#[tokio::test]
async fn only_the_agent_itself_can_announce_its_store() {
    let dir = tempfile::tempdir().unwrap();
    let holder = Agent::start(dir.path(), "holder", &["-store"], &[]);
    let other = Agent::start(dir.path(), "other", &[], &[&holder]);
    finds_the_store(&other).await;
    let found = get(other.http, "/v1/catalog/service/tidings-store").await.json();
    assert_eq!((found[0]["Node"].as_str(), found.as_array().unwrap().len()), (Some("holder"), 1));
    assert_eq!(found[0]["ServiceMeta"]["store"].as_str().unwrap().len(), 36);
    let named = json!({"Name": "tidings-store"});
    let on = |node: &str| json!({"Node": node, "Address": "192.0.2.1", "Service": {"ID": "x", "Service": "Tidings-Store"}});
    let removal = |node: &str| json!({"Node": node, "ServiceID": "tidings-store"});
    for (http, path, body) in [
        (other.http, "/v1/agent/service/register", &named),
        (holder.http, "/v1/agent/service/register", &named),
        (holder.http, "/v1/agent/service/deregister/tidings-store", &Value::Null),
        (holder.http, "/v1/agent/service/maintenance/tidings-store?enable=true", &Value::Null),
        (other.http, "/v1/catalog/register", &on("other")),
        (other.http, "/v1/catalog/register", &on("holder")),
        (other.http, "/v1/catalog/register", &on("printer")),
        (other.http, "/v1/catalog/deregister", &removal("holder")),
    ] {
        let answer = put(http, path, &body.to_string()).await;
        assert!(answer.status >= 400, "{path} {body}: {}", answer.text());
        assert!(answer.text().contains("reserved for agents"), "{path}: {}", answer.text());
    }
    assert_eq!(put(other.http, "/v1/kv/x", "1").await.json(), json!(true));
}

#[tokio::test]
async fn sessions_end_with_the_agent_of_their_node() {
    let dir = tempfile::tempdir().unwrap();
    let holder = Agent::start(dir.path(), "holder", &["-store"], &[]);
    let mut a = Agent::start(dir.path(), "a", &[], &[&holder]);
    let b = Agent::start(dir.path(), "b", &[], &[&holder, &a]);
    finds_the_store(&a).await;
    finds_the_store(&b).await;
    let body = json!({"LockDelay": "0s"}).to_string();
    let id = |answer: Response| answer.json()["ID"].as_str().unwrap().to_owned();
    let (of_a, of_b) = (
        id(put(a.http, "/v1/session/create", &body).await),
        id(put(b.http, "/v1/session/create", &body).await),
    );
    assert_eq!(put(a.http, &format!("/v1/kv/lock?acquire={of_a}"), "").await.json(), json!(true));
    assert_eq!(put(b.http, &format!("/v1/kv/lock?acquire={of_b}"), "").await.json(), json!(false));
    a.kill();
    until_async("the lock is free", async || {
        put(b.http, &format!("/v1/kv/lock?acquire={of_b}"), "").await.json() == json!(true)
    })
    .await;
    assert_eq!(get(b.http, &format!("/v1/session/info/{of_a}")).await.json(), json!([]));
}

/// Sockets that a process has open.
pub(crate) fn sockets(agent: &Agent) -> usize {
    let open = std::fs::read_dir(format!("/proc/{}/fd", agent.process().id())).unwrap();
    let is_socket = |path: std::path::PathBuf| {
        std::fs::read_link(path).is_ok_and(|to| to.to_string_lossy().starts_with("socket:"))
    };
    open.filter(|file| file.as_ref().is_ok_and(|file| is_socket(file.path()))).count()
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
async fn a_client_that_hangs_up_ends_its_query_at_the_store() {
    const CLIENTS: usize = 100;
    let dir = tempfile::tempdir().unwrap();
    let holder = Agent::start(dir.path(), "holder", &["-store"], &[]);
    let other = Agent::start(dir.path(), "other", &[], &[&holder]);
    finds_the_store(&other).await;
    let index = get(other.http, "/v1/kv/0").await.headers["x-consul-index"].clone();
    let clients: Vec<_> = (0..CLIENTS)
        .map(|client| {
            let (http, path) = (other.http, format!("/v1/kv/{client}?index={index}&wait=5m"));
            tokio::spawn(async move { get(http, &path).await })
        })
        .collect();
    until_async("all wait at the store", async || blocking_queries(&holder).await >= CLIENTS).await;
    clients.iter().for_each(tokio::task::JoinHandle::abort);
    until_async("none waits any more", async || blocking_queries(&holder).await < CLIENTS / 2).await;
}

#[tokio::test]
async fn a_hundred_thousand_keys_are_listed_through_another_agent() {
    const KEYS: usize = 100_000;
    let dir = tempfile::tempdir().unwrap();
    let holder = Agent::start(dir.path(), "holder", &["-store"], &[]);
    let other = Agent::start(dir.path(), "other", &[], &[&holder]);
    finds_the_store(&other).await;
    let set =
        |key: usize| json!({"KV": {"Verb": "set", "Key": format!("many/{key:06}"), "Value": "dmFsdWU="}});
    let mut writers = tokio::task::JoinSet::new();
    for writer in 0..8 {
        let http = if writer % 2 == 0 { holder.http } else { other.http };
        writers.spawn(async move {
            for first in (0..KEYS).step_by(64).skip(writer).step_by(8) {
                let body = json!((first..KEYS.min(first + 64)).map(set).collect::<Vec<_>>()).to_string();
                let answer = put(http, "/v1/txn", &body).await;
                assert_eq!(answer.status, 200, "{}", answer.text());
            }
        });
    }
    writers.join_all().await;
    let keys = get(other.http, "/v1/kv/many/?keys").await;
    assert_eq!(keys.json().as_array().unwrap().len(), KEYS);
    // The longest answers are those with large values.
    for value in 0..10 {
        let path = format!("/v1/kv/large/{value}");
        assert_eq!(put(other.http, &path, &"x".repeat(300_000)).await.json(), json!(true));
    }
    let (there, here) =
        (get(other.http, "/v1/kv/large/?recurse").await, get(holder.http, "/v1/kv/large/?recurse").await);
    assert!(there.body == here.body, "{} and {} bytes", there.body.len(), here.body.len());
    assert!(here.body.len() > 4_000_000, "{} bytes", here.body.len());
}

#[tokio::test]
async fn a_transaction_compares_the_catalog_indexes_that_its_client_has_read() {
    let dir = tempfile::tempdir().unwrap();
    let store = Agent::start(dir.path(), "a", &["-store"], &[]);
    let other = Agent::start(dir.path(), "b", &[], &[&store]);
    finds_the_store(&other).await;
    let node = json!({"Node": "ext", "Address": "127.0.0.1", "Check": {"Name": "c", "Status": "passing"}});
    assert_eq!(put(other.http, "/v1/catalog/register", &node.to_string()).await.status, 200);
    let read = async || get(other.http, "/v1/health/node/ext").await.json()[0].take();
    let mut check = read().await;
    check["Status"] = json!("critical");
    let body = |verb| json!([{"Check": {"Verb": "cas", "Check": check}}, {"KV": {"Verb": verb, "Key": "k"}}]);
    let refused = put(other.http, "/v1/txn", &body("get").to_string()).await;
    assert_eq!((refused.status, &refused.json()["Errors"][0]["OpIndex"]), (409, &json!(1)));
    assert_eq!(read().await["Status"], "passing");
    let done = put(other.http, "/v1/txn", &body("set").to_string()).await;
    assert_eq!(done.json()["Results"].as_array().map(Vec::len), Some(2), "{}", done.text());
    assert_eq!(read().await["Status"], "critical");
    assert_eq!(get(store.http, "/v1/kv/k").await.status, 200);
}
