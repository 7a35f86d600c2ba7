//! The store of keys, sessions and locks on one agent: as recorded, over kills and with a full disk.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::support::recordings::{self, Indexes};
use crate::support::wait::{TIMEOUT, poll_within};
use crate::support::{Agent, Command, Http as _, assert_contains, needs};

#[tokio::test]
async fn keys_sessions_and_transactions_go_as_recorded() {
    assert_eq!(recordings::early("-store", Indexes::OfChanges).await, 129);
}

#[tokio::test]
async fn the_store_goes_as_recorded_at_depth() {
    needs!(FULL_RUN);
    // All but the five of a server without a leader, and one that takes a minute.
    assert_eq!(recordings::at_depth("-store", Indexes::OfChanges).await, 363);
}

#[test]
fn a_lock_delay_counts_as_a_minute_at_most() {
    needs!(FULL_RUN);
    let agent = Agent::named("alpha").store().start();
    let session =
        |body: Value| agent.put("/v1/session/create", body).send().json()["ID"].as_str().unwrap().to_owned();
    let first = session(json!({"LockDelay": "90s"}));
    let second = session(json!({}));
    assert_eq!(agent.put(&format!("/v1/kv/a?acquire={first}"), "").send().json(), json!(true));
    let ended = Instant::now();
    agent.put(&format!("/v1/session/destroy/{first}"), Value::Null).send().ok();
    let acquire = agent.put(&format!("/v1/kv/a?acquire={second}"), "");
    let delay = poll_within(2 * TIMEOUT, || match acquire.send().json() {
        Value::Bool(false) => Err("the lock is still delayed".to_owned()),
        _ => Ok(ended.elapsed().as_secs_f64()),
    });
    assert!((59.9..89.0).contains(&delay), "{delay}");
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
async fn number(agent: &Agent, key: &str) -> u64 {
    let answer = agent.get(&format!("/v1/kv/{key}?raw")).await;
    if answer.status == 404 { 0 } else { answer.text().parse().unwrap() }
}

#[tokio::test]
async fn nothing_that_was_answered_is_lost_by_a_kill() {
    const WRITERS: usize = 8;
    const KILLS: u64 = 30;
    let mut agent = Agent::named("alpha").store().build();
    let known = Arc::new(Mutex::new(BTreeMap::new()));
    let mut holder = None;
    for round in 0..KILLS {
        agent.start();
        let all = known.lock().unwrap().clone();
        for (writer, Written { answered, sent }) in all {
            let (a, b) =
                (number(&agent, &format!("a/{writer}")).await, number(&agent, &format!("b/{writer}")).await);
            assert!(
                a == b && (answered..=sent).contains(&a),
                "{round}: {a} and {b}, answered {answered} of {sent}"
            );
        }
        let lock = agent.get("/v1/kv/lock").await;
        match &holder {
            Some(holder) => assert_eq!(lock.json()[0]["Session"], *holder, "a lock outlives a kill"),
            None => {
                let session = agent.put("/v1/session/create", "").await.json()["ID"].clone();
                let path = format!("/v1/kv/lock?acquire={}", session.as_str().unwrap());
                assert_eq!(agent.put(&path, "").await.json(), json!(true));
                holder = Some(session);
            }
        }
        let writers: Vec<_> = (0..WRITERS)
            .map(|writer| tokio::spawn(count_up(agent.http(), writer, Arc::clone(&known))))
            .collect();
        let answered =
            || known.lock().unwrap().values().map(|written: &Written| written.answered).sum::<u64>();
        let enough = answered() + 25;
        while answered() < enough {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        // At any moment of a write.
        tokio::time::sleep(Duration::from_micros(700 * round)).await;
        agent.kill();
        for writer in writers {
            writer.await.unwrap();
        }
    }
    let size = std::fs::metadata(agent.path("alpha/store.log")).unwrap().len();
    // Some 25 MB were written.
    assert!(size < 12 << 20, "the log is never compacted: {size} bytes");
}

#[tokio::test]
async fn an_agent_that_has_ended_leaves_its_store_to_the_next() {
    let dir = tempfile::tempdir().unwrap();
    for round in 0..3 {
        let agent = Agent::named("alpha").store().dir(&dir).start_in_process().await;
        for before in 0..round {
            agent.get(&format!("/v1/kv/{before}")).await.ok();
        }
        assert_eq!(agent.put(&format!("/v1/kv/{round}"), "").await.json(), json!(true));
        agent.shutdown(false).await;
    }
}

#[test]
fn a_store_needs_a_place_and_dev_has_one_in_memory() {
    let mut homeless = Agent::named("a").without("-profile -http-addr").arg("-store").spawn();
    homeless.end().fails_with(1).stdout_has("set -data-dir");
    let dev = Agent::named("dev").without("-node -profile").dns().arg("-dev").start();
    assert_eq!(dev.put("/v1/kv/a", "1").send().json(), json!(true));
    assert_eq!(dev.get("/v1/kv/a?raw").send().text(), "1");
    let without = Agent::named("without").data_dir().start();
    without.put("/v1/kv/a", "1").send().has_status(501);
}

/// Lets an agent write files up to this size.
fn limit(agent: &Agent, size: &str) {
    let line = format!("--pid={} --fsize={size}:unlimited", agent.process().id());
    Command::new("prlimit").line(&line).succeeds();
}

#[test]
fn a_full_disk_stores_nothing_by_half_and_is_over_when_there_is_room() {
    needs!(PRLIMIT);
    // A file that must not grow is as good as a full disk, if the signal that reports it is ignored.
    let ignore_signal = ["sh", "-c", r#"trap '' XFSZ; exec "$@""#, "sh"];
    let mut agent = Agent::named("alpha").store().under(ignore_signal).separate_stderr().start();
    assert_eq!(agent.put("/v1/kv/a", "old").send().json(), json!(true));
    let session = agent.put("/v1/session/create", "").send().json()["ID"].clone();
    let size = std::fs::metadata(agent.path("alpha/store.log")).unwrap().len();
    // There is room for a part of what comes next.
    limit(&agent, &(size + 100).to_string());
    let large = "x".repeat(1000);
    let acquire = agent.put(&format!("/v1/kv/b?acquire={}", session.as_str().unwrap()), &large);
    let transaction = json!([
        {"KV": {"Verb": "delete", "Key": "a"}},
        {"KV": {"Verb": "set", "Key": "c", "Value": "eHh4".repeat(300)}},
    ]);
    for request in [&agent.put("/v1/kv/a", &large), &acquire, &agent.put("/v1/txn", transaction)] {
        let error = request.send().has_status(500).text();
        assert_contains(&error, &["nothing has changed: write alpha/store.log: file too large"]);
    }
    assert_eq!(agent.get("/v1/kv/a?raw").send().text(), "old", "what is there can be read");
    assert_eq!(agent.get("/v1/kv/?keys").send().json(), json!(["a"]));
    assert_eq!(agent.printed().matches("The store is read-only").count(), 1, "it is said once");
    limit(&agent, "unlimited");
    assert_eq!(acquire.send().json(), json!(true));
    agent.restart("KILL");
    assert_eq!(agent.get("/v1/kv/?keys").send().json(), json!(["a", "b"]));
    assert_eq!(agent.get("/v1/kv/b").send().json()[0]["Session"], session);
}
