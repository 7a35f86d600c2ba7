//! Limits for HTTP clients, and what happens when a client exceeds them.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use serde_json::json;
use tidings::log::Level;
use tidings::web::Limits;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::http::InProcessAgent;
use crate::support::web::{get, parse, put, send, send_bytes};
use crate::support::{Spec, agent};

const REGISTER: &str = "/v1/agent/service/register";

const LIMITS: Limits =
    Limits { body_max: 1000, connections_per_client: 2, read_time: Duration::from_millis(500) };

/// A connection that stays open after one request.
async fn held(addr: SocketAddr) -> TcpStream {
    let mut stream = TcpStream::connect(addr).await.unwrap();
    stream.write_all(b"GET /v1/agent/services HTTP/1.1\r\nHost: a\r\n\r\n").await.unwrap();
    assert_eq!(parse(&stream.read_some().await).status, 200);
    stream
}

trait ReadSome {
    async fn read_some(&mut self) -> Vec<u8>;
}

impl ReadSome for TcpStream {
    async fn read_some(&mut self) -> Vec<u8> {
        let mut bytes = vec![0; 4096];
        let len = self.read(&mut bytes).await.unwrap();
        bytes.truncate(len);
        bytes
    }
}

#[tokio::test]
async fn a_stalled_client_is_disconnected() {
    let agent = InProcessAgent::limited("alpha", "127.0.0.1:0", &[], LIMITS).await;
    let addr = agent.server.addr();
    // They begin and do not go on: their connections are closed, and give way to others.
    for begin in
        ["GET /v1/agent/serv", "PUT /v1/agent/service/register HTTP/1.1\r\nContent-Length: 9\r\n\r\n{"]
    {
        let mut stream = TcpStream::connect(addr).await.unwrap();
        stream.write_all(begin.as_bytes()).await.unwrap();
        let mut answer = String::new();
        let read = tokio::time::timeout(Duration::from_secs(30), stream.read_to_string(&mut answer)).await;
        assert!(read.is_ok(), "it is held open: {begin:?}");
        assert!(!answer.contains("200 OK"), "{answer}");
    }
    // A connection may be idle before its first request and between requests.
    let mut stream = TcpStream::connect(addr).await.unwrap();
    tokio::time::sleep(3 * LIMITS.read_time).await;
    stream.write_all(b"GET /v1/agent/services HTTP/1.1\r\nHost: a\r\n\r\n").await.unwrap();
    tokio::time::sleep(3 * LIMITS.read_time).await;
    let last = b"GET /v1/agent/services HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
    stream.write_all(last).await.unwrap();
    let mut answers = String::new();
    stream.read_to_string(&mut answers).await.unwrap();
    assert_eq!(answers.matches("HTTP/1.1 200 OK").count(), 2, "{answers}");
}

