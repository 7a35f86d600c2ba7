//! Prepared queries in the store, by DNS, and with fail-over.

use std::net::SocketAddr;

use serde_json::{Value, json};

use super::dig;
use crate::support::datacenters::{Datacenter, http, ids, register, spec, until};
use crate::support::web::{get, put, send, send_bytes};
use crate::support::{agent, cluster};

async fn create(addr: SocketAddr, query: &Value) -> String {
    let answer = send(addr, "POST", "/v1/query", &[], &query.to_string()).await;
    assert_eq!(answer.status, 200, "{}", answer.text());
    answer.json()["ID"].as_str().unwrap().to_owned()
}

fn named(name: &str) -> Value {
    json!({"Name": name, "Service": {"Service": "web"}, "DNS": {"TTL": "7s"}})
}

/// Waits until the agent lists queries of these names.
async fn wait_for_names(addr: SocketAddr, expected: &[&str]) {
    until(addr, "/v1/query", |answer| {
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
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let [store, own] = [0, 1].map(|nth| format!("-data-dir={}", dirs[nth].path().display()));
    let specs = [spec("s", "dc1", &["-store", &store]), spec("a", "dc1", &[]), spec("b", "dc1", &[&own])];
    let mut agents = cluster(&specs).await.agents;
    let (a, b) = (http(&agents[1]), http(&agents[2]));
    register(b, "web-1", "10.1.0.1").await;
    let id = create(a, &named("q")).await;
    assert_eq!(get(a, &format!("/v1/query/{id}")).await.status, 200, "its creator reads it at once");
    wait_for_names(b, &["q"]).await;
    assert_eq!(dig(&agents[2], "Q.query.consul").await.1, ["Q.query.consul. 7 IN A 10.1.0.1"]);
    let twice = send(b, "POST", "/v1/query", &[], &named("Q").to_string()).await;
    assert_eq!(twice.text(), "name 'Q' aliases an existing query name");

    // The store's clients neither see it nor delete it.
    assert_eq!(put(b, "/v1/kv/k", "v").await.text(), "true");
    assert_eq!(get(b, "/v1/kv/?keys").await.json(), json!(["k"]));
    assert_eq!(get(b, "/v1/kv/?recurse&page=").await.json().as_array().unwrap().len(), 1);
    let hidden = json!([{"KV": {"Verb": "delete-tree", "Key": "\0tidings/"}}]);
    assert!(put(b, "/v1/txn", &hidden.to_string()).await.text().contains("is reserved"));
    assert_eq!(send(b, "DELETE", "/v1/kv/?recurse", &[], "").await.text(), "true");
    assert_eq!(put(b, &format!("/v1/query/{id}"), &named("r").to_string()).await.status, 200);
    let other = create(b, &named("other")).await;
    wait_for_names(a, &["other", "r"]).await;
    assert_eq!(send(a, "DELETE", &format!("/v1/query/{other}"), &[], "").await.status, 200);
    wait_for_names(b, &["r"]).await;

    for agent in agents.drain(..) {
        agent.shutdown(false).await;
    }
    let alone = agent(&specs[2]).await;
    assert_eq!(dig(&alone, "r.query.consul").await.1, ["r.query.consul. 7 IN A 10.1.0.1"]);
}

#[tokio::test]
async fn the_store_takes_over_what_agents_had_before_it() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let [store, own] = [0, 1].map(|nth| format!("-data-dir={}", dirs[nth].path().display()));
    let agents = cluster(&[spec("a", "dc1", &[&own]), spec("b", "dc1", &[])]).await.agents;
    let (a, b) = (http(&agents[0]), http(&agents[1]));
    let mut names: Vec<String> = (0..40).map(|n| format!("a{n:02}")).collect();
    for name in &names {
        create(a, &named(name)).await;
    }
    // Without a store each agent needed the query for itself.
    let twins = [create(a, &named("same")).await, create(b, &named("same")).await];
    wait_for_names(b, &["same"]).await;

    let host = agent(&spec("s", "dc1", &["-store", &store])).await;
    host.control().join(vec![agents[0].control().node().local_addr().to_string()], false).await.unwrap();
    names.push("same".into());
    wait_for_names(http(&host), &names.iter().map(String::as_str).collect::<Vec<_>>()).await;
    until(b, "/v1/query/a39/execute", |it| it.status == 200).await;
    for (addr, id) in [a, b].into_iter().zip(twins) {
        assert_eq!(get(addr, &format!("/v1/query/{id}/execute")).await.status, 200, "each ID still works");
    }
    let kept = || std::fs::read_to_string(dirs[1].path().join("queries.json")).unwrap();
    until(a, "/v1/query", |_| !kept().contains("\"a0") && !kept().contains("\"a3")).await;
}

#[tokio::test]
async fn queries_outlast_a_lost_store_and_follow_a_restore() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let [first, second] = [0, 1].map(|nth| format!("-data-dir={}", dirs[nth].path().display()));
    let mut agents = cluster(&[spec("a", "dc1", &[]), spec("s", "dc1", &["-store", &first])]).await.agents;
    let (a, seed) = (http(&agents[0]), agents[0].control().node().local_addr());
    let without_queries = until(a, "/v1/snapshot", |it| it.status == 200).await.body;
    let id = create(a, &json!({"Name": "q", "Token": "a-secret", "Service": {"Service": "web"}})).await;
    wait_for_names(http(&agents[1]), &["q"]).await;
    assert_eq!(get(http(&agents[1]), &format!("/v1/query/{id}")).await.json()[0]["Token"], "<hidden>");
    let with_one = get(a, "/v1/snapshot").await.body;

    // A second store takes nothing.
    let twin = agent(&spec("t", "dc1", &["-store", &second])).await;
    twin.control().join(vec![seed.to_string()], false).await.unwrap();
    until(http(&twin), "/v1/kv/k", |it| it.text().contains("multiple agents")).await;
    let refused = send(http(&twin), "POST", "/v1/query", &[], &named("r").to_string()).await;
    assert!(refused.text().contains("multiple agents host a store"), "{refused:?}");

    let lost = agents.pop().unwrap();
    lost.control().leave().await.unwrap();
    lost.shutdown(true).await;
    wait_for_names(http(&twin), &["q"]).await;
    for (backup, names) in [(without_queries, &[][..]), (with_one, &["q"])] {
        assert_eq!(send_bytes(a, "PUT", "/v1/snapshot", &[], &backup).await.status, 200);
        wait_for_names(a, names).await;
        wait_for_names(http(&twin), names).await;
    }
}

