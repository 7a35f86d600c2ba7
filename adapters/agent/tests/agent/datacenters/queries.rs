//! Prepared queries in the store, by DNS, and with fail-over.

use serde_json::{Value, json};

use super::{Datacenter, dig, ids, register_web};
use crate::support::{Agent, AgentBuilder, Cluster, Http};

fn member(name: &str) -> AgentBuilder {
    Agent::named(name).dns().arg("-datacenter=dc1")
}

async fn create(agent: &impl Http, query: &Value) -> String {
    let answer = agent.post("/v1/query", query).await.ok();
    answer.json()["ID"].as_str().unwrap().to_owned()
}

fn named(name: &str) -> Value {
    json!({"Name": name, "Service": {"Service": "web"}, "DNS": {"TTL": "7s"}})
}

/// Waits until the agent lists queries of these names.
async fn wait_for_names(agent: &impl Http, expected: &[&str]) {
    agent
        .get("/v1/query")
        .until_async(|answer| {
            let all = answer.json();
            let mut names: Vec<&str> =
                all.as_array().unwrap().iter().filter_map(|it| it["Name"].as_str()).collect();
            names.sort_unstable();
            names == expected
        })
        .await;
}

#[tokio::test]
async fn a_query_is_known_at_every_agent_also_without_the_store() {
    let dir = tempfile::tempdir().unwrap();
    let persistent = member("b").data_dir().dir(&dir);
    let agents =
        Cluster::of([member("s").store(), member("a"), persistent.clone()]).start_in_process().await.agents;
    let (a, b) = (&agents[1], &agents[2]);
    register_web(b, "web-1", "10.1.0.1").await;
    let id = create(a, &named("q")).await;
    assert_eq!(a.get(&format!("/v1/query/{id}")).await.status, 200, "its creator reads it at once");
    wait_for_names(b, &["q"]).await;
    assert_eq!(dig(b, "Q.query.consul").await.1, ["Q.query.consul. 7 IN A 10.1.0.1"]);
    let twice = b.post("/v1/query", named("Q")).await;
    assert_eq!(twice.text(), "name 'Q' aliases an existing query name");

    // The store's clients neither see it nor delete it.
    assert_eq!(b.put("/v1/kv/k", "v").await.text(), "true");
    assert_eq!(b.get("/v1/kv/?keys").await.json(), json!(["k"]));
    assert_eq!(b.get("/v1/kv/?recurse&page=").await.json().as_array().unwrap().len(), 1);
    let hidden = json!([{"KV": {"Verb": "delete-tree", "Key": "\0tidings/"}}]);
    assert!(b.put("/v1/txn", &hidden).await.text().contains("is reserved"));
    assert_eq!(b.delete("/v1/kv/?recurse").await.text(), "true");
    b.put(&format!("/v1/query/{id}"), named("r")).await.ok();
    let other = create(b, &named("other")).await;
    wait_for_names(a, &["other", "r"]).await;
    a.delete(&format!("/v1/query/{other}")).await.ok();
    wait_for_names(b, &["r"]).await;

    for agent in agents {
        agent.shutdown(false).await;
    }
    let alone = persistent.start_in_process().await;
    assert_eq!(dig(&alone, "r.query.consul").await.1, ["r.query.consul. 7 IN A 10.1.0.1"]);
}

#[tokio::test]
async fn the_store_takes_over_what_agents_had_before_it() {
    let cluster = Cluster::of([member("a").data_dir(), member("b")]).start_in_process().await;
    let (a, b) = (&cluster[0], &cluster[1]);
    let mut names: Vec<String> = (0..40).map(|n| format!("a{n:02}")).collect();
    for name in &names {
        create(a, &named(name)).await;
    }
    // Without a store each agent needed the query for itself.
    let twins = [create(a, &named("same")).await, create(b, &named("same")).await];
    wait_for_names(b, &["same"]).await;

    let host = member("s").store().start_in_process().await;
    host.join(a.gossip()).await;
    names.push("same".into());
    wait_for_names(&host, &names.iter().map(String::as_str).collect::<Vec<_>>()).await;
    b.get("/v1/query/a39/execute").until_async(|it| it.status == 200).await;
    for (agent, id) in [a, b].into_iter().zip(twins) {
        assert_eq!(agent.get(&format!("/v1/query/{id}/execute")).await.status, 200, "each ID still works");
    }
    let kept = || std::fs::read_to_string(a.dir().join("a/queries.json")).unwrap();
    a.get("/v1/query").until_async(|_| !kept().contains("\"a0") && !kept().contains("\"a3")).await;
}