/// Sends a request piece by piece, and reads the answer.
async fn trickle(addr: SocketAddr, request: &str, piece: usize) -> Vec<u8> {
    let (mut reader, mut writer) = TcpStream::connect(addr).await.unwrap().into_split();
    let request = request.as_bytes().to_vec();
    let sending = tokio::spawn(async move {
        for piece in request.chunks(piece) {
            if writer.write_all(piece).await.is_err() {
                return;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        // It goes on listening.
        std::future::pending::<()>().await;
    });
    let mut answer = Vec::new();
    let reading = reader.read_to_end(&mut answer);
    let _ = tokio::time::timeout(Duration::from_secs(60), reading).await.expect("it ends");
    sending.abort();
    answer
}

/// As on a slow line, where the whole takes longer than a client may pause.
#[tokio::test]
async fn a_slow_request_is_taken_as_long_as_bytes_arrive() {
    let agent = InProcessAgent::limited("alpha", "127.0.0.1:0", &[], LIMITS).await;
    let addr = agent.server.addr();
    let body = json!({"Name": "web", "Tags": ["x".repeat(900)]}).to_string();
    let head = |length: usize, more: &str| {
        format!("PUT {REGISTER} HTTP/1.1\r\nConnection: close\r\nContent-Length: {length}\r\n{more}\r\n")
    };
    let begun = Instant::now();
    let answer = trickle(addr, &(head(body.len(), "") + &body), 30).await;
    assert_eq!(parse(&answer).status, 200);
    assert!(begun.elapsed() > 2 * LIMITS.read_time, "the test is too fast: {:?}", begun.elapsed());
    // The same for a long head.
    let line = format!("X-Padding: {}\r\n", "x".repeat(1000));
    assert_eq!(parse(&trickle(addr, &(head(2, &line) + "{}"), 40).await).status, 400, "a name is missing");
    // Twenty bytes a second would go on for a minute.
    let begun = Instant::now();
    let answer = trickle(addr, &(head(body.len(), "") + &body), 1).await;
    assert!(answer.is_empty(), "{}", String::from_utf8_lossy(&answer));
    assert!(begun.elapsed() < Duration::from_secs(30), "{:?}", begun.elapsed());
}

#[tokio::test]
async fn an_idle_connection_gives_way_to_a_new_one() {
    let agent = InProcessAgent::limited("alpha", "127.0.0.1:0", &[], LIMITS).await;
    let addr = agent.server.addr();
    let mut idle = [held(addr).await, held(addr).await, held(addr).await, held(addr).await];
    // A request may be on its way there.
    let refused = get(addr, "/v1/agent/services").await;
    assert_eq!(refused.status, 429, "{}", refused.text());
    assert!(refused.text().contains("limits.http_max_conns_per_client"), "{}", refused.text());
    tokio::time::sleep(Duration::from_millis(1100)).await;
    assert_eq!(get(addr, "/v1/agent/services").await.status, 200);
    assert!(idle[0].read_some().await.is_empty(), "the longest idle connection is closed");
    idle[1].write_all(b"GET /v1/agent/services HTTP/1.1\r\nHost: a\r\n\r\n").await.unwrap();
    assert_eq!(parse(&idle[1].read_some().await).status, 200);
}

#[tokio::test]
async fn requests_that_wait_keep_out_nothing_but_each_other() {
    const WAITING: usize = 20;
    let dir = tempfile::tempdir().unwrap();
    let data = format!("-data-dir={}", dir.path().display());
    let json = Some(r#"{"limits": {"http_max_conns_per_client": 20}}"#);
    let agent =
        agent(&Spec { json, ..Spec::new("alpha", &["-http-addr=127.0.0.1:0", "-store", &data]) }).await;
    let addr = agent.http().unwrap().addr();
    assert_eq!(put(addr, "/v1/kv/x", "1").await.json(), json!(true));
    let index = get(addr, "/v1/kv/x").await.headers["x-consul-index"].clone();
    let path = |wait: &str| format!("/v1/kv/x?raw&index={index}&wait={wait}");
    let waiting = async |wait| get(addr, &path(wait)).await;
    let clients = (0..WAITING).map(|_| {
        let path = path("60s");
        tokio::spawn(async move {
            loop {
                // The request that looks whether all are there may have been faster.
                let answer = get(addr, &path).await;
                if answer.status != 429 {
                    return answer;
                }
            }
        })
    });
    let clients: Vec<_> = clients.collect();
    let refused = loop {
        let answer = waiting("10ms").await;
        if answer.status != 200 {
            break answer;
        }
    };
    assert_eq!(refused.status, 429);
    assert!(
        refused.text().contains("127.0.0.1 has reached its limit of 20 concurrent blocking queries"),
        "{}",
        refused.text()
    );
    assert_eq!(waiting("1s").await.status, 429);
    let monitor = send(addr, "GET", "/v1/agent/monitor", &[], "").await;
    assert_eq!(monitor.status, 429, "what goes on for ever is no different");
    let lines = agent.control().log().subscribe(Level::Warn, "test".into()).backlog;
    let lines: Vec<&str> = lines.iter().map(|it| &*it.text).filter(|it| it.contains("Refusing")).collect();
    assert_eq!(lines.len(), 1, "{lines:?}");

    let session = put(addr, "/v1/session/create", r#"{"TTL": "10s"}"#).await.json();
    let renewal = format!("/v1/session/renew/{}", session["ID"].as_str().unwrap());
    assert_eq!(put(addr, &renewal, "").await.status, 200);
    assert_eq!(get(addr, "/v1/kv/x?raw").await.text(), "1");
    assert_eq!(put(addr, "/v1/kv/x", "2").await.json(), json!(true));
    for client in clients {
        assert_eq!(client.await.unwrap().text(), "2");
    }
    assert_eq!(waiting("10ms").await.status, 200, "there is room again");
}

#[tokio::test]
async fn names_that_are_not_utf8_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let data = format!("-data-dir={}", dir.path().display());
    let agent = agent(&Spec::new("alpha", &["-http-addr=127.0.0.1:0", "-store", &data])).await;
    let addr = agent.http().unwrap().addr();
    for (path, body) in [
        ("/v1/txn", &b"[{\"KV\":{\"Verb\":\"set\",\"Key\":\"m\xfcll\"}}]"[..]),
        ("/v1/txn", br#"[{"KV":{"Verb":"set","Key":"m\udcfcll"}}]"#),
        (REGISTER, b"{\"Name\":\"m\xfcll\"}"),
        (REGISTER, b"{\"Name\":\"a\",\"Tags\":[\"m\xfcll\"]}"),
        ("/v1/catalog/register", b"{\"Node\":\"m\xfcll\",\"Address\":\"127.0.0.1\"}"),
        ("/v1/event/fire/m%FCll", b""),
        ("/v1/event/fire/a?node=m%FCll", b""),
    ] {
        let answer = send_bytes(addr, "PUT", path, &[], body).await;
        assert!(answer.status == 400 && answer.text().contains("UTF-8"), "{path}: {}", answer.text());
    }
    assert_eq!(get(addr, "/v1/kv/?keys").await.json(), serde_json::json!([]));
    assert_eq!(put(addr, REGISTER, "{\"Name\":\"\u{fffd}\"}").await.status, 200, "it is a character itself");
}

#[tokio::test]
async fn a_transaction_with_an_invalid_service_writes_no_key() {
    let dir = tempfile::tempdir().unwrap();
    let data = format!("-data-dir={}", dir.path().display());
    let agent = agent(&Spec::new("alpha", &["-http-addr=127.0.0.1:0", "-store", &data])).await;
    let addr = agent.http().unwrap().addr();
    for (node, name, port) in [("alpha", "a", 80_800), ("alpha", &"a".repeat(2000), 80), ("none", "a", 80)] {
        let service = json!({"Verb": "set", "Node": node, "Service": {"Service": name, "Port": port}});
        let body = json!([{"KV": {"Verb": "set", "Key": "k"}}, {"Service": service}]);
        assert_ne!(put(addr, "/v1/txn", &body.to_string()).await.status, 200);
        assert_eq!(get(addr, "/v1/kv/k").await.status, 404, "{node} {port}");
    }
}
