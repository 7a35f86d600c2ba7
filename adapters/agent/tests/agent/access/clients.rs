//! What current Consul clients expect of ACLs, and the mistakes that operators make with rules and secrets.

use std::net::SocketAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use super::{DEV, LOOKUP, NO_TOKEN, assert_refused, reload};
use crate::support::access::{OPERATOR, config, hash, secret};
use crate::support::wait::until;
use crate::support::{Agent, Http as _, Response, tidings};

const PUBLIC: &str = r#"key_prefix "public/" { policy = "read" }"#;

#[test]
fn the_secret_anonymous_means_no_token() {
    let node = Agent::named("alpha").config(&config(&[("anonymous", PUBLIC)])).flags(DEV).start();
    node.put("/v1/kv/public/a", "1").by(OPERATOR).send().ok();
    assert_eq!(node.get("/v1/kv/public/a?raw&token=anonymous").send().text(), "1");
    for header in [("X-Consul-Token", "anonymous"), ("Authorization", "Bearer anonymous")] {
        let response = node.get("/v1/kv/public/a").headers(&[header]).send();
        assert_eq!(response.status, 200, "{header:?}");
    }
    // The parameter takes precedence over the header.
    assert_refused(&node.get("/v1/kv/secret?token=anonymous").by(OPERATOR).send(), "no token provided");
}

#[test]
fn hidden_keys_look_like_missing_ones() {
    let node = Agent::named("alpha").config(&config(&[("reader", PUBLIC)])).flags(DEV).start();
    node.put("/v1/kv/secret/a", "1").by(OPERATOR).send().ok();
    for token in ["reader", NO_TOKEN] {
        let response = node.get("/v1/kv/secret/?keys").by(token).send();
        assert_eq!((response.status, &*response.text()), (404, ""));
        assert_eq!(response.headers["x-tidings-hidden"], "key=all");
        assert_eq!(node.get("/v1/kv/?keys").by(token).send().json(), json!([]));
    }
    let steps =
        ["secret/a", "secret/b", "public/c"].map(|key| json!({"KV": {"Verb": "get-or-empty", "Key": key}}));
    let results = &node.put("/v1/txn", json!(steps)).by("reader").send().json()["Results"];
    assert_eq!((results.as_array().unwrap().len(), &results[0]["KV"]["Key"]), (1, &json!("public/c")));
}

