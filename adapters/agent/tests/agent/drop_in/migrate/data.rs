//! Importing and verifying keys, prepared queries and external nodes.

use serde_json::{Value, json};

use super::{Pair, with_status};
use crate::support::{Agent, Http as _, assert_contains};

fn contents(agent: &Agent) -> Vec<[Value; 3]> {
    let entries = agent.get("/v1/kv/a/?recurse").send().ok().json();
    entries
        .as_array()
        .into_iter()
        .flatten()
        .map(|it| ["Key", "Value", "Flags"].map(|field| it[field].clone()))
        .collect()
}

#[test]
fn keys_arrive_unchanged_with_higher_indexes() {
    let pair @ Pair { consul, tidings, .. } = &Pair::start();
    let names = ["", "/b", "../c", "50% ü?#", "line\nbreak"]
        .map(String::from)
        .into_iter()
        .chain((0..70).map(|n| n.to_string()));
    let set = |name| json!({ "KV": { "Verb": "set", "Key": format!("a/{name}"), "Value": "AP8=", "Flags": u64::MAX } });
    consul.put("/v1/txn", names.map(set).collect::<Value>()).send().ok();
    let index = consul.get("/v1/kv/a/1").send().ok().json()[0]["ModifyIndex"].as_u64().unwrap() + 1_000_000;
    consul.put(&format!("/v1/txn?above={index}"), "[]").send().ok();
    for (key, size) in [("a/empty", 0), ("a/large", 512 << 10), ("other", 1)] {
        consul.put(&format!("/v1/kv/{key}"), "x".repeat(size)).send().ok();
    }
    pair.migrate("keys -dry-run a/").succeeds().stdout_has("77 written");
    tidings.get("/v1/kv/?recurse").send().has_status(404);
    // An interrupted import leaves some keys and no record.
    tidings.put("/v1/kv/a/empty", "").send().ok();
    pair.migrate("keys a/").succeeds().stdout_has("76 written");
    assert!(contents(tidings) == contents(consul));
    assert!(tidings.get("/v1/kv/a/1").send().ok().json()[0]["ModifyIndex"].as_u64().unwrap() > index);
    pair.migrate("keys a/").succeeds().stdout_has("0 written, 0 deleted, 77 unchanged");
    pair.migrate("keys typo/").fails_with(2).stderr_has("no keys");
    pair.migrate("verify -prefix=a/").succeeds();
    pair.migrate("verify").fails_with(2).stdout_has("\"other\" has not been imported");
}

#[test]
fn changes_in_consul_are_imported_and_changes_in_tidings_are_kept() {
    let pair @ Pair { consul, tidings, .. } = &Pair::start();
    for key in ["a/b/1", "a/b/2", "a/c/1"] {
        consul.put(&format!("/v1/kv/{key}"), "old").send().ok();
    }
    pair.migrate("keys /").succeeds();
    for (method, key) in [("PUT", "a/b/1"), ("PUT", "a/b/new"), ("DELETE", "a/b/2")] {
        tidings.request(method, &format!("/v1/kv/{key}")).body("tidings").send().ok();
        let before = contents(tidings);
        for prefix in ["/", "a/", "a/b/"] {
            pair.migrate(&format!("keys {prefix}"))
                .fails_with(1)
                .stderr_has("have changed in Tidings")
                .stderr_has(key);
        }
        pair.migrate("keys a/c/").succeeds();
        pair.migrate("verify").succeeds().stdout_has("changed only in Tidings: 1");
        assert_eq!(contents(tidings), before);
        pair.migrate("keys -force a/b/").succeeds();
        assert_eq!(contents(tidings), contents(consul));

        consul.request(method, &format!("/v1/kv/{key}")).body("consul").send().ok();
        if method == "DELETE" {
            let before = contents(tidings);
            pair.migrate("verify").fails_with(2).stdout_has("was deleted in Consul").stdout_has(key);
            pair.migrate("keys a/").fails_with(1).stderr_has("Tidings has the only copy").stderr_has(key);
            pair.migrate("keys -force a/")
                .fails_with(1)
                .stderr_has("Tidings has the only copy")
                .stderr_has(key);
            assert_eq!(contents(tidings), before);
            pair.migrate("keys -delete a/").succeeds().stdout_has("1 deleted");
        } else {
            pair.migrate("verify").fails_with(2).stdout_has("has changed in Consul").stdout_has(key);
            pair.migrate("keys a/").succeeds();
        }
        assert_eq!(contents(tidings), contents(consul));
    }
}

