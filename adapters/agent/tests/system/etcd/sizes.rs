//! How large a transaction can be on etcd, and how little a request reads.

use std::net::SocketAddr;

use serde_json::{Value, json};

use super::server::{Etcd, is_installed};
use super::{http, on};
use crate::support::web::{Response, get, put};
use crate::support::{Spec, agent};

async fn session(addr: SocketAddr) -> String {
    put(addr, "/v1/session/create", "").await.json()["ID"].as_str().unwrap().to_owned()
}

/// Applies a verb to `count` KV keys under a prefix.
async fn repeat(addr: SocketAddr, verb: &str, prefix: &str, count: usize, session: &str) -> Response {
    let step = |n| json!({"KV": {"Verb": verb, "Key": format!("{prefix}/{n}"), "Session": session}});
    put(addr, "/v1/txn", &(0..count).map(step).collect::<Value>().to_string()).await
}

#[tokio::test]
async fn a_transaction_is_as_large_as_etcd_allows() {
    if !is_installed() {
        return;
    }
    for (flags, is_raised) in [(&[][..], false), (&["--max-txn-ops=256"], true)] {
        let etcd = Etcd::alone(flags);
        let alpha = on("alpha", &format!("etcd://{}", etcd.client)).await;
        let addr = http(&alpha);
        let session = session(addr).await;
        for verb in ["get-or-empty", "cas", "set", "get", "get-or-empty", "delete"] {
            let response = repeat(addr, verb, "plain", 128, "").await;
            assert_eq!(response.status, 200, "{verb}: {}", response.text());
            assert_eq!(
                response.json()["Results"].as_array().unwrap().len(),
                if verb == "delete" { 0 } else { 128 }
            );
        }
        for verb in ["lock", "unlock"] {
            assert_eq!(repeat(addr, verb, "few", 64, &session).await.status, 200, "{verb}");
        }
        let response = repeat(addr, "lock", "many", if is_raised { 128 } else { 65 }, &session).await;
        let (text, keys) = (response.text(), get(addr, "/v1/kv/many/?keys").await);
        assert_eq!((response.status, keys.status), if is_raised { (200, 200) } else { (413, 404) }, "{text}");
        assert!(is_raised || text.contains("130 writes") && text.contains("--max-txn-ops"), "{text}");
    }
}

/// A request that reads a damaged record fails, so such records show what a request does not read.
#[tokio::test]
async fn requests_read_neither_unrelated_nor_hidden_records() {
    if !is_installed() {
        return;
    }
    let etcd = Etcd::alone(&[]);
    let store = format!("etcd://{}", etcd.client);
    let rules = r#"{"rpc_auth": "the-rpc-key-for-this-test", "access": {
        "policy": {"keys": {"key_prefix": {"": {"policy": "read"}}}}, "token": {"anonymous": {"policies": ["keys"]}}}}"#;
    let spec = Spec::new("beta", &["-http-addr=127.0.0.1:0", &format!("-store={store}")]);
    let (alpha, beta) = (on("alpha", &store).await, agent(&Spec { json: Some(rules), ..spec }).await);
    let (open, limited) = (http(&alpha), http(&beta));
    let session = session(open).await;
    assert_eq!(repeat(open, "lock", "job", 2, &session).await.status, 200);

    etcd.ctl(&["put", "tidings/v1/k/jobs", "damaged"]);
    assert_eq!(get(open, "/v1/kv/?recurse").await.status, 500);
    assert_eq!(get(open, "/v1/session/locks").await.json(), json!({ &session: ["job/0", "job/1"] }));
    let read = put(open, "/v1/txn", r#"[{"KV": {"Verb": "get-or-empty", "Key": "job"}}]"#).await;
    assert_eq!(read.status, 200, "{}", read.text());

    etcd.ctl(&["put", "tidings/v1/s/11111111-2222-3333-4444-555555555555", "damaged"]);
    assert_eq!(get(open, "/v1/session/list").await.status, 500);
    assert_eq!(get(limited, "/v1/session/list").await.json(), json!([]));
    assert_eq!(get(limited, "/v1/session/locks?detailed").await.json(), json!({}));
}
