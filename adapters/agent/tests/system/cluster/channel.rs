//! The `cluster::channel` tests that need other programs, root or long timers.

use serde_json::json;

use crate::support::cluster::agents::Agent;
use crate::support::cluster::channel::{index, wait_for};
use crate::support::cluster::elsewhere::finds_the_store;
use crate::support::web::{get, put};
use crate::support::{Host, skipped};

#[tokio::test]
#[ignore = "needs a build of the last release: `.ci/long mixed` runs it"]
async fn the_last_release_works_as_store_host_and_as_client() {
    let Ok(released) = std::env::var("TIDINGS_RELEASED") else {
        return skipped("released-agent", "TIDINGS_RELEASED does not name the agent of the last release");
    };
    let current = env!("CARGO_BIN_EXE_tidings");
    for (host, client) in [(released.as_str(), current), (current, &released)] {
        let dir = tempfile::tempdir().unwrap();
        let mut holder = Agent::of_program(host, Host::own(), dir.path(), "holder", &["-store"]);
        holder.come_back();
        let join = format!("-join={}", holder.gossip);
        let mut other = Agent::of_program(client, Host::own(), dir.path(), "other", &[&join]);
        other.come_back();
        finds_the_store(&other).await;
        let session = put(other.http, "/v1/session/create", r#"{"TTL": "60s"}"#).await.json();
        let session = session["ID"].as_str().unwrap();
        assert_eq!(put(other.http, &format!("/v1/kv/x?acquire={session}"), "1").await.json(), json!(true));
        let waiting = wait_for(other.http, "x", &index(other.http, "x").await);
        assert_eq!(put(other.http, &format!("/v1/session/renew/{session}"), "").await.status, 200);
        holder.stop("TERM");
        holder.come_back();
        assert_eq!(put(other.http, "/v1/kv/x", &"2".repeat(100_000)).await.json(), json!(true));
        assert_eq!(waiting.await.unwrap().body.len(), 100_000);
        assert_eq!(get(other.http, "/v1/snapshot").await.status, 200);
        for key in 0..4 {
            put(other.http, &format!("/v1/kv/big/{key}"), &"x".repeat(500_000)).await;
        }
        assert_eq!(get(other.http, "/v1/kv/big/?recurse").await.json().as_array().unwrap().len(), 4);
    }
}

#[tokio::test]
#[ignore = "needs a build of the last release: `.ci/long mixed` runs it"]
async fn an_acl_request_to_an_old_store_host_says_to_upgrade_it() {
    let Ok(released) = std::env::var("TIDINGS_RELEASED") else {
        return skipped("released-agent", "TIDINGS_RELEASED does not name an agent without the ACL API");
    };
    let dir = tempfile::tempdir().unwrap();
    let start = |program: &str, name: &str, access: serde_json::Value, flag: &str| {
        let path = dir.path().join(format!("{name}.json"));
        let config = json!({"access": access, "encrypt_key": "AAECAwQFBgcICQoLDA0ODw=="});
        std::fs::write(&path, config.to_string()).unwrap();
        let flags = [flag, &format!("-config-file={}", path.display())];
        let mut agent = Agent::of_program(program, Host::own(), dir.path(), name, &flags);
        agent.come_back();
        agent
    };
    let host = start(&released, "host", json!({}), "-store");
    let client = start(
        env!("CARGO_BIN_EXE_tidings"),
        "client",
        json!({"api": true}),
        &format!("-join={}", host.gossip),
    );
    let response = put(client.http, "/v1/acl/bootstrap", "").await;
    assert!(response.text().contains("run it with Tidings 0.5.0"), "{}", response.text());
}
