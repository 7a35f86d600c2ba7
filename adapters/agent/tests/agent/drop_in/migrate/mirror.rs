//! The mirror between two running agents.

use std::fs;
use std::net::TcpListener;

use serde_json::{Value, json};

use super::{Pair, StoreHost};
use crate::support::{Process, until};

fn register(agent: &StoreHost, tag: &str, status: &str) {
    let check =
        json!({ "CheckID": "own", "TTL": "1h", "Status": status, "DeregisterCriticalServiceAfter": "1h" });
    agent.put("agent/service/register", json!({ "ID": "db/1", "Name": "db", "Tags": [tag], "Check": check }));
}

fn instance(agent: &StoreHost) -> Value {
    agent.get("agent/services")["db/1"].take()
}

fn health(agent: &StoreHost) -> Value {
    agent.get("agent/checks")["tidings-mirror:db/1"]["Status"].take()
}

fn checks(agent: &StoreHost) -> Vec<String> {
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
fn maintenance_of_the_node_starts_before_its_instances_are_copied() {
    let pair = Pair::start();
    register(&pair.consul, "primary", "passing");
    pair.consul.put("agent/maintenance?enable=true", "");
    let plan = pair.expect("mirror -dry-run", 0, &[]);
    assert!(plan.find("start maintenance").unwrap() < plan.find("Would copy").unwrap(), "{plan}");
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
    pair.expect("verify -final -wait=1m", 0, &[]);
    assert_eq!((checks(tidings), instance(consul)["Tags"][0].take()), (vec!["own".to_owned()], json!("new")));
}

#[test]
fn a_registration_that_has_moved_does_not_come_back() {
    let pair @ Pair { consul, tidings, .. } = &Pair::start();
    let _mirror = Process::spawn(&mut pair.command("mirror"));
    let cases = [
        (consul, tidings, "a", ""),
        (tidings, consul, "b", ""),
        (consul, tidings, "c", "?replace-existing-checks"),
    ];
    for (old, new, id, parameters) in cases {
        let service = json!({ "Name": id, "Check": { "TTL": "1h", "Status": "passing" } });
        let is_copy =
            |agent: &StoreHost| agent.get("agent/services")[id]["Meta"]["tidings-mirror"].is_string();
        old.put("agent/service/register", &service);
        until("the copy exists", || is_copy(new));
        new.put(&format!("agent/service/register{parameters}"), &service);
        until("the original is retired", || is_copy(old) && checks(old) == [format!("tidings-mirror:{id}")]);
        new.put(&format!("agent/service/deregister/{id}"), "");
        until("the instance is gone", || [old, new].iter().all(|it| it.get("agent/services")[id].is_null()));
    }
}

#[test]
fn a_move_keeps_maintenance_and_happens_only_once() {
    let pair @ Pair { consul, tidings, .. } = &Pair::start();
    register(consul, "old", "passing");
    consul.put("agent/service/maintenance/db/1?enable=true", "");
    let mirror = Process::spawn(&mut pair.command("mirror"));
    mirror.wait_for("Done: start maintenance", 1);
    register(tidings, "new", "passing");
    mirror.wait_for("Done: remove the mirror's check", 1);
    until("the original is retired", || {
        checks(consul) == ["_service_maintenance:db/1", "tidings-mirror:db/1"]
    });
    assert_eq!(checks(tidings), ["_service_maintenance:db/1", "own"]);

    register(consul, "old", "passing");
    mirror.wait_for("Done: remove the mirror's check", 2);
    assert_eq!(checks(tidings), ["_service_maintenance:db/1", "own"]);
}

#[test]
fn a_service_from_a_file_does_not_retire_its_counterpart() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("services.hcl");
    fs::write(&file, "services = []").unwrap();
    let pair @ Pair { consul, tidings, .. } =
        &Pair::with(StoreHost::start_in(dir, &["-config-file=services.hcl"]));
    register(consul, "old", "passing");
    let mirror = Process::spawn(&mut pair.command("mirror"));
    mirror.wait_for("Done: copy", 1);
    fs::write(&file, r#"service { id = "db/1", name = "db" }"#).unwrap();
    tidings.process.signal("HUP");
    mirror.wait_for("Done: remove the mirror's check", 1);
    assert_eq!(checks(consul), ["own"]);
}

#[test]
fn checks_inherit_a_status_only_where_consul_would_keep_it() {
    let pair @ Pair { consul, tidings, .. } = &Pair::start();
    let ttl = |id: &str| json!({ "CheckID": id, "Name": id, "TTL": "1h" });
    let passing = |id: &str| json!({ "CheckID": id, "TTL": "1h", "Status": "passing" });
    let old = ["same", "later", "given", "retyped"].map(passing);
    consul.put("agent/service/register", json!({ "Name": "web", "Checks": old }));
    register(consul, "old", "critical");
    let mirror = Process::spawn(&mut pair.command("mirror -ttl=1h"));
    mirror.wait_for("Done: copy", 2);
    drop(mirror);

    // This probe never ends, because nothing accepts its connection.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", silent.local_addr().unwrap());
    let new = json!([
        ttl("same"),
        ttl("new"),
        { "CheckID": "given", "TTL": "1h", "Status": "warning" },
        { "CheckID": "retyped", "HTTP": url, "Interval": "1h", "Timeout": "1h" },
    ]);
    tidings.put("agent/service/register", json!({ "Name": "web", "Checks": new }));
    tidings.put("agent/check/register", json!({ "Name": "later", "ServiceID": "web", "TTL": "1h" }));
    tidings.put("agent/service/register", json!({ "ID": "db/1", "Name": "db", "Check": ttl("own") }));
    let all = tidings.get("agent/checks");
    assert_eq!(
        ["same", "later", "new", "given", "retyped", "own"].map(|id| all[id]["Status"].as_str().unwrap()),
        ["passing", "passing", "critical", "warning", "critical", "critical"]
    );
}

#[test]
fn health_follows_the_agent_that_gets_the_heartbeats() {
    let pair @ Pair { consul, tidings, .. } = &Pair::start();
    let define = |ttl: &str| {
        for agent in [consul, tidings] {
            agent.put("agent/check/register", json!({ "Name": "job", "TTL": ttl }));
        }
    };
    let check = |agent: &StoreHost| agent.get("agent/checks")["job"].take();
    define("1h");
    let _mirror = Process::spawn(&mut pair.command("mirror"));
    for (receiver, other) in [(consul, tidings), (tidings, consul), (consul, tidings)] {
        for status in ["passing", "critical", "warning"] {
            until(status, || {
                receiver.put("agent/check/update/job", json!({ "Status": status }));
                check(other)["Status"] == status && check(other)["Output"] != ""
            });
        }
    }
    define("1s");
    until("both checks expire", || [consul, tidings].iter().all(|it| check(it)["Status"] == "critical"));
}

#[test]
fn a_reload_of_consul_changes_no_copy() {
    let pair @ Pair { consul, tidings, .. } = &Pair::start();
    register(consul, "old", "critical");
    let mirror = Process::spawn(&mut pair.command("mirror"));
    mirror.wait_for("Done: copy", 1);
    let index = || tidings.get("health/checks/db")[0]["ModifyIndex"].as_u64().unwrap();
    let before = index();
    // For three readings, the instance has no check and seems to be healthy.
    pair.respond("agent/checks", [json!({}), json!({}), json!({}), consul.get("agent/checks")]);
    until("the reload ends", || pair.canned.lock().unwrap()["/v1/agent/checks"].len() == 1);
    consul.put("agent/service/register", json!({ "Name": "later" }));
    mirror.wait_for("Done: copy \"later\"", 1);
    assert_eq!(index(), before);
}

#[test]
fn an_instance_with_several_ports_is_neither_copied_nor_imported() {
    let pair = Pair::start();
    let ports = json!([{ "Name": "http", "Port": 80 }, { "Name": "admin", "Port": 81 }]);
    pair.respond("agent/services", [json!({ "web": { "ID": "web", "Service": "web", "Ports": ports } })]);
    pair.expect("mirror -dry-run", 0, &["Changes due: 0"]);
    pair.expect("services .", 2, &["Tidings has no named ports"]);
}

/// Writes a check's definition as Consul's agent does.
fn save_check(agent: &StoreHost, id: &str, definition: Value) {
    let dir = agent.dir.path().join("consul/checks");
    fs::create_dir_all(&dir).unwrap();
    let saved =
        json!({ "Check": { "CheckID": id, "Status": "passing" }, "ChkType": definition, "Source": "remote" });
    fs::write(dir.join(id), saved.to_string()).unwrap();
}

#[test]
fn registrations_are_imported_from_the_data_directory() {
    let pair @ Pair { consul, tidings, .. } = &Pair::start();
    register(consul, "once", "warning");
    consul.put("agent/check/register", json!({ "Name": "disk", "TTL": "1h" }));
    let mirror = Process::spawn(&mut pair.command("mirror"));
    mirror.wait_for("Done: copy", 1);
    pair.expect("services", 1, &["Specify Consul's data directory"]);
    pair.expect("services nowhere", 1, &["cannot read nowhere"]);
    pair.expect("services .", 2, &["no definition of check \"own\"", "0 imported, 2 not converted"]);

    let ttl =
        json!({ "CheckID": "", "HTTP": "", "Header": null, "TTL": 3_600_000_000_000_u64, "ProxyHTTP": "" });
    save_check(tidings, "own", ttl.clone());
    save_check(tidings, "disk", json!({ "OSService": "disk", "Interval": "1s" }));
    save_check(tidings, "_node_maintenance", Value::Null);
    let plan = pair.expect("services consul -dry-run", 0, &["Would import \"db/1\" (it needs heartbeats"]);
    assert!(plan.find("disk").unwrap() < plan.find("db/1").unwrap(), "{plan}");
    assert_eq!(checks(tidings), ["tidings-mirror:db/1"]);
    pair.expect("services consul", 2, &["Imported \"db/1\"", "Not converted: check \"disk\"", "OSService"]);
    assert_eq!(tidings.get("agent/checks")["own"]["Status"], "warning");
    save_check(tidings, "disk", ttl);
    pair.expect("services consul", 0, &["1 imported"]);
    assert_eq!([checks(consul), checks(tidings)], [["disk", "own"]; 2]);
    assert_eq!(instance(tidings), instance(consul));

    fs::write(tidings.dir.path().join("consul/checks/cut"), "{").unwrap();
    pair.expect("services consul", 1, &["checks/cut"]);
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