#[test]
fn a_prefix_that_is_in_use_does_not_move() {
    let pair = Pair::start();
    for (agent, error) in [(&pair.consul, "locked in Consul"), (&pair.tidings, "locked in Tidings")] {
        let session =
            agent.put("/v1/session/create", "{}").send().ok().json()["ID"].as_str().unwrap().to_owned();
        agent.put(&format!("/v1/kv/a/lock?acquire={session}"), "").send().ok();
        pair.migrate("keys -force a/").fails_with(1).stderr_has(error).stderr_has(&session);
        agent.put(&format!("/v1/session/destroy/{session}"), "").send().ok();
    }
    let version = |n: u64| json!([{ "Key": "b/1", "Flags": n, "CreateIndex": 1, "ModifyIndex": n }]);
    pair.respond("kv/b/", [version(1), version(2)]);
    pair.migrate("keys b/").fails_with(1).stderr_has("Consul: keys changed during the import");
    pair.migrate("keys b/").succeeds().stdout_has("1 written");
    pair.respond("kv/c/", [json!([{ "Key": "c/1", "CreateIndex": 1 }, { "Key": "c/\u{fffd}" }])]);
    pair.migrate("keys c/").fails_with(1).stderr_has("not valid UTF-8");
    pair.tidings.get("/v1/kv/c/1").send().has_status(404);
}

#[test]
fn the_remaining_keys_move_around_an_application_that_has_moved() {
    let pair @ Pair { consul, tidings, .. } = &Pair::start();
    for key in ["a/data", "a/other", "b", "c/1"] {
        consul.put(&format!("/v1/kv/{key}"), "old").send().ok();
    }
    pair.migrate("keys a/").succeeds();
    let session =
        tidings.put("/v1/session/create", "{}").send().ok().json()["ID"].as_str().unwrap().to_owned();
    tidings.put(&format!("/v1/kv/a/lock?acquire={session}"), "").send().ok();
    tidings.put("/v1/kv/a/data", "new").send().ok();
    consul.put("/v1/kv/a/other", "late").send().ok();
    consul.put("/v1/kv/c/1", "later").send().ok();
    let before = contents(tidings);
    pair.migrate("keys /").fails_with(1).stderr_has("locked in Tidings").stderr_has("-remaining");
    pair.migrate("keys -remaining /").succeeds().stdout_has("Skipped \"a/\"").stdout_has("2 written");
    pair.migrate("keys -remaining /").succeeds().stdout_has("0 written, 0 deleted, 2 unchanged");
    assert_eq!(contents(tidings), before);

    // The record covers the remaining keys, and hides no change under the prefix that it left out.
    tidings.put("/v1/kv/b", "new").send().ok();
    let found = ["changed only in Tidings: 3", "\"a/other\" has changed in Consul", "Problems found: 1"];
    assert_contains(&pair.migrate("verify").fails_with(2).stdout, &found);
    pair.migrate("keys -remaining /").fails_with(1).stderr_has("have changed in Tidings");
}

#[test]
fn the_remaining_keys_move_around_a_prefix_that_was_empty() {
    let pair @ Pair { consul, tidings, .. } = &Pair::start();
    consul.put("/v1/kv/rest", "old").send().ok();
    pair.migrate("keys cron/").fails_with(2).stderr_has("no keys").stderr_has("counts as moved");
    let session =
        tidings.put("/v1/session/create", "{}").send().ok().json()["ID"].as_str().unwrap().to_owned();
    tidings.put(&format!("/v1/kv/cron/.lock?acquire={session}"), "").send().ok();
    pair.migrate("keys -remaining /")
        .succeeds()
        .stdout_has("Skipped \"cron/\"")
        .stdout_has("1 written, 0 deleted");

    // An empty import does not let -force wipe a prefix that only Tidings has.
    tidings.put(&format!("/v1/kv/cron/.lock?release={session}"), "").send().ok();
    pair.migrate("keys -force cron/").fails_with(2).stderr_has("no keys");
    consul.put("/v1/kv/cron/new", "late").send().ok();
    pair.migrate("verify").fails_with(2).stdout_has("\"cron/new\" has changed in Consul");
}

#[test]
fn an_empty_prefix_can_be_recorded_after_its_application_has_moved() {
    let pair @ Pair { consul, tidings, .. } = &Pair::start();
    consul.put("/v1/kv/rest", "old").send().ok();
    let session =
        tidings.put("/v1/session/create", "{}").send().ok().json()["ID"].as_str().unwrap().to_owned();
    tidings.put(&format!("/v1/kv/cron/.lock?acquire={session}"), "").send().ok();
    pair.migrate("keys -dry-run cron/").fails_with(2).stderr_has("no keys");
    pair.migrate("keys -remaining /")
        .fails_with(1)
        .stderr_has("locked in Tidings")
        .stderr_has("even if it is empty");
    pair.migrate("keys cron/").fails_with(2).stderr_has("counts as moved");
    pair.migrate("keys -remaining /").succeeds().stdout_has("1 written, 0 deleted");
}

#[test]
fn a_rate_limit_is_waited_out() {
    let pair = Pair::start();
    let limited = with_status(429, json!("rate limit exceeded"));
    pair.respond("query", [limited.clone(), limited.clone(), json!([])]);
    pair.migrate("catalog").succeeds();
    pair.respond("kv/a/", [limited, json!([{ "Key": "a/1", "CreateIndex": 1, "ModifyIndex": 1 }])]);
    pair.migrate("keys a/").succeeds().stdout_has("1 written");
}

