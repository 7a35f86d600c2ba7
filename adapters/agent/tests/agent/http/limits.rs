//! Limits for HTTP clients, and what happens when a client exceeds them.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use serde_json::json;
use tidings::log::Level;
use tidings::web::Limits;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::ApiServer;
use crate::support::needs::CURL;
use crate::support::wait::TIMEOUT;
use crate::support::{Agent, Command, Http as _, Response};

const REGISTER: &str = "/v1/agent/service/register";

const LIMITS: Limits =
    Limits { body_max: 1000, connections_per_client: 2, read_time: Duration::from_millis(500) };

/// A connection that stays open after one request.
async fn held(addr: SocketAddr) -> TcpStream {
    let mut stream = TcpStream::connect(addr).await.unwrap();
    stream.write_all(b"GET /v1/agent/services HTTP/1.1\r\nHost: a\r\n\r\n").await.unwrap();
    assert_eq!(Response::parse(&stream.read_some().await).status, 200);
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
    let agent = ApiServer::start(&[], LIMITS).await;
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
    let _ = tokio::time::timeout(TIMEOUT, reading).await.expect("it ends");
    sending.abort();
    answer
}

/// As on a slow line, where the whole takes longer than a client may pause.
#[tokio::test]
async fn a_slow_request_is_taken_as_long_as_bytes_arrive() {
    let agent = ApiServer::start(&[], LIMITS).await;
    let addr = agent.server.addr();
    let body = json!({"Name": "web", "Tags": ["x".repeat(900)]}).to_string();
    let head = |length: usize, more: &str| {
        format!("PUT {REGISTER} HTTP/1.1\r\nConnection: close\r\nContent-Length: {length}\r\n{more}\r\n")
    };
    let begun = Instant::now();
    let answer = trickle(addr, &(head(body.len(), "") + &body), 30).await;
    assert_eq!(Response::parse(&answer).status, 200);
    assert!(begun.elapsed() > 2 * LIMITS.read_time, "the test is too fast: {:?}", begun.elapsed());
    // The same for a long head.
    let line = format!("X-Padding: {}\r\n", "x".repeat(1000));
    assert_eq!(
        Response::parse(&trickle(addr, &(head(2, &line) + "{}"), 40).await).status,
        400,
        "a name is missing"
    );
    // Twenty bytes a second would go on for a minute.
    let begun = Instant::now();
    let answer = trickle(addr, &(head(body.len(), "") + &body), 1).await;
    assert!(answer.is_empty(), "{}", String::from_utf8_lossy(&answer));
    assert!(begun.elapsed() < Duration::from_secs(30), "{:?}", begun.elapsed());
}

#[tokio::test]
async fn an_idle_connection_gives_way_to_a_new_one() {
    let agent = ApiServer::start(&[], LIMITS).await;
    let addr = agent.server.addr();
    let mut idle = [held(addr).await, held(addr).await, held(addr).await, held(addr).await];
    // A request may be on its way there.
    let refused = agent.get("/v1/agent/services").await;
    assert_eq!(refused.status, 429, "{}", refused.text());
    assert!(refused.text().contains("limits.http_max_conns_per_client"), "{}", refused.text());
    tokio::time::sleep(Duration::from_millis(1100)).await;
    agent.get("/v1/agent/services").await.ok();
    assert!(idle[0].read_some().await.is_empty(), "the longest idle connection is closed");
    idle[1].write_all(b"GET /v1/agent/services HTTP/1.1\r\nHost: a\r\n\r\n").await.unwrap();
    assert_eq!(Response::parse(&idle[1].read_some().await).status, 200);
}

