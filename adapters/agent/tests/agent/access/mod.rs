//! Access control, at real agents. All secrets here are made from the names of their tokens.

mod api;
mod clients;
mod cluster;
mod datacenters;
mod differing;
mod doors;
mod hiding;
mod holders;
mod matrix;
mod recorded;
mod rpc_key;
mod stale;

use std::io::Read as _;
use std::net::TcpStream;

use serde_json::{Value, json};
use tidings_client::{Client, Error};

use crate::support::access::{OPERATOR, secret};
use crate::support::{Agent, Command, Http as _, Request, Response};

const NO_TOKEN: &str = "";
const LOOKUP: &str = r#"node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }"#;
/// Development mode, with a free port for DNS.
const DEV: &str = "-dev -dns-addr=127.0.0.1:0";

impl Request {
    /// Sends the secret of the token with this name, or none for [`NO_TOKEN`].
    fn by(self, token: &str) -> Request {
        if token == NO_TOKEN { self } else { self.token(&secret(token)) }
    }
}

impl Command {
    /// Sends the secret of the token with this name.
    fn by(self, token: &str) -> Command {
        self.env("TIDINGS_HTTP_TOKEN", secret(token))
    }
}

/// Connects over RPC with the secret of the token with this name, or none for [`NO_TOKEN`].
async fn connect(agent: &Agent, token: &str) -> Result<Client, Error> {
    Client::connect(&agent.rpc().to_string(), (token != NO_TOKEN).then(|| secret(token)).as_deref()).await
}

/// Replaces the configuration, and waits until the agent has applied or rejected it.
fn reload(agent: &Agent, config: &Value) -> Response {
    agent.write_config(config);
    agent.put("/v1/agent/reload", "").by(OPERATOR).send()
}

#[track_caller]
fn register(agent: &Agent, id: &str, service: &str) {
    let body = json!({"ID": id, "Name": service, "Port": 80, "Check": {"TTL": "1h", "Status": "passing"}});
    agent.put("/v1/agent/service/register", body).by(OPERATOR).send().ok();
}

#[track_caller]
fn create_session(agent: &Agent) -> String {
    let created = agent.put("/v1/session/create", r#"{"LockDelay": "0s"}"#).by(OPERATOR).send().ok();
    created.json()["ID"].as_str().unwrap().to_owned()
}

/// Reads up to the end of a text, or of the stream.
fn read_until(stream: &mut TcpStream, end: &str) -> String {
    let (mut bytes, mut byte) = (Vec::new(), [0]);
    while !bytes.ends_with(end.as_bytes()) && stream.read(&mut byte).unwrap() > 0 {
        bytes.push(byte[0]);
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[track_caller]
fn assert_refused(answer: &Response, text: &str) {
    assert!(answer.status == 403 && answer.text().contains(text), "{answer}");
}
