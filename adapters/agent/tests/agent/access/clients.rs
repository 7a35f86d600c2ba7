//! What current Consul clients expect of ACLs, and the mistakes that operators make with rules and secrets.

use std::io::Write as _;
use std::net::SocketAddr;
use std::process::{Command, Stdio};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use tidings_test_support::wait::until;

use super::{LOOKUP, NO_TOKEN, Node, assert_refused, open, read_answer};
use crate::support::access::{OPERATOR, config, hash, secret};
use crate::support::start_alpha;
use crate::support::web::Response;

const DEV: &[&str] = &["-dev", "-dns-addr=127.0.0.1:0"];
const PUBLIC: &str = r#"key_prefix "public/" { policy = "read" }"#;

#[test]
fn the_secret_anonymous_means_no_token() {
    let node = Node::start("alpha", &config(&[("anonymous", PUBLIC)]), DEV);
    node.put("/v1/kv/public/a", "1");
    assert_eq!(node.get(NO_TOKEN, "/v1/kv/public/a?raw&token=anonymous").text(), "1");
    for header in [("X-Consul-Token", "anonymous"), ("Authorization", "Bearer anonymous")] {
        let response = read_answer(&mut open(node.http, NO_TOKEN, "GET", "/v1/kv/public/a", &[header], ""));
        assert_eq!(response.status, 200, "{header:?}");
    }
    // The parameter takes precedence over the header.
    assert_refused(&node.get(OPERATOR, "/v1/kv/secret?token=anonymous"), "no token provided");
}

#[test]
fn hidden_keys_look_like_missing_ones() {
    let node = Node::start("alpha", &config(&[("reader", PUBLIC)]), DEV);
    node.put("/v1/kv/secret/a", "1");
    for token in ["reader", NO_TOKEN] {
        let response = node.get(token, "/v1/kv/secret/?keys");
        assert_eq!((response.status, &*response.text()), (404, ""));
        assert_eq!(response.headers["x-tidings-hidden"], "key=all");
        assert_eq!(node.get(token, "/v1/kv/?keys").json(), json!([]));
    }
    let steps =
        ["secret/a", "secret/b", "public/c"].map(|key| json!({"KV": {"Verb": "get-or-empty", "Key": key}}));
    let results = &node.call("reader", "PUT", "/v1/txn", &json!(steps).to_string()).json()["Results"];
    assert_eq!((results.as_array().unwrap().len(), &results[0]["KV"]["Key"]), (1, &json!("public/c")));
}

#[test]
fn every_acl_body_field_takes_effect_or_is_rejected() {
    let node = Node::start("alpha", &config(&[("reader", PUBLIC)]), DEV);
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
        let response = node.call("reader", "POST", "/v1/internal/acl/authorize", &body.to_string());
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
        assert_eq!(node.call(OPERATOR, method, &format!("/v1/acl/{path}"), "{}").status, status, "{path}");
    }
}

#[test]
fn a_login_is_rejected_with_the_alternatives() {
    let node = Node::start("alpha", &json!({}), &[]);
    let check = |token, status, start: &str| {
        let body = r#"{"AuthMethod": "nomad-workloads", "BearerToken": "a.b.c"}"#;
        let response = node.call(token, "POST", "/v1/acl/login", body);
        let text = response.text();
        assert!(response.status == status && text.starts_with(start), "{} {text}", response.status);
        for words in ["auth methods or workload identities", "static token", "CONSUL_HTTP_TOKEN"] {
            assert!(text.contains(words), "{text}");
        }
    };
    check(NO_TOKEN, 401, "ACL support disabled");
    assert_eq!(node.reload(&config::<&str>(&[])).status, 200);
    check(NO_TOKEN, 403, "Permission denied");
    check(OPERATOR, 501, "Tidings");
}

