//! Clients read an object, change it, and write all of it back. `tests/round_trips` compares many more cases with Consul.

use std::net::SocketAddr;

use serde_json::{Value, json};
use tidings_test_support::wait::until;

use crate::support::Agent;
use crate::support::access::{self, OPERATOR, secret};
use crate::support::cluster::agents;
use crate::support::web::{request, send};

const REGISTER: &str = "/v1/catalog/register";

pub(super) fn get(addr: SocketAddr, path: &str) -> Value {
    request(addr, "GET", path, "").json()
}

#[track_caller]
pub(super) fn put(addr: SocketAddr, path: &str, body: &Value) -> Value {
    let response = request(addr, "PUT", path, &body.to_string());
    assert_eq!(response.status, 200, "{path} {body}: {}", response.text());
    serde_json::from_slice(&response.body).unwrap_or_default()
}

/// An entry of `/v1/health/service` as a registration.
pub(super) fn registration(entry: &Value) -> Value {
    let node = &entry["Node"];
    json!({
        "ID": node["ID"], "Node": node["Node"], "Address": node["Address"], "Datacenter": node["Datacenter"],
        "TaggedAddresses": node["TaggedAddresses"], "NodeMeta": node["Meta"],
        "Service": entry["Service"], "Checks": entry["Checks"],
    })
}

/// An entry of `/v1/health/service` as a transaction.
fn transaction(entry: &Value) -> Value {
    let node = json!({"Node": {"Verb": "cas", "Node": entry["Node"]}});
    let service =
        json!({"Service": {"Verb": "set", "Node": entry["Node"]["Node"], "Service": entry["Service"]}});
    let checks =
        entry["Checks"].as_array().unwrap().iter().map(|it| json!({"Check": {"Verb": "set", "Check": it}}));
    [node, service].into_iter().chain(checks).collect()
}

fn db(addr: SocketAddr) -> Value {
    get(addr, "/v1/health/service/db")[0].clone()
}

/// An agent with an instance of `db` that has a TTL check and a TCP check, and is in maintenance.
fn agent_with_db() -> Agent {
    // With the reserved key, the node shows more pairs than a configuration may have.
    let meta: Value = (0..64).map(|number| (format!("k{number}"), "v")).collect();
    let agent = Agent::start(&json!({ "node_meta": meta }), &[]);
    let checks = json!([
        {"TTL": "1h", "Status": "warning"},
        {"CheckID": "probed", "TCP": agent.http.to_string(), "Interval": "1h", "Status": "passing"},
    ]);
    put(
        agent.http,
        "/v1/agent/service/register",
        &json!({"Name": "db", "Tags": ["primary"], "Checks": checks}),
    );
    put(agent.http, "/v1/agent/service/maintenance/db?enable=true", &Value::Null);
    agent
}

#[test]
fn an_entry_of_an_agent_is_accepted_back_with_its_node_and_checks() {
    let agent = agent_with_db();
    let summary = |entry: &Value| {
        let checks = entry["Checks"].as_array().unwrap().iter();
        let checks = Vec::from_iter(checks.map(|it| [&it["CheckID"], &it["Type"], &it["Status"]]));
        json!([entry["Node"]["Meta"], entry["Service"]["Tags"], checks])
    };
    for way in ["register", "skip", "txn"] {
        let mut entry = db(agent.http);
        assert_eq!(entry["Checks"].as_array().unwrap().len(), 4);
        entry["Service"]["Tags"] = json!([way]);
        let mut body = registration(&entry);
        body["SkipNodeUpdate"] = json!(way == "skip");
        let (path, body) = if way == "txn" { ("/v1/txn", transaction(&entry)) } else { (REGISTER, body) };
        put(agent.http, path, &body);
        assert_eq!(summary(&db(agent.http)), summary(&entry), "{way}");
    }
}

