//! Agents whose ACLs differ.

use std::net::SocketAddr;

use serde_json::{Value, json};
use tidings_test_support::wait::until;

use super::cluster::{STORE, join};
use super::{NO_TOKEN, Node};
use crate::support::access::{OPERATOR, config, hash, secret};
use crate::support::{Spec, agent};

const APP: &str = r#"key_prefix "app/" { policy = "write" }"#;
const READ_APP: &str = r#"key_prefix "app/" { policy = "read" }"#;

/// Runs `tidings token WORDS...` with the token `ci`.
fn token(node: &Node, words: &[&str]) -> (i32, String, String) {
    node.command(&[&["token"], words].concat(), &[("TIDINGS_HTTP_TOKEN", &secret("ci"))])
}

#[track_caller]
fn assert_warns(node: &Node, words: &[&str], status: i32, expected: &str) {
    let (found, _, errors) = token(node, words);
    let expected = format!("the store host \"alpha\" gives a different answer than this agent: {expected}");
    assert!(found == status && errors.contains(&expected), "{found} {errors}");
}

#[test]
fn token_commands_warn_when_the_store_host_decides_differently() {
    let (full, may) = (config(&[("ci", APP)]), ["may", "key:write", "app/db"]);
    let store = Node::start("alpha", &full, STORE);
    let (beta, forgotten) = (join("beta", &full, &store), join("gamma", &json!({}), &store));
    for node in [&store, &beta] {
        until("no warning", || [&["self"][..], &may].iter().all(|words| token(node, words).2.is_empty()));
    }
    until("the announcement", || forgotten.get("ci", "/v1/acl/token/self?store-host").status == 200);
    assert_warns(&forgotten, &["self"], 1, "it accepts this token as \"ci\"");
    assert_warns(&forgotten, &may, 1, "it allows this");

    assert_eq!(beta.reload(&config::<&str>(&[])).status, 200);
    assert_eq!(beta.call("ci", "PUT", "/v1/kv/app/db", "1").status, 200);
    assert_warns(
        &beta,
        &["self"],
        1,
        &format!("it accepts this token as \"ci\" (expires: never; rules: {APP})"),
    );
    assert_warns(&beta, &may, 1, "it allows this");

    assert_eq!((beta.reload(&full).status, store.reload(&config(&[("ci", READ_APP)])).status), (200, 200));
    assert_warns(&beta, &["self"], 0, "it accepts this token");
    assert_warns(&beta, &may, 0, "it denies this");
    assert_eq!(token(&beta, &["may", "key:read", "app/db"]).2, "");

    assert_eq!(store.reload(&config::<&str>(&[])).status, 200);
    assert_warns(&beta, &["self"], 0, "it does not accept this token");
    assert_eq!(token(&beta, &["may", "service:read", "web"]).2, "", "the store host does not decide this");

    drop(store);
    until("the failure", || beta.get("ci", "/v1/acl/token/self?store-host").text() == "it is down");
    let (status, _, errors) = token(&beta, &may);
    assert!(
        status == 0 && errors.contains("cannot verify this result with the store host \"alpha\""),
        "{errors}"
    );
}

