//! A migration that 0.4.0 started continues. The proxy replays what the real Consul responded at that time.

use std::fs;

use serde_json::{Value, json};

use super::{Pair, StoreHost};
use crate::drop_in::{STORED, copy_stored};

fn recorded(name: &str) -> Value {
    serde_json::from_slice(&fs::read(format!("{STORED}/answers/{name}.json")).unwrap()).unwrap()
}

fn start() -> Pair {
    let dir = tempfile::tempdir().unwrap();
    copy_stored("migrated", &dir.path().join("data"));
    Pair::with(StoreHost::start_in(dir, &[]))
}

#[test]
fn an_import_record_of_0_4_0_tells_which_system_changed_a_key() {
    let pair = start();
    assert_eq!(pair.tidings.get("kv/?recurse"), recorded("migrated-keys"));
    let mut keys = recorded("consul-keys");
    pair.respond("kv/app/", [keys.clone()]);
    pair.expect("keys app/ -dry-run", 0, &["0 written, 0 deleted, 2 unchanged"]);

    // Without `TidingsIndex`, this would be a conflict.
    (keys[0]["Value"], keys[0]["ModifyIndex"]) = (json!("bmV3"), json!(1000));
    pair.respond("kv/app/", [keys]);
    pair.expect("keys app/ -dry-run", 0, &["1 written, 0 deleted, 1 unchanged"]);

    // Without `ConsulIndex`, this key would seem to be new in Consul.
    pair.tidings.send("DELETE", "kv/app/size", "");
    pair.expect("keys app/ -dry-run", 1, &["have changed in Tidings", "app/size"]);
}

#[test]
fn the_mirror_recognizes_the_marks_of_0_4_0_at_both_agents() {
    let pair = start();
    let (mut services, mut checks) = (recorded("consul-services"), recorded("consul-checks"));
    pair.respond("agent/services", [services.clone()]);
    pair.respond("agent/checks", [checks.clone()]);
    pair.tidings.put("agent/check/pass/tidings-mirror:db", "");
    pair.expect("mirror -dry-run", 0, &["Changes due: 0"]);

    services.as_object_mut().unwrap().remove("db");
    checks.as_object_mut().unwrap().remove("_node_maintenance");
    pair.respond("agent/services", [services]);
    pair.respond("agent/checks", [checks]);
    pair.tidings.put("agent/service/maintenance/web?enable=false", "");
    let due = [
        "remove the copy of \"db\" from Tidings",
        "end maintenance of the node in Tidings",
        "end maintenance of \"web\" in Consul",
    ];
    pair.expect("mirror -dry-run", 0, &due);
    pair.tidings.put("agent/service/deregister/web", "");
    pair.expect("mirror -dry-run", 0, &["remove the copy of \"web\" from Consul"]);
}