#[tokio::test]
async fn requests_that_wait_keep_out_nothing_but_each_other() {
    const WAITING: usize = 20;
    let config = json!({"limits": {"http_max_conns_per_client": 20}});
    let agent = Agent::named("alpha").store().config(&config).start_in_process().await;
    assert_eq!(agent.put("/v1/kv/x", "1").await.json(), json!(true));
    let index = agent.get("/v1/kv/x").await.index();
    let waiting = |wait: &str| agent.get(&format!("/v1/kv/x?raw&index={index}&wait={wait}"));
    let clients = Vec::from_iter((0..WAITING).map(|_| {
        let request = waiting("60s");
        // The request that looks whether all are there may have been faster.
        tokio::task::spawn_blocking(move || request.until(|it| it.status != 429))
    }));
    let refused = waiting("10ms").until_async(|it| it.status != 200).await;
    assert_eq!(refused.status, 429);
    assert!(
        refused.text().contains("127.0.0.1 has reached its limit of 20 concurrent blocking queries"),
        "{}",
        refused.text()
    );
    waiting("1s").await.has_status(429);
    let monitor = agent.get("/v1/agent/monitor").await;
    assert_eq!(monitor.status, 429, "what goes on for ever is no different");
    let lines = agent.control().log().subscribe(Level::Warn, "test".into()).backlog;
    let lines: Vec<&str> = lines.iter().map(|it| &*it.text).filter(|it| it.contains("Refusing")).collect();
    assert_eq!(lines.len(), 1, "{lines:?}");

    let session = agent.put("/v1/session/create", r#"{"TTL": "10s"}"#).await.json();
    let renewal = format!("/v1/session/renew/{}", session["ID"].as_str().unwrap());
    agent.put(&renewal, "").await.ok();
    assert_eq!(agent.get("/v1/kv/x?raw").await.text(), "1");
    assert_eq!(agent.put("/v1/kv/x", "2").await.json(), json!(true));
    for client in clients {
        assert_eq!(client.await.unwrap().text(), "2");
    }
    assert_eq!(waiting("10ms").await.status, 200, "there is room again");
}

#[tokio::test]
async fn names_that_are_not_utf8_are_refused() {
    let agent = Agent::named("alpha").store().start_in_process().await;
    for (path, body) in [
        ("/v1/txn", &b"[{\"KV\":{\"Verb\":\"set\",\"Key\":\"m\xfcll\"}}]"[..]),
        ("/v1/txn", br#"[{"KV":{"Verb":"set","Key":"m\udcfcll"}}]"#),
        (REGISTER, b"{\"Name\":\"m\xfcll\"}"),
        (REGISTER, b"{\"Name\":\"a\",\"Tags\":[\"m\xfcll\"]}"),
        ("/v1/catalog/register", b"{\"Node\":\"m\xfcll\",\"Address\":\"127.0.0.1\"}"),
        ("/v1/event/fire/m%FCll", b""),
        ("/v1/event/fire/a?node=m%FCll", b""),
    ] {
        let answer = agent.put(path, body).await;
        assert!(answer.status == 400 && answer.text().contains("UTF-8"), "{path}: {}", answer.text());
    }
    assert_eq!(agent.get("/v1/kv/?keys").await.json(), serde_json::json!([]));
    assert_eq!(agent.put(REGISTER, "{\"Name\":\"\u{fffd}\"}").await.status, 200, "it is a character itself");
}

#[tokio::test]
async fn a_transaction_with_an_invalid_service_writes_no_key() {
    let agent = Agent::named("alpha").store().start_in_process().await;
    for (node, name, port) in [("alpha", "a", 80_800), ("alpha", &"a".repeat(2000), 80), ("none", "a", 80)] {
        let service = json!({"Verb": "set", "Node": node, "Service": {"Service": name, "Port": port}});
        let body = json!([{"KV": {"Verb": "set", "Key": "k"}}, {"Service": service}]);
        assert_ne!(agent.put("/v1/txn", &body).await.status, 200);
        assert_eq!(agent.get("/v1/kv/k").await.status, 404, "{node} {port}");
    }
}

/// Sends all, and only then reads, as many clients do.
async fn send_all_first(addr: SocketAddr, head: &str, body: usize) -> Response {
    let mut stream = TcpStream::connect(addr).await.unwrap();
    let head = format!("{head}\r\nHost: a\r\nContent-Length: {body}\r\n\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.write_all(&vec![b'x'; body]).await.expect("the agent reads on");
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await.expect("the connection is not reset");
    Response::parse(&answer)
}

#[tokio::test]
async fn a_refusal_arrives_though_the_client_still_sends() {
    let has_curl = CURL.is_met_or_skip();
    let agent =
        Agent::named("alpha").arg("-http-token=t").file("body", vec![b'x'; 2 << 20]).start_in_process().await;
    let addr = agent.http();
    for (query, status) in [("?token=t", 413), ("", 403)] {
        for path in ["/v1/txn", REGISTER] {
            for _ in 0..10 {
                let answer = send_all_first(addr, &format!("PUT {path}{query} HTTP/1.1"), 2 << 20).await;
                assert_eq!(answer.status, status, "{path}{query}: {}", answer.text());
            }
        }
        if has_curl {
            let curl = Command::new("curl")
                .line("-sS -X PUT -H Expect: -o /dev/null -w %{http_code} --data-binary @body");
            let output = curl.arg(format!("http://{addr}/v1/txn{query}")).dir(agent.dir()).run_async().await;
            assert_eq!(output.stdout, status.to_string(), "{}", output.stderr);
        }
    }
}