#[test]
fn a_change_to_a_check_that_the_agent_runs_rejects_the_whole_write() {
    let agent = agent_with_db();
    for (id, field, value) in [
        ("serfHealth", "Status", json!("critical")),
        ("serfHealth", "ServiceID", json!("db")),
        ("_service_maintenance:db", "Status", json!("passing")),
        ("probed", "Status", json!("critical")),
        ("probed", "Name", json!("other")),
        ("probed", "Notes", json!("other")),
        ("probed", "ServiceID", json!("")),
        ("probed", "Definition", json!({"TCP": "127.0.0.1:9"})),
    ] {
        let mut entry = db(agent.http);
        entry["Service"]["Tags"] = json!([]);
        entry["Checks"].as_array_mut().unwrap().iter_mut().find(|it| it["CheckID"] == id).unwrap()[field] =
            value;
        let response = agent.put(REGISTER, &registration(&entry));
        let expected = format!("check \"{id}\" is run by its agent, so its status cannot be set");
        assert_eq!((response.status, response.text()), (500, expected), "{field}");
        assert_eq!(db(agent.http)["Service"]["Tags"], json!(["primary"]));
    }
}

#[test]
fn an_outdated_entry_does_not_restore_a_removed_check() {
    for (removal, id) in [
        ("service/maintenance/db?enable=false", "_service_maintenance:db"),
        ("check/deregister/probed", "probed"),
        ("check/deregister/service:db:1", "service:db:1"),
    ] {
        let agent = agent_with_db();
        let entry = db(agent.http);
        put(agent.http, &format!("/v1/agent/{removal}"), &Value::Null);
        let mut partial = entry.clone();
        partial["Checks"].as_array_mut().unwrap().retain(|it| it["CheckID"] == id);
        let alone = json!([{"Check": {"Verb": "set", "Check": partial["Checks"][0]}}]);
        for (path, body) in [
            (REGISTER, registration(&entry)),
            (REGISTER, registration(&partial)),
            ("/v1/txn", transaction(&entry)),
            ("/v1/txn", alone),
        ] {
            let response = agent.put(path, &body);
            let text = response.text().replace('\\', "");
            assert!(
                text.contains(&format!("check \"{id}\" is no longer run by its agent")),
                "{body}: {text}"
            );
            assert_eq!(response.status, 500);
            assert_eq!(agent.get("/v1/agent/checks").get(id), None);
        }
    }
}

#[test]
fn writing_an_entry_back_does_not_renew_its_ttl() {
    let agent = Agent::start(&json!({}), &[]);
    for path in [REGISTER, "/v1/txn"] {
        let check = json!({"TTL": "2s", "Status": "passing"});
        put(agent.http, "/v1/agent/service/register", &json!({"Name": "db", "Check": check}));
        until("the TTL has expired", || {
            let entry = db(agent.http);
            put(agent.http, path, &if path == REGISTER { registration(&entry) } else { transaction(&entry) });
            entry["Checks"].as_array().unwrap().iter().any(|it| it["Status"] == "critical")
        });
    }
}

#[test]
fn a_client_can_register_its_own_check_again_after_removing_it() {
    let agent = agent_with_db();
    for kind in ["", "kubernetes-readiness", "kubernetes-readiness", ""] {
        let check = json!({"CheckID": "ready", "Name": "ready", "Type": kind, "Status": "passing"});
        put(agent.http, REGISTER, &json!({"Node": "alpha", "SkipNodeUpdate": true, "Check": check}));
        assert_eq!(agent.get("/v1/agent/checks")["ready"]["Status"], "passing");
        put(agent.http, "/v1/catalog/deregister", &json!({"Node": "alpha", "CheckID": "ready"}));
    }
}