#[test]
fn namespaces_partitions_and_several_ports_are_named() {
    let pair = Pair::start();
    pair.consul.put("/v1/kv/a", "").send().ok();
    pair.respond("namespaces", [json!([{ "Name": "default" }])]);
    pair.migrate("keys /").succeeds();
    pair.migrate("verify -final").succeeds();
    pair.respond("namespaces", [json!([{ "Name": "default" }, { "Name": "team" }])]);
    pair.respond("partitions", [json!([{ "Name": "east" }])]);
    for command in ["verify -final", "catalog", "keys /"] {
        pair.migrate(command).fails_with(2).stdout_has("namespace \"team\"").stdout_has("partition \"east\"");
    }

    let external =
        json!({ "Node": "rds", "Address": "192.0.2.1", "Service": { "Service": "db", "Port": 1 } });
    for agent in [&pair.consul, &pair.tidings] {
        agent.put("/v1/catalog/register", &external).send().ok();
    }
    pair.migrate("verify -final -skip=namespaces").succeeds().stdout_has("not checked: namespaces");
    let mut node = pair.consul.get("/v1/catalog/node/rds").send().ok().json();
    node["Services"]["db"]["Ports"] = json!([{ "Name": "sql", "Port": 1 }, { "Name": "admin", "Port": 2 }]);
    pair.respond("catalog/node/rds", [node]);
    for command in ["verify -final -skip=namespaces", "catalog"] {
        pair.migrate(command).fails_with(2).stdout_has("node \"rds\": an instance has only one port");
    }
}

#[test]
fn queries_keep_their_ids_and_external_nodes_their_health() {
    let pair @ Pair { consul, tidings, .. } = &Pair::start();
    let node = |port: u16, status: &str| {
        let check = json!({ "Name": "up", "ServiceID": "db", "Status": status });
        json!({ "Node": "rds", "Address": "192.0.2.1", "Service": { "Service": "db", "Port": port }, "Check": check })
    };
    consul.put("/v1/catalog/register", node(1, "warning")).send().ok();
    let query = json!({ "Service": { "Service": "db" } }).to_string();
    let id = consul.post("/v1/query", &query).send().ok().json()["ID"].as_str().unwrap().to_owned();
    pair.migrate("catalog -dry-run").succeeds().stdout_has("3 to import");
    pair.migrate("verify").fails_with(2).stdout_has("Problems found: 3");
    pair.migrate("catalog").succeeds().stdout_has("3 imported");
    pair.migrate("catalog").succeeds().stdout_has("0 imported, 3 unchanged");
    assert_eq!(
        tidings.get(&format!("/v1/query/{id}/execute")).send().ok().json()["Nodes"][0]["Checks"][0]["Status"],
        "warning"
    );
    for (id, status) in [(&*id, 500), ("web", 400)] {
        tidings.post(&format!("/v1/query?import-id={id}"), &query).send().has_status(status);
    }

    tidings.put("/v1/catalog/register", node(2, "passing")).send().ok();
    pair.migrate("catalog").fails_with(2).stdout_has("different in Tidings");
    pair.migrate("verify")
        .fails_with(2)
        .stdout_has("differs in its port")
        .stdout_has("warning in Consul, but passing in Tidings");
    pair.migrate("catalog -force").succeeds().stdout_has("1 imported");
    pair.migrate("verify -final").succeeds();

    consul
        .post("/v1/query", json!({ "Name": "q", "Token": "s3cret", "Service": { "Service": "db" } }))
        .send()
        .ok();
    let printed = pair
        .migrate("catalog")
        .fails_with(2)
        .stdout_has("Not converted: the token of prepared query \"q\"")
        .text();
    assert!(!format!("{printed}{}", tidings.get("/v1/query").send().ok().json()).contains("s3cret"));
    pair.migrate("verify").fails_with(2).stdout_has("has a token only in Consul");
}

#[test]
fn a_node_check_must_move_before_consul_stops() {
    let pair = Pair::start();
    let check = json!({ "Name": "disk", "TTL": "1h", "Status": "passing" });
    pair.consul.put("/v1/agent/check/register", &check).send().ok();
    pair.migrate("verify").succeeds().stdout_has("\"disk\" on node \"alpha\" exists only in Consul");
    pair.migrate("verify -final").fails_with(2).stdout_has("exists only in Consul");
    pair.tidings.put("/v1/agent/check/register", &check).send().ok();
    pair.migrate("verify -final").succeeds();
}

#[test]
fn a_query_keeps_its_id_when_it_is_forwarded_to_the_store() {
    let pair = Pair::start();
    let join = format!("-join={}", pair.tidings.gossip());
    let client = Agent::named("beta").data_dir().arg(join).start();
    let created = pair
        .consul
        .post("/v1/query", json!({ "Name": "q", "Service": { "Service": "db" } }))
        .send()
        .ok()
        .json();
    pair.migrate(&format!("catalog -http-addr={}", client.http())).succeeds().stdout_has("1 imported");
    pair.tidings.get("/v1/query").until(|response| response.clone().ok().json()[0]["ID"] == created["ID"]);
}