#[test]
fn a_deny_rule_with_a_wildcard_is_reported_at_check_and_reload() {
    let warning =
        r#"Warning: policy "ci": the rule key_prefix "secret/*" { policy = "deny" } probably does not"#;
    let node = Node::start("alpha", &config::<&str>(&[]), &[]);
    assert_eq!(node.reload(&config(&[("ci", r#"key_prefix "secret/*" { policy = "deny" }"#)])).status, 200);
    node.process.wait_for(warning, 1);
    let (status, printed) =
        start_alpha(node.dir.path(), &["-check-config", "-config-file=config.json"]).end();
    assert!(status == Some(0) && printed.contains(warning), "{printed}");
}

#[test]
fn token_may_agrees_with_kv_get() {
    let rules = r#"key_prefix "" { policy = "read" } key_prefix "secret/" { policy = "deny" }"#;
    let node = Node::start("alpha", &config(&[("ci", rules)]), DEV);
    let steps = ["secret/a", "/secret/a"].map(|key| json!({"KV": {"Verb": "set", "Key": key}}));
    node.put("/v1/txn", &json!(steps).to_string());
    let succeeds = |words: &[&str]| node.command(words, &[("TIDINGS_HTTP_TOKEN", &secret("ci"))]).0 == 0;
    for (key, expected) in [("secret/a", false), ("/secret/a", false), ("//secret/a", true)] {
        let found = [succeeds(&["kv", "get", key]), succeeds(&["token", "may", "key:read", key])];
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
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidings"));
        command.args(["token", "create", "-stdin", "ci"]);
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(input.replace('@', &secret("ci")).as_bytes()).unwrap();
        let output = child.wait_with_output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(status), "{input}: {text}");
        assert!(text.contains(&expected) && !text.contains(&secret("ci")), "{input}: {text}");
    }
}

fn register_app(node: &Node, token: &str, addr: &str, providers: &[&str]) -> Response {
    let app = json!({"addr": addr, "providers": providers, "consumers": ["web"]}).to_string();
    read_answer(&mut open(node.process.shown("Rest addr"), token, "PUT", "/msd/register", &[], &app))
}

fn is_live(node: &Node, addr: &str) -> bool {
    let path = format!("/msd/refresh/{}", STANDARD.encode(addr));
    read_answer(&mut open(node.process.shown("Rest addr"), OPERATOR, "GET", &path, &[], "")).json()["isLive"]
        == true
}

#[test]
fn an_app_that_only_consumes_cannot_replace_another_clients_app() {
    let rules = config(&[
        ("anonymous", LOOKUP),
        ("reader", LOOKUP),
        ("web", r#"service "web" { policy = "write" }"#),
    ]);
    let alpha = Node::start("alpha", &rules, &["-rest-addr=127.0.0.1:0"]);
    for _ in 0..2 {
        assert_eq!(register_app(&alpha, "reader", "app-1", &[]).status, 201);
        assert_eq!(register_app(&alpha, NO_TOKEN, "app-2", &[]).status, 201);
    }
    assert_refused(&register_app(&alpha, NO_TOKEN, "app-1", &[]), "another client's app");
    assert_refused(&register_app(&alpha, "reader", "app-2", &[]), "another client's app");
    // A reader cannot reserve a provider's address.
    assert_eq!(register_app(&alpha, "web", "app-2", &["web"]).status, 201);
    assert_refused(&register_app(&alpha, NO_TOKEN, "app-2", &[]), "Permission denied");

    let seed = format!("-join={}", alpha.process.shown::<SocketAddr>("Bind addr"));
    let beta = Node::start("beta", &rules, &["-rest-addr=127.0.0.1:0", &seed]);
    until("beta has joined", || beta.get(OPERATOR, "/v1/catalog/services").text().contains("web"));
    // Registering at another agent removes the app here only if that agent announces it.
    assert_eq!(register_app(&beta, NO_TOKEN, "app-1", &[]).status, 201);
    assert_eq!(register_app(&beta, "web", "app-2", &["web"]).status, 201);
    until("app-2 has moved", || !is_live(&alpha, "app-2"));
    assert!(is_live(&alpha, "app-1") && is_live(&beta, "app-1"));
}

#[test]
fn anonymous_apps_do_not_use_up_the_room_of_others() {
    let node = Node::start(
        "alpha",
        &config(&[("anonymous", LOOKUP), ("reader", LOOKUP)]),
        &["-rest-addr=127.0.0.1:0"],
    );
    let rest: SocketAddr = node.process.shown("Rest addr");
    for n in 0..1024 {
        let app = json!({ "addr": format!("app-{n}") }).to_string();
        assert_eq!(read_answer(&mut open(rest, NO_TOKEN, "PUT", "/msd/register", &[], &app)).status, 201);
    }
    let rejected = register_app(&node, NO_TOKEN, "one-more", &[]);
    assert!(rejected.status == 503 && rejected.text().contains("limit of 1024 apps"), "{}", rejected.text());
    assert_eq!(register_app(&node, "reader", "one-more", &[]).status, 201);
}