#[test]
fn every_acl_body_field_takes_effect_or_is_rejected() {
    let node = Agent::named("alpha").config(&config(&[("reader", PUBLIC)])).flags(DEV).start();
    for (field, value, status, expected) in [
        ("Segment", "public/b", 200, r#""Allow":true"#),
        ("Segment", "secret", 200, r#""Allow":false"#),
        ("Access", "write", 200, r#""Allow":false"#),
        ("Resource", "service", 200, r#""Allow":false"#),
        ("Resource", "intention", 400, "intention"),
        ("Namespace", "", 200, r#""Allow":true"#),
        ("Partition", "default", 200, r#""Allow":true"#),
        ("Namespace", "team", 400, "Namespace"),
        ("Partition", "team", 400, "Partition"),
    ] {
        let mut body = json!([{"Resource": "key", "Segment": "public/a", "Access": "read"}]);
        body[0][field] = value.into();
        let response = node.post("/v1/internal/acl/authorize", &body).by("reader").send();
        let text = response.text().replace(' ', "");
        assert!(response.status == status && text.contains(expected), "{body}: {text}");
    }
    // Every other ACL endpoint that takes a body is rejected as a whole.
    for (method, path, status) in [
        ("PUT", "bootstrap", 403),
        ("PUT", "token", 501),
        ("PUT", "token/00000000-0000-0000-0000-000000000002/clone", 501),
        ("PUT", "policy", 501),
        ("PUT", "role", 501),
        ("PUT", "auth-method", 501),
        ("PUT", "binding-rule", 501),
        ("POST", "templated-policy/preview/builtin/service", 501),
        ("POST", "oidc/auth-url", 501),
        ("POST", "oidc/callback", 501),
        ("POST", "logout", 501),
    ] {
        assert_eq!(
            node.request(method, &format!("/v1/acl/{path}")).body("{}").by(OPERATOR).send().status,
            status,
            "{path}"
        );
    }
}

#[test]
fn a_login_is_rejected_with_the_alternatives() {
    let node = Agent::named("alpha").config(&json!({})).start();
    let check = |token, status, start: &str| {
        let body = r#"{"AuthMethod": "nomad-workloads", "BearerToken": "a.b.c"}"#;
        let response = node.post("/v1/acl/login", body).by(token).send();
        let text = response.text();
        assert!(response.status == status && text.starts_with(start), "{} {text}", response.status);
        for words in ["auth methods or workload identities", "static token", "CONSUL_HTTP_TOKEN"] {
            assert!(text.contains(words), "{text}");
        }
    };
    check(NO_TOKEN, 401, "ACL support disabled");
    reload(&node, &config::<&str>(&[])).ok();
    check(NO_TOKEN, 403, "Permission denied");
    check(OPERATOR, 501, "Tidings");
}

#[test]
fn a_deny_rule_with_a_wildcard_is_reported_at_check_and_reload() {
    let warning =
        r#"Warning: policy "ci": the rule key_prefix "secret/*" { policy = "deny" } probably does not"#;
    let node = Agent::named("alpha").config(&config::<&str>(&[])).start();
    reload(&node, &config(&[("ci", r#"key_prefix "secret/*" { policy = "deny" }"#)])).ok();
    node.wait_for(warning, 1);
    let checker = Agent::named("alpha").without("-http-addr").dir(node.dir()).separate_stderr();
    checker.flags("-check-config -config-file=config.json").spawn().end().succeeds().stdout_has(warning);
}

#[test]
fn token_may_agrees_with_kv_get() {
    let rules = r#"key_prefix "" { policy = "read" } key_prefix "secret/" { policy = "deny" }"#;
    let node = Agent::named("alpha").config(&config(&[("ci", rules)])).flags(DEV).start();
    let steps = ["secret/a", "/secret/a"].map(|key| json!({"KV": {"Verb": "set", "Key": key}}));
    node.put("/v1/txn", json!(steps)).by(OPERATOR).send().ok();
    for (key, expected) in [("secret/a", false), ("/secret/a", false), ("//secret/a", true)] {
        let found = ["kv get", "token may key:read"]
            .map(|line| node.command(line).arg(key).by("ci").run().is_success());
        assert_eq!(found, [expected; 2], "{key}");
    }
}

#[test]
fn token_create_rejects_text_around_a_secret() {
    for (input, status, expected) in [
        ("@\n", 0, hash("ci")),
        ("\"@\"\n", 1, "with jq, use -r".to_owned()),
        ("'@'", 1, "enclosed in quotes".to_owned()),
        ("  \"@\",\r\n", 1, "enclosed in quotes".to_owned()),
        ("{\"SecretID\":\"@\"}", 1, "a JSON document".to_owned()),
        ("SecretID:   @", 1, "starts with a label".to_owned()),
        ("'@", 0, "hash".to_owned()),
    ] {
        let command = tidings("token create -stdin ci").stdin(input.replace('@', &secret("ci")));
        let text = command.run().exits_with(status).text();
        assert!(text.contains(&expected) && !text.contains(&secret("ci")), "{input}: {text}");
    }
}

fn register_app(node: &Agent, token: &str, addr: &str, providers: &[&str]) -> Response {
    let rest: SocketAddr = node.process().shown("Rest addr");
    rest.put("/msd/register", json!({"addr": addr, "providers": providers, "consumers": ["web"]}))
        .by(token)
        .send()
}

fn is_live(node: &Agent, addr: &str) -> bool {
    let rest: SocketAddr = node.process().shown("Rest addr");
    rest.get(&format!("/msd/refresh/{}", STANDARD.encode(addr))).by(OPERATOR).send().json()["isLive"] == true
}

#[test]
fn an_app_that_only_consumes_cannot_replace_another_clients_app() {
    let rules = config(&[
        ("anonymous", LOOKUP),
        ("reader", LOOKUP),
        ("web", r#"service "web" { policy = "write" }"#),
    ]);
    let alpha = Agent::named("alpha").config(&rules).flags("-rest-addr=127.0.0.1:0").start();
    for _ in 0..2 {
        assert_eq!(register_app(&alpha, "reader", "app-1", &[]).status, 201);
        assert_eq!(register_app(&alpha, NO_TOKEN, "app-2", &[]).status, 201);
    }
    assert_refused(&register_app(&alpha, NO_TOKEN, "app-1", &[]), "another client's app");
    assert_refused(&register_app(&alpha, "reader", "app-2", &[]), "another client's app");
    // A reader cannot reserve a provider's address.
    assert_eq!(register_app(&alpha, "web", "app-2", &["web"]).status, 201);
    assert_refused(&register_app(&alpha, NO_TOKEN, "app-2", &[]), "Permission denied");

    let seed = format!("-join={}", alpha.gossip());
    let beta = Agent::named("beta").config(&rules).flags("-rest-addr=127.0.0.1:0").arg(&seed).start();
    beta.get("/v1/catalog/services").by(OPERATOR).until(|it| it.text().contains("web"));
    // Registering at another agent removes the app here only if that agent announces it.
    assert_eq!(register_app(&beta, NO_TOKEN, "app-1", &[]).status, 201);
    assert_eq!(register_app(&beta, "web", "app-2", &["web"]).status, 201);
    until("app-2 has moved", || !is_live(&alpha, "app-2"));
    assert!(is_live(&alpha, "app-1") && is_live(&beta, "app-1"));
}

#[test]
fn anonymous_apps_do_not_use_up_the_room_of_others() {
    let node = Agent::named("alpha")
        .config(&config(&[("anonymous", LOOKUP), ("reader", LOOKUP)]))
        .flags("-rest-addr=127.0.0.1:0")
        .start();
    let rest: SocketAddr = node.process().shown("Rest addr");
    for n in 0..1024 {
        let app = json!({ "addr": format!("app-{n}") });
        rest.put("/msd/register", &app).send().has_status(201);
    }
    let rejected = register_app(&node, NO_TOKEN, "one-more", &[]);
    assert!(rejected.status == 503 && rejected.text().contains("limit of 1024 apps"), "{}", rejected.text());
    assert_eq!(register_app(&node, "reader", "one-more", &[]).status, 201);
}
