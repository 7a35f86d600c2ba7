//! The store of keys, sessions and locks on one agent: as recorded, over kills and with a full disk.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::support::recordings::{self, start};
use crate::support::start_tidings;
use crate::support::store::Indexes;
use crate::support::web::{get, put};

#[tokio::test]
async fn keys_sessions_and_transactions_go_as_recorded() {
    assert_eq!(recordings::early("-store", Indexes::OfChanges).await, 129);
}

/// What a writer knows of its keys.
#[derive(Clone, Copy, Debug, Default)]
struct Written {
    /// The last number that was answered with `true`.
    answered: u64,
    /// The last that was sent.
    sent: u64,
}

/// Sends a request over a connection that may end at any moment.
async fn try_put(stream: &mut TcpStream, path: &str, body: &str) -> std::io::Result<bool> {
    let head = format!("PUT {path} HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n\r\n", body.len());
    stream.write_all(format!("{head}{body}").as_bytes()).await?;
    let mut answer = Vec::new();
    let mut chunk = [0; 4096];
    loop {
        let len = stream.read(&mut chunk).await?;
        if len == 0 {
            return Err(std::io::ErrorKind::UnexpectedEof.into());
        }
        answer.extend_from_slice(&chunk[..len]);
        let text = String::from_utf8_lossy(&answer);
        let Some((head, body)) = text.split_once("\r\n\r\n") else { continue };
        let length = head.lines().find_map(|line| line.strip_prefix("Content-Length: ")).unwrap();
        if body.len() >= length.parse().unwrap() {
            return Ok(head.starts_with("HTTP/1.1 200"));
        }
    }
}

/// Grows the log, so that it is compacted meanwhile.
fn ballast(number: u64) -> String {
    format!("{:0>40000}", 10_000 + number % 10_000)
}

/// Counts up in two keys at once, by a transaction, until the agent is killed.
async fn count_up(http: SocketAddr, writer: usize, known: Arc<Mutex<BTreeMap<usize, Written>>>) {
    use base64::Engine as _;

    let Ok(mut stream) = TcpStream::connect(http).await else { return };
    loop {
        let number = {
            let mut known = known.lock().unwrap();
            let written = known.entry(writer).or_default();
            written.sent += 1;
            written.sent
        };
        let value = base64::engine::general_purpose::STANDARD.encode(number.to_string());
        let set =
            |key: &str| json!({"KV": {"Verb": "set", "Key": format!("{key}/{writer}"), "Value": value}});
        let ballast = json!({"KV": {"Verb": "set", "Key": format!("c/{writer}"), "Value": ballast(number)}});
        let body = json!([set("a"), ballast, set("b")]).to_string();
        match try_put(&mut stream, "/v1/txn", &body).await {
            Ok(true) => known.lock().unwrap().get_mut(&writer).unwrap().answered = number,
            Ok(false) => panic!("it was refused"),
            Err(_) => return,
        }
    }
}

/// A value that is a number; 0 for a missing key.
async fn number(http: SocketAddr, key: &str) -> u64 {
    let answer = get(http, &format!("/v1/kv/{key}?raw")).await;
    if answer.status == 404 { 0 } else { answer.text().parse().unwrap() }
}

#[tokio::test]
async fn nothing_that_was_answered_is_lost_by_a_kill() {
    const WRITERS: usize = 8;
    const KILLS: u64 = 30;
    let dir = tempfile::tempdir().unwrap();
    let known = Arc::new(Mutex::new(BTreeMap::new()));
    let mut holder = None;
    for round in 0..KILLS {
        let (agent, http) = start(dir.path(), "alpha", &["-store"]);
        let all = known.lock().unwrap().clone();
        for (writer, Written { answered, sent }) in all {
            let (a, b) =
                (number(http, &format!("a/{writer}")).await, number(http, &format!("b/{writer}")).await);
            assert!(
                a == b && (answered..=sent).contains(&a),
                "{round}: {a} and {b}, answered {answered} of {sent}"
            );
        }
        let lock = get(http, "/v1/kv/lock").await;
        match &holder {
            Some(holder) => assert_eq!(lock.json()[0]["Session"], *holder, "a lock outlives a kill"),
            None => {
                let session = put(http, "/v1/session/create", "").await.json()["ID"].clone();
                let path = format!("/v1/kv/lock?acquire={}", session.as_str().unwrap());
                assert_eq!(put(http, &path, "").await.json(), json!(true));
                holder = Some(session);
            }
        }
        let writers: Vec<_> =
            (0..WRITERS).map(|writer| tokio::spawn(count_up(http, writer, Arc::clone(&known)))).collect();
        let answered =
            || known.lock().unwrap().values().map(|written: &Written| written.answered).sum::<u64>();
        let enough = answered() + 25;
        while answered() < enough {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        // At any moment of a write.
        tokio::time::sleep(Duration::from_micros(700 * round)).await;
        agent.signal("KILL");
        agent.end();
        for writer in writers {
            writer.await.unwrap();
        }
    }
    let size = std::fs::metadata(dir.path().join("alpha/store.log")).unwrap().len();
    // Some 25 MB were written.
    assert!(size < 12 << 20, "the log is never compacted: {size} bytes");
}

#[tokio::test]
async fn an_agent_that_has_ended_leaves_its_store_to_the_next() {
    let dir = tempfile::tempdir().unwrap();
    let data = format!("-data-dir={}", dir.path().display());
    for round in 0..3 {
        let spec = crate::support::Spec::new("alpha", &[&data, "-http-addr=127.0.0.1:0", "-store"]);
        let agent = crate::support::agent(&spec).await;
        let http = agent.http().unwrap().addr();
        for before in 0..round {
            assert_eq!(get(http, &format!("/v1/kv/{before}")).await.status, 200);
        }
        assert_eq!(put(http, &format!("/v1/kv/{round}"), "").await.json(), json!(true));
        agent.shutdown(false).await;
    }
}

#[tokio::test]
async fn a_store_needs_a_place_and_dev_has_one_in_memory() {
    let dir = tempfile::tempdir().unwrap();
    let words = ["agent", "-node=a", "-bind=127.0.0.1:0", "-rpc-addr=127.0.0.1:0", "-store"];
    let output =
        Command::new(env!("CARGO_BIN_EXE_tidings")).args(words).current_dir(dir.path()).output().unwrap();
    let printed = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && printed.contains("set -data-dir"), "{printed}");
    let words = ["agent", "-dev", "-bind=127.0.0.1:0", "-rpc-addr=127.0.0.1:0", "-http-addr=127.0.0.1:0"];
    let words = words.into_iter().chain(["-dns-addr=127.0.0.1:0"]).map(str::to_owned).collect::<Vec<_>>();
    let agent = start_tidings(dir.path(), &words);
    let http: SocketAddr = agent.shown("HTTP addr");
    assert_eq!(put(http, "/v1/kv/a", "1").await.json(), json!(true));
    assert_eq!(get(http, "/v1/kv/a?raw").await.text(), "1");
    let (_without, http) = start(dir.path(), "without", &[]);
    assert_eq!(put(http, "/v1/kv/a", "1").await.status, 501);
}
