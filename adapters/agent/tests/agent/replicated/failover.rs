//! Clients keep working while one replica at a time is lost.

use std::time::Duration;

use serde_json::json;

use super::fixture::Holder;
use super::{REPLICAS, Replicas};
use crate::cluster::member;
use crate::support::recordings::{Indexes, Replay};
use crate::support::{Http as _, needs};

/// Waits until the store is healthy, and kills one of the `remaining` replicas. It prefers the leader, so that there
/// are as many failovers as possible.
fn kill_next(cluster: &mut Replicas, remaining: &mut Vec<&'static str>) -> Option<&'static str> {
    let leader = cluster.healthy();
    let next = remaining.iter().position(|it| *it == leader).or(remaining.len().checked_sub(1))?;
    let name = remaining.remove(next);
    cluster[name].kill();
    Some(name)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn locks_watches_and_queries_survive_the_loss_of_each_replica() {
    needs!(FULL_RUN);
    let mut cluster = Replicas::of_three();
    cluster.status_is(0, "is available and can lose 1 of its 3 voters");
    let holders = [cluster.hold("lock"), cluster.hold("elect")];
    cluster.write_key("watched", "0");
    let client = cluster.client().http();
    let index = client.get("/v1/kv/watched").until_served().index();
    let watch = client.get(&format!("/v1/kv/watched?raw&index={index}&wait=10m"));
    let watch = tokio::spawn(watch.attempt(Duration::from_secs(600)));

    let mut remaining = REPLICAS.to_vec();
    while let Some(name) = kill_next(&mut cluster, &mut remaining) {
        cluster.write_key(name, "written without it");
        let status = cluster.status_is(2, "is available but degraded: it can lose 0 of its 3 voters");
        assert!(status.lines().any(|line| line.split_whitespace().eq([name, "unreachable"])), "{status}");
        let query = json!({"Name": name, "Service": {"Service": "web"}});
        client.post("/v1/query", query).until_served();
        let problems = client.get("/v1/agent/problems").send().json();
        assert_eq!(problems[0]["trouble"], "store-degraded", "{problems}");
        cluster[name].start();
    }

    cluster.healthy();
    assert!(!watch.is_finished(), "{:?}", watch.await);
    cluster.write_key("watched", "1");
    assert_eq!(watch.await.unwrap().unwrap().text(), "1");
    for agent in cluster.others() {
        let value = agent.get(&format!("/v1/kv/{}?raw", agent.name)).until_served().text();
        assert_eq!(value, "written without it");
        agent.get("/v1/query").until(|response| response.json().as_array().unwrap().len() == 3);
        agent.get("/v1/control/store-status").until(|response| response.json()["state"] == "available");
    }
    holders.into_iter().for_each(Holder::assert_uninterrupted);
    let expected =
        ["tidings_store_failure_tolerance 1", "tidings_store_voters_current 3", "tidings_store_hosts 1"];
    client.get("/v1/agent/metrics?format=prometheus").until(|response| {
        let metrics = response.text();
        expected.iter().all(|line| metrics.lines().any(|it| it == *line))
            && metrics.contains(r#"role="leader"} 1"#)
    });
}

#[tokio::test]
#[ignore = "an election on a busy machine would fail a request: `.ci/long replicas` runs it"]
async fn every_recorded_request_is_answered_by_a_replicated_store() {
    let mut cluster = Replicas::of_three();
    cluster.start("kilo", "-store=3");
    let kilo = cluster["kilo"].http();
    let mut lima = member("lima").join(cluster.client().gossip()).start();
    let second = lima.http();
    for agent in [kilo, second] {
        agent.get("/v1/kv/none").until(|response| response.status == 404);
    }
    let fate = move |what: &str| match what {
        "start" => lima.start(),
        "kill" => lima.kill(),
        _ => lima.stop("INT"),
    };
    assert_eq!(
        Replay::new(kilo, Some(second), Indexes::OfChanges, Box::new(fate)).play_in_depth().await,
        363
    );
}
