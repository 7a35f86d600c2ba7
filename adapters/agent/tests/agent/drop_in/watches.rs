//! Consul's watches, in the configuration and on the command line.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;

use serde_json::{Value, json};

use super::{agent_with, reload};
use crate::support::wait::poll;
use crate::support::{Agent, Http as _, assert_contains, tidings};

/// A command line that appends the index and the input of each run to a file.
fn recorder(file: &str) -> String {
    format!(r#"printf '%s %s\n' "$CONSUL_INDEX" "$(cat)" >> {file}"#)
}

fn recorded(file: &str, mut watch: Value) -> Value {
    watch["args"] = json!(["sh", "-c", recorder(file)]);
    watch
}

/// Waits until the latest input of a handler contains `expected`, and returns all of its inputs.
fn inputs(agent: &Agent, file: &str, expected: &str) -> Vec<Value> {
    let text = poll(|| match agent.read(file) {
        text if text.ends_with('\n') && text.lines().last().unwrap().contains(expected) => Ok(text),
        text => Err(format!("no {expected:?} in {file}: {text}")),
    });
    let input = |line: &str| {
        let (index, json) = line.split_once(' ').unwrap();
        assert!(index.parse::<u64>().unwrap() > 0);
        serde_json::from_str(json).unwrap()
    };
    text.lines().map(input).collect()
}

#[test]
fn each_type_runs_at_the_start_and_after_a_change() {
    let cases = [
        (
            json!({ "type": "key", "key": "/app/a?b", "stale": true }),
            "null",
            r#""Value":"b25l","Session":""}"#,
        ),
        (
            json!({ "type": "keyprefix", "prefix": "app/", "datacenter": "dc1" }),
            "null",
            r#"[{"Key":"app/a?b""#,
        ),
        (json!({ "type": "services" }), "{", r#""web":["#),
        (json!({ "type": "nodes" }), "alpha", r#""rack":"a \" b""#),
        (json!({ "type": "service", "service": "web", "tag": ["a", "b"] }), "[]", r#""ID":"both""#),
        (json!({ "type": "checks", "state": "critical" }), "[]", "service:both"),
        (json!({ "type": "event", "name": "deploy" }), "[]", r#""Payload":"djE=""#),
    ];
    let file = |watch: &Value| watch["type"].as_str().unwrap().to_owned();
    let watches: Value = cases.iter().map(|(watch, ..)| recorded(&file(watch), watch.clone())).collect();
    let mut config = json!({ "http_addr": "127.0.0.1:0", "watches": watches });
    let agent = agent_with(&config);
    for (watch, first, _) in &cases {
        inputs(&agent, &file(watch), first);
    }
    agent.command("kv put unrelated x").succeeds();
    agent.command("kv put app/a?b one").succeeds();
    agent.command("event -name=deploy v1").succeeds().stdout_has("Event ID: ");
    config["node_meta"] = json!({ "rack": "a \" b" });
    config["services"] = json!([
        { "name": "web", "id": "one", "tags": ["a"] },
        { "name": "web", "id": "both", "tags": ["a", "b"], "check": { "ttl": "1h" } },
    ]);
    reload(&agent, &config).succeeds();
    for (watch, _, changed) in &cases {
        inputs(&agent, &file(watch), changed);
    }
    assert!(inputs(&agent, "service", "both").iter().all(|input| input.get(1).is_none()));
    assert_eq!(
        agent.command("watch -type=service -service=web -tag=b -passingonly true").merged().succeeds().stdout,
        "[]\n"
    );

    for unmatched in ["-name=other", "-name=deploy -node=beta", "-name=deploy -service=web -tag=c"] {
        agent.command(&format!("event {unmatched}")).succeeds();
    }
    agent.command("event -name=deploy -node=^al.+ -service=web -tag=b v2").succeeds();
    let counts: Vec<_> =
        inputs(&agent, "event", "djI=").iter().map(|it| it.as_array().unwrap().len()).collect();
    assert_eq!(counts, [0, 1, 1], "each event is delivered once, even across a reload");
    assert_eq!(agent.command("kv get -stale app/a?b").merged().succeeds().stdout, "one\n");
    assert_eq!(agent.command("kv get -stale -recurse app").merged().succeeds().stdout, "app/a?b:one\n");
    agent.command("kv delete app/a?b").succeeds();
    assert_eq!(inputs(&agent, "key", "null").len(), 3);
}

#[test]
fn a_reload_replaces_the_watches_of_an_agent_without_http() {
    let watch = |file| json!({ "type": "services", "handler": recorder(file) });
    let agent = agent_with(&json!({ "watches": [watch("old")] }));
    inputs(&agent, "old", "{");
    reload(&agent, &json!({ "watches": watch("new") })).succeeds();
    reload(&agent, &json!({ "watches": watch("new"), "service": { "name": "web" } })).succeeds();
    inputs(&agent, "new", "web");
    assert!(inputs(&agent, "old", "{").iter().all(|input| input.get("web").is_none()));
}

#[test]
fn a_prefix_that_acls_hide_is_reported() {
    let watch = |file, token| recorded(file, json!({ "type": "keyprefix", "prefix": file, "token": token }));
    let watches = [watch("allowed", "s3cret-of-the-operator"), watch("hidden", "")];
    let agent = agent_with(&json!({
        "http_addr": "127.0.0.1:0", "http_token": "s3cret-of-the-operator", "access": { "enforce": true }, "watches": watches,
    }));
    inputs(&agent, "allowed", "null");
    inputs(&agent, "hidden", "null");
    agent.wait_for("ACLs hide all keys from the watch of /v1/kv/hidden", 1);
    assert_eq!(agent.printed().matches("ACLs hide all keys").count(), 1);
}

#[test]
fn tokens_and_response_headers_need_not_be_ascii() {
    let token = "pässwört-of-the-operator";
    let agent = agent_with(&json!({
        "http_addr": "127.0.0.1:0", "http_token": token,
        "http_config": { "response_headers": { "X-Site": "Zürich" } },
        "watches": [recorded("watched", json!({ "type": "key", "key": "city", "token": token }))],
    }));
    agent.command("kv put city Bern").env("TIDINGS_HTTP_TOKEN", token).succeeds();
    inputs(&agent, "watched", "city");
    assert_eq!(agent.get("/v1/kv/city").token(token).send().ok().header("x-site"), Some("Zürich"));
}

#[test]
fn a_watch_has_only_the_permissions_of_its_token() {
    let watch = |file, token| recorded(file, json!({ "type": "key", "key": file, "token": token }));
    let watches =
        [watch("allowed", "s3cret-of-the-operator"), watch("tokenless", ""), watch("unknown", "wr0ng")];
    for access in [Value::Null, json!({ "enforce": true })] {
        let agent = agent_with(&json!({
            "http_addr": "127.0.0.1:0", "http_token": "s3cret-of-the-operator", "access": access, "watches": watches,
        }));
        inputs(&agent, "allowed", "null");
        agent.wait_for("Cannot watch /v1/kv/tokenless: Permission denied", 1);
        agent.wait_for("Cannot watch /v1/kv/unknown: ACL not found", 1);
        assert!(!["tokenless", "unknown"].iter().any(|file| agent.path(file).exists()));
        assert!(!agent.printed().contains("wr0ng"));
    }
}

#[test]
fn an_http_handler_gets_the_configured_request() {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let path = format!("http://{}/hook?a=b", server.local_addr().unwrap());
    let agent = agent_with(&json!({ "watches": [{
        "type": "key", "key": "a", "handler_type": "http",
        "http_handler_config": { "path": path, "method": "PUT", "header": { "x-a": ["1", "2"] }, "timeout": "1m" },
    }] }));
    server.set_nonblocking(true).unwrap();
    let (mut stream, _) = poll(|| server.accept().map_err(|error| error.to_string()));
    stream.set_nonblocking(false).unwrap();
    let head: String =
        BufReader::new(&stream).lines().map(Result::unwrap).take_while(|it| it != "null").collect();
    assert_contains(
        &head,
        &["PUT /hook?a=b ", "x-a: 1", "x-a: 2", "x-consul-index: ", "content-type: application/json"],
    );
    stream.write_all(b"HTTP/1.1 503 Busy\r\nContent-Length: 0\r\n\r\n").unwrap();
    agent.wait_for("The handler for /v1/kv/a failed: status 503", 1);
}

#[test]
fn invalid_watches_are_rejected_without_quoting_values() {
    let dir = tempfile::tempdir().unwrap();
    for (fields, expected) in [
        (r#"type = "connect_leaf"; args = ["x"]"#, "'type' must be key, keyprefix"),
        (r#"type = "key"; args = ["x"]"#, "'key' is required"),
        (r#"type = "key"; key = "../s3cret"; args = ["x"]"#, "'key' must be free of"),
        (r#"type = "nodes"; key = "a"; args = ["x"]"#, r#""key" is not a parameter"#),
        (r#"type = "nodes"; tokn = "s3cret"; args = ["x"]"#, r#""tokn" is not a parameter"#),
        (r#"type = "nodes"; token = ["s3cret"]; args = ["x"]"#, "'token' must be a string"),
        (r#"type = "checks"; service = "a"; state = "any"; args = ["x"]"#, "cannot be combined"),
        (r#"type = "nodes""#, "exactly one of"),
        (r#"type = "nodes"; args = ["x"]; handler = "y""#, "exactly one of"),
        (
            r#"type = "nodes"; handler_type = "http"; http_handler_config { path = "s3cret" }"#,
            "'path' must be",
        ),
    ] {
        fs::write(dir.path().join("a.hcl"), format!("watches = [{{\n{}\n}}]", fields.replace(';', "\n")))
            .unwrap();
        let printed = tidings("agent -check-config -config-file=a.hcl").dir(&dir).fails_with(1).text();
        assert!(printed.contains(expected) && !printed.contains("s3cret"), "{printed}");
    }
}

#[test]
fn the_command_prints_once_or_runs_a_handler_until_it_fails() {
    let agent = agent_with(&json!({ "http_addr": "127.0.0.1:0" }));
    assert_eq!(agent.command("watch -type key -key a").merged().succeeds().stdout, "null\n");
    let watch = agent.command("watch -type=key -key=a").arg(recorder("seen")).spawn();
    inputs(&agent, "seen", "null");
    agent.command("kv put a one").succeeds();
    inputs(&agent, "seen", "b25l");
    watch.signal("INT");
    watch.end().succeeds();
    let printed = agent.command("watch -type=key -key=a").merged().succeeds().stdout;
    assert!(printed.starts_with("{\n    \"Key\": \"a\",\n"));
    for (line, expected) in [
        ("watch -type=nodes exit 3", "Error executing handler: exit status 3"),
        ("watch -type=nodes -shell=false exit 3", "cannot run 'exit'"),
        ("watch -type=service", "'service' is required"),
        ("watch -tag=a web", "-tag requires -type"),
        ("event -node=a deploy", "require -name"),
        ("event -name=a -tag=b", "without service filter"),
    ] {
        agent.command(line).merged().fails_with(1).stdout_has(expected);
    }
}
