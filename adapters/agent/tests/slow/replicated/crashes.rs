//! The sessions of a node whose agent crashes while it leads the store.

use std::time::{Duration, Instant};

use serde_json::json;
use tidings_test_support::wait::until_async;

use super::Cluster;

#[tokio::test]
async fn a_new_leader_waits_for_a_crashed_agent_and_then_ends_its_sessions() {
    let mut cluster = Cluster::of_three();
    let leader = cluster.healthy();
    cluster.call(&cluster.client, "PUT", "/v1/session/create", &json!({"Node": leader}).to_string()).await;
    let crashed = Instant::now();
    cluster.agent(&leader).kill();
    let has_ended =
        async || cluster.call(&cluster.client, "GET", "/v1/session/list", "").await.json() == json!([]);
    until_async("the session ends", has_ended).await;
    assert!(crashed.elapsed() > Duration::from_secs(5), "the session ended after {:?}", crashed.elapsed());
}
