//! RPC, DNS, the apps' interface, web pages and the commands; reloads, trials and expiry.

use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use tidings_client::protocol::{Event, Query, StreamRecord};
use tidings_test_support::wait::until;

use super::{LOOKUP, NO_TOKEN, Node, assert_refused, open, read_answer, read_until};
use crate::dns::client::Question;
use crate::support::access::{OPERATOR, config, hash, secret};
use crate::support::start_alpha;

const DEV: &[&str] = &["-dev", "-dns-addr=127.0.0.1:0"];
const WEB: &str = r#"service "web" { policy = "write" } node "alpha" { policy = "read" }"#;

#[tokio::test]
async fn dns_has_the_rights_of_its_token() {
    let node = Node::start("alpha", &config::<&str>(&[]), DEV);
    let dns: SocketAddr = node.process.shown("DNS addr");
    node.register("web", "web");
    node.put("/v1/agent/service/register", r#"{"Name": "db", "Address": "192.0.2.7"}"#);
    node.put(
        "/v1/catalog/register",
        r#"{"Node": "b.rack", "Address": "192.0.2.8", "Service": {"Service": "web"}}"#,
    );
    node.put(
        "/v1/agent/service/register",
        r#"{"Name": "web", "ID": "alias", "Address": "db.service.consul"}"#,
    );
    let questions = [
        "web.service.consul",
        "DB.service.consul",
        "b.rack.node.consul",
        "rack.node.consul",
        "-x 192.0.2.7",
        "-x 192.0.2.8",
    ];
    for (tokens, expected) in [
        (&[][..], "REFUSED 0, REFUSED 0, REFUSED 0, REFUSED 0, NXDOMAIN 0, NXDOMAIN 0"),
        (&[("anonymous", LOOKUP)], "NOERROR 3, NOERROR 1, NOERROR 1, NOERROR 0, NOERROR 1, NOERROR 1"),
        (
            &[("anonymous", LOOKUP), ("dns", WEB)],
            "NOERROR 1, NXDOMAIN 0, NXDOMAIN 0, NXDOMAIN 0, NXDOMAIN 0, NXDOMAIN 0",
        ),
    ] {
        assert_eq!(node.reload(&config(tokens)).status, 200);
        let mut found = Vec::new();
        for question in questions {
            let answer = Question::of(&question.split(' ').collect::<Vec<_>>()).send(dns).await;
            found.push(format!("{} {}", answer.rcode(), answer.answers().len()));
        }
        assert_eq!(found.join(", "), expected);
    }
}

#[tokio::test]
async fn apps_register_and_fetch_what_they_may() {
    let node = Node::start("alpha", &config(&[("web", WEB)]), &["-rest-addr=127.0.0.1:0"]);
    let rest: SocketAddr = node.process.shown("Rest addr");
    let register = |token, addr, provider| {
        let app = json!({"addr": addr, "providers": [provider], "consumers": ["web", "db"]}).to_string();
        read_answer(&mut open(rest, token, "PUT", "/msd/register", &[], &app))
    };
    let get = |token, what, addr| {
        read_answer(&mut open(rest, token, "GET", &format!("/msd/{what}/{}", STANDARD.encode(addr)), &[], ""))
    };
    let (web, db) = ("http://192.0.2.1:80", "http://192.0.2.2:80");
    assert_eq!((register(OPERATOR, db, "db").status, register("web", web, "web").status), (201, 201));
    assert_refused(&register(NO_TOKEN, web, "web"), "lacks service:write on \"web\"");
    assert_refused(&register("web", web, "db"), "lacks service:write on \"db\"");
    assert_refused(&register("web", db, "web"), "Permission denied");
    assert_refused(&get("web", "refresh", db), "Permission denied");
    assert_refused(&get("unknown", "fetch", web), "ACL not found");
    let count = |token| get(token, "fetch", web).json()["routers"].as_array().map_or(0, Vec::len);
    assert_eq!([count(OPERATOR), count("web"), count(NO_TOKEN)], [2, 1, 0]);
    assert_eq!(get("web", "refresh", web).json()["routerCS"], get("web", "fetch", web).json()["checksum"]);
    let client = node.connect("web").await.unwrap();
    let shown = format!("{:?} {:?}", client.routers().await.unwrap(), client.micro_apps().await.unwrap());
    assert!(shown.contains("\"web\"") && !shown.contains("\"db\"") && !shown.contains(db), "{shown}");
}

#[tokio::test]
async fn streams_show_what_the_rules_in_force_allow() {
    let rules = r#"event "deploy" { policy = "read" } event "load" { policy = "write" } agent "alpha" { policy = "read" }"#;
    let node = Node::start("alpha", &config(&[("ci", rules)]), &[]);
    let (operator, ci) = (node.connect(OPERATOR).await.unwrap(), node.connect("ci").await.unwrap());
    let mut records = ci.stream("user,query").await.unwrap();
    let mut lines = ["control/stream", "control/monitor", "agent/monitor"]
        .map(|path| open(node.http, "ci", "GET", &format!("/v1/{path}"), &[], ""));
    assert!(lines.iter_mut().all(|stream| read_answer(stream).status == 200));
    for (name, may_respond) in [("deploy", false), ("load", true)] {
        for name in ["restart", name] {
            operator
                .query(Query { name: name.into(), timeout: 60_000_000_000, ..Query::default() })
                .await
                .unwrap();
        }
        let Ok(Some(StreamRecord::Query { id, name: received, .. })) = records.next().await else { panic!() };
        assert_eq!((&*received, ci.respond(id, "1".into()).await.is_ok()), (name, may_respond));
    }
    assert!(!read_until(&mut lines[0], "\"load\"").contains("restart"));

    assert_eq!(node.reload(&config::<&str>(&[])).status, 200);
    operator
        .user_event(Event { name: "deploy".into(), payload: "later".into(), coalesce: false })
        .await
        .unwrap();
    assert!(!matches!(records.next().await, Ok(Some(_))));
    for stream in &mut lines {
        // To its end.
        let rest = read_until(stream, "\r\n0\r\n\r\n");
        assert!(!rest.contains("later") && !rest.contains("event deploy"), "{rest}");
    }
}

#[tokio::test]
async fn rpc_takes_its_key_a_token_or_the_permissions_of_its_file() {
    let mut with_key = config(&[("lookup", LOOKUP), ("anonymous", LOOKUP)]);
    let node = Node::start("alpha", &with_key, &[]);
    node.process.wait_for("`systemctl reload` fail without a token", 1);
    assert!(
        node.command(&["reload", "-config-file=config.json"], &[])
            .2
            .contains("lacks agent:write on \"alpha\"")
    );
    with_key["rpc_auth"] = secret("key").into();
    assert_eq!(node.reload(&with_key).status, 200);
    assert_eq!(node.command(&["reload", "-config-file=config.json"], &[]).0, 0);
    assert_eq!(
        node.connect(NO_TOKEN).await.unwrap().members().await.unwrap_err().to_string(),
        "Authentication required"
    );
    let lookup = node.connect("lookup").await.unwrap();
    assert!(lookup.members().await.is_ok() && lookup.stats().await.is_err());
    assert_refused(&node.get("key", "/v1/agent/self"), "ACL not found");

    let dir = tempfile::tempdir().unwrap();
    let flag = format!("-rpc-addr=unix://{}/rpc.sock", dir.path().display());
    let node = Node::start("beta", &config::<&str>(&[]), &[&flag]);
    assert_eq!((node.command(&["reload", &flag], &[]).0, node.command(&["leave", &flag], &[]).0), (0, 0));
    assert!(!node.process.printed().contains("Warning"));
}

#[test]
fn a_page_of_another_site_changes_nothing() {
    let mut open_to_all = config(&[("anonymous", r#"key_prefix "" { policy = "write" }"#)]);
    open_to_all["http_hosts"] = json!(["ui.example"]);
    for config in [json!({"http_hosts": ["ui.example"]}), open_to_all] {
        let node = Node::start("alpha", &config, DEV);
        let status = |token, method, host: &str| {
            let headers = [("Host", host), ("Origin", &format!("http://{host}"))];
            read_answer(&mut open(node.http, token, method, "/v1/kv/a", &headers, "")).status
        };
        for host in ["localhost:8500", "127.0.0.1", "[::1]:8500", "Alpha:8500", "ui.example"] {
            assert_eq!(status(NO_TOKEN, "PUT", host), 200, "{host}");
        }
        for host in ["other.example:8500", "localhost.other.example", "127.0.0.1.other.example", ""] {
            assert_eq!(
                (status(NO_TOKEN, "PUT", host), status(NO_TOKEN, "DELETE", host)),
                (403, 403),
                "{host}"
            );
        }
        let expected = if config["access"].is_null() { 403 } else { 200 };
        assert_eq!(status(OPERATOR, "PUT", "other.example"), expected);
    }
}

#[test]
fn a_trial_refuses_only_what_the_old_settings_refuse() {
    let mut trial = config(&[("web", WEB)]);
    (trial["access"]["enforce"], trial["http_token"]) = (false.into(), secret("old").into());
    let node = Node::start("alpha", &trial, DEV);
    node.register("db", "db");
    assert_eq!(
        [NO_TOKEN, "unknown", "old", "web"].map(|it| node.call(it, "PUT", "/v1/kv/a", "").status),
        [403, 403, 200, 200]
    );
    node.process.wait_for(
        "[WARN] access: PUT /v1/kv/a by web from 127.0.0.1: would be refused, lacks key:write on \"a\"",
        1,
    );
    node.process.wait_for("[INFO] access: PUT /v1/kv/a by http_token from 127.0.0.1: 200", 1);
    for times in 1..=2 {
        let answer = node.get("web", "/v1/catalog/services");
        assert!(answer.text().contains("db") && !answer.headers.keys().any(|name| name.contains("filtered")));
        node.process.wait_for("GET /v1/catalog/services by web from 127.0.0.1: would be filtered", times);
    }
    assert!(node.get("old", "/metrics").text().contains("\ntidings_access_would_refuse 3\n"));

    trial["access"]["enforce"] = true.into();
    assert_eq!(node.reload(&trial).status, 200);
    assert_eq!(node.get("web", "/v1/catalog/services").json(), json!({}));
    assert_eq!(["old", "web"].map(|it| node.call(it, "PUT", "/v1/kv/a", "").status), [200, 403]);
    assert_eq!(node.reload(&config(&[("web", WEB)])).status, 200);
    assert_refused(&node.get("old", "/v1/kv/a"), "ACL not found");
    let metrics = node.get(OPERATOR, "/metrics").text();
    assert!(
        metrics.contains("\ntidings_access_refused 1\n") && metrics.contains("\ntidings_access_unknown 1\n")
    );
}

#[test]
fn a_fault_leaves_the_rules_in_force_and_a_token_expires() {
    let mut good = config(&[("web", WEB), ("old", WEB)]);
    good["access"]["token"]["web"]["hash"] = json!([hash("web"), hash("web-next")]);
    good["access"]["token"]["old"]["expires"] = "2020-01-01T00:00:00Z".into();
    let node = Node::start("alpha", &good, &[]);
    node.process.wait_for("Warning: token \"old\" has expired ('config.json', line 1)", 1);
    assert_refused(&node.get("old", "/v1/agent/members"), "ACL not found");
    node.process.wait_for("by expired token old from 127.0.0.1: refused", 1);
    for (pointer, value, expected) in [
        (
            "/access/policy/web/rules",
            json!("servise \"web\" { policy = \"write\" }"),
            "unknown rule type \"servise\"",
        ),
        ("/access/token/web/hash", json!(hash("old")), "the same secret"),
        ("/access/token/web/hash", json!(secret("web")), "Do not put the secret itself in a file"),
        ("/access/token/web/policies", json!(["wbe"]), "policy \"wbe\" is not defined"),
        ("/access/token/old/expires", json!("2021-01-01T00:00:00Z"), "has expired; remove it"),
        ("/access", json!(null), "only a restart"),
    ] {
        let mut bad = good.clone();
        *bad.pointer_mut(pointer).unwrap() = value;
        let answer = node.reload(&bad);
        assert!(answer.status == 500 && answer.text().contains(expected), "{}", answer.text());
        let members = |token| node.get(token, "/v1/agent/members").json().as_array().unwrap().len();
        assert_eq!([members("web"), members("web-next"), members(NO_TOKEN)], [1, 1, 0]);
    }
    assert_eq!(node.reload(&good).status, 200);
    assert!(!node.process.printed().contains(&secret("web")));
    until("the limit on unknown secrets", || node.get("unknown", "/v1/agent/self").status == 429);
    assert_eq!(node.get(OPERATOR, "/v1/agent/self").status, 200);
}

#[test]
fn rules_need_a_gossip_key_beyond_the_loopback() {
    let dir = tempfile::tempdir().unwrap();
    let key = json!({"access": {}, "encrypt_key": "QkJCQkJCQkJCQkJCQkJCQg=="});
    let mut unverified = key.clone();
    unverified["encrypt_verify_incoming"] = false.into();
    std::fs::write(dir.path().join("keyring"), json!([key["encrypt_key"]]).to_string()).unwrap();
    let keyring = json!({"access": {}, "keyring_file": "keyring"});
    for (config, is_refused) in
        [(json!({"access": {}}), true), (unverified, true), (key, false), (keyring, false)]
    {
        std::fs::write(dir.path().join("a.json"), config.to_string()).unwrap();
        // It only checks, and opens no port.
        let flags = ["-check-config", "-config-file=a.json", "-bind=0.0.0.0:0", "-http-addr=0.0.0.0:0"];
        let (_, printed) = start_alpha(dir.path(), &flags).end();
        assert_eq!(printed.contains("'access' needs encrypted gossip"), is_refused, "{printed}");
        assert!(!printed.contains("set -http-token"), "{printed}");
    }
}

#[test]
fn commands_make_tokens_and_take_them_from_files() {
    let node = Node::start("alpha", &config(&[("ci", r#"key_prefix "app/" { policy = "write" }"#)]), DEV);
    let create =
        ["token", "create", "new", "-policy=ci", "-service=web", "-ttl=90d", "-secret-file=new.token"];
    let (status, entry, errors) = node.command(&create, &[]);
    let file = node.dir.path().join("new.token");
    assert_eq!((status, &*errors, file.metadata().unwrap().permissions().mode() & 0o777), (0, "", 0o600));
    assert!(!entry.contains(std::fs::read_to_string(&file).unwrap().trim()));
    assert!(node.command(&create, &[]).2.contains("new.token"), "a secret is not overwritten");
    for wrong in
        [&["a b"][..], &["anonymous"], &["a", "-ttl=59s"], &["a", "-ttl=4000d"], &["a", "-stdin"], &[]]
    {
        let (status, entry, _) = node.command(&[&["token", "create"], wrong].concat(), &[]);
        assert_eq!((status, &*entry), (1, ""), "{wrong:?}");
    }

    std::fs::write(node.dir.path().join("ci.token"), secret("ci") + "\n").unwrap();
    let ci = [("CONSUL_HTTP_TOKEN_FILE", "ci.token")];
    assert_eq!(node.command(&["kv", "put", "app/a", "1"], &ci).0, 0);
    assert_eq!(node.command(&["kv", "get", "-token-file=ci.token", "app/a"], &[]).1, "1\n");
    assert!(node.command(&["kv", "get", "-token-file=absent", "app/a"], &ci).2.contains("open absent"));
    assert!(
        node.command(&["kv", "export"], &ci)
            .2
            .contains("ACLs can hide keys that this token is not allowed to read")
    );
    assert_eq!(node.command(&["kv", "export", "app/"], &ci).2, "");
    let may = |right, name| node.command(&["token", "may", right, name], &ci);
    assert_eq!(
        may("key:write", "app/a"),
        (0, "yes: key_prefix \"app/\" { policy = \"write\" }\n".into(), "".into())
    );
    assert_eq!(may("key:read", "b"), (2, "no: no rule applies\n".into(), "".into()));
    assert!(node.command(&["services"], &ci).2.starts_with("Warning: token \"ci\" cannot see any service"));
    assert!(node.command(&["members"], &ci).1.contains("token \"ci\" lacks node:read on any node"));
    assert!(node.command(&["token", "list"], &ci).2.contains("lacks acl:read"));

    // The same variable does not keep a command from an agent without rules.
    let plain = Node::start("beta", &json!({}), &[]);
    let path = node.dir.path().join("ci.token");
    assert_eq!(plain.command(&["members"], &[("CONSUL_HTTP_TOKEN_FILE", path.to_str().unwrap())]).0, 0);
}

#[test]
fn web_pages_cannot_read_the_gossip_keys() {
    let node = Node::start(
        "a",
        &json!({"encrypt_key": "AAAAAAAAAAAAAAAAAAAAAA==", "http_hosts": ["ours.example"]}),
        &[],
    );
    for (header, status) in [
        (("Host", "rebound.example:8500"), 403),
        (("Origin", "http://other.example"), 403),
        (("Host", "ours.example:8500"), 200),
        (("Host", "localhost"), 200),
        // Go's client sends this over a Unix socket.
        (("Host", ""), 200),
    ] {
        let response =
            read_answer(&mut open(node.http, NO_TOKEN, "GET", "/v1/operator/keyring", &[header], ""));
        assert_eq!(response.status, status, "{header:?}");
    }
}

#[test]
fn audit_mode_does_not_call_a_token_unknown_without_a_store() {
    let settings = json!({"access": {"api": true, "enforce": false}, "http_token": secret("old")});
    let node = Node::start("alpha", &settings, &[]);
    assert_eq!(
        [NO_TOKEN, "unchecked", "old"].map(|it| node.get(it, "/v1/catalog/services").status),
        [403, 500, 200]
    );
}
