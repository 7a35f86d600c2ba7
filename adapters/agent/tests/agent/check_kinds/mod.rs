//! Check kinds, thresholds and definitions that current Consul clients register.

mod catalog;
mod fields;
mod order;
mod probes;
mod targets;

use serde_json::{Value, json};
use tidings_test_support::wait::poll;

use crate::support::Agent;
use crate::support::web::Response;

const SERVICE: &str = "/v1/agent/service/register";
const CHECK: &str = "/v1/agent/check/register";
const REGISTER: &str = "/v1/catalog/register";
const DEREGISTER: &str = "/v1/catalog/deregister";
const TXN: &str = "/v1/txn";

impl Agent {
    fn dev() -> Agent {
        Agent::dev_with(&json!({}))
    }

    fn dev_with(config: &Value) -> Agent {
        Agent::start(config, &["-dev", "-dns-addr=127.0.0.1:0"])
    }

    #[track_caller]
    fn accepts(&self, path: &str, body: &Value) -> Response {
        let response = self.put(path, body);
        assert_eq!(response.status, 200, "{path} {body}: {}", response.text());
        response
    }

    #[track_caller]
    fn rejects(&self, path: &str, body: &Value, named: &str) {
        let response = self.put(path, body);
        let (status, text) = (response.status, response.text());
        assert!(status == 400 && text.contains(named), "{path} {body}: {status} {text}");
    }

    /// Waits until a check has this status and its output contains `output`.
    #[track_caller]
    fn wait_for_check(&self, id: &str, status: &str, output: &str) -> Value {
        poll(|| {
            let check = self.get("/v1/agent/checks")[id].take();
            let matches =
                check["Status"] == status && check["Output"].as_str().is_some_and(|it| it.contains(output));
            if matches { Ok(check) } else { Err(format!("{id} is {check}")) }
        })
    }
}

/// An object with the fields of both objects.
fn merged(mut base: Value, more: &Value) -> Value {
    base.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    base
}
