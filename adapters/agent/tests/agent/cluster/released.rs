//! An agent of an earlier release as the store host, or as the agent that forwards to it.

use serde_json::json;

use super::{member, wait_for_store};
use crate::support::needs::released_program;
use crate::support::{Http as _, PROGRAM, assert_contains, needs};

#[tokio::test]
#[ignore = "needs a build of the last release: `.ci/long mixed` runs it"]
async fn the_last_release_works_as_store_host_and_as_client() {
    needs!(RELEASED);
    let released = released_program();
    for (host, client) in [(released.as_str(), PROGRAM), (PROGRAM, &released)] {
        let mut holder = member("holder").program(host).arg("-store").start();
        let other = member("other").program(client).arg(format!("-join={}", holder.gossip())).start();
        wait_for_store(&other);
        let session = other.put("/v1/session/create", r#"{"TTL": "60s"}"#).await.json();
        let session = session["ID"].as_str().unwrap();
        assert_eq!(other.put(&format!("/v1/kv/x?acquire={session}"), "1").await.json(), json!(true));
        let index = other.get("/v1/kv/x").await.index();
        let waiting = tokio::spawn(other.get(&format!("/v1/kv/x?raw&index={index}&wait=60s")).into_future());
        other.put(&format!("/v1/session/renew/{session}"), "").await.ok();
        holder.restart("TERM");
        assert_eq!(other.put("/v1/kv/x", "2".repeat(100_000)).await.json(), json!(true));
        assert_eq!(waiting.await.unwrap().body.len(), 100_000);
        other.get("/v1/snapshot").await.ok();
        for key in 0..4 {
            other.put(&format!("/v1/kv/big/{key}"), "x".repeat(500_000)).await;
        }
        assert_eq!(other.get("/v1/kv/big/?recurse").await.json().as_array().unwrap().len(), 4);
    }
}

#[test]
#[ignore = "needs a build of the last release: `.ci/long mixed` runs it"]
fn an_acl_request_to_an_old_store_host_says_to_upgrade_it() {
    needs!(RELEASED);
    let config = |access| json!({"access": access, "encrypt_key": "AAECAwQFBgcICQoLDA0ODw=="});
    let host = member("host").program(released_program()).arg("-store").config(&config(json!({}))).start();
    let join = format!("-join={}", host.gossip());
    let client = member("client").arg(join).config(&config(json!({"api": true}))).start();
    assert_contains(&client.put("/v1/acl/bootstrap", "").send().text(), &["run it with Tidings 0.5.0"]);
}
