//! The doors by which an agent is commanded: JSON over HTTP, socket files, and neither.

use std::os::unix::fs::PermissionsExt as _;

use serde_json::{Value, json};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;

use crate::support::wait::TIMEOUT;
use crate::support::{Agent, Cluster, Http as _, Request, assert_contains, tidings};

/// An answer that goes on.
struct Lines {
    stream: TcpStream,
    seen: String,
}

impl Lines {
    async fn open(request: Request) -> Lines {
        let stream = request.header("Connection", "keep-alive").open();
        stream.set_nonblocking(true).unwrap();
        let stream = TcpStream::from_std(stream).unwrap();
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
    let agents = [Agent::named("alpha").flags("-tag=role=web"), Agent::named("beta").without("-http-addr")];
    let pair = Cluster::of(agents).start_in_process().await;
    let alpha = &pair[0];

    let found = alpha.get("/v1/control/members?tags.role=w.b&status=alive").await.json();
    assert_eq!(found["members"][0]["name"], "alpha");
    assert_eq!(found["members"].as_array().unwrap().len(), 1);
    let all = alpha.get("/v1/control").await.json();
    assert!(all["operations"].as_array().unwrap().contains(&json!({"name": "leave", "method": "POST"})));
    assert_eq!(alpha.get("/v1/control/stats").await.json()["agent"]["name"], "alpha");
    assert!(alpha.get("/v1/control/get-coordinate?node=alpha").await.json()["coord"]["vec"].is_array());
    assert_eq!(alpha.get("/v1/control/get-coordinate?node=x").await.json(), json!({"coord": null}));
    assert_eq!(
        alpha.post("/v1/control/tags", json!({"tags": {"a": "1"}, "delete_tags": ["role"]})).await.json(),
        json!({})
    );
    assert_eq!(alpha.get("/v1/control/stats").await.json()["tags"], json!({"a": "1"}));
    let keys = alpha.post("/v1/control/list-keys", json!({})).await.json();
    assert_eq!((&keys["num_err"], &keys["error"]), (&json!(2), &json!("2/2 nodes reported failure")));

    let mut events = Lines::open(alpha.get("/v1/control/stream?type=user,query")).await;
    let event = json!({"name": "deploy", "payload": "v1.2"});
    assert_eq!(alpha.post("/v1/control/event", &event).await.json(), json!({}));
    let received = events.next().await;
    assert_eq!(
        (&received["event"], &received["name"], &received["payload"]),
        (&json!("user"), &event["name"], &event["payload"])
    );
    let question =
        json!({"name": "load", "payload_base64": "/w==", "filter_nodes": ["alpha"], "timeout": "30s"});
    let mut answers = Lines::open(alpha.post("/v1/control/query", question)).await;
    let received = events.next().await;
    assert_eq!((&received["name"], &received["payload_base64"]), (&json!("load"), &json!("/w==")));
    let answer = json!({"id": received["id"], "payload": "0.5"});
    assert_eq!(alpha.post("/v1/control/respond", &answer).await.json(), json!({}));
    assert_eq!(answers.next().await, json!({"type": "response", "from": "alpha", "payload": "0.5"}));
    let mut log = Lines::open(alpha.get("/v1/control/monitor?log_level=debug")).await;
    log.until("Requesting user event send: deploy").await;
}

#[tokio::test]
async fn a_null_field_counts_as_missing() {
    let alpha = Agent::named("alpha").start_in_process().await;
    let tags = json!({"tags": {"role": "web"}, "delete_tags": null, "other": null});
    alpha.post("/v1/control/tags", tags).await.ok();
    // This may be an attempt to delete the tag, which must not appear to succeed.
    alpha.post("/v1/control/tags", json!({"tags": {"role": null}})).await.has_status(400);
    let members = alpha.post("/v1/control/members", json!({"name": null, "tags": null})).await.json();
    assert_eq!(members["members"][0]["tags"]["role"], "web");
}

#[tokio::test]
async fn forbidden_and_malformed_queries_get_errors() {
    let alpha = Agent::named("alpha").start_in_process().await;
    assert_eq!(
        alpha.get("/v1/control/nonsense").await.has_status(404).text(),
        "unknown operation \"nonsense\""
    );
    assert_eq!(alpha.get("/v1/control/leave").await.has_status(405).text(), "method GET not allowed");
    let why = alpha.post("/v1/control/event", r#"{"nam": "x"}"#).await.has_status(400).text();
    assert!(why.starts_with("unknown field `nam`, expected one of `name`"), "{why}");
    let why = alpha.get("/v1/control/members?name=(").await.has_status(400).text();
    assert!(why.starts_with("\"(\" is not a valid regular expression: unclosed group"), "{why}");
    let from_page = alpha.post("/v1/control/leave", "").header("Origin", "http://evil.example");
    let why = from_page.await.has_status(403).text();
    assert!(why.contains("cross-site request"), "{why}");

    let beta = Agent::named("beta").config(&json!({"http_control": false})).start_in_process().await;
    let why = beta.get("/v1/control/members").await.has_status(403).text();
    assert!(why.contains("http_control"), "{why}");
    assert_eq!(beta.get("/v1/agent/members").await.status, 200, "the rest of HTTP stays");
}

#[test]
fn an_agent_is_commanded_by_a_socket_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("rpc.sock");
    let url = format!("unix://{}", path.display());
    let flag = format!("-rpc-addr={url}");
    let agent = Agent::named("alpha")
        .without("-http-addr")
        .separate_stderr()
        .arg(&flag)
        .config(&json!({"rpc_socket_mode": "0660"}));
    let first = agent.clone().start();
    assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o660);
    for rpc in [url.as_str(), path.to_str().unwrap()] {
        let members = tidings("members").env("SERF_RPC_ADDR", rpc).succeeds().text();
        assert!(members.starts_with("alpha  127.0.0.1:"), "{members}");
    }
    let expected = format!("listen unix {}: bind: address already in use", path.display());
    agent.clone().spawn().end().fails_with(1).stdout_has(&expected);

    // Killed, it leaves its socket.
    drop(first);
    let printed = tidings("members").arg(&flag).fails_with(1).text();
    assert!(printed.contains("connect: connection refused\nHint: the agent that created"), "{printed}");
    let mut second = agent.start();
    assert_eq!(tidings("leave").arg(&flag).succeeds().text(), "Graceful leave complete\n");
    second.end().succeeds();
    assert!(!path.exists(), "the socket goes with its agent");
}

#[test]
fn without_rpc_an_agent_is_commanded_over_http_or_by_signals() {
    let mut agent = Agent::named("alpha").flags("-rpc-addr=off").separate_stderr().start();
    assert!(!agent.printed().contains("Warning"), "{}", agent.printed());
    assert_eq!(agent.post("/v1/control/reload", "").send().json(), json!({}));
    agent.wait_for("Reloading configuration...", 1);
    assert_eq!(agent.post("/v1/control/leave", "").send().json(), json!({}));
    agent.end().succeeds();

    let mut agent =
        Agent::named("alpha").without("-http-addr").flags("-rpc-addr=none").separate_stderr().start();
    assert_contains(&agent.printed(), &["Warning: RPC and the HTTP control API are both disabled"]);
    agent.signal("INT");
    agent.end().succeeds();
}
