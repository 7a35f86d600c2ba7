//! Check kinds, thresholds and definitions that current Consul clients register.

mod catalog;
mod fields;
mod order;
mod probes;
mod targets;

use serde_json::Value;

use crate::support::{Agent, AgentBuilder, Http as _, wait};

const SERVICE: &str = "/v1/agent/service/register";
const CHECK: &str = "/v1/agent/check/register";
const REGISTER: &str = "/v1/catalog/register";
const DEREGISTER: &str = "/v1/catalog/deregister";
const TXN: &str = "/v1/txn";

fn dev_agent() -> AgentBuilder {
    Agent::named("alpha").arg("-dev").dns().separate_stderr()
}

/// Asserts that a write fails with status 400, and that the error contains `named`.
#[track_caller]
fn assert_rejected(agent: &Agent, path: &str, body: &Value, named: &str) {
    let text = agent.put(path, body).send().has_status(400).text();
    assert!(text.contains(named), "{path} {body}: {text}");
}

/// Waits until a check has this status and its output contains `output`.
#[track_caller]
fn wait_for_check(agent: &Agent, id: &str, status: &str, output: &str) -> Value {
    wait::poll(|| {
        let check = agent.get("/v1/agent/checks").send().json()[id].take();
        let matches =
            check["Status"] == status && check["Output"].as_str().is_some_and(|it| it.contains(output));
        if matches { Ok(check) } else { Err(format!("{id} is {check}")) }
    })
}

/// An object with the fields of both objects.
fn merged(mut base: Value, more: &Value) -> Value {
    base.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    base
}