#[tokio::test]
async fn a_query_fails_over_to_the_first_datacenter_with_instances() {
    let one = Datacenter::start("dc1", None, &[("g1", &[]), ("a1", &[])]).await;
    let two = Datacenter::start("dc2", Some(&one), &[("g2", &[])]).await;
    let mut three = Datacenter::start("dc3", Some(&one), &[("g3", &[])]).await;
    one.wait_for(&["dc2", "dc3"]).await;
    let with = |name, failover| json!({"Name": name, "Service": {"Service": "web", "Failover": failover}});
    create(one.http(), &with("listed", json!({"Datacenters": ["dc9", "dc1", "DC3", "dc2"]}))).await;
    create(one.http(), &with("nearest", json!({"NearestN": 2}))).await;
    let wait_for = async |name: &str, datacenter: &str, expected: &[&str]| {
        let path = format!("/v1/query/{name}/execute");
        let is_it = |result: Value| result["Datacenter"] == datacenter && ids(&result["Nodes"]) == expected;
        until(one.http(), &path, |answer| is_it(answer.json())).await.json()["Failovers"].as_u64().unwrap()
    };
    assert_eq!(wait_for("listed", "dc1", &[]).await, 2);
    assert_eq!(dig(&one.agents[1], "listed.query.consul").await.0, "NXDOMAIN");

    register(two.http(), "web-2", "10.2.0.1").await;
    assert_eq!(wait_for("listed", "dc2", &["web-2"]).await, 2);
    wait_for("nearest", "dc2", &["web-2"]).await;
    let located = dig(&one.agents[1], "listed.query.consul SRV").await.1;
    assert_eq!(located, ["listed.query.consul. 0 IN SRV 1 1 80 0a020001.addr.dc2.consul."]);
    register(three.http(), "web-3", "10.3.0.1").await;
    assert_eq!(wait_for("listed", "dc3", &["web-3"]).await, 1);

    // The queries of dc1 serve the others, too.
    create(http(&one.agents[0]), &with("public", json!({"Datacenters": ["dc3"]}))).await;
    let across =
        until(two.http(), "/v1/query/public/execute?dc=dc1&limit=1", |it| it.status == 200).await.json();
    assert_eq!(ids(&across["Nodes"]), ["web-3"]);
    assert_eq!(
        dig(&two.agents[0], "public.query.dc1.consul").await.1,
        ["public.query.dc1.consul. 0 IN A 10.3.0.1"]
    );

    // What a datacenter had before it was cut off is the last resort.
    three.agents.remove(0).shutdown(false).await;
    wait_for("listed", "dc2", &["web-2"]).await;
    put(two.http(), "/v1/agent/service/deregister/web-2", "").await;
    wait_for("listed", "dc3", &["web-3"]).await;
    register(one.http(), "web-1", "10.1.0.1").await;
    assert_eq!(wait_for("listed", "dc1", &["web-1"]).await, 0);
}
