//! What has to be there before the recordings of the store, and their participants.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};

use super::Process;
use super::store::{Indexes, Replay};
use super::web::{get, put, request};
use crate::support::start_tidings;

/// Starts an agent that keeps a store in a directory of its own name.
pub(crate) fn start(dir: &Path, name: &str, more: &[&str]) -> (Process, SocketAddr) {
    let (node, data) = (format!("-node={name}"), format!("-data-dir={name}"));
    let fixed =
        ["agent", "-bind=127.0.0.1:0", "-rpc-addr=127.0.0.1:0", "-http-addr=127.0.0.1:0", "-profile=local"];
    let words = fixed.into_iter().chain([node.as_str(), data.as_str()]).chain(more.iter().copied());
    let process = start_tidings(dir, &words.map(str::to_owned).collect::<Vec<_>>());
    let http = process.shown("HTTP addr");
    (process, http)
}

pub(crate) async fn done(addr: SocketAddr, path: &str, body: Value) {
    let answer = put(addr, path, &body.to_string()).await;
    assert_eq!(answer.status, 200, "{path}: {}", answer.text());
}

/// The first recordings, replayed against an agent with this flag for its store. Returns how many cases were compared.
pub(crate) async fn early(store: &str, indexes: Indexes) -> usize {
    let dir = tempfile::tempdir().unwrap();
    let meta = ["-node-meta=rack=r1", "-node-meta=os=linux", store];
    let (_alpha, http) = start(dir.path(), "alpha", &meta);
    // What other recordings left.
    let ttl = |id: &str, status| json!({"CheckID": id, "Name": "Service 'api' check", "TTL": "1h", "Status": status});
    for service in [
        json!({"ID": "api1", "Name": "api", "Tags": ["a", "x"], "Check": ttl("api1-chk", "passing")}),
        json!({"ID": "api3", "Name": "api", "Check": ttl("api3-chk", "critical")}),
        json!({"ID": "web1", "Name": "web", "Tags": ["primary", "v3"], "Port": 8080, "Address": "10.1.1.1"}),
    ] {
        done(http, "/v1/agent/service/register", service).await;
    }
    done(http, "/v1/catalog/register", json!({"Node": "ext1", "Address": "192.0.2.10"})).await;
    let mut replay = Replay::new(http, None, indexes, Box::new(|_| {}));
    replay.play("kv", "put", "kv-PATCH").await;
    replay.play("session", "create-empty", "create-GET").await;
    replay.play("txn", "set-get", "neither").await;
    replay.end()
}

/// Those at depth, with a second agent that has no store.
pub(crate) async fn at_depth(store: &str, indexes: Indexes) -> usize {
    let dir = tempfile::tempdir().unwrap();
    let (kilo, http) = start(dir.path(), "kilo", &[store]);
    let join = format!("-retry-join={}", kilo.shown::<String>("Bind addr"));
    let path = dir.path().to_owned();
    let lima = move || start(&path, "lima", &[&join, "-retry-interval=1s"]).0;
    let mut second = Some(lima());
    // Only when the first agent knows it there can be sessions on it.
    while get(http, "/v1/catalog/node/lima").await.json().is_null() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let fate = move |what: &str| match what {
        "start" => {
            second = Some(lima());
            let passing = |health: Value| health[0]["Status"] == "passing";
            while !passing(request(http, "GET", "/v1/health/node/lima", "").json()) {
                std::thread::sleep(Duration::from_millis(20));
            }
        }
        what => {
            let lima = second.take().unwrap();
            lima.signal(if what == "kill" { "KILL" } else { "INT" });
            lima.end();
        }
    };
    let replay = Replay::new(http, None, indexes, Box::new(fate));
    replay.play_in_depth().await
}
