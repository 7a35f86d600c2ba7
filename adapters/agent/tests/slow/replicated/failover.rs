//! Clients keep working while one replica at a time is lost.

use serde_json::{Value, json};
use tidings_test_support::wait::until_async;

use super::Cluster;
use crate::cluster::agents::Agent;
use crate::support::store::{Indexes, Replay};
use crate::support::web::{get, put};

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
    holders.into_iter().for_each(super::Holder::assert_uninterrupted);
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
async fn a_frozen_leader_is_replaced_and_its_successor_ends_the_sessions_of_failed_nodes() {
    let mut cluster = Cluster::of_three();
    let mut worker = Agent::start(cluster.path(), "worker", &[], &[&cluster.client]);
    let session = cluster.call(&worker, "PUT", "/v1/session/create", "").await.json();
    let acquire = format!("/v1/kv/job?acquire={}", session["ID"].as_str().unwrap());
    assert_eq!(cluster.call(&worker, "PUT", &acquire, "").await.json(), json!(true));

    let leader = cluster.healthy();
    cluster.agent(&leader).process().signal("STOP");
    cluster.put("x", "after the failover").await;
    cluster.agent(&leader).process().signal("CONT");
    // It still believes that it leads, and must not answer from its old copy.
    let former = &cluster.replicas.iter().find(|(name, _)| *name == leader).unwrap().1;
    assert_eq!(cluster.call(former, "GET", "/v1/kv/x?raw", "").await.text(), "after the failover");

    cluster.healthy();
    let holder =
        async || cluster.call(&cluster.client, "GET", "/v1/kv/job", "").await.json()[0]["Session"].clone();
    assert_eq!(holder().await, session["ID"]);
    worker.kill();
    until_async("the lock is released", async || holder().await == Value::Null).await;
}

#[tokio::test]
async fn every_replica_serves_transactions_and_backups_and_can_leave() {
    let mut cluster = Cluster::of_three();
    for (name, agent) in &cluster.replicas {
        let both = json!([
            {"KV": {"Verb": "set", "Key": name, "Value": "MQ=="}},
            {"Node": {"Verb": "set", "Node": {"Node": format!("printer-{name}"), "Address": "192.0.2.9"}}},
        ]);
        let results = cluster.call(agent, "PUT", "/v1/txn", &both.to_string()).await.json()["Results"].take();
        assert_eq!(
            (&results[0]["KV"]["Key"], results[1]["Node"].is_object()),
            (&json!(name), true),
            "{results}"
        );
    }
    // The backup needs several log entries, and several parts on its way to the leader.
    let noise = |seed| {
        let mut random = fastrand::Rng::with_seed(seed);
        (0..500_000).map(|_| random.alphanumeric()).collect::<String>()
    };
    for seed in 0..4 {
        cluster.put(&format!("large/{seed}"), &noise(seed)).await;
    }
    assert_eq!(cluster.run("backup saved").0, 0);
    cluster.call(&cluster.client, "DELETE", "/v1/kv/?recurse", "").await;
    until_async("the backup is restored", async || cluster.run("restore saved").0 == 0).await;

    let leader = cluster.healthy();
    let http = cluster.agent(&leader).http;
    assert_eq!(put(http, "/v1/agent/leave", "").await.status, 200);
    assert!(cluster.get("large/3").await == noise(3) && cluster.get("a").await == "1");
    cluster.status_is(2, "it can lose 0 of its 3 voters");
    assert!(cluster.agent(&leader).server.output().contains("This agent no longer leads the store"));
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
