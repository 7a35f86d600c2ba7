//! Writes to the catalog keep what they are given, and change nothing else.

use serde_json::{Value, json};

use super::{DEREGISTER, REGISTER, TXN, dev_agent, merged, wait_for_check};
use crate::support::access::{config, secret};
use crate::support::{Agent, Cluster, Http as _};

const ID: &str = "40e4a748-2192-161a-0510-9bf59fe950b5";

fn node() -> Value {
    json!({"Node": "db", "ID": ID, "Address": "127.0.0.9", "NodeMeta": {"rack": "r1"}})
}

/// A `consul_service` resource, as Terraform's provider registers it.
fn terraform(node: &str) -> Value {
    json!({
        "ID": "", "Node": node, "Address": "127.0.0.8", "TaggedAddresses": null, "NodeMeta": null, "Datacenter": "dc1",
        "Service": {
            "ID": "redis", "Service": "redis", "Tags": null, "Meta": {"external-source": "terraform"}, "Port": 6379,
            "Address": "", "Weights": {"Passing": 0, "Warning": 0}, "EnableTagOverride": false,
        },
        "Check": null, "Checks": [], "SkipNodeUpdate": true,
    })
}

#[track_caller]
fn assert_unchanged(listing: &Value) {
    let node = &listing["Node"];
    assert_eq!(
        (&node["ID"], &node["Address"], &node["Meta"]["rack"]),
        (&json!(ID), &json!("127.0.0.9"), &json!("r1"))
    );
    assert_eq!(listing["Services"]["redis"]["Port"], 6379);
}

#[test]
fn skip_node_update_keeps_an_existing_node_and_creates_a_missing_one() {
    let agent = dev_agent().start();
    agent.put(REGISTER, node()).send().ok();
    agent.put(REGISTER, terraform("DB")).send().ok();
    assert_unchanged(&agent.get("/v1/catalog/node/db").send().json());
    agent.put(REGISTER, terraform("new")).send().ok();
    assert_eq!(agent.get("/v1/catalog/node/new").send().json()["Node"]["Address"], "127.0.0.8");
}

#[tokio::test]
async fn skip_node_update_keeps_a_node_that_another_agent_owns() {
    let cluster = Cluster::named(["alpha", "beta"]).start_in_process().await;
    let (alpha, beta) = (&cluster[0], &cluster[1]);
    alpha.put(REGISTER, node()).await.ok();
    beta.get("/v1/catalog/node/db").until_async(|it| !it.json().is_null()).await;
    beta.put(REGISTER, terraform("db")).await.ok();
    let listing = alpha.get("/v1/catalog/node/db");
    listing.until_async(|it| !it.json()["Services"]["redis"].is_null()).await;
    assert_unchanged(&listing.await.json());
}

