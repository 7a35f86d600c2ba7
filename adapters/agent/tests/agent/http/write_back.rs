//! Clients read an object, change it, and write all of it back. `tests/round_trips` compares many more cases with Consul.

use serde_json::{Value, json};

use crate::support::access::{self, OPERATOR, secret};
use crate::support::wait::until;
use crate::support::{Agent, Cluster, Http as _};

const REGISTER: &str = "/v1/catalog/register";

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

fn db(agent: &Agent) -> Value {
    agent.get("/v1/health/service/db").send().json()[0].clone()
}

/// An agent with an instance of `db` that has a TTL check and a TCP check, and is in maintenance.
fn agent_with_db() -> Agent {
    // With the reserved key, the node shows more pairs than a configuration may have.
    let meta: Value = (0..64).map(|number| (format!("k{number}"), "v")).collect();
    let agent = Agent::named("alpha").config(&json!({ "node_meta": meta })).start();
    let checks = json!([
        {"TTL": "1h", "Status": "warning"},
        {"CheckID": "probed", "TCP": agent.http().to_string(), "Interval": "1h", "Status": "passing"},
    ]);
    agent
        .put("/v1/agent/service/register", json!({"Name": "db", "Tags": ["primary"], "Checks": checks}))
        .send()
        .ok();
    agent.put("/v1/agent/service/maintenance/db?enable=true", Value::Null).send().ok();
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
        let mut entry = db(&agent);
        assert_eq!(entry["Checks"].as_array().unwrap().len(), 4);
        entry["Service"]["Tags"] = json!([way]);
        let mut body = registration(&entry);
        body["SkipNodeUpdate"] = json!(way == "skip");
        let (path, body) = if way == "txn" { ("/v1/txn", transaction(&entry)) } else { (REGISTER, body) };
        agent.put(path, &body).send().ok();
        assert_eq!(summary(&db(&agent)), summary(&entry), "{way}");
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
        let mut entry = db(&agent);
        entry["Service"]["Tags"] = json!([]);
        entry["Checks"].as_array_mut().unwrap().iter_mut().find(|it| it["CheckID"] == id).unwrap()[field] =
            value;
        let response = agent.put(REGISTER, registration(&entry)).send();
        let expected = format!("check \"{id}\" is run by its agent, so its status cannot be set");
        assert_eq!((response.status, response.text()), (500, expected), "{field}");
        assert_eq!(db(&agent)["Service"]["Tags"], json!(["primary"]));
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
        let entry = db(&agent);
        agent.put(&format!("/v1/agent/{removal}"), Value::Null).send().ok();
        let mut partial = entry.clone();
        partial["Checks"].as_array_mut().unwrap().retain(|it| it["CheckID"] == id);
        let alone = json!([{"Check": {"Verb": "set", "Check": partial["Checks"][0]}}]);
        for (path, body) in [
            (REGISTER, registration(&entry)),
            (REGISTER, registration(&partial)),
            ("/v1/txn", transaction(&entry)),
            ("/v1/txn", alone),
        ] {
            let response = agent.put(path, &body).send();
            let text = response.text().replace('\\', "");
            assert!(
                text.contains(&format!("check \"{id}\" is no longer run by its agent")),
                "{body}: {text}"
            );
            assert_eq!(response.status, 500);
            assert_eq!(agent.get("/v1/agent/checks").send().json().get(id), None);
        }
    }
}

#[test]
fn writing_an_entry_back_does_not_renew_its_ttl() {
    let agent = Agent::named("alpha").start();
    for path in [REGISTER, "/v1/txn"] {
        let check = json!({"TTL": "2s", "Status": "passing"});
        agent.put("/v1/agent/service/register", json!({"Name": "db", "Check": check})).send().ok();
        until("the TTL has expired", || {
            let entry = db(&agent);
            agent
                .put(path, if path == REGISTER { registration(&entry) } else { transaction(&entry) })
                .send()
                .ok();
            entry["Checks"].as_array().unwrap().iter().any(|it| it["Status"] == "critical")
        });
    }
}

