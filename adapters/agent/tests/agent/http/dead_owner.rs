//! Failing over from a primary whose agent is dead, by the procedures of `docs/services.md#fail-over-from-a-dead-host`.

use std::cell::Cell;
use std::net::SocketAddr;
use std::time::Duration;

use serde_json::{Value, json};

use super::write_back::registration;
use crate::support::{Agent, Cluster, Http as _, tidings, wait};

const REGISTER: &str = "/v1/catalog/register";
const DEREGISTER: &str = "/v1/catalog/deregister";

/// The agents `new`, `other` and `old`. Each defines an instance of `db` whose tags clients may change.
fn cluster() -> Vec<Agent> {
    let service = json!({"name": "db", "tags": ["standby"], "enable_tag_override": true});
    let agent = |name| Agent::named(name).data_dir().config(&json!({ "service": service }));
    let agents = Cluster::of(["new", "other", "old"].map(agent)).start_joining().agents;
    wait_for_all(&agents, "db", "Node", &["new", "old", "other"]);
    agents
}

/// The sorted values of one field of the nodes in a lookup's response.
fn nodes(response: &Value, field: &str) -> Vec<String> {
    let mut found = Vec::from_iter(
        response.as_array().unwrap().iter().map(|it| it["Node"][field].as_str().unwrap().to_owned()),
    );
    found.sort();
    found
}

fn path_of(lookup: &str) -> String {
    format!("/v1/health/service/{lookup}{}passing", if lookup.contains('?') { '&' } else { '?' })
}

#[track_caller]
fn wait_for_all(agents: &[Agent], lookup: &str, field: &str, expected: &[&str]) {
    for agent in agents {
        agent.get(&path_of(lookup)).until(|it| it.status == 200 && nodes(&it.json(), field) == expected);
    }
}

/// Kills `old`, and waits until the others have noticed.
fn kill_old(agents: &mut [Agent]) {
    agents[2].kill();
    wait_for_all(&agents[..2], "db", "Node", &["new", "other"]);
}

/// Starts `old` again. Until every agent offers its instance of `db`, no agent may respond with anything but `expected`.
#[tokio::main(flavor = "current_thread")]
async fn restart_old_and_watch(agents: &mut [Agent], lookup: &str, field: &str, expected: &str) {
    let (addrs, is_back) = ([0, 1, 2].map(|index| agents[index].http()), Cell::new(0));
    let read = async |addr: SocketAddr, lookup: &str, field: &str| {
        let response = addr.get(&path_of(lookup)).attempt(Duration::from_secs(10)).await;
        response.ok().filter(|it| it.status == 200).map(|it| nodes(&it.json(), field))
    };
    let watch = async |addr| {
        let (mut has_counted, mut responses) = (false, 0);
        while is_back.get() < addrs.len() || responses == 0 {
            if !has_counted && read(addr, "db", "Node").await.is_some_and(|it| it.len() == 3) {
                has_counted = true;
                is_back.set(is_back.get() + 1);
            }
            match read(addr, lookup, field).await {
                Some(found) => assert_eq!(found, [expected], "at {addr}"),
                None => continue,
            }
            responses += 1;
        }
    };
    agents[2].spawn();
    let all = async { tokio::join!(watch(addrs[0]), watch(addrs[1]), watch(addrs[2])) };
    tokio::time::timeout(wait::TIMEOUT, all).await.expect("the agent is back");
}

/// The registration that gives the instance on `node` this tag.
fn tagged(addr: SocketAddr, node: &str, tag: &str) -> Value {
    let all = addr.get("/v1/health/service/db").send().json();
    let mut body =
        registration(all.as_array().unwrap().iter().find(|it| it["Node"]["Node"] == node).unwrap());
    body["Service"]["Tags"] = json!([tag]);
    body
}

#[test]
fn the_procedure_in_the_error_keeps_a_dead_primary_from_returning() {
    let mut agents = cluster();
    let addr = agents[0].http();
    addr.put(REGISTER, tagged(addr, "old", "primary")).send().ok();
    agents[2].put("/v1/agent/service/register", json!({"ID": "extra", "Name": "extra"})).send().ok();
    wait_for_all(&agents, "db?tag=primary", "Node", &["old"]);
    wait_for_all(&agents, "extra", "Node", &["old"]);
    kill_old(&mut agents);

    let removal = json!({"Node": "old", "ServiceID": "extra"});
    for (path, body) in [(REGISTER, tagged(addr, "old", "standby")), (DEREGISTER, removal)] {
        let response = addr.put(path, &body).send();
        let (status, text) = (response.status, response.text());
        let names_steps =
            text.contains("`tidings force-leave -prune old`") && text.contains("delete registrations.log");
        assert!(status == 500 && names_steps, "{status} {text}");
    }
    tidings(&format!("force-leave -prune -http-addr={addr} old")).succeeds();
    for agent in &agents[..2] {
        agent.get("/v1/agent/members").until(|it| it.json().as_array().unwrap().len() == 2);
    }
    addr.put(REGISTER, tagged(addr, "new", "primary")).send().ok();
    wait_for_all(&agents[..2], "db?tag=primary", "Node", &["new"]);
    std::fs::remove_file(agents[2].path("old/registrations.log")).unwrap();

    restart_old_and_watch(&mut agents, "db?tag=primary", "Node", "new");
    wait_for_all(&agents, "db?tag=standby", "Node", &["old", "other"]);
    for agent in &agents {
        assert_eq!(agent.get("/v1/catalog/service/extra").send().json(), json!([]));
    }
}

#[test]
fn a_role_on_an_external_node_moves_while_its_owner_is_dead_and_stays_when_it_returns() {
    let mut agents = cluster();
    let role = |address: &str| json!({"Node": "db-primary", "Address": address, "Service": {"Service": "db-primary"}});
    agents[2].put(REGISTER, role("127.0.9.1")).send().ok();
    wait_for_all(&agents, "db-primary", "Address", &["127.0.9.1"]);
    kill_old(&mut agents);

    agents[0].put(REGISTER, role("127.0.9.2")).send().ok();
    wait_for_all(&agents[..2], "db-primary", "Address", &["127.0.9.2"]);
    restart_old_and_watch(&mut agents, "db-primary", "Address", "127.0.9.2");
}

#[test]
fn an_instance_that_is_removed_from_an_external_node_does_not_return_with_the_dead_owner() {
    let mut agents = cluster();
    for id in ["removed", "kept"] {
        let body = json!({"Node": "rds", "Address": "127.0.9.1", "Service": {"ID": id, "Service": "rds"}});
        agents[2].put(REGISTER, &body).send().ok();
    }
    wait_for_all(&agents, "rds", "Node", &["rds", "rds"]);
    kill_old(&mut agents);

    agents[0].put(DEREGISTER, json!({"Node": "rds", "ServiceID": "removed"})).send().ok();
    wait_for_all(&agents[..2], "rds", "Node", &["rds"]);
    restart_old_and_watch(&mut agents, "rds", "Node", "rds");
    for agent in &agents {
        assert_eq!(agent.get("/v1/catalog/service/rds").send().json()[0]["ServiceID"], "kept");
    }
}

#[test]
fn a_transaction_removes_the_node_of_a_dead_agent() {
    let mut agents = cluster();
    kill_old(&mut agents);
    agents[0].put("/v1/txn", json!([{"Node": {"Verb": "delete", "Node": {"Node": "old"}}}])).send().ok();
    agents[1].get("/v1/catalog/node/old").until(|it| it.json().is_null());
}
