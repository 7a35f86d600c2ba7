//! A change that takes several steps never leaves an instance without its checks.

use std::net::SocketAddr;
use std::{fs, thread};

use serde_json::{Value, json};

use crate::support::start_alpha;
use crate::support::web::request;

fn put(addr: SocketAddr, path: &str, body: &Value) {
    let response = request(addr, "PUT", path, &body.to_string());
    assert_eq!(response.status, 200, "{}", response.text());
}

fn assert_never_passing(addr: SocketAddr, change: impl FnOnce() + Send) {
    thread::scope(|scope| {
        let changing = scope.spawn(change);
        while !changing.is_finished() {
            assert_eq!(request(addr, "GET", "/v1/health/service/web?passing", "").json()[0], Value::Null);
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

fn reload_each(first: &Value, others: &[Value], watch: bool) {
    let dir = tempfile::tempdir().unwrap();
    let write = |config: &Value| fs::write(dir.path().join("a.json"), config.to_string()).unwrap();
    write(first);
    let agent = start_alpha(dir.path(), &["-http-addr=127.0.0.1:0", "-config-file=a.json", "-data-dir=data"]);
    let addr = agent.shown("HTTP addr");
    for config in others {
        write(config);
        let reload = || put(addr, "/v1/agent/reload", &Value::Null);
        if watch { assert_never_passing(addr, reload) } else { reload() }
    }
}

#[test]
fn a_reload_never_offers_a_critical_instance() {
    // This is more than the agent registers at once.
    let count = 300;
    let on_critical_node =
        |name| super::merged(instances(count, ""), &json!({"check": {"name": name, "ttl": "1h"}}));
    let steps =
        [instances(count, "new"), json!({}), on_critical_node("disk"), on_critical_node("load"), json!({})];
    reload_each(&instances(count, "old"), &steps, true);
}

#[test]
fn a_reload_can_rename_a_check_at_the_limit() {
    let config =
        |check| super::merged(instances(1, check), &json!({"timings": {"registry": {"own_records_max": 3}}}));
    reload_each(&config("old"), &[config("new")], false);
}

#[test]
fn a_transaction_never_offers_a_critical_instance() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start_alpha(dir.path(), &["-http-addr=127.0.0.1:0", "-data-dir=data"]);
    let addr = agent.shown("HTTP addr");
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
        assert_never_passing(addr, || put(addr, super::TXN, &operations));
        assert_eq!(request(addr, "GET", "/v1/agent/checks", "").json().as_object().unwrap().len(), count);
    }
}

#[test]
fn a_transaction_replaces_checks_without_offering_their_instances() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start_alpha(dir.path(), &["-http-addr=127.0.0.1:0", "-data-dir=data"]);
    let addr = agent.shown("HTTP addr");
    let check =
        |name, n| json!({"Node": "db", "CheckID": format!("{name}{n}"), "ServiceID": format!("web{n}")});
    for n in 0..30 {
        let service = json!({"ID": format!("web{n}"), "Service": "web"});
        let body = json!({"Node": "db", "Address": "10.0.0.1", "Service": service, "Check": check("old", n)});
        put(addr, "/v1/catalog/register", &body);
    }
    let all = |verb, name| (0..30).map(move |n| json!({"Check": {"Verb": verb, "Check": check(name, n)}}));
    for new in ["old", "new"] {
        assert_never_passing(addr, || {
            put(addr, super::TXN, &all("delete", "old").chain(all("set", new)).collect())
        });
        let checks = request(addr, "GET", "/v1/health/node/db", "").json();
        let is_new = |it: &Value| it["CheckID"].as_str().unwrap().starts_with(new);
        assert_eq!(Vec::from_iter(checks.as_array().unwrap().iter().map(is_new)), [true; 30]);
    }
}
