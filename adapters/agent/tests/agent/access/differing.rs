//! Agents whose ACLs differ.

use serde_json::{Value, json};

use super::cluster::{STORE, join};
use super::{NO_TOKEN, register, reload};
use crate::support::access::{OPERATOR, config, hash};
use crate::support::wait::{poll_async, until};
use crate::support::{Agent, Http as _};

const APP: &str = r#"key_prefix "app/" { policy = "write" }"#;
const READ_APP: &str = r#"key_prefix "app/" { policy = "read" }"#;

#[track_caller]
fn assert_warns(node: &Agent, line: &str, status: i32, expected: &str) {
    let expected = format!("the store host \"alpha\" gives a different answer than this agent: {expected}");
    node.command(line).by("ci").run().exits_with(status).stderr_has(&expected);
}

#[test]
fn token_commands_warn_when_the_store_host_decides_differently() {
    let (full, may) = (config(&[("ci", APP)]), "token may key:write app/db");
    let store = Agent::named("alpha").config(&full).flags(STORE).start();
    let (beta, forgotten) = (join("beta", &full, &store), join("gamma", &json!({}), &store));
    for node in [&store, &beta] {
        until("no warning", || {
            ["token self", may].iter().all(|line| node.command(line).by("ci").run().stderr.is_empty())
        });
    }
    forgotten.get("/v1/acl/token/self?store-host").by("ci").until(|it| it.status == 200);
    assert_warns(&forgotten, "token self", 1, "it accepts this token as \"ci\"");
    assert_warns(&forgotten, may, 1, "it allows this");

    reload(&beta, &config::<&str>(&[])).ok();
    beta.put("/v1/kv/app/db", "1").by("ci").send().ok();
    assert_warns(
        &beta,
        "token self",
        1,
        &format!("it accepts this token as \"ci\" (expires: never; rules: {APP})"),
    );
    assert_warns(&beta, may, 1, "it allows this");

    assert_eq!(
        (reload(&beta, &full).status, reload(&store, &config(&[("ci", READ_APP)])).status),
        (200, 200)
    );
    assert_warns(&beta, "token self", 0, "it accepts this token");
    assert_warns(&beta, may, 0, "it denies this");
    beta.command("token may key:read app/db").by("ci").run().without_stderr();

    reload(&store, &config::<&str>(&[])).ok();
    assert_warns(&beta, "token self", 0, "it does not accept this token");
    // The store host does not decide this.
    beta.command("token may service:read web").by("ci").run().without_stderr();

    drop(store);
    beta.get("/v1/acl/token/self?store-host").by("ci").until(|it| it.text() == "it is down");
    beta.command(may)
        .by("ci")
        .succeeds()
        .stderr_has("cannot verify this result with the store host \"alpha\"");
}

#[test]
fn a_403_names_the_agent_that_refused() {
    let store = Agent::named("alpha").config(&config(&[("reader", READ_APP)])).flags(STORE).start();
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
        let answer = beta.request(method, path).by(token).send();
        assert_eq!(
            (answer.status, &*answer.text(), &*answer.headers["x-tidings-refused-by"]),
            (403, body, agent)
        );
    }
    for (token, end) in [
        ("ci", "ACL not found (403 Forbidden); refused by agent \"alpha\"\n"),
        ("reader", "at agent \"alpha\" (403 Forbidden)\n"),
    ] {
        let errors = beta.command("kv put app/db 1").by(token).run().stderr;
        assert!(errors.ends_with(end), "{errors}");
    }
    let simple = Agent::named("gamma").config(&json!({"http_token": "one"})).start();
    assert_eq!(simple.get("/v1/agent/self").by("other").send().headers["x-tidings-refused-by"], "gamma");
}

#[tokio::test]
async fn the_announced_hash_changes_only_with_the_effective_rules() {
    let event = r#"event "deploy" { policy = "write" }"#;
    let mut base = config(&[("ci", &*format!("{APP} {event}"))]);
    base["access"]["token"]["ci"]["hash"] = json!([hash("ci"), hash("next")]);
    base["http_token"] = "guessable".into();
    let node = Agent::named("alpha").config(&base).flags("-data-dir=data").start();
    let member = Agent::named("member").start_in_process().await;
    member.join(node.gossip()).await;
    // The hash once it differs from `previous`.
    let next = async |previous: Option<&String>| {
        poll_async(async || match member.control().node().property("alpha", "tidings-access") {
            Some(hash) if Some(&hash) != previous => Ok(hash),
            hash => Err(format!("the hash is still {hash:?}")),
        })
        .await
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
        reload(&node, &edited).ok();
        let changed = next(Some(&original)).await;
        reload(&node, &same).ok();
        assert_eq!(next(Some(&changed)).await, original);
    }

    // After a rollback, 0.2.0 would go on announcing a hash that it finds in its log.
    register(&node, "web", "web");
    let log = std::fs::read(node.path("data/registrations.log")).unwrap();
    assert!(!String::from_utf8_lossy(&log).contains("tidings-access"));
}
