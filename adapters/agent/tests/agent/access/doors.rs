//! RPC, DNS, the apps' interface, web pages and the commands; reloads, trials and expiry.

use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use tidings_client::protocol::{Event, Query, StreamRecord};

use super::{DEV, LOOKUP, NO_TOKEN, assert_refused, connect, read_until, register, reload};
use crate::dns::client::Question;
use crate::support::access::{OPERATOR, config, hash, secret};
use crate::support::{Agent, Http as _, Response, own_addr};

const WEB: &str = r#"service "web" { policy = "write" } node "alpha" { policy = "read" }"#;

#[tokio::test]
async fn dns_has_the_rights_of_its_token() {
    let node = Agent::named("alpha").config(&config::<&str>(&[])).flags(DEV).start();
    register(&node, "web", "web");
    let service = r#"{"Name": "db", "Address": "192.0.2.7"}"#;
    node.put("/v1/agent/service/register", service).by(OPERATOR).send().ok();
    let external = r#"{"Node": "b.rack", "Address": "192.0.2.8", "Service": {"Service": "web"}}"#;
    node.put("/v1/catalog/register", external).by(OPERATOR).send().ok();
    let service = r#"{"Name": "web", "ID": "alias", "Address": "db.service.consul"}"#;
    node.put("/v1/agent/service/register", service).by(OPERATOR).send().ok();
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
        reload(&node, &config(tokens)).ok();
        let mut found = Vec::new();
        for question in questions {
            let answer = Question::of(&question.split(' ').collect::<Vec<_>>()).send(node.dns()).await;
            found.push(format!("{} {}", answer.rcode(), answer.answers().len()));
        }
        assert_eq!(found.join(", "), expected);
    }
}

#[tokio::test]
async fn apps_register_and_fetch_what_they_may() {
    let node = Agent::named("alpha").config(&config(&[("web", WEB)])).flags("-rest-addr=127.0.0.1:0").start();
    let rest: SocketAddr = node.process().shown("Rest addr");
    let register = |token, addr, provider| {
        let app = json!({"addr": addr, "providers": [provider], "consumers": ["web", "db"]});
        rest.put("/msd/register", &app).by(token).send()
    };
    let get =
        |token, what, addr| rest.get(&format!("/msd/{what}/{}", STANDARD.encode(addr))).by(token).send();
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
    let client = connect(&node, "web").await.unwrap();
    let shown = format!("{:?} {:?}", client.routers().await.unwrap(), client.micro_apps().await.unwrap());
    assert!(shown.contains("\"web\"") && !shown.contains("\"db\"") && !shown.contains(db), "{shown}");
}

#[tokio::test]
async fn streams_show_what_the_rules_in_force_allow() {
    let rules = r#"event "deploy" { policy = "read" } event "load" { policy = "write" } agent "alpha" { policy = "read" }"#;
    let node = Agent::named("alpha").config(&config(&[("ci", rules)])).start();
    let (operator, ci) = (connect(&node, OPERATOR).await.unwrap(), connect(&node, "ci").await.unwrap());
    let mut records = ci.stream("user,query").await.unwrap();
    let mut lines = ["control/stream", "control/monitor", "agent/monitor"]
        .map(|path| node.get(&format!("/v1/{path}")).by("ci").open());
    assert!(lines.iter_mut().all(|stream| Response::read(stream).status == 200));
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

    reload(&node, &config::<&str>(&[])).ok();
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
    let node = Agent::named("alpha").config(&with_key).start();
    node.wait_for("`systemctl reload` fail without a token", 1);
    node.command("reload -config-file=config.json").run().stderr_has("lacks agent:write on \"alpha\"");
    with_key["rpc_auth"] = secret("key").into();
    reload(&node, &with_key).ok();
    node.command("reload -config-file=config.json").succeeds();
    assert_eq!(
        connect(&node, NO_TOKEN).await.unwrap().members().await.unwrap_err().to_string(),
        "Authentication required"
    );
    let lookup = connect(&node, "lookup").await.unwrap();
    assert!(lookup.members().await.is_ok() && lookup.stats().await.is_err());
    assert_refused(&node.get("/v1/agent/self").by("key").send(), "ACL not found");

    let dir = tempfile::tempdir().unwrap();
    let flag = format!("-rpc-addr=unix://{}/rpc.sock", dir.path().display());
    let node = Agent::named("beta").config(&config::<&str>(&[])).arg(&flag).start();
    for line in ["reload", "leave"] {
        // Nothing listens at the address in the variable.
        node.command(line).arg(&flag).env("TIDINGS_RPC_ADDR", own_addr().to_string()).succeeds();
    }
    assert!(!node.printed().contains("Warning"));
}

