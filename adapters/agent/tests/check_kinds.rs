//! Check kinds, thresholds and definitions that current Consul clients register.

mod catalog;
mod fields;
mod probes;
mod targets;

use std::net::SocketAddr;

use serde_json::{Value, json};
use tempfile::TempDir;
use tidings_test_support::wait::poll;

use crate::support::web::{Response, request};
use crate::support::{Process, start_alpha};

const SERVICE: &str = "/v1/agent/service/register";
const CHECK: &str = "/v1/agent/check/register";
const REGISTER: &str = "/v1/catalog/register";
const DEREGISTER: &str = "/v1/catalog/deregister";
const TXN: &str = "/v1/txn";

/// A development agent named `alpha`.
struct Agent {
    process: Process,
    http: SocketAddr,
    dir: TempDir,
}

impl Agent {
    fn start() -> Agent {
        Agent::with_config(&json!({}))
    }

    fn with_config(config: &Value) -> Agent {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("config.json"), config.to_string()).unwrap();
        let flags = ["-dev", "-http-addr=127.0.0.1:0", "-dns-addr=127.0.0.1:0", "-config-file=config.json"];
        let process = start_alpha(dir.path(), &flags);
        Agent { http: process.shown("HTTP addr"), process, dir }
    }

    fn get(&self, path: &str) -> Value {
        request(self.http, "GET", path, "").json()
    }

    fn put(&self, path: &str, body: &Value) -> Response {
        request(self.http, "PUT", path, &body.to_string())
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
