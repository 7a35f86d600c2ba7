//! How large a transaction can be on etcd, and how little a request reads.

use serde_json::{Value, json};

use super::on;
use crate::support::etcd::Etcd;
use crate::support::{Agent, Http as _, InProcessAgent, Response, needs};

async fn session(agent: &InProcessAgent) -> String {
    agent.put("/v1/session/create", "").await.json()["ID"].as_str().unwrap().to_owned()
}

/// Applies a verb to `count` KV keys under a prefix.
async fn repeat(agent: &InProcessAgent, verb: &str, prefix: &str, count: usize, session: &str) -> Response {
    let step = |n| json!({"KV": {"Verb": verb, "Key": format!("{prefix}/{n}"), "Session": session}});
    agent.put("/v1/txn", (0..count).map(step).collect::<Value>()).await
}

#[tokio::test]
async fn a_transaction_is_as_large_as_etcd_allows() {
    needs!(ETCD, ETCDCTL);
    for (flags, is_raised) in [(&[][..], false), (&["--max-txn-ops=256"], true)] {
        let etcd = Etcd::alone(flags);
        let alpha = on("alpha", &format!("etcd://{}", etcd.client)).await;
        let session = session(&alpha).await;
        for verb in ["get-or-empty", "cas", "set", "get", "get-or-empty", "delete"] {
            let response = repeat(&alpha, verb, "plain", 128, "").await.ok();
            assert_eq!(
                response.json()["Results"].as_array().unwrap().len(),
                if verb == "delete" { 0 } else { 128 }
            );
        }
        for verb in ["lock", "unlock"] {
            repeat(&alpha, verb, "few", 64, &session).await.ok();
        }
        let response = repeat(&alpha, "lock", "many", if is_raised { 128 } else { 65 }, &session).await;
        let (text, keys) = (response.text(), alpha.get("/v1/kv/many/?keys").await);
        assert_eq!((response.status, keys.status), if is_raised { (200, 200) } else { (413, 404) }, "{text}");
        assert!(is_raised || text.contains("130 writes") && text.contains("--max-txn-ops"), "{text}");
    }
}

/// A request that reads a damaged record fails, so such records show what a request does not read.
#[tokio::test]
async fn requests_read_neither_unrelated_nor_hidden_records() {
    needs!(ETCD, ETCDCTL);
    let etcd = Etcd::alone(&[]);
    let store = format!("etcd://{}", etcd.client);
    let rules = json!({"rpc_auth": "the-rpc-key-for-this-test", "access": {
        "policy": {"keys": {"key_prefix": {"": {"policy": "read"}}}}, "token": {"anonymous": {"policies": ["keys"]}}}});
    let open = on("alpha", &store).await;
    let limited = Agent::named("beta").config(&rules).arg(format!("-store={store}")).start_in_process().await;
    let session = session(&open).await;
    repeat(&open, "lock", "job", 2, &session).await.ok();

    etcd.ctl(&["put", "tidings/v1/k/jobs", "damaged"]);
    open.get("/v1/kv/?recurse").await.has_status(500);
    assert_eq!(open.get("/v1/session/locks").await.json(), json!({ &session: ["job/0", "job/1"] }));
    open.put("/v1/txn", r#"[{"KV": {"Verb": "get-or-empty", "Key": "job"}}]"#).await.ok();

    etcd.ctl(&["put", "tidings/v1/s/11111111-2222-3333-4444-555555555555", "damaged"]);
    open.get("/v1/session/list").await.has_status(500);
    assert_eq!(limited.get("/v1/session/list").await.json(), json!([]));
    assert_eq!(limited.get("/v1/session/locks?detailed").await.json(), json!({}));
}