#[test]
fn a_page_of_another_site_changes_nothing() {
    let mut open_to_all = config(&[("anonymous", r#"key_prefix "" { policy = "write" }"#)]);
    open_to_all["http_hosts"] = json!(["ui.example"]);
    for config in [json!({"http_hosts": ["ui.example"]}), open_to_all] {
        let node = Agent::named("alpha").config(&config).flags(DEV).start();
        let status = |token, method, host: &str| {
            let headers = [("Host", host), ("Origin", &format!("http://{host}"))];
            node.request(method, "/v1/kv/a").headers(&headers).by(token).send().status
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
    let node = Agent::named("alpha").config(&trial).flags(DEV).start();
    register(&node, "db", "db");
    assert_eq!(
        [NO_TOKEN, "unknown", "old", "web"].map(|it| node.put("/v1/kv/a", "").by(it).send().status),
        [403, 403, 200, 200]
    );
    node.wait_for(
        "[WARN] access: PUT /v1/kv/a by web from 127.0.0.1: would be refused, lacks key:write on \"a\"",
        1,
    );
    node.wait_for("[INFO] access: PUT /v1/kv/a by http_token from 127.0.0.1: 200", 1);
    for times in 1..=2 {
        let answer = node.get("/v1/catalog/services").by("web").send();
        assert!(answer.text().contains("db") && !answer.headers.keys().any(|name| name.contains("filtered")));
        node.wait_for("GET /v1/catalog/services by web from 127.0.0.1: would be filtered", times);
    }
    assert!(node.get("/metrics").by("old").send().text().contains("\ntidings_access_would_refuse 3\n"));

    trial["access"]["enforce"] = true.into();
    reload(&node, &trial).ok();
    assert_eq!(node.get("/v1/catalog/services").by("web").send().json(), json!({}));
    assert_eq!(["old", "web"].map(|it| node.put("/v1/kv/a", "").by(it).send().status), [200, 403]);
    reload(&node, &config(&[("web", WEB)])).ok();
    assert_refused(&node.get("/v1/kv/a").by("old").send(), "ACL not found");
    let metrics = node.get("/metrics").by(OPERATOR).send().text();
    assert!(
        metrics.contains("\ntidings_access_refused 1\n") && metrics.contains("\ntidings_access_unknown 1\n")
    );
}

#[test]
fn a_fault_leaves_the_rules_in_force_and_a_token_expires() {
    let mut good = config(&[("web", WEB), ("old", WEB)]);
    good["access"]["token"]["web"]["hash"] = json!([hash("web"), hash("web-next")]);
    good["access"]["token"]["old"]["expires"] = "2020-01-01T00:00:00Z".into();
    let node = Agent::named("alpha").config(&good).separate_stderr().start();
    node.wait_for("Warning: token \"old\" has expired ('config.json', line 1)", 1);
    assert_refused(&node.get("/v1/agent/members").by("old").send(), "ACL not found");
    node.wait_for("by expired token old from 127.0.0.1: refused", 1);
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
        let answer = reload(&node, &bad);
        assert!(answer.status == 500 && answer.text().contains(expected), "{}", answer.text());
        let members = |token| node.get("/v1/agent/members").by(token).send().json().as_array().unwrap().len();
        assert_eq!([members("web"), members("web-next"), members(NO_TOKEN)], [1, 1, 0]);
    }
    reload(&node, &good).ok();
    assert!(!node.printed().contains(&secret("web")));
    node.get("/v1/agent/self").by("unknown").until(|it| it.status == 429);
    node.get("/v1/agent/self").by(OPERATOR).send().ok();
}

#[test]
fn rules_need_a_gossip_key_beyond_the_loopback() {
    let key = json!({"access": {}, "encrypt_key": "QkJCQkJCQkJCQkJCQkJCQg=="});
    let mut unverified = key.clone();
    unverified["encrypt_verify_incoming"] = false.into();
    // It only checks, and opens no port.
    let checker = Agent::named("alpha")
        .flags("-check-config -bind=0.0.0.0:0 -http-addr=0.0.0.0:0")
        .file("keyring", json!([key["encrypt_key"]]).to_string())
        .separate_stderr();
    let keyring = json!({"access": {}, "keyring_file": "keyring"});
    for (config, is_refused) in
        [(json!({"access": {}}), true), (unverified, true), (key, false), (keyring, false)]
    {
        let printed = checker.clone().config(&config).spawn().end().stdout;
        assert_eq!(printed.contains("'access' needs encrypted gossip"), is_refused, "{printed}");
        assert!(!printed.contains("set -http-token"), "{printed}");
    }
}

#[test]
fn commands_make_tokens_and_take_them_from_files() {
    let node = Agent::named("alpha")
        .config(&config(&[("ci", r#"key_prefix "app/" { policy = "write" }"#)]))
        .flags(DEV)
        .start();
    let create = node.command("token create new -policy=ci -service=web -ttl=90d -secret-file=new.token");
    let entry = create.succeeds().without_stderr().stdout;
    assert_eq!(node.path("new.token").metadata().unwrap().permissions().mode() & 0o777, 0o600);
    assert!(!entry.contains(node.read("new.token").trim()));
    // A secret is not overwritten.
    create.run().stderr_has("new.token");
    for wrong in
        [&["a b"][..], &["anonymous"], &["a", "-ttl=59s"], &["a", "-ttl=4000d"], &["a", "-stdin"], &[]]
    {
        assert_eq!(node.command("token create").args(wrong).fails_with(1).stdout, "", "{wrong:?}");
    }

    node.write("ci.token", secret("ci") + "\n");
    let ci = |line| node.command(line).env("CONSUL_HTTP_TOKEN_FILE", "ci.token");
    ci("kv put app/a 1").succeeds();
    assert_eq!(node.command("kv get -token-file=ci.token app/a").run().stdout, "1\n");
    ci("kv get -token-file=absent app/a").run().stderr_has("open absent");
    ci("kv export").run().stderr_has("ACLs can hide keys that this token is not allowed to read");
    ci("kv export app/").run().without_stderr();
    assert_eq!(
        ci("token may key:write app/a").run().parts(),
        (0, "yes: key_prefix \"app/\" { policy = \"write\" }\n", "")
    );
    assert_eq!(ci("token may key:read b").run().parts(), (2, "no: no rule applies\n", ""));
    assert!(ci("services").run().stderr.starts_with("Warning: token \"ci\" cannot see any service"));
    ci("members").run().stdout_has("token \"ci\" lacks node:read on any node");
    ci("token list").run().stderr_has("lacks acl:read");

    // The same variable does not keep a command from an agent without rules.
    let plain = Agent::named("beta").start();
    plain.command("members").env("CONSUL_HTTP_TOKEN_FILE", node.path("ci.token")).succeeds();
}

#[test]
fn web_pages_cannot_read_the_gossip_keys() {
    let node = Agent::named("a")
        .config(&json!({"encrypt_key": "AAAAAAAAAAAAAAAAAAAAAA==", "http_hosts": ["ours.example"]}))
        .start();
    for (header, status) in [
        (("Host", "rebound.example:8500"), 403),
        (("Origin", "http://other.example"), 403),
        (("Host", "ours.example:8500"), 200),
        (("Host", "localhost"), 200),
        // Go's client sends this over a Unix socket.
        (("Host", ""), 200),
    ] {
        let response = node.get("/v1/operator/keyring").headers(&[header]).send();
        assert_eq!(response.status, status, "{header:?}");
    }
}

#[test]
fn audit_mode_does_not_call_a_token_unknown_without_a_store() {
    let settings = json!({"access": {"api": true, "enforce": false}, "http_token": secret("old")});
    let node = Agent::named("alpha").config(&settings).start();
    assert_eq!(
        [NO_TOKEN, "unchecked", "old"].map(|it| node.get("/v1/catalog/services").by(it).send().status),
        [403, 500, 200]
    );
}