#[test]
fn skip_node_update_needs_node_write_only_to_create_the_node() {
    let agent = dev_agent().config(&config(&[("redis", r#"service "redis" { policy = "write" }"#)])).start();
    for (token, body, status) in [
        ("operator", node(), 200),
        ("redis", terraform("db"), 200),
        ("redis", terraform("alpha"), 200),
        ("redis", terraform("new"), 403),
        ("redis", merged(terraform("db"), &json!({"SkipNodeUpdate": false})), 403),
    ] {
        agent.put(REGISTER, body).token(&secret(token)).send().has_status(status);
    }
}

#[test]
fn every_field_of_a_check_definition_is_returned() {
    let agent = dev_agent().start();
    for (kind, fields) in [
        ("grpc", json!({"GRPC": "db:50051/health", "GRPCUseTLS": true, "TLSServerName": "db.example"})),
        (
            "http",
            json!({"HTTP": "https://db/", "Header": {"A": ["b"]}, "DisableRedirects": true, "OutputMaxSize": 9}),
        ),
        ("tcp", json!({"TCP": "db:1", "TCPUseTLS": true, "TLSSkipVerify": true})),
        ("udp", json!({"UDP": "db:53"})),
        ("h2ping", json!({"H2PING": "db:443", "H2PingUseTLS": true})),
        ("os_service", json!({"OSService": "sshd"})),
        ("docker", json!({"ScriptArgs": ["true"], "DockerContainerID": "f97", "Shell": "/bin/sh"})),
        ("alias", json!({"AliasNode": "n", "AliasService": "s"})),
        ("ttl", json!({"TTL": 5_000_000_000_i64})),
    ] {
        let definition = merged(fields, &json!({"Interval": "10s"}));
        agent
            .put(REGISTER, merged(node(), &json!({"Check": {"CheckID": "c", "Definition": definition}})))
            .send()
            .ok();
        let check = agent.get("/v1/health/node/db").send().json()[0].take();
        assert_eq!((&check["Definition"], &check["Type"]), (&definition, &json!(kind)));
        // consul-esm reports a result by sending back the check that it has read.
        let update =
            json!([{"Check": {"Verb": "cas", "Check": merged(check, &json!({"Status": "passing"}))}}]);
        assert_eq!(
            agent.put(TXN, &update).send().ok().json()["Results"][0]["Check"]["Definition"],
            definition
        );
    }
}

#[test]
fn a_node_with_an_agent_keeps_a_definition() {
    let (agent, definition) = (dev_agent().start(), json!({"GRPC": "db:1", "Interval": "10s"}));
    let check = |id: &str| json!({"Node": "alpha", "CheckID": id, "Definition": definition});
    let read = |id: &str| {
        let checks = agent.get("/v1/health/node/alpha").send().json();
        checks.as_array().unwrap().iter().find(|check| check["CheckID"] == id).unwrap().clone()
    };
    let registration = json!({"Node": "alpha", "SkipNodeUpdate": true, "Check": check("registered")});
    agent.put(REGISTER, &registration).send().ok();
    let first = read("registered");
    assert_eq!((&first["Definition"], &first["Type"]), (&definition, &json!("grpc")));
    agent.put(REGISTER, &registration).send().ok();
    assert_eq!(read("registered"), first, "the same registration changes nothing");

    let results =
        agent.put(TXN, json!([{"Check": {"Verb": "set", "Check": check("set")}}])).send().ok().json();
    assert_eq!(results["Results"][0]["Check"]["Definition"], definition);

    // A TTL check stays one, and a report does not remove its definition.
    agent.put("/v1/agent/check/register", json!({"Name": "ttl", "TTL": "1h"})).send().ok();
    agent.put(TXN, json!([{"Check": {"Verb": "set", "Check": check("ttl")}}])).send().ok();
    agent.put("/v1/agent/check/pass/ttl", json!({})).send().ok();
    let ttl = read("ttl");
    assert_eq!(
        (&ttl["Definition"], &ttl["Type"], &ttl["Status"]),
        (&definition, &json!("ttl"), &json!("passing"))
    );
}

#[test]
fn tagged_addresses_of_an_external_service_are_kept_as_given() {
    let agent = dev_agent().start();
    let tagged = json!({"wan_ipv4": {"Address": "198.51.100.7", "Port": 80}});
    let service = json!({"Service": "web", "Address": "127.0.0.7", "TaggedAddresses": tagged});
    agent.put(REGISTER, merged(node(), &json!({ "Service": service }))).send().ok();
    assert_eq!(agent.get("/v1/catalog/service/web").send().json()[0]["ServiceTaggedAddresses"], tagged);
}

#[test]
fn deregistering_a_service_in_snake_case_keeps_its_node() {
    let agent = dev_agent().start();
    agent.put(REGISTER, terraform("db")).send().ok();
    agent.put(DEREGISTER, json!({"node": "db", "service_id": "redis"})).send().ok();
    let listing = agent.get("/v1/catalog/node/db").send().json();
    assert_eq!((&listing["Node"]["Node"], &listing["Services"]), (&json!("db"), &json!({})));
}

#[test]
fn a_transaction_finds_a_node_by_its_id() {
    let agent = dev_agent().start();
    agent.put(REGISTER, node()).send().ok();
    let operation = |verb: &str, node: Value| json!([{"Node": {"Verb": verb, "Node": node}}]);
    for named in [json!({"ID": ID}), json!({"ID": ID, "Node": "alpha"})] {
        assert_eq!(
            agent.put(TXN, operation("get", named)).send().ok().json()["Results"][0]["Node"]["Node"],
            "db"
        );
    }
    agent.put(TXN, operation("delete", json!({"ID": ID}))).send().ok();
    assert_eq!(agent.get("/v1/catalog/node/db").send().json(), Value::Null);
    agent.put(TXN, operation("get", json!({"ID": ID, "Node": "alpha"}))).send().has_status(409);
}

#[test]
fn a_transaction_compares_the_index_of_a_service_whose_id_defaults_to_its_name() {
    let agent = dev_agent().start();
    agent.put(REGISTER, node()).send().ok();
    let create =
        json!([{"Service": {"Verb": "cas", "Node": "db", "Service": {"Service": "web", "ModifyIndex": 0}}}]);
    assert_eq!([agent.put(TXN, &create).send().status, agent.put(TXN, &create).send().status], [200, 409]);
}

#[tokio::test]
async fn an_undocumented_field_of_a_catalog_check_is_ignored_with_a_warning() {
    let agent = Agent::named("alpha").start_in_process().await;
    let check = json!({"Name": "c", "HTTP": "http://192.0.2.1/", "Definition": {"status": "passing"}});
    let body = json!({"Node": "db", "Address": "192.0.2.1", "Check": check});
    let response = agent.put(REGISTER, body).await.ok();
    assert!(response.headers["x-tidings-warning"].contains("is ignored"), "{response:?}");
}

#[test]
fn an_alias_follows_a_node_in_any_letter_case() {
    let agent = dev_agent().start();
    let check = json!({"Name": "disk", "Status": "warning", "Output": "nearly full"});
    agent.put(REGISTER, json!({"Node": "Db", "Address": "192.0.2.1", "Check": check})).send().ok();
    agent.put(super::CHECK, json!({"Name": "alias", "AliasNode": "dB"})).send().ok();
    wait_for_check(&agent, "alias", "warning", "nearly full");
}
