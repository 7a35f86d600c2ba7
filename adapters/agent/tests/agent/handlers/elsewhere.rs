//! Events that go to a web server or a Unix socket in place of a script.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use tidings_core::QueryParams;
use tidings_tokio::QueryItem;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, UnixListener};
use tokio::time::timeout;

use super::{alpha_with, handler};
use crate::support::InProcessAgent;
use crate::support::wait::TIMEOUT;

/// What the event `deploy` with this payload is sent as.
fn deploy(payload: &[u8]) -> Value {
    json!({
        "event": "user",
        "self_name": "alpha",
        "self_role": "web",
        "tags": { "role": "web", "my-tag": "a\tb" },
        "user_event": "deploy",
        "user_ltime": 1,
        "payload": std::str::from_utf8(payload).ok(),
        "payload_base64": BASE64_STANDARD.encode(payload),
    })
}

async fn first_answer(agent: &InProcessAgent, name: &str, payload: &'static str) -> String {
    let params = QueryParams {
        name: name.into(),
        payload: payload.into(),
        timeout: 4 * TIMEOUT,
        ..QueryParams::default()
    };
    let mut query = agent.control().query(params).await.unwrap();
    let answer = timeout(TIMEOUT, query.next()).await.unwrap();
    let Some(QueryItem::Response { payload, .. }) = answer else { panic!("{answer:?}") };
    String::from_utf8(payload.into()).unwrap()
}

/// Takes one request from a connection, and answers; the first line and the headers, and the body.
async fn serve(
    stream: &mut BufReader<tokio::net::TcpStream>,
    answer: impl FnOnce(&Value) -> String,
) -> (String, Value) {
    let (mut head, mut length) = (String::new(), 0);
    while !head.ends_with("\r\n\r\n") {
        let mut line = String::new();
        assert_ne!(stream.read_line(&mut line).await.unwrap(), 0, "{head}");
        let line = line.to_lowercase();
        if let Some(number) = line.strip_prefix("content-length: ") {
            length = number.trim().parse().unwrap();
        }
        head += &line;
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await.unwrap();
    let body = serde_json::from_slice(&body).unwrap();
    let text = answer(&body);
    let answer = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{text}", text.len());
    stream.write_all(answer.as_bytes()).await.unwrap();
    (head, body)
}

#[tokio::test]
async fn a_web_server_takes_events_and_answers_queries() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    let hook = handler("user,query", &format!("http://me:secret@{addr}/hook?a=b"));
    let alpha = alpha_with(["-tag=role=web", "-tag=my-tag=a\tb", &hook]).start_in_process().await;
    let payload = b"\xff\0";
    alpha.control().user_event("deploy".into(), payload[..].into(), false).await.unwrap();
    let mut stream = BufReader::new(timeout(TIMEOUT, listener.accept()).await.unwrap().unwrap().0);
    let (head, body) = serve(&mut stream, |_| String::new()).await;
    assert!(head.starts_with("post /hook?a=b http/1.1\r\n"), "{head}");
    assert!(head.contains("\r\ncontent-type: application/json\r\n"), "{head}");
    let basic = BASE64_STANDARD.encode("me:secret").to_lowercase();
    assert!(head.contains(&format!("\r\nauthorization: basic {basic}\r\n")), "{head}");
    assert_eq!(body, deploy(payload));
    let greet = |body: &Value| format!("{} greets {}", body["self_name"], body["payload"]);
    let (answer, _) = tokio::join!(first_answer(&alpha, "greet", "you"), serve(&mut stream, greet));
    assert_eq!(answer, r#""alpha" greets "you""#);
}

#[tokio::test]
async fn who_listens_at_a_socket_takes_events_and_answers_queries() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("events");
    let listener = UnixListener::bind(&path).unwrap();
    let hook = handler("user,query", &format!("unix:{}", path.display()));
    let alpha = alpha_with(["-tag=role=web", "-tag=my-tag=a\tb", &hook]).start_in_process().await;
    alpha.control().user_event("deploy".into(), "v1\n".into(), false).await.unwrap();
    let mut stream = BufReader::new(timeout(TIMEOUT, listener.accept()).await.unwrap().unwrap().0);
    let mut line = String::new();
    stream.read_line(&mut line).await.unwrap();
    assert_eq!(serde_json::from_str::<Value>(&line).unwrap(), deploy(b"v1\n"));
    let served = async {
        let mut line = String::new();
        stream.read_line(&mut line).await.unwrap();
        let query: Value = serde_json::from_str(&line).unwrap();
        stream.write_all(format!("{} {}\n", query["query_name"], query["payload"]).as_bytes()).await.unwrap();
    };
    let (answer, ()) = tokio::join!(first_answer(&alpha, "greet", "you"), served);
    assert_eq!(answer, r#""greet" "you""#);
}
