//! An etcd behind its own gRPC proxy.

use std::time::Duration;

use serde_json::json;

use super::on;
use crate::support::etcd::Etcd;
use crate::support::{Http as _, needs, tidings};

#[tokio::test]
async fn behind_its_proxy_sessions_are_renewed_clients_woken_and_leaders_stay() {
    needs!(ETCD, ETCDCTL);
    let etcd = Etcd::alone(&[]);
    let (_proxy, addr) = etcd.proxy();
    let store = format!("etcd://{addr}");
    let leader = tidings(&format!("elect -ttl=3s -store={store} job sleep 8")).spawn();
    let agent = on("alpha", &store).await;
    let session = agent.put("/v1/session/create", r#"{"TTL":"10s"}"#).await.json();
    let session = session["ID"].as_str().unwrap();
    let renewed = agent.put(&format!("/v1/session/renew/{session}"), "").await;
    assert_eq!((renewed.status, &renewed.json()[0]["ID"]), (200, &json!(session)), "{}", renewed.text());
    assert_eq!(agent.put("/v1/kv/a", "1").await.text(), "true");
    let index = agent.get("/v1/kv/a").await.index();
    let waiting = tokio::spawn(agent.get(&format!("/v1/kv/a?index={index}&wait=50s")).into_future());
    // It waits by then.
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(agent.put("/v1/kv/a", "2").await.text(), "true");
    assert_eq!(waiting.await.unwrap().json()[0]["Value"], "Mg==");
    // It leads for longer than two TTLs, and ends with the status of its command.
    assert_eq!(leader.end_async().await.parts(), (0, "", ""));
}
