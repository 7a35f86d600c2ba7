//! An agent without a store forwards requests to the agent that has it.

use serde_json::json;
use tidings_test_support::wait::until_async;

use crate::support::cluster::agents::Agent;
use crate::support::cluster::elsewhere::finds_the_store;
use crate::support::start_alpha;
use crate::support::web::{get, put};

/// The value of one of an agent's gauges.
pub(crate) async fn gauge(agent: &Agent, name: &str) -> usize {
    let (text, start) = (get(agent.http, "/metrics").await.text(), format!("tidings_{name} "));
    text.lines().find_map(|line| line.strip_prefix(&start)?.parse().ok()).unwrap()
}

/// Includes one query of the store host itself, for changes of the prepared queries.
pub(crate) async fn blocking_queries(store_host: &Agent) -> usize {
    gauge(store_host, "store_blocking_queries").await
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
async fn a_dev_agent_uses_the_persistent_store_unless_it_is_told_to_keep_its_own() {
    let dir = tempfile::tempdir().unwrap();
    let holder = Agent::start(dir.path(), "holder", &["-store"], &[]);
    assert_eq!(put(holder.http, "/v1/kv/x", "1").await.json(), json!(true));
    let join = format!("-join={}", holder.gossip);
    for (flag, status) in [("-node=sharing", 200), ("-dev-share-store=false", 404)] {
        let dev = start_alpha(
            dir.path(),
            &["-dev", "-http-addr=127.0.0.1:0", "-dns-addr=127.0.0.1:0", &join, flag],
        );
        assert_eq!(get(dev.shown("HTTP addr"), "/v1/kv/x").await.status, status, "{flag}");
    }
    assert_eq!(get(holder.http, "/v1/kv/x").await.status, 200);
}
