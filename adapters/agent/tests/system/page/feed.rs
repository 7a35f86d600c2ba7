//! `/v1/agent/overview`, without a browser.

use std::net::SocketAddr;

use serde_json::{Value, json};

use super::ui_agent;
use crate::support::Http as _;
use crate::support::wait::poll;

/// A client that applies each response as the manual describes.
struct Follower {
    addr: SocketAddr,
    index: String,
    nodes: Value,
    history: Vec<Value>,
}

/// Applies changes to an object; `null` removes a field.
fn merge(object: &mut Value, changes: &Value) {
    for (name, value) in changes.as_object().unwrap() {
        if value.is_null() {
            object.as_object_mut().unwrap().remove(name);
        } else {
            object[name] = value.clone();
        }
    }
}

impl Follower {
    fn new(addr: SocketAddr) -> Follower {
        let mut follower = Follower { addr, index: "0".to_owned(), nodes: json!({}), history: Vec::new() };
        assert!(follower.update());
        follower
    }

    /// Returns whether the response was complete.
    fn update(&mut self) -> bool {
        let answer = self.addr.get(&format!("/v1/agent/overview?index={}&wait=1s", self.index)).send();
        self.index.clone_from(&answer.headers["x-consul-index"]);
        let mut overview = answer.json();
        for (name, node) in
            overview["Nodes"].as_object_mut().unwrap().iter_mut().filter(|(_, it)| !it.is_null())
        {
            let is_complete = node.as_object_mut().unwrap().remove("Complete").unwrap() == true;
            for part in ["Services", "Checks"] {
                let mut all = if is_complete { json!({}) } else { self.nodes[name][part].clone() };
                merge(&mut all, &node[part]);
                node[part] = all;
            }
        }
        merge(&mut self.nodes, &overview["Nodes"]);
        self.history.extend_from_slice(overview["History"].as_array().unwrap());
        overview["Complete"] == true
    }

    /// Follows until a condition holds, and a new client gets exactly what this one has assembled.
    #[track_caller]
    fn until(&mut self, holds: impl Fn(&Value) -> bool) {
        poll(|| {
            assert!(!self.update(), "only changes are sent");
            let new = Follower::new(self.addr);
            let is_same = (&new.nodes, &new.history) == (&self.nodes, &self.history);
            if holds(&self.nodes) && is_same { Ok(()) } else { Err(format!("{}\n{}", self.nodes, new.nodes)) }
        });
    }

    /// The states that a member or a check has had.
    fn states(&self, field: &str, name: &str, kinds: &[&str]) -> Vec<&str> {
        let entries = self
            .history
            .iter()
            .filter(|it| it[field] == name && kinds.iter().any(|kind| it["Kind"] == *kind));
        entries.filter_map(|it| it["To"].as_str()).collect()
    }
}

#[test]
fn changes_add_up_to_the_complete_overview() {
    let alpha = ui_agent("alpha").start();
    let mut follower = Follower::new(alpha.http());
    let join = format!("-join=127.0.0.1:{}", follower.nodes["alpha"]["Port"]);
    let beta = ui_agent("beta").arg(join).start();

    let body = json!({ "Name": "web", "Check": { "CheckID": "c", "TTL": "1h" } });
    beta.put("/v1/agent/service/register", body).send().ok();
    let body = json!({ "Node": "printer", "Address": "192.0.2.9", "Service": { "Service": "ipp" } });
    beta.put("/v1/catalog/register", body).send().ok();
    follower.until(|nodes| {
        nodes["printer"]["State"] == "external" && nodes["beta"]["Checks"]["c"]["State"] == "critical"
    });
    beta.put("/v1/agent/check/pass/c", "").send().ok();
    follower.until(|nodes| nodes["beta"]["Checks"]["c"]["State"] == "passing");
    beta.put("/v1/agent/service/deregister/web", "").send().ok();
    follower.until(|nodes| nodes["beta"]["Services"] == json!({}) && nodes["beta"]["Checks"] == json!({}));
    assert_eq!(follower.states("CheckID", "c", &["check"]), ["critical", "passing"]);

    beta.put("/v1/agent/leave", "").send().ok();
    follower.until(|nodes| nodes["beta"]["State"] == "left" && nodes["printer"]["State"] == "external");
    alpha.put("/v1/catalog/deregister", json!({ "Node": "printer" })).send().ok();
    follower.until(|nodes| nodes.get("printer").is_none());
    let states = follower.states("Node", "beta", &["join", "member"]);
    assert_eq!((states[0], states[states.len() - 1]), ("alive", "left"));

    // The index of another agent, or of an earlier run.
    for index in [1, u64::MAX] {
        follower.index = index.to_string();
        assert!(follower.update());
    }
}

#[test]
fn a_suspicion_and_its_refutation_are_recorded_by_both_members() {
    let alpha = ui_agent("alpha").flags("-profile=local").start();
    let mut follower = Follower::new(alpha.http());
    let join = format!("-join=127.0.0.1:{}", follower.nodes["alpha"]["Port"]);
    let beta = ui_agent("beta").args(["-profile=local", &join]).start();
    follower.until(|nodes| nodes["beta"]["State"] == "alive");
    let mut own = Follower::new(beta.http());
    beta.signal("STOP");
    follower.until(|nodes| nodes["beta"]["State"] != "alive");
    beta.signal("CONT");
    follower.until(|nodes| nodes["beta"]["State"] == "alive");
    own.until(|_| true);
    for history in [&follower.history, &own.history] {
        let of_beta = |it: &&Value| it["Kind"] == "member" && it["Node"] == "beta";
        let entries: Vec<&Value> = history.iter().filter(of_beta).collect();
        assert_eq!((&entries[0]["To"], &entries[0]["By"]), (&json!("suspected"), &json!(["alpha"])));
        assert_eq!(entries[entries.len() - 1]["To"], "alive");
    }
}

#[test]
fn properties_of_an_embedded_member_are_no_changes() {
    let agent = ui_agent("alpha").start();
    let runtime =
        std::sync::Arc::new(tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap());
    // The member runs while this thread blocks in requests, until the test ends.
    let (_running, ended) = tokio::sync::oneshot::channel::<()>();
    let driver = std::sync::Arc::clone(&runtime);
    std::thread::spawn(move || driver.block_on(ended));
    let mut config = tidings_core::Config::local("embedded", "127.0.0.1:0".parse().unwrap());
    config.registry.enabled = true;
    let member = runtime.block_on(async { tidings_tokio::spawn(config, Default::default()) }).unwrap();
    agent.put(&format!("/v1/agent/join/{}", member.local_addr()), "").send().ok();
    let mut follower = Follower::new(agent.http());
    follower.until(|nodes| nodes["embedded"]["State"] == "alive");

    runtime.block_on(member.set_property("shard", "7")).unwrap();
    runtime.block_on(member.user_event("afterwards", "", false)).unwrap();
    let changes = format!("/v1/agent/overview?index={}&wait=1s", follower.index);
    let mut responses = std::iter::repeat_with(|| agent.get(&changes).send().text()).take(60);
    let response = responses.find(|text| text.contains("afterwards")).unwrap();
    assert!(!response.contains("properties") && !response.contains("shard"), "{response}");
}