#[test]
fn an_external_node_keeps_any_metadata_within_the_size_of_a_record() {
    let agent = Agent::start(&json!({}), &[]);
    let node = |meta: &Value| json!({"Node": "rds", "Address": "127.0.9.1", "NodeMeta": meta});
    for meta in [
        json!({"kubernetes.io/zone": "a", "consul-network-segment": "", "": "empty"}),
        json!({"k".repeat(300): "v".repeat(600)}),
    ] {
        put(agent.http, REGISTER, &node(&meta));
        let read = agent.get("/v1/catalog/node/rds")["Node"].take();
        let written = put(agent.http, "/v1/txn", &json!([{"Node": {"Verb": "cas", "Node": read}}]));
        assert_eq!(written["Results"][0]["Node"]["Meta"], meta);
    }
    assert_eq!(agent.put(REGISTER, &node(&json!({"k": "v".repeat(300_000)}))).status, 413);
}

#[test]
fn an_instance_that_is_written_back_unchanged_still_belongs_to_its_file() {
    let agent = Agent::start(&json!({"service": {"name": "db", "address": "127.0.9.1", "port": 5432}}), &[]);
    until("the instance is registered", || !db(agent.http).is_null());
    put(
        agent.http,
        REGISTER,
        &json!({"Node": "alpha", "SkipNodeUpdate": true, "Service": db(agent.http)["Service"]}),
    );
    std::fs::write(agent.dir.path().join("config.json"), "{}").unwrap();
    put(agent.http, "/v1/agent/reload", &Value::Null);
    assert_eq!(db(agent.http), Value::Null);
}

#[test]
fn a_client_reads_its_own_writes_at_an_agent_that_forwards_them() {
    let dir = tempfile::tempdir().unwrap();
    let owner = agents::Agent::start(dir.path(), "owner", &[], &[]);
    let other = agents::Agent::start(dir.path(), "other", &[], &[&owner]);
    until("the other agent is ready", || request(other.http, "GET", "/v1/status/ready", "").status == 200);
    put(owner.http, REGISTER, &json!({"Node": "rds", "Address": "127.0.9.1"}));
    for node in ["owner", "rds"] {
        until("the node is replicated", || !get(other.http, &format!("/v1/catalog/node/{node}")).is_null());
        for port in 1..=40 {
            let service = json!({"Service": "db", "Port": port});
            let check = json!({"Name": "c", "ServiceID": "db", "Notes": port.to_string()});
            put(other.http, REGISTER, &json!({"Node": node, "SkipNodeUpdate": true, "Service": service}));
            assert_eq!(db(other.http)["Service"]["Port"], port);
            let mut check = json!({"Verb": "set", "Check": check});
            check["Check"]["Node"] = json!(node);
            let written = put(other.http, "/v1/txn", &json!([{ "Check": check }]));
            assert_eq!(written["Results"][0]["Check"]["Notes"], port.to_string());
        }
        put(other.http, "/v1/catalog/deregister", &json!({"Node": node, "ServiceID": "db"}));
        assert_eq!(db(other.http), Value::Null);
    }
}

#[tokio::test]
async fn a_built_in_policy_is_accepted_back_only_unchanged() {
    let mut config = access::config::<&str>(&[]);
    config["access"]["api"] = json!(true);
    let agent = Agent::start(&config, &["-store", "-data-dir=data"]);
    let token = secret(OPERATOR);
    let call = async |method: &str, path: &str, body: &Value| {
        send(agent.http, method, path, &[("X-Consul-Token", &token)], &body.to_string()).await
    };
    for last_digit in [1, 2] {
        let path = format!("/v1/acl/policy/00000000-0000-0000-0000-00000000000{last_digit}");
        let read = send(agent.http, "GET", &path, &[("X-Consul-Token", &token)], "").await.json();
        assert_eq!(call("PUT", &path, &read).await.json(), read);
        for (field, value) in
            [("Rules", json!("")), ("Name", json!("other")), ("Datacenters", json!(["dc2"]))]
        {
            let mut changed = read.clone();
            changed[field] = value;
            assert_eq!(call("PUT", &path, &changed).await.status, 500, "{field}");
        }
    }
}
