//! The mirror between two running agents.

use std::net::TcpListener;

use serde_json::{Value, json};

use super::{Pair, store_host};
use crate::support::wait::until;
use crate::support::{Agent, Http as _};

fn register(agent: &Agent, tag: &str, status: &str) {
    let check =
        json!({ "CheckID": "own", "TTL": "1h", "Status": status, "DeregisterCriticalServiceAfter": "1h" });
    agent
        .put(
            "/v1/agent/service/register",
            json!({ "ID": "db/1", "Name": "db", "Tags": [tag], "Check": check }),
        )
        .send()
        .ok();
}

fn instance(agent: &Agent) -> Value {
    agent.get("/v1/agent/services").send().ok().json()["db/1"].take()
}

fn health(agent: &Agent) -> Value {
    agent.get("/v1/agent/checks").send().ok().json()["tidings-mirror:db/1"]["Status"].take()
}

fn checks(agent: &Agent) -> Vec<String> {
    agent.get("/v1/agent/checks").send().ok().json().as_object().unwrap().keys().cloned().collect()
}

#[test]
fn a_copy_follows_its_original_in_either_direction() {
    let pair @ Pair { consul, tidings, .. } = &Pair::start();
    let _mirror = pair.migrate("mirror").spawn();
    for (source, target) in [(consul, tidings), (tidings, consul)] {
        source.put("/v1/agent/check/register", json!({ "Name": "disk", "TTL": "1h" })).send().ok();
        register(source, "replica", "warning");
        until("the copy exists", || !instance(target).is_null());
        assert_eq!((health(target), checks(target).len()), (json!("warning"), 1));
        register(source, "primary", "warning");
        source.put("/v1/agent/check/pass/own", "").send().ok();
        until("the copy follows", || instance(target)["Tags"][0] == "primary" && health(target) == "passing");
        source.put("/v1/agent/check/deregister/disk", "").send().ok();
        for path in ["agent/maintenance", "agent/service/maintenance/db/1"] {
            source.put(&format!("/v1/{path}?enable=true&reason=a%26b"), "").send().ok();
            until("maintenance starts", || {
                target.get("/v1/agent/checks").send().ok().json().to_string().contains("a&b")
            });
            source.put(&format!("/v1/{path}?enable=false"), "").send().ok();
            until("maintenance ends", || checks(target).len() == 1 && health(target) == "passing");
        }
        source.put("/v1/agent/service/deregister/db/1", "").send().ok();
        until("the copy is gone", || instance(target).is_null());
        assert!(instance(source).is_null() && checks(source).is_empty());
    }
}

#[test]
fn maintenance_of_the_node_starts_before_its_instances_are_copied() {
    let pair = Pair::start();
    register(&pair.consul, "primary", "passing");
    pair.consul.put("/v1/agent/maintenance?enable=true", "").send().ok();
    let plan = pair.migrate("mirror -dry-run").succeeds().text();
    assert!(plan.find("start maintenance").unwrap() < plan.find("Would copy").unwrap(), "{plan}");
}

#[test]
fn a_native_registration_wins() {
    let pair @ Pair { consul, tidings, .. } = &Pair::start();
    register(consul, "old", "critical");
    pair.migrate("mirror -dry-run").succeeds().stdout_has("Would copy \"db/1\" to Tidings (critical)");
    assert!(instance(tidings).is_null());
    let mirror = pair.migrate("mirror").spawn();
    mirror.wait_for("Done: copy", 1);
    pair.migrate("verify").succeeds().stdout_has("only as a copy");
    pair.migrate("verify -final").fails_with(2).stdout_has("only as a copy");

    register(tidings, "new", "passing");
    pair.migrate("verify -final -wait=1m").succeeds();
    assert_eq!((checks(tidings), instance(consul)["Tags"][0].take()), (vec!["own".to_owned()], json!("new")));
}

