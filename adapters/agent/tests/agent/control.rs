//! The doors by which an agent is commanded: JSON over HTTP, socket files, and neither.

use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::support::web::{Response, get, request, send};
use crate::support::{Spec, agent, cluster, start_alpha};

const TIMEOUT: Duration = Duration::from_secs(60);

async fn post(addr: SocketAddr, operation: &str, body: &Value) -> Response {
    send(addr, "POST", &format!("/v1/control/{operation}"), &[], &body.to_string()).await
}

/// An answer that goes on.
struct Lines {
    stream: TcpStream,
    seen: String,
}

impl Lines {
    async fn open(addr: SocketAddr, method: &str, path: &str, body: &str) -> Lines {
        let mut stream = TcpStream::connect(addr).await.unwrap();
        let len = body.len();
        let head =
            format!("{method} /v1/control/{path} HTTP/1.1\r\nHost: {addr}\r\nContent-Length: {len}\r\n\r\n");
        stream.write_all((head + body).as_bytes()).await.unwrap();
        let mut lines = Lines { stream, seen: String::new() };
        assert!(lines.until("\r\n\r\n").await.contains("Content-Type: application/x-ndjson"));
        lines
    }

    /// Reads until this has come; all that came before it and is new.
    async fn until(&mut self, text: &str) -> String {
        let read = async {
            loop {
                if let Some(at) = self.seen.find(text) {
                    let rest = self.seen.split_off(at + text.len());
                    return std::mem::replace(&mut self.seen, rest);
                }
                let mut chunk = [0; 4096];
                let len = self.stream.read(&mut chunk).await.unwrap();
                assert_ne!(len, 0, "it ends without {text:?}: {}", self.seen);
                self.seen.push_str(&String::from_utf8_lossy(&chunk[..len]));
            }
        };
        tokio::time::timeout(TIMEOUT, read).await.expect("it comes")
    }

    /// The next record.
    async fn next(&mut self) -> Value {
        self.until("{").await;
        let record = "{".to_owned() + &self.until("}\n").await;
        serde_json::from_str(&record).unwrap_or_else(|error| panic!("{error}: {record}"))
    }
}

#[tokio::test]
async fn what_rpc_can_is_served_as_json() {
    let alpha = Spec::new("alpha", &["-http-addr=127.0.0.1:0", "-tag=role=web"]);
    let pair = cluster(&[alpha, Spec::new("beta", &[])]).await;
    let http = pair.agents[0].http().unwrap().addr();

    let found = get(http, "/v1/control/members?tags.role=w.b&status=alive").await.json();
    assert_eq!(found["members"][0]["name"], "alpha");
    assert_eq!(found["members"].as_array().unwrap().len(), 1);
    let all = get(http, "/v1/control").await.json();
    assert!(all["operations"].as_array().unwrap().contains(&json!({"name": "leave", "method": "POST"})));
    assert_eq!(get(http, "/v1/control/stats").await.json()["agent"]["name"], "alpha");
    assert!(get(http, "/v1/control/get-coordinate?node=alpha").await.json()["coord"]["vec"].is_array());
    assert_eq!(get(http, "/v1/control/get-coordinate?node=x").await.json(), json!({"coord": null}));
    assert_eq!(
        post(http, "tags", &json!({"tags": {"a": "1"}, "delete_tags": ["role"]})).await.json(),
        json!({})
    );
    assert_eq!(get(http, "/v1/control/stats").await.json()["tags"], json!({"a": "1"}));
    let keys = post(http, "list-keys", &json!({})).await.json();
    assert_eq!((&keys["num_err"], &keys["error"]), (&json!(2), &json!("2/2 nodes reported failure")));

    let mut events = Lines::open(http, "GET", "stream?type=user,query", "").await;
    let event = json!({"name": "deploy", "payload": "v1.2"});
    assert_eq!(post(http, "event", &event).await.json(), json!({}));
    let received = events.next().await;
    assert_eq!(
        (&received["event"], &received["name"], &received["payload"]),
        (&json!("user"), &event["name"], &event["payload"])
    );
    let question =
        json!({"name": "load", "payload_base64": "/w==", "filter_nodes": ["alpha"], "timeout": "30s"});
    let mut answers = Lines::open(http, "POST", "query", &question.to_string()).await;
    let received = events.next().await;
    assert_eq!((&received["name"], &received["payload_base64"]), (&json!("load"), &json!("/w==")));
    let answer = json!({"id": received["id"], "payload": "0.5"});
    assert_eq!(post(http, "respond", &answer).await.json(), json!({}));
    assert_eq!(answers.next().await, json!({"type": "response", "from": "alpha", "payload": "0.5"}));
    let mut log = Lines::open(http, "GET", "monitor?log_level=debug", "").await;
    log.until("Requesting user event send: deploy").await;
}

