//! Clients keep working while one replica at a time is lost.

use serde_json::json;
use tidings_test_support::wait::until_async;

use crate::support::cluster::agents::Agent;
use crate::support::replicated::Cluster;
use crate::support::store::{Indexes, Replay};
use crate::support::web::get;

#[tokio::test]
async fn locks_watches_and_queries_survive_the_loss_of_each_replica() {
    let mut cluster = Cluster::of_three();
    cluster.status_is(0, "is available and can lose 1 of its 3 voters");
    let holders = [cluster.hold("lock"), cluster.hold("elect")];
    cluster.put("watched", "0").await;
    let index =
        cluster.call(&cluster.client, "GET", "/v1/kv/watched", "").await.headers["x-consul-index"].clone();
    let (client, path) = (cluster.client.http, format!("/v1/kv/watched?raw&index={index}&wait=10m"));
    let watch = std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let within = std::time::Duration::from_secs(600);
        runtime
            .block_on(crate::support::web::attempt(client, "GET", &path, "", within))
            .ok()
            .map(|it| it.text())
    });

    let mut remaining = vec!["a", "b", "c"];
    while let Some(name) = cluster.kill_next(&mut remaining) {
        cluster.put(name, "written without it").await;
        let status = cluster.status_is(2, "is available but degraded: it can lose 0 of its 3 voters");
        assert!(status.lines().any(|line| line.split_whitespace().eq([name, "unreachable"])), "{status}");
        let query = json!({"Name": name, "Service": {"Service": "web"}}).to_string();
        cluster.call(&cluster.client, "POST", "/v1/query", &query).await;
        let problems = get(client, "/v1/agent/problems").await.json();
        assert_eq!(problems[0]["trouble"], "store-degraded", "{problems}");
        cluster.agent(name).come_back();
    }

    cluster.healthy();
    assert!(!watch.is_finished(), "{:?}", watch.join());
    cluster.put("watched", "1").await;
    assert_eq!(watch.join().unwrap().as_deref(), Some("1"));
    for (name, agent) in &cluster.replicas {
        assert_eq!(
            cluster.call(agent, "GET", &format!("/v1/kv/{name}?raw"), "").await.text(),
            "written without it"
        );
        let has_queries = async || get(agent.http, "/v1/query").await.json().as_array().unwrap().len() == 3;
        until_async("the replica has all prepared queries", has_queries).await;
        let is_healthy =
            async || get(agent.http, "/v1/control/store-status").await.json()["state"] == "available";
        until_async("the replica includes itself in the status", is_healthy).await;
    }
    holders.into_iter().for_each(crate::support::replicated::Holder::assert_uninterrupted);
    let expected =
        ["tidings_store_failure_tolerance 1", "tidings_store_voters_current 3", "tidings_store_hosts 1"];
    until_async("the metrics show a healthy store", async || {
        let metrics = get(client, "/v1/agent/metrics?format=prometheus").await.text();
        expected.iter().all(|line| metrics.lines().any(|it| it == *line))
            && metrics.contains(r#"role="leader"} 1"#)
    })
    .await;
}

#[tokio::test]
#[ignore = "an election on a busy machine would fail a request: `.ci/long replicas` runs it"]
async fn every_recorded_request_is_answered_by_a_replicated_store() {
    let mut cluster = Cluster::of_three();
    cluster.start("kilo", &["-store=3"]);
    let kilo = cluster.agent("kilo").http;
    let mut lima = Agent::start(cluster.path(), "lima", &[], &[&cluster.client]);
    for agent in [kilo, lima.http] {
        until_async("the store is found", async || get(agent, "/v1/kv/none").await.status == 404).await;
    }
    let second = lima.http;
    let fate = move |what: &str| match what {
        "start" => lima.come_back(),
        "kill" => lima.kill(),
        _ => lima.stop("INT"),
    };
    assert_eq!(
        Replay::new(kilo, Some(second), Indexes::OfChanges, Box::new(fate)).play_in_depth().await,
        363
    );
}
