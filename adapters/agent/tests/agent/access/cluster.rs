//! Three agents, of which one has the store.

use std::net::SocketAddr;
use std::path::Path;

use serde_json::{Value, json};
use tidings_core::wire::msgpack::{Dialect, Writer};
use tidings_test_support::wait::until;

use super::{NO_TOKEN, Node, TIMEOUT, assert_refused, open, read_answer};
use crate::support::access::{OPERATOR, config, hash, hex, proof, secret};

const CI: &str = r#"key_prefix "app/" { policy = "write" } session "beta" { policy = "write" }"#;
pub(super) const STORE: &[&str] = &["-store", "-data-dir=data", "-log-level=debug"];

pub(super) fn join(name: &str, config: &Value, store: &Node) -> Node {
    let seed = format!("-join={}", store.process.shown::<SocketAddr>("Bind addr"));
    let node = Node::start(name, config, &[&seed, "-data-dir=data", "-log-level=debug"]);
    until("the store is found", || node.get(OPERATOR, "/v1/kv/absent").status != 501);
    node
}

fn contents(dir: &Path) -> Vec<u8> {
    let files = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    files.flat_map(|file| std::fs::read(file).unwrap_or_default()).collect()
}

#[test]
fn the_store_host_authorizes_and_no_secret_is_left_anywhere() {
    let rules = config(&[("ci", CI), ("reader", r#"key_prefix "other/" { policy = "read" }"#)]);
    let store = Node::start("alpha", &rules, STORE);
    let (beta, forgotten) = (join("beta", &rules, &store), join("gamma", &json!({}), &store));
    store.put("/v1/kv/other/b", "2");
    let mut texts = String::new();
    for node in [&store, &beta, &forgotten] {
        assert_eq!(node.call("ci", "PUT", "/v1/kv/app/db", "1").status, 200);
        assert_refused(
            &node.call("ci", "PUT", "/v1/kv/other/b", "1"),
            "token \"ci\" lacks key:write on \"other/b\"",
        );
        assert_refused(
            &node.get(NO_TOKEN, "/v1/kv/app/db"),
            "no token provided, and the anonymous token lacks key:read",
        );
        assert_refused(&node.call(NO_TOKEN, "PUT", "/v1/session/create", ""), "session:write");
        assert_refused(&node.get("unknown", "/v1/kv/app/db"), "ACL not found");
        let keys = node.get("ci", "/v1/kv/?keys");
        assert_eq!(
            (keys.json(), &*keys.headers["x-consul-results-filtered-by-acls"]),
            (json!(["app/db"]), "true")
        );
        assert!(node.get(NO_TOKEN, "/v1/kv/?keys").headers["x-tidings-warning"].contains("key:read"));
        let mixed = json!([{"Node": {"Verb": "get", "Node": {"Node": "alpha"}}}, {"KV": {"Verb": "set", "Key": "other/b"}}]);
        assert_eq!(node.call("ci", "PUT", "/v1/txn", &mixed.to_string()).json()["Errors"][0]["OpIndex"], 1);
        for (method, path) in [
            ("PUT", "/v1/kv/app/a?cas=1&acquire=x&token=@"),
            ("GET", "/v1/acl/info/@"),
            ("GET", "/v1/acl/token/self?token=@"),
        ] {
            texts += &node.call(OPERATOR, method, &path.replace('@', &secret("ci")), "").text();
        }
        texts += &node.get(OPERATOR, "/v1/acl/tokens").text();
    }
    store.process.wait_for("[INFO] access: PUT /v1/kv/app/db by ci from 127.0.0.1 at node gamma: 200", 1);
    assert_eq!(beta.call("ci", "PUT", "/v1/session/create", "").status, 200);
    assert_refused(&forgotten.call("ci", "PUT", "/v1/session/create", ""), "session:write on \"gamma\"");
    let lock = ["lock", "-token-file=ci.token", "app/lock", "true"];
    std::fs::write(beta.dir.path().join("ci.token"), secret("ci")).unwrap();
    assert_eq!(beta.command(&lock, &[("PATH", "/usr/bin:/bin")]), (0, String::new(), String::new()));

    // Clients with different tokens share no read, and a token that is removed meanwhile gets nothing.
    let path = format!("/v1/kv/?keys&index={}", beta.get(OPERATOR, "/v1/kv/?keys").headers["x-consul-index"]);
    let mut waiting = [OPERATOR, "reader", "ci"].map(|token| open(beta.http, token, "GET", &path, &[], ""));
    assert_eq!(
        store.reload(&config(&[("reader", r#"key_prefix "other/" { policy = "read" }"#)])).status,
        200
    );
    store.put("/v1/kv/other/c", "3");
    let [operator, reader, ci] = waiting.each_mut().map(read_answer);
    assert!(operator.text().contains("app/db"));
    assert_eq!(reader.json(), json!(["other/b", "other/c"]));
    assert_refused(&ci, "ACL not found");

    for node in [&store, &beta, &forgotten] {
        let arguments = crate::support::ps_column(node.process.id(), "args").into_bytes();
        let all = [
            texts.clone().into(),
            node.process.printed().into(),
            contents(&node.dir.path().join("data")),
            arguments,
        ];
        for token in ["ci", "reader", "unknown", OPERATOR] {
            for hidden in
                [secret(token).into_bytes(), proof(token), hex(&proof(token)).into(), hash(token)[3..].into()]
            {
                assert!(!all.concat().windows(hidden.len()).any(|part| part == hidden), "{token}");
            }
        }
    }
}

#[test]
fn an_agent_that_enforces_rules_asks_no_store_that_does_not() {
    let (mut trial, rules) = (config(&[("ci", CI)]), config(&[("ci", CI)]));
    trial["access"]["enforce"] = false.into();
    let store = Node::start("alpha", &json!({}), STORE);
    let beta = join("beta", &trial, &store);
    assert_eq!(beta.call(NO_TOKEN, "PUT", "/v1/kv/app/a", "").status, 200);
    let path = format!("/v1/kv/app/a?index={}", beta.get("ci", "/v1/kv/app/a").headers["x-consul-index"]);
    let mut waiting = open(beta.http, "ci", "GET", &path, &[], "");
    assert_eq!(beta.get("ci", "/v1/kv/app/a").status, 200);
    assert_eq!(beta.reload(&rules).status, 200);
    for config in [&trial, &rules] {
        let answer = beta.get(OPERATOR, "/v1/kv/app/a");
        assert!(answer.status == 500 && answer.text().contains("the store host \"alpha\" does not"));
        assert_eq!(store.reload(config).status, 200);
    }
    until("the announcement", || beta.get("ci", "/v1/kv/app/a").status == 200);
    assert_refused(&beta.get(NO_TOKEN, "/v1/kv/app/a"), "key:read");
    // It began before the store had rules.
    store.put("/v1/kv/app/a", "2");
    assert_eq!(read_answer(&mut waiting).status, 200);
}

/// A member sends the message of versions before access control, and the hash from the configuration as a proof.
#[tokio::test]
async fn a_member_without_a_proof_opens_nothing() {
    let store = Node::start("alpha", &config::<&str>(&[]), STORE);
    store.put("/v1/kv/a", "the value");
    let member = crate::support::agent(&crate::support::Spec::new("old", &["-http-addr=127.0.0.1:0"])).await;
    let seed = store.process.shown::<SocketAddr>("Bind addr").to_string();
    member.control().join(vec![seed], false).await.unwrap();
    let hash = ring::digest::digest(&ring::digest::SHA256, &proof(OPERATOR)).as_ref().to_vec();
    for (shown, expected) in
        [(None, "Permission denied"), (Some(hash), "ACL not found"), (Some(proof(OPERATOR)), "the value")]
    {
        let mut body = Vec::new();
        let mut w = Writer::new(&mut body, Dialect::Gossip);
        w.map(5 + usize::from(shown.is_some())).str("Body").bytes(b"").str("Method").str("GET");
        w.str("Path").str("/v1/kv/a").str("Query").str("raw").str("Text").bool(false);
        if let Some(shown) = shown {
            w.str("Proof").bytes(&shown);
        }
        let answer =
            member.control().node().ask_member("alpha", body, TIMEOUT).await.unwrap().whole().await.unwrap();
        assert!(String::from_utf8_lossy(&answer).contains(expected), "{answer:?}");
    }
}