#[tokio::test]
async fn forbidden_and_malformed_queries_get_errors() {
    let alpha = agent(&Spec::new("alpha", &["-http-addr=127.0.0.1:0"])).await;
    let http = alpha.http().unwrap().addr();
    let reported = async |method: &str, path: &str, headers: &[(&str, &str)], body: &str| {
        let answer = send(http, method, path, headers, body).await;
        (answer.status, answer.text())
    };
    let text = |text: &str| text.to_owned();
    assert_eq!(
        reported("GET", "/v1/control/nonsense", &[], "").await,
        (404, text("unknown operation \"nonsense\""))
    );
    assert_eq!(reported("GET", "/v1/control/leave", &[], "").await, (405, text("method GET not allowed")));
    let (status, why) = reported("POST", "/v1/control/event", &[], r#"{"nam": "x"}"#).await;
    assert!(status == 400 && why.starts_with("unknown field `nam`, expected one of `name`"), "{why}");
    let (status, why) = reported("GET", "/v1/control/members?name=(", &[], "").await;
    assert!(
        status == 400 && why.starts_with("\"(\" is not a valid regular expression: unclosed group"),
        "{why}"
    );
    let page = [("Origin", "http://evil.example")];
    let (status, why) = reported("POST", "/v1/control/leave", &page, "").await;
    assert!(status == 403 && why.contains("cross-site request"), "{why}");

    let json = Some(r#"{"http_control": false}"#);
    let beta = agent(&Spec { json, ..Spec::new("beta", &["-http-addr=127.0.0.1:0"]) }).await;
    let http = beta.http().unwrap().addr();
    let closed = get(http, "/v1/control/members").await;
    assert_eq!((closed.status, closed.text().contains("http_control")), (403, true));
    assert_eq!(get(http, "/v1/agent/members").await.status, 200, "the rest of HTTP stays");
}

/// Runs a command in a directory; status and output.
fn run(dir: &Path, rpc: Option<&str>, words: &[&str]) -> (Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidings"));
    command.args(words).current_dir(dir).stdin(Stdio::null());
    command.envs(rpc.map(|rpc| ("SERF_RPC_ADDR", rpc)));
    let output = command.output().unwrap();
    let text =
        String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    (output.status.code(), text)
}

#[test]
fn an_agent_is_commanded_by_a_socket_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("rpc.sock");
    let url = format!("unix://{}", path.display());
    let flag = format!("-rpc-addr={url}");
    std::fs::write(dir.path().join("mode.json"), r#"{"rpc_socket_mode": "0660"}"#).unwrap();
    let start = || start_alpha(dir.path(), &[&flag, "-config-file=mode.json"]);
    let first = start();
    first.wait_for("Log data will now stream", 1);
    assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o660);
    for rpc in [url.as_str(), path.to_str().unwrap()] {
        let (status, members) = run(dir.path(), Some(rpc), &["members"]);
        assert!(status == Some(0) && members.starts_with("alpha  127.0.0.1:"), "{members}");
    }
    let (status, printed) = start().end();
    assert_eq!(status, Some(1));
    let expected = format!("listen unix {}: bind: address already in use", path.display());
    assert!(printed.contains(&expected), "{printed}");

    // Killed, it leaves its socket.
    drop(first);
    let (status, printed) = run(dir.path(), None, &["members", &flag]);
    assert!(
        status == Some(1) && printed.contains("connect: connection refused\nHint: the agent that created"),
        "{printed}"
    );
    let second = start();
    second.wait_for("Log data will now stream", 1);
    let (status, printed) = run(dir.path(), None, &["leave", &flag]);
    assert_eq!((status, printed.as_str()), (Some(0), "Graceful leave complete\n"));
    assert_eq!(second.end().0, Some(0));
    assert!(!path.exists(), "the socket goes with its agent");
}

#[test]
fn without_rpc_an_agent_is_commanded_over_http_or_by_signals() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start_alpha(dir.path(), &["-rpc-addr=off", "-http-addr=127.0.0.1:0"]);
    let http: SocketAddr = agent.shown("HTTP addr");
    assert!(!agent.printed().contains("Warning"), "{}", agent.printed());
    assert_eq!(request(http, "POST", "/v1/control/reload", "").json(), json!({}));
    agent.wait_for("Reloading configuration...", 1);
    assert_eq!(request(http, "POST", "/v1/control/leave", "").json(), json!({}));
    assert_eq!(agent.end().0, Some(0));

    let agent = start_alpha(dir.path(), &["-rpc-addr=none"]);
    agent.wait_for("Log data will now stream", 1);
    assert!(
        agent.printed().contains("Warning: RPC and the HTTP control API are both disabled"),
        "{}",
        agent.printed()
    );
    agent.signal("INT");
    assert_eq!(agent.end().0, Some(0));
}
