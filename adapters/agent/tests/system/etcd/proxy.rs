//! An etcd behind its own gRPC proxy.

use std::process::Command;
use std::time::Duration;

use serde_json::json;

use super::server::{Etcd, is_installed};
use super::{http, on};
use crate::support::Process;
use crate::support::web::{get, put};

#[tokio::test]
async fn behind_its_proxy_sessions_are_renewed_clients_woken_and_leaders_stay() {
    if !is_installed() {
        return;
    }
    let etcd = Etcd::alone(&[]);
    let (_proxy, addr) = etcd.proxy();
    let store = format!("etcd://{addr}");
    let leader = {
        let words = ["elect", "-ttl=3s", &format!("-store={store}"), "job", "sleep", "8"];
        Process::spawn_with_stderr(Command::new(env!("CARGO_BIN_EXE_tidings")).args(words))
    };
    let agent = on("alpha", &store).await;
    let http = http(&agent);
    let session = put(http, "/v1/session/create", r#"{"TTL":"10s"}"#).await.json();
    let session = session["ID"].as_str().unwrap();
    let renewed = put(http, &format!("/v1/session/renew/{session}"), "").await;
    assert_eq!((renewed.status, &renewed.json()[0]["ID"]), (200, &json!(session)), "{}", renewed.text());
    assert_eq!(put(http, "/v1/kv/a", "1").await.text(), "true");
    let index = get(http, "/v1/kv/a").await.headers["x-consul-index"].clone();
    let waiting = tokio::spawn(async move { get(http, &format!("/v1/kv/a?index={index}&wait=50s")).await });
    // It waits by then.
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(put(http, "/v1/kv/a", "2").await.text(), "true");
    assert_eq!(waiting.await.unwrap().json()[0]["Value"], "Mg==");
    // It leads for longer than two TTLs, and ends with the status of its command.
    let (status, printed) = tokio::task::spawn_blocking(|| leader.end()).await.unwrap();
    assert_eq!((status, &*printed), (Some(0), ""));
}