#[test]
fn a_client_can_register_its_own_check_again_after_removing_it() {
    let agent = agent_with_db();
    for kind in ["", "kubernetes-readiness", "kubernetes-readiness", ""] {
        let check = json!({"CheckID": "ready", "Name": "ready", "Type": kind, "Status": "passing"});
        agent.put(REGISTER, json!({"Node": "alpha", "SkipNodeUpdate": true, "Check": check})).send().ok();
        assert_eq!(agent.get("/v1/agent/checks").send().json()["ready"]["Status"], "passing");
        agent.put("/v1/catalog/deregister", json!({"Node": "alpha", "CheckID": "ready"})).send().ok();
    }
}

#[test]
fn an_external_node_keeps_any_metadata_within_the_size_of_a_record() {
    let agent = Agent::named("alpha").start();
    let node = |meta: &Value| json!({"Node": "rds", "Address": "127.0.9.1", "NodeMeta": meta});
    for meta in [
        json!({"kubernetes.io/zone": "a", "consul-network-segment": "", "": "empty"}),
        json!({"k".repeat(300): "v".repeat(600)}),
    ] {
        agent.put(REGISTER, node(&meta)).send().ok();
        let read = agent.get("/v1/catalog/node/rds").send().json()["Node"].take();
        let written =
            agent.put("/v1/txn", json!([{"Node": {"Verb": "cas", "Node": read}}])).send().ok().json();
        assert_eq!(written["Results"][0]["Node"]["Meta"], meta);
    }
    agent.put(REGISTER, node(&json!({"k": "v".repeat(300_000)}))).send().has_status(413);
}

#[test]
fn an_instance_that_is_written_back_unchanged_still_belongs_to_its_file() {
    let agent = Agent::named("alpha")
        .config(&json!({"service": {"name": "db", "address": "127.0.9.1", "port": 5432}}))
        .start();
    until("the instance is registered", || !db(&agent).is_null());
    agent
        .put(REGISTER, json!({"Node": "alpha", "SkipNodeUpdate": true, "Service": db(&agent)["Service"]}))
        .send()
        .ok();
    agent.write_config(&json!({}));
    agent.put("/v1/agent/reload", Value::Null).send().ok();
    assert_eq!(db(&agent), Value::Null);
}

#[test]
fn a_client_reads_its_own_writes_at_an_agent_that_forwards_them() {
    let cluster = Cluster::of(["owner", "other"].map(|name| Agent::named(name).data_dir())).start_joining();
    let (owner, other) = (&cluster["owner"], &cluster["other"]);
    other.wait_until_ready();
    owner.put(REGISTER, json!({"Node": "rds", "Address": "127.0.9.1"})).send().ok();
    for node in ["owner", "rds"] {
        other.get(&format!("/v1/catalog/node/{node}")).until(|it| !it.json().is_null());
        for port in 1..=40 {
            let service = json!({"Service": "db", "Port": port});
            let check = json!({"Name": "c", "ServiceID": "db", "Notes": port.to_string()});
            other
                .put(REGISTER, json!({"Node": node, "SkipNodeUpdate": true, "Service": service}))
                .send()
                .ok();
            assert_eq!(db(other)["Service"]["Port"], port);
            let mut check = json!({"Verb": "set", "Check": check});
            check["Check"]["Node"] = json!(node);
            let written = other.put("/v1/txn", json!([{ "Check": check }])).send().ok().json();
            assert_eq!(written["Results"][0]["Check"]["Notes"], port.to_string());
        }
        other.put("/v1/catalog/deregister", json!({"Node": node, "ServiceID": "db"})).send().ok();
        assert_eq!(db(other), Value::Null);
    }
}

#[test]
fn a_built_in_policy_is_accepted_back_only_unchanged() {
    let mut config = access::config::<&str>(&[]);
    config["access"]["api"] = json!(true);
    let agent = Agent::named("alpha").config(&config).store().token(&secret(OPERATOR)).start();
    for last_digit in [1, 2] {
        let path = format!("/v1/acl/policy/00000000-0000-0000-0000-00000000000{last_digit}");
        let read = agent.get(&path).send().json();
        assert_eq!(agent.put(&path, &read).send().json(), read);
        for (field, value) in
            [("Rules", json!("")), ("Name", json!("other")), ("Datacenters", json!(["dc2"]))]
        {
            let mut changed = read.clone();
            changed[field] = value;
            agent.put(&path, &changed).send().has_status(500);
        }
    }
}