#[test]
fn a_403_names_the_agent_that_refused() {
    let store = Node::start("alpha", &config(&[("reader", READ_APP)]), STORE);
    let beta = join("beta", &config(&[("ci", APP), ("reader", APP)]), &store);
    for (token, method, path, agent, body) in [
        // Consul's clients compare this body as a whole.
        ("ci", "PUT", "/v1/kv/app/db", "alpha", "ACL not found"),
        ("unknown", "GET", "/v1/agent/self", "beta", "ACL not found"),
        (NO_TOKEN, "GET", "/v1/acl/token/self", "beta", "ACL not found"),
        (
            "reader",
            "PUT",
            "/v1/kv/app/db",
            "alpha",
            r#"Permission denied: token "reader" lacks key:write on "app/db" at agent "alpha""#,
        ),
        (
            "ci",
            "PUT",
            "/v1/snapshot",
            "beta",
            r#"Permission denied: token "ci" lacks acl:write at agent "beta""#,
        ),
    ] {
        let answer = beta.call(token, method, path, "");
        assert_eq!(
            (answer.status, &*answer.text(), &*answer.headers["x-tidings-refused-by"]),
            (403, body, agent)
        );
    }
    for (token, end) in [
        ("ci", "ACL not found (403 Forbidden); refused by agent \"alpha\"\n"),
        ("reader", "at agent \"alpha\" (403 Forbidden)\n"),
    ] {
        let errors = beta.command(&["kv", "put", "app/db", "1"], &[("TIDINGS_HTTP_TOKEN", &secret(token))]).2;
        assert!(errors.ends_with(end), "{errors}");
    }
    let simple = Node::start("gamma", &json!({"http_token": "one"}), &[]);
    assert_eq!(simple.get("other", "/v1/agent/self").headers["x-tidings-refused-by"], "gamma");
}

#[tokio::test]
async fn the_announced_hash_changes_only_with_the_effective_rules() {
    let event = r#"event "deploy" { policy = "write" }"#;
    let mut base = config(&[("ci", &*format!("{APP} {event}"))]);
    base["access"]["token"]["ci"]["hash"] = json!([hash("ci"), hash("next")]);
    base["http_token"] = "guessable".into();
    let node = Node::start("alpha", &base, &["-data-dir=data"]);
    let member = agent(&Spec::new("member", &["-http-addr=127.0.0.1:0"])).await;
    member
        .control()
        .join(vec![node.process.shown::<SocketAddr>("Bind addr").to_string()], false)
        .await
        .unwrap();
    // The hash once it differs from `previous`.
    let next = async |previous: Option<&String>| {
        let wait = async {
            loop {
                match member.control().node().property("alpha", "tidings-access") {
                    Some(hash) if Some(&hash) != previous => return hash,
                    _ => tokio::time::sleep(std::time::Duration::from_millis(20)).await,
                }
            }
        };
        tokio::time::timeout(super::TIMEOUT, wait).await.expect("the hash changes")
    };
    let original = next(None).await;

    let same = json!({"http_token": "another", "rpc_auth": "a key", "access": [
        {"token": {"ci": {"policies": ["second", "first"], "hash": [hash("next"), hash("ci")]}}},
        {"policy": {"second": {"event": {"deploy": {"policy": "write"}}}, "unused": {"operator": "read"}}},
        {"policy": {"first": {"rules": format!("# A comment.\n{READ_APP}\n\n  {APP}")}}},
        {"token": {OPERATOR: base["access"]["token"][OPERATOR]}},
    ]});
    let edits: [fn(&mut Value); 6] = [
        |config| config["access"]["token"]["ci"]["hash"] = hash("next").into(),
        |config| {
            config["access"]["token"]["ci"]["expires"] =
                (chrono::Utc::now() + chrono::Days::new(1)).to_rfc3339().into()
        },
        |config| config["access"]["token"]["ci"]["nodes"] = json!(["web-1"]),
        |config| config["access"]["token"]["anonymous"] = json!({"policies": ["ci"]}),
        |config| config["access"]["enforce"] = false.into(),
        |config| config["http_token"] = "".into(),
    ];
    for edit in edits {
        let mut edited = base.clone();
        edit(&mut edited);
        assert_eq!(node.reload(&edited).status, 200);
        let changed = next(Some(&original)).await;
        assert_eq!(node.reload(&same).status, 200);
        assert_eq!(next(Some(&changed)).await, original);
    }

    // After a rollback, 0.2.0 would go on announcing a hash that it finds in its log.
    node.register("web", "web");
    let log = std::fs::read(node.dir.path().join("data/registrations.log")).unwrap();
    assert!(!String::from_utf8_lossy(&log).contains("tidings-access"));
}
