//! The server writes catalog entries with serializers of its own. The types that clients read must lose nothing of them.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tidings_client::consul::{Check, HealthEntry, KvEntry, Node, Session};

use crate::support::{Agent, Http as _};

#[track_caller]
fn read_back<T: DeserializeOwned + Serialize>(json: &Value) -> Vec<T> {
    let entries: Vec<T> = serde_json::from_value(json.clone()).unwrap();
    assert!(!entries.is_empty());
    assert_eq!(json!(entries), *json);
    entries
}

#[test]
fn responses_read_back_into_the_shared_types() {
    let agent = Agent::named("alpha").flags("-dev").dns().start();
    let full = json!({
        "Node": "printer", "Address": "192.0.2.9", "NodeMeta": {"floor": "2"}, "TaggedAddresses": {"wan": "192.0.2.10"},
        "Service": {
            "ID": "web-1", "Service": "web", "Tags": ["v1"], "Meta": {"rack": "r1"}, "Address": "192.0.2.11", "Port": 80,
            "TaggedAddresses": {"wan": {"Address": "192.0.2.12", "Port": 443}}, "Weights": {"Passing": 3, "Warning": 2},
        },
        "Check": {
            "CheckID": "front", "Name": "Front page", "Status": "warning", "ServiceID": "web-1", "Notes": "n", "Output": "o",
            "Definition": {"HTTP": "http://192.0.2.11/", "Interval": "10s", "Header": {"X-Probe": ["a"]}},
        },
    });
    agent.put("/v1/catalog/register", full).send().ok();
    agent.put("/v1/agent/service/register", json!({"Name": "web"})).send().ok();
    agent.put("/v1/kv/key?flags=7", json!("value")).send().ok();
    agent.put("/v1/session/create", json!({"Name": "holder", "TTL": "30s"})).send().ok();
    agent.post("/v1/query", json!({"Name": "all-web", "Service": {"Service": "web"}})).send().ok();

    let health = agent.get("/v1/health/service/web").send().json();
    let entries = read_back::<HealthEntry>(&health);
    let seen: Vec<_> =
        entries.iter().map(|it| (&*it.node.name, it.service.port, it.health().as_str())).collect();
    assert_eq!(seen, [("alpha", 0, "passing"), ("printer", 80, "warning")]);
    read_back::<Node>(&agent.get("/v1/catalog/nodes").send().json());
    read_back::<Check>(&agent.get("/v1/health/state/any").send().json());
    assert_eq!(read_back::<KvEntry>(&agent.get("/v1/kv/key").send().json())[0].flags, 7);
    assert_eq!(read_back::<Session>(&agent.get("/v1/session/list").send().json())[0].ttl, "30s");
    // A prepared query converts the catalog's entries to the shared types directly.
    assert_eq!(agent.get("/v1/query/all-web/execute?unshuffled").send().json()["Nodes"], health);
}

#[test]
fn an_unknown_check_status_is_critical() {
    let entry = json!({"Node": {"Node": "a"}, "Service": {"ID": "x", "Service": "x"}, "Checks": [{"Status": "flapping"}]});
    assert_eq!(serde_json::from_value::<HealthEntry>(entry).unwrap().health().as_str(), "critical");
}
