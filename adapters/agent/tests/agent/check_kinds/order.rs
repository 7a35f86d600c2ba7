//! A change that takes several steps never leaves an instance without its checks.

use std::thread;

use serde_json::{Value, json};

use crate::support::{Agent, Http as _, Request};

/// Sends a write, and asserts that no instance of `web` is passing while it runs.
fn assert_never_passing(agent: &Agent, write: &Request) {
    let passing = agent.get("/v1/health/service/web?passing");
    thread::scope(|scope| {
        let changing = scope.spawn(|| write.send().ok());
        while !changing.is_finished() {
            assert_eq!(passing.send().json()[0], Value::Null);
        }
    });
}

/// A configuration with instances of `web`. Each has a critical check, unless `check` is empty.
fn instances(count: usize, check: &str) -> Value {
    let instance = |n| {
        let checks =
            Vec::from_iter((!check.is_empty()).then(|| json!({"id": format!("{check}{n}"), "ttl": "1h"})));
        json!({"name": "web", "id": format!("web{n}"), "checks": checks})
    };
    json!({ "services": Vec::from_iter((0..count).map(instance)) })
}

#[test]
fn a_reload_never_offers_a_critical_instance() {
    // This is more than the agent registers at once.
    let count = 300;
    let on_critical_node =
        |name| super::merged(instances(count, ""), &json!({"check": {"name": name, "ttl": "1h"}}));
    let steps =
        [instances(count, "new"), json!({}), on_critical_node("disk"), on_critical_node("load"), json!({})];
    let agent = Agent::named("alpha").data_dir().config(&instances(count, "old")).start();
    for config in &steps {
        agent.write_config(config);
        assert_never_passing(&agent, &agent.put("/v1/agent/reload", ""));
    }
}

#[test]
fn a_reload_can_rename_a_check_at_the_limit() {
    let config =
        |check| super::merged(instances(1, check), &json!({"timings": {"registry": {"own_records_max": 3}}}));
    let agent = Agent::named("alpha").data_dir().config(&config("old")).start();
    agent.write_config(&config("new"));
    agent.put("/v1/agent/reload", "").send().ok();
}

#[test]
fn a_transaction_never_offers_a_critical_instance() {
    let agent = Agent::named("alpha").data_dir().start();
    let ids = || (0..30).map(|n| format!("web{n}"));
    let services = |verb| {
        ids().map(move |id| json!({"Service": {"Verb": verb, "Node": "alpha", "Service": {"ID": id, "Service": "web"}}}))
    };
    let checks = |verb| {
        ids().map(move |id| json!({"Check": {"Verb": verb, "Check": {"Node": "alpha", "CheckID": id, "ServiceID": id}}}))
    };
    let create = Value::from_iter(services("set").chain(checks("set")));
    let delete = Value::from_iter(checks("delete").chain(services("delete")));
    for (operations, count) in [(create, 30), (delete, 0)] {
        assert_never_passing(&agent, &agent.put(super::TXN, operations));
        assert_eq!(agent.get("/v1/agent/checks").send().json().as_object().unwrap().len(), count);
    }
}

#[test]
fn a_transaction_replaces_checks_without_offering_their_instances() {
    let agent = Agent::named("alpha").data_dir().start();
    let check =
        |name, n| json!({"Node": "db", "CheckID": format!("{name}{n}"), "ServiceID": format!("web{n}")});
    for n in 0..30 {
        let service = json!({"ID": format!("web{n}"), "Service": "web"});
        let body = json!({"Node": "db", "Address": "10.0.0.1", "Service": service, "Check": check("old", n)});
        agent.put("/v1/catalog/register", body).send().ok();
    }
    let all = |verb, name| (0..30).map(move |n| json!({"Check": {"Verb": verb, "Check": check(name, n)}}));
    for new in ["old", "new"] {
        let operations = Value::from_iter(all("delete", "old").chain(all("set", new)));
        assert_never_passing(&agent, &agent.put(super::TXN, operations));
        let checks = agent.get("/v1/health/node/db").send().json();
        let is_new = |it: &Value| it["CheckID"].as_str().unwrap().starts_with(new);
        assert_eq!(Vec::from_iter(checks.as_array().unwrap().iter().map(is_new)), [true; 30]);
    }
}
