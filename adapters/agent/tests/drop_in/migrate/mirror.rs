//! The mirror between two running agents.

use serde_json::{Value, json};

use super::{Agent, Pair};
use crate::support::{Process, until};

fn register(agent: &Agent, tag: &str, status: &str) {
    let check =
        json!({ "CheckID": "own", "TTL": "1h", "Status": status, "DeregisterCriticalServiceAfter": "1h" });
    agent.put("agent/service/register", json!({ "ID": "db/1", "Name": "db", "Tags": [tag], "Check": check }));
}

fn instance(agent: &Agent) -> Value {
    agent.get("agent/services")["db/1"].take()
}

fn health(agent: &Agent) -> Value {
    agent.get("agent/checks")["tidings-mirror:db/1"]["Status"].take()
}

fn checks(agent: &Agent) -> Vec<String> {
    agent.get("agent/checks").as_object().unwrap().keys().cloned().collect()
}

#[test]
fn a_copy_follows_its_original_in_either_direction() {
    let pair @ Pair { consul, tidings, .. } = &Pair::start();
    let _mirror = Process::spawn(&mut pair.command("mirror"));
    for (source, target) in [(consul, tidings), (tidings, consul)] {
        source.put("agent/check/register", json!({ "Name": "disk", "TTL": "1h" }));
        register(source, "replica", "warning");
        until("the copy exists", || !instance(target).is_null());
        assert_eq!((health(target), checks(target).len()), (json!("warning"), 1));
        register(source, "primary", "warning");
        source.put("agent/check/pass/own", "");
        until("the copy follows", || instance(target)["Tags"][0] == "primary" && health(target) == "passing");
        source.put("agent/check/deregister/disk", "");
        for path in ["agent/maintenance", "agent/service/maintenance/db/1"] {
            source.put(&format!("{path}?enable=true&reason=a%26b"), "");
            until("maintenance starts", || target.get("agent/checks").to_string().contains("a&b"));
            source.put(&format!("{path}?enable=false"), "");
            until("maintenance ends", || checks(target).len() == 1 && health(target) == "passing");
        }
        source.put("agent/service/deregister/db/1", "");
        until("the copy is gone", || instance(target).is_null());
        assert!(instance(source).is_null() && checks(source).is_empty());
    }
}

#[test]
fn a_native_registration_wins() {
    let pair @ Pair { consul, tidings, .. } = &Pair::start();
    register(consul, "old", "critical");
    pair.expect("mirror -dry-run", 0, &["Would copy \"db/1\" to Tidings (critical)"]);
    assert!(instance(tidings).is_null());
    let mirror = Process::spawn(&mut pair.command("mirror"));
    mirror.wait_for("Done: copy", 1);
    pair.expect("verify", 0, &["only as a copy"]);
    pair.expect("verify -final", 2, &["only as a copy"]);

    register(tidings, "new", "passing");
    until("the mirror's check is gone", || checks(tidings) == ["own"]);
    pair.expect("verify", 2, &["differs in its tags", "critical in Consul, but passing in Tidings"]);
    consul.put("agent/service/deregister/db/1", "");
    pair.expect("verify -final -wait=1m", 0, &[]);
    assert_eq!(instance(consul)["Tags"][0], "new");
}

#[test]
fn copies_outlive_the_mirror_and_the_source_but_turn_critical() {
    let pair @ Pair { consul, tidings, .. } = &Pair::start();
    let created = || tidings.get("catalog/service/db")[0]["CreateIndex"].as_u64().unwrap();
    let becomes = |status: &str| until(status, || health(tidings) == status);
    register(consul, "primary", "passing");
    let mirror = Process::spawn(&mut pair.command("mirror -ttl=3s"));
    becomes("passing");
    let index = created();
    mirror.signal("TERM");
    assert_eq!(mirror.end().0, Some(0));
    becomes("critical");
    let _mirror = Process::spawn(&mut pair.command("mirror -ttl=3s"));
    becomes("passing");

    // First the token loses its permissions, and then the agent fails.
    pair.respond("acl/token/self", [json!({})]);
    for response in [json!({}), json!("broken")] {
        pair.respond("agent/services", [response]);
        becomes("critical");
        pair.respond("agent/services", []);
        becomes("passing");
    }
    assert_eq!(created(), index);
}

#[test]
fn a_copy_that_cannot_be_updated_turns_critical() {
    let pair = Pair::start();
    register(&pair.consul, "primary", "passing");
    let _mirror = Process::spawn(&mut pair.command("mirror -ttl=1h"));
    until("the copy passes", || health(&pair.tidings) == "passing");
    pair.respond("agent/services", [json!({ "db/1": { "ID": "db/1", "Service": "db", "Port": 70_000 } })]);
    until("the copy is critical", || health(&pair.tidings) == "critical");
}
