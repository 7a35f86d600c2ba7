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

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::access::{OPERATOR, secret};
use crate::support::web::{Response, parse};
use crate::support::{Process, start_tidings};

const TIMEOUT: Duration = Duration::from_secs(60);
const NO_TOKEN: &str = "";
const LOOKUP: &str = r#"node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }"#;

/// An agent with its directory, in which `config.json` is its configuration.
struct Node {
    process: Process,
    dir: TempDir,
    http: SocketAddr,
    rpc: String,
}

impl Node {
    fn start(name: &str, config: &Value, flags: &[&str]) -> Node {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("config.json"), config.to_string()).unwrap();
        let rpc = crate::support::own_addr().to_string();
        let own = [format!("-node={name}"), format!("-rpc-addr={rpc}")];
        let fixed = [
            "agent",
            "-bind=127.0.0.1:0",
            "-http-addr=127.0.0.1:0",
            "-profile=local",
            "-config-file=config.json",
        ];
        let words = fixed.into_iter().chain(own.iter().map(String::as_str)).chain(flags.iter().copied());
        let process = start_tidings(dir.path(), &words.map(str::to_owned).collect::<Vec<_>>());
        Node { http: process.shown("HTTP addr"), process, dir, rpc }
    }

    /// Replaces the configuration, and waits until the agent has taken or refused it.
    fn reload(&self, config: &Value) -> Response {
        std::fs::write(self.dir.path().join("config.json"), config.to_string()).unwrap();
        self.call(OPERATOR, "PUT", "/v1/agent/reload", "")
    }

    fn call(&self, token: &str, method: &str, path: &str, body: &str) -> Response {
        read_answer(&mut open(self.http, token, method, path, &[], body))
    }

    fn get(&self, token: &str, path: &str) -> Response {
        self.call(token, "GET", path, "")
    }

    /// A change by the operator, which must succeed.
    #[track_caller]
    fn put(&self, path: &str, body: &str) -> Response {
        let answer = self.call(OPERATOR, "PUT", path, body);
        assert_eq!(answer.status, 200, "{path}: {}", answer.text());
        answer
    }

    fn register(&self, id: &str, service: &str) {
        let body =
            json!({"ID": id, "Name": service, "Port": 80, "Check": {"TTL": "1h", "Status": "passing"}});
        self.put("/v1/agent/service/register", &body.to_string());
    }

    fn session(&self) -> String {
        self.put("/v1/session/create", r#"{"LockDelay": "0s"}"#).json()["ID"].as_str().unwrap().to_owned()
    }

    /// Runs a command against this agent; its exit status, stdout and stderr.
    fn command(&self, words: &[&str], variables: &[(&str, &str)]) -> (i32, String, String) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidings"));
        command.args(words).current_dir(self.dir.path()).env_clear().envs(variables.iter().copied());
        command.env("TIDINGS_HTTP_ADDR", self.http.to_string()).env("TIDINGS_RPC_ADDR", &self.rpc);
        let output = command.output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
    }

    async fn connect(&self, token: &str) -> Result<tidings_client::Client, tidings_client::Error> {
        tidings_client::Client::connect(&self.rpc, (!token.is_empty()).then(|| secret(token)).as_deref())
            .await
    }
}

/// Sends a request with the secret of a token.
fn open(
    addr: SocketAddr,
    token: &str,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &str,
) -> TcpStream {
    let mut head =
        format!("{method} {path} HTTP/1.1\r\nConnection: close\r\nContent-Length: {}\r\n", body.len());
    if !headers.iter().any(|(name, _)| *name == "Host") {
        head += &format!("Host: {addr}\r\n");
    }
    if !token.is_empty() {
        head += &format!("X-Consul-Token: {}\r\n", secret(token));
    }
    head.extend(headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")));
    let mut stream = TcpStream::connect(addr).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream.write_all(format!("{head}\r\n{body}").as_bytes()).unwrap();
    stream
}

/// Reads up to the end of a text, or of the stream.
fn read_until(stream: &mut TcpStream, end: &str) -> String {
    let (mut bytes, mut byte) = (Vec::new(), [0]);
    while !bytes.ends_with(end.as_bytes()) && stream.read(&mut byte).unwrap() > 0 {
        bytes.push(byte[0]);
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Reads an answer; of a stream only the head.
fn read_answer(stream: &mut TcpStream) -> Response {
    let mut answer = parse(read_until(stream, "\r\n\r\n").as_bytes());
    answer.body = vec![0; answer.headers.get("content-length").map_or(0, |length| length.parse().unwrap())];
    stream.read_exact(&mut answer.body).unwrap();
    answer
}

#[track_caller]
fn assert_refused(answer: &Response, text: &str) {
    assert!(answer.status == 403 && answer.text().contains(text), "{} {}", answer.status, answer.text());
}