#[test]
fn a_registration_that_has_moved_does_not_come_back() {
    let pair @ Pair { consul, tidings, .. } = &Pair::start();
    let _mirror = pair.migrate("mirror").spawn();
    let cases = [
        (consul, tidings, "a", ""),
        (tidings, consul, "b", ""),
        (consul, tidings, "c", "?replace-existing-checks"),
    ];
    for (old, new, id, parameters) in cases {
        let service = json!({ "Name": id, "Check": { "TTL": "1h", "Status": "passing" } });
        let is_copy = |agent: &Agent| {
            agent.get("/v1/agent/services").send().ok().json()[id]["Meta"]["tidings-mirror"].is_string()
        };
        old.put("/v1/agent/service/register", &service).send().ok();
        until("the copy exists", || is_copy(new));
        new.put(&format!("/v1/agent/service/register{parameters}"), &service).send().ok();
        until("the original is retired", || is_copy(old) && checks(old) == [format!("tidings-mirror:{id}")]);
        new.put(&format!("/v1/agent/service/deregister/{id}"), "").send().ok();
        until("the instance is gone", || {
            [old, new].iter().all(|it| it.get("/v1/agent/services").send().ok().json()[id].is_null())
        });
    }
}

#[test]
fn a_move_keeps_maintenance_and_happens_only_once() {
    let pair @ Pair { consul, tidings, .. } = &Pair::start();
    register(consul, "old", "passing");
    consul.put("/v1/agent/service/maintenance/db/1?enable=true", "").send().ok();
    let mirror = pair.migrate("mirror").spawn();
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
    let with_file = store_host().file("services.hcl", "services = []").arg("-config-file=services.hcl");
    let pair @ Pair { consul, tidings, .. } = &Pair::with(with_file.start());
    register(consul, "old", "passing");
    let mirror = pair.migrate("mirror").spawn();
    mirror.wait_for("Done: copy", 1);
    tidings.write("services.hcl", r#"service { id = "db/1", name = "db" }"#);
    tidings.signal("HUP");
    mirror.wait_for("Done: remove the mirror's check", 1);
    assert_eq!(checks(consul), ["own"]);
}

#[test]
fn checks_inherit_a_status_only_where_consul_would_keep_it() {
    let pair @ Pair { consul, tidings, .. } = &Pair::start();
    let ttl = |id: &str| json!({ "CheckID": id, "Name": id, "TTL": "1h" });
    let passing = |id: &str| json!({ "CheckID": id, "TTL": "1h", "Status": "passing" });
    let old = ["same", "later", "given", "retyped"].map(passing);
    consul.put("/v1/agent/service/register", json!({ "Name": "web", "Checks": old })).send().ok();
    register(consul, "old", "critical");
    let mirror = pair.migrate("mirror -ttl=1h").spawn();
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
    tidings.put("/v1/agent/service/register", json!({ "Name": "web", "Checks": new })).send().ok();
    tidings
        .put("/v1/agent/check/register", json!({ "Name": "later", "ServiceID": "web", "TTL": "1h" }))
        .send()
        .ok();
    tidings
        .put("/v1/agent/service/register", json!({ "ID": "db/1", "Name": "db", "Check": ttl("own") }))
        .send()
        .ok();
    let all = tidings.get("/v1/agent/checks").send().ok().json();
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
            agent.put("/v1/agent/check/register", json!({ "Name": "job", "TTL": ttl })).send().ok();
        }
    };
    let check = |agent: &Agent| agent.get("/v1/agent/checks").send().ok().json()["job"].take();
    define("1h");
    let _mirror = pair.migrate("mirror").spawn();
    for (receiver, other) in [(consul, tidings), (tidings, consul), (consul, tidings)] {
        for status in ["passing", "critical", "warning"] {
            until(status, || {
                receiver.put("/v1/agent/check/update/job", json!({ "Status": status })).send().ok();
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
    let mirror = pair.migrate("mirror").spawn();
    mirror.wait_for("Done: copy", 1);
    let index = || tidings.get("/v1/health/checks/db").send().ok().json()[0]["ModifyIndex"].as_u64().unwrap();
    let before = index();
    // For three readings, the instance has no check and seems to be healthy.
    pair.respond(
        "agent/checks",
        [json!({}), json!({}), json!({}), consul.get("/v1/agent/checks").send().ok().json()],
    );
    until("the reload ends", || pair.canned.lock().unwrap()["/v1/agent/checks"].len() == 1);
    consul.put("/v1/agent/service/register", json!({ "Name": "later" })).send().ok();
    mirror.wait_for("Done: copy \"later\"", 1);
    assert_eq!(index(), before);
}

#[test]
fn an_instance_with_several_ports_is_neither_copied_nor_imported() {
    let pair = Pair::start();
    let ports = json!([{ "Name": "http", "Port": 80 }, { "Name": "admin", "Port": 81 }]);
    pair.respond("agent/services", [json!({ "web": { "ID": "web", "Service": "web", "Ports": ports } })]);
    pair.migrate("mirror -dry-run").succeeds().stdout_has("Changes due: 0");
    pair.migrate("services .").fails_with(2).stdout_has("Tidings has no named ports");
}

/// Writes a check's definition as Consul's agent does.
fn save_check(agent: &Agent, id: &str, definition: Value) {
    let saved =
        json!({ "Check": { "CheckID": id, "Status": "passing" }, "ChkType": definition, "Source": "remote" });
    agent.write(&format!("consul/checks/{id}"), saved.to_string());
}

#[test]
fn registrations_are_imported_from_the_data_directory() {
    let pair @ Pair { consul, tidings, .. } = &Pair::start();
    register(consul, "once", "warning");
    consul.put("/v1/agent/check/register", json!({ "Name": "disk", "TTL": "1h" })).send().ok();
    let mirror = pair.migrate("mirror").spawn();
    mirror.wait_for("Done: copy", 1);
    pair.migrate("services").fails_with(1).stderr_has("Specify Consul's data directory");
    pair.migrate("services nowhere").fails_with(1).stderr_has("cannot read nowhere");
    pair.migrate("services .")
        .fails_with(2)
        .stdout_has("no definition of check \"own\"")
        .stdout_has("0 imported, 2 not converted");

    let ttl =
        json!({ "CheckID": "", "HTTP": "", "Header": null, "TTL": 3_600_000_000_000_u64, "ProxyHTTP": "" });
    save_check(tidings, "own", ttl.clone());
    save_check(tidings, "disk", json!({ "OSService": "disk", "Interval": "1s" }));
    save_check(tidings, "_node_maintenance", Value::Null);
    let plan = pair
        .migrate("services consul -dry-run")
        .succeeds()
        .stdout_has("Would import \"db/1\" (it needs heartbeats")
        .text();
    assert!(plan.find("disk").unwrap() < plan.find("db/1").unwrap(), "{plan}");
    assert_eq!(checks(tidings), ["tidings-mirror:db/1"]);
    pair.migrate("services consul")
        .fails_with(2)
        .stdout_has("Imported \"db/1\"")
        .stdout_has("Not converted: check \"disk\"")
        .stdout_has("OSService");
    assert_eq!(tidings.get("/v1/agent/checks").send().ok().json()["own"]["Status"], "warning");
    save_check(tidings, "disk", ttl);
    pair.migrate("services consul").succeeds().stdout_has("1 imported");
    assert_eq!([checks(consul), checks(tidings)], [["disk", "own"]; 2]);
    assert_eq!(instance(tidings), instance(consul));

    tidings.write("consul/checks/cut", "{");
    pair.migrate("services consul").fails_with(1).stderr_has("checks/cut");
}

#[test]
fn copies_outlive_the_mirror_and_the_source_but_turn_critical() {
    let pair @ Pair { consul, tidings, .. } = &Pair::start();
    let created =
        || tidings.get("/v1/catalog/service/db").send().ok().json()[0]["CreateIndex"].as_u64().unwrap();
    let becomes = |status: &str| until(status, || health(tidings) == status);
    register(consul, "primary", "passing");
    let mirror = pair.migrate("mirror -ttl=3s").spawn();
    becomes("passing");
    let index = created();
    mirror.signal("TERM");
    mirror.end().succeeds();
    becomes("critical");
    let _mirror = pair.migrate("mirror -ttl=3s").spawn();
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
    let _mirror = pair.migrate("mirror -ttl=1h").spawn();
    until("the copy passes", || health(&pair.tidings) == "passing");
    pair.respond("agent/services", [json!({ "db/1": { "ID": "db/1", "Service": "db", "Port": 70_000 } })]);
    until("the copy is critical", || health(&pair.tidings) == "critical");
}