#[tokio::test]
async fn queries_outlast_a_lost_store_and_follow_a_restore() {
    let mut agents = Cluster::of([member("a"), member("s").store()]).start_in_process().await.agents;
    let lost = agents.pop().unwrap();
    let a = &agents[0];
    let without_queries = a.get("/v1/snapshot").until_async(|it| it.status == 200).await.body;
    let id = create(a, &json!({"Name": "q", "Token": "a-secret", "Service": {"Service": "web"}})).await;
    wait_for_names(&lost, &["q"]).await;
    assert_eq!(lost.get(&format!("/v1/query/{id}")).await.json()[0]["Token"], "<hidden>");
    let with_one = a.get("/v1/snapshot").await.body;

    // A second store takes nothing.
    let twin = member("t").store().start_in_process().await;
    twin.join(a.gossip()).await;
    twin.get("/v1/kv/k").until_async(|it| it.text().contains("multiple agents")).await;
    let refused = twin.post("/v1/query", named("r")).await;
    assert!(refused.text().contains("multiple agents host a store"), "{refused:?}");

    lost.control().leave().await.unwrap();
    lost.shutdown(true).await;
    wait_for_names(&twin, &["q"]).await;
    for (backup, names) in [(without_queries, &[][..]), (with_one, &["q"])] {
        a.put("/v1/snapshot", &backup).await.ok();
        wait_for_names(a, names).await;
        wait_for_names(&twin, names).await;
    }
}

#[tokio::test]
async fn a_query_fails_over_to_the_first_datacenter_with_instances() {
    let one = Datacenter::named("dc1", None, ["g1", "a1"]).await;
    let two = Datacenter::named("dc2", Some(&one), ["g2"]).await;
    let mut three = Datacenter::named("dc3", Some(&one), ["g3"]).await;
    one.wait_for(&["dc2", "dc3"]).await;
    let with = |name, failover| json!({"Name": name, "Service": {"Service": "web", "Failover": failover}});
    create(&one, &with("listed", json!({"Datacenters": ["dc9", "dc1", "DC3", "dc2"]}))).await;
    create(&one, &with("nearest", json!({"NearestN": 2}))).await;
    let wait_for = async |name: &str, datacenter: &str, expected: &[&str]| {
        let path = format!("/v1/query/{name}/execute");
        let is_it = |result: Value| result["Datacenter"] == datacenter && ids(&result["Nodes"]) == expected;
        one.get(&path).until_async(|answer| is_it(answer.json())).await.json()["Failovers"].as_u64().unwrap()
    };
    assert_eq!(wait_for("listed", "dc1", &[]).await, 2);
    assert_eq!(dig(&one.agents[1], "listed.query.consul").await.0, "NXDOMAIN");

    register_web(&two, "web-2", "10.2.0.1").await;
    assert_eq!(wait_for("listed", "dc2", &["web-2"]).await, 2);
    wait_for("nearest", "dc2", &["web-2"]).await;
    let located = dig(&one.agents[1], "listed.query.consul SRV").await.1;
    assert_eq!(located, ["listed.query.consul. 0 IN SRV 1 1 80 0a020001.addr.dc2.consul."]);
    register_web(&three, "web-3", "10.3.0.1").await;
    assert_eq!(wait_for("listed", "dc3", &["web-3"]).await, 1);

    // The queries of dc1 serve the others, too.
    create(&one.agents[0], &with("public", json!({"Datacenters": ["dc3"]}))).await;
    let across =
        two.get("/v1/query/public/execute?dc=dc1&limit=1").until_async(|it| it.status == 200).await.json();
    assert_eq!(ids(&across["Nodes"]), ["web-3"]);
    assert_eq!(
        dig(&two.agents[0], "public.query.dc1.consul").await.1,
        ["public.query.dc1.consul. 0 IN A 10.3.0.1"]
    );

    // What a datacenter had before it was cut off is the last resort.
    three.agents.remove(0).shutdown(false).await;
    wait_for("listed", "dc2", &["web-2"]).await;
    two.put("/v1/agent/service/deregister/web-2", "").await;
    wait_for("listed", "dc3", &["web-3"]).await;
    register_web(&one, "web-1", "10.1.0.1").await;
    assert_eq!(wait_for("listed", "dc1", &["web-1"]).await, 0);
}
