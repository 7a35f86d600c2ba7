//! An agent without a store forwards requests to the agent that has it.

use serde_json::json;

use super::{member, wait_for_store};
use crate::support::wait::until_async;
use crate::support::{Agent, Http as _};

/// The value of one of an agent's gauges.
pub(super) async fn gauge(agent: &Agent, name: &str) -> usize {
    let (text, start) = (agent.get("/metrics").await.text(), format!("tidings_{name} "));
    text.lines().find_map(|line| line.strip_prefix(&start)?.parse().ok()).unwrap()
}

/// Includes one query of the store host itself, for changes of the prepared queries.
pub(super) async fn blocking_queries(store_host: &Agent) -> usize {
    gauge(store_host, "store_blocking_queries").await
}

/// Sockets that a process has open.
pub(super) fn sockets(agent: &Agent) -> usize {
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
    let holder = member("holder").arg("-store").start();
    let other = member("other").join(holder.gossip()).start();
    wait_for_store(&other);
    let index = other.get("/v1/kv/0").await.index();
    let watch = |key| other.get(&format!("/v1/kv/{key}?index={index}&wait=5m"));
    let clients: Vec<_> = (0..CLIENTS).map(|key| tokio::spawn(watch(key).into_future())).collect();
    until_async("all wait at the store", async || blocking_queries(&holder).await >= CLIENTS).await;
    clients.iter().for_each(tokio::task::JoinHandle::abort);
    until_async("none waits any more", async || blocking_queries(&holder).await < CLIENTS / 2).await;
}

#[test]
fn a_dev_agent_uses_the_persistent_store_unless_it_is_told_to_keep_its_own() {
    let holder = member("holder").arg("-store").start();
    assert_eq!(holder.put("/v1/kv/x", "1").send().json(), json!(true));
    let join = format!("-join={}", holder.gossip());
    for (name, flags, status) in [("sharing", "-dev", 200), ("alpha", "-dev -dev-share-store=false", 404)] {
        let dev = Agent::named(name).dns().flags(flags).arg(&join).start();
        assert_eq!(dev.get("/v1/kv/x").send().status, status, "{flags}");
    }
    holder.get("/v1/kv/x").send().ok();
}
