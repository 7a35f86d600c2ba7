//! The `alone` tests that need other programs, root or long timers.

use std::net::SocketAddr;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::support::Process;
use crate::support::recordings::{self, done, start};
use crate::support::store::Indexes;
use crate::support::web::{get, put, send};

#[tokio::test]
async fn the_store_goes_as_recorded_at_depth() {
    // All but the five of a server without a leader, and one that takes a minute.
    assert_eq!(recordings::at_depth("-store", Indexes::OfChanges).await, 363);
}

#[tokio::test]
async fn a_lock_delay_counts_as_a_minute_at_most() {
    let dir = tempfile::tempdir().unwrap();
    let (_agent, http) = start(dir.path(), "alpha", &["-store"]);
    let session = async |body: Value| {
        let answer = put(http, "/v1/session/create", &body.to_string()).await;
        answer.json()["ID"].as_str().unwrap().to_owned()
    };
    let first = session(json!({"LockDelay": "90s"})).await;
    let second = session(json!({})).await;
    assert_eq!(put(http, &format!("/v1/kv/a?acquire={first}"), "").await.json(), json!(true));
    done(http, &format!("/v1/session/destroy/{first}"), Value::Null).await;
    let ended = Instant::now();
    while put(http, &format!("/v1/kv/a?acquire={second}"), "").await.json() == json!(false) {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let delay = ended.elapsed().as_secs_f64();
    assert!((59.9..89.0).contains(&delay), "{delay}");
}

/// Lets a process write files up to this size.
fn limit(process: &Process, size: &str) {
    let words = [format!("--pid={}", process.id()), format!("--fsize={size}:unlimited")];
    assert!(Command::new("prlimit").args(words).status().unwrap().success());
}

#[tokio::test]
async fn a_full_disk_stores_nothing_by_half_and_is_over_when_there_is_room() {
    if !crate::support::is_here("prlimit", "--version", "util-linux") {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    // A file that must not grow is as good as a full disk, if the signal that reports it is ignored.
    let script = format!(
        "trap '' XFSZ; exec {} agent -node=alpha -bind=127.0.0.1:0 -rpc-addr=127.0.0.1:0 -http-addr=127.0.0.1:0 \
         -profile=local -data-dir=alpha -store",
        env!("CARGO_BIN_EXE_tidings")
    );
    let agent = Process::spawn(Command::new("sh").args(["-c", &script]).current_dir(dir.path()));
    let http: SocketAddr = agent.shown("HTTP addr");
    assert_eq!(put(http, "/v1/kv/a", "old").await.json(), json!(true));
    let session = put(http, "/v1/session/create", "").await.json()["ID"].clone();
    let session = session.as_str().unwrap();
    let size = std::fs::metadata(dir.path().join("alpha/store.log")).unwrap().len();
    // There is room for a part of what comes next.
    limit(&agent, &(size + 100).to_string());
    let large = "x".repeat(1000);
    for (method, path, body) in [
        ("PUT", "/v1/kv/a".to_owned(), &*large),
        ("PUT", format!("/v1/kv/b?acquire={session}"), &*large),
        (
            "PUT",
            "/v1/txn".to_owned(),
            &*json!([
                {"KV": {"Verb": "delete", "Key": "a"}},
                {"KV": {"Verb": "set", "Key": "c", "Value": "eHh4".repeat(300)}},
            ])
            .to_string(),
        ),
    ] {
        let answer = send(http, method, &path, &[], body).await;
        assert_eq!(answer.status, 500, "{path}");
        assert!(
            answer.text().contains("nothing has changed: write alpha/store.log: file too large"),
            "{}",
            answer.text()
        );
    }
    assert_eq!(get(http, "/v1/kv/a?raw").await.text(), "old", "what is there can be read");
    assert_eq!(get(http, "/v1/kv/?keys").await.json(), json!(["a"]));
    assert_eq!(
        agent.printed().matches("The store is read-only").count(),
        1,
        "it is said once:\n{}",
        agent.printed()
    );
    limit(&agent, "unlimited");
    assert_eq!(put(http, &format!("/v1/kv/b?acquire={session}"), &large).await.json(), json!(true));
    agent.signal("KILL");
    agent.end();
    let (_agent, http) = start(dir.path(), "alpha", &["-store"]);
    assert_eq!(get(http, "/v1/kv/?keys").await.json(), json!(["a", "b"]));
    assert_eq!(get(http, "/v1/kv/b").await.json()[0]["Session"], json!(session));
}
