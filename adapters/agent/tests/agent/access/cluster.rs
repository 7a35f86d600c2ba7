//! Three agents, of which one has the store.

use std::path::Path;

use serde_json::{Value, json};
use tidings_core::wire::msgpack::{Dialect, Writer};
use tidings_test_support::process::ps_column;

use super::{assert_refused, reload};
use crate::support::access::{OPERATOR, config, hash, hex, proof, secret};
use crate::support::wait::TIMEOUT;
use crate::support::{Agent, Http as _, Response};

const CI: &str = r#"key_prefix "app/" { policy = "write" } session "beta" { policy = "write" }"#;
pub(super) const STORE: &str = "-store -data-dir=data -log-level=debug";

pub(super) fn join(name: &str, config: &Value, store: &Agent) -> Agent {
    let seed = format!("-join={}", store.gossip());
    let node = Agent::named(name).config(config).arg(seed).flags("-data-dir=data -log-level=debug").start();
    node.get("/v1/kv/absent").by(OPERATOR).until(|it| it.status != 501);
    node
}

fn contents(dir: &Path) -> Vec<u8> {
    let files = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    files.flat_map(|file| std::fs::read(file).unwrap_or_default()).collect()
}

#[test]
fn the_store_host_authorizes_and_no_secret_is_left_anywhere() {
    let rules = config(&[("ci", CI), ("reader", r#"key_prefix "other/" { policy = "read" }"#)]);
    let store = Agent::named("alpha").config(&rules).flags(STORE).start();
    let (beta, forgotten) = (join("beta", &rules, &store), join("gamma", &json!({}), &store));
    store.put("/v1/kv/other/b", "2").by(OPERATOR).send().ok();
    let mut texts = String::new();
    for node in [&store, &beta, &forgotten] {
        node.put("/v1/kv/app/db", "1").by("ci").send().ok();
        assert_refused(
            &node.put("/v1/kv/other/b", "1").by("ci").send(),
            "token \"ci\" lacks key:write on \"other/b\"",
        );
        assert_refused(
            &node.get("/v1/kv/app/db").send(),
            "no token provided, and the anonymous token lacks key:read",
        );
        assert_refused(&node.put("/v1/session/create", "").send(), "session:write");
        assert_refused(&node.get("/v1/kv/app/db").by("unknown").send(), "ACL not found");
        let keys = node.get("/v1/kv/?keys").by("ci").send();
        assert_eq!(
            (keys.json(), &*keys.headers["x-consul-results-filtered-by-acls"]),
            (json!(["app/db"]), "true")
        );
        assert!(node.get("/v1/kv/?keys").send().headers["x-tidings-warning"].contains("key:read"));
        let mixed = json!([{"Node": {"Verb": "get", "Node": {"Node": "alpha"}}}, {"KV": {"Verb": "set", "Key": "other/b"}}]);
        assert_eq!(node.put("/v1/txn", &mixed).by("ci").send().json()["Errors"][0]["OpIndex"], 1);
        for (method, path) in [
            ("PUT", "/v1/kv/app/a?cas=1&acquire=x&token=@"),
            ("GET", "/v1/acl/info/@"),
            ("GET", "/v1/acl/token/self?token=@"),
        ] {
            texts += &node.request(method, &path.replace('@', &secret("ci"))).by(OPERATOR).send().text();
        }
        texts += &node.get("/v1/acl/tokens").by(OPERATOR).send().text();
    }
    store.wait_for("[INFO] access: PUT /v1/kv/app/db by ci from 127.0.0.1 at node gamma: 200", 1);
    beta.put("/v1/session/create", "").by("ci").send().ok();
    assert_refused(&forgotten.put("/v1/session/create", "").by("ci").send(), "session:write on \"gamma\"");
    beta.write("ci.token", secret("ci"));
    assert_eq!(beta.command("lock -token-file=ci.token app/lock true").run().parts(), (0, "", ""));

    // Clients with different tokens share no read, and a token that is removed meanwhile gets nothing.
    let path = format!(
        "/v1/kv/?keys&index={}",
        beta.get("/v1/kv/?keys").by(OPERATOR).send().headers["x-consul-index"]
    );
    let mut waiting = [OPERATOR, "reader", "ci"].map(|token| beta.get(&path).by(token).open());
    reload(&store, &config(&[("reader", r#"key_prefix "other/" { policy = "read" }"#)])).ok();
    store.put("/v1/kv/other/c", "3").by(OPERATOR).send().ok();
    let [operator, reader, ci] = waiting.each_mut().map(Response::read);
    assert!(operator.text().contains("app/db"));
    assert_eq!(reader.json(), json!(["other/b", "other/c"]));
    assert_refused(&ci, "ACL not found");

    for node in [&store, &beta, &forgotten] {
        let arguments = ps_column(node.process().id(), "args").into_bytes();
        let all = [texts.clone().into(), node.printed().into(), contents(&node.path("data")), arguments];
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
    let store = Agent::named("alpha").config(&json!({})).flags(STORE).start();
    let beta = join("beta", &trial, &store);
    beta.put("/v1/kv/app/a", "").send().ok();
    let path =
        format!("/v1/kv/app/a?index={}", beta.get("/v1/kv/app/a").by("ci").send().headers["x-consul-index"]);
    let mut waiting = beta.get(&path).by("ci").open();
    beta.get("/v1/kv/app/a").by("ci").send().ok();
    reload(&beta, &rules).ok();
    for config in [&trial, &rules] {
        let answer = beta.get("/v1/kv/app/a").by(OPERATOR).send();
        assert!(answer.status == 500 && answer.text().contains("the store host \"alpha\" does not"));
        reload(&store, config).ok();
    }
    beta.get("/v1/kv/app/a").by("ci").until(|it| it.status == 200);
    assert_refused(&beta.get("/v1/kv/app/a").send(), "key:read");
    // It began before the store had rules.
    store.put("/v1/kv/app/a", "2").by(OPERATOR).send().ok();
    assert_eq!(Response::read(&mut waiting).status, 200);
}

/// A member sends the message of versions before access control, and the hash from the configuration as a proof.
#[tokio::test]
async fn a_member_without_a_proof_opens_nothing() {
    let store = Agent::named("alpha").config(&config::<&str>(&[])).flags(STORE).start();
    store.put("/v1/kv/a", "the value").by(OPERATOR).send().ok();
    let member = Agent::named("old").start_in_process().await;
    member.join(store.gossip()).await;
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
