//! The registry of the real program: what it serves, keeps over restarts and refuses.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use serde_json::json;

use crate::support::web::{request, send};
use crate::support::{Process, own_addr, start_alpha, start_tidings};

/// The output of an agent that exits by itself, with status 1.
fn refused(agent: Process) -> String {
    let (status, printed) = agent.end();
    assert_eq!(status, Some(1), "{printed}");
    printed.lines().last().unwrap_or_default().to_owned()
}

#[test]
fn what_was_registered_outlives_a_kill_at_any_time() {
    let dir = tempfile::tempdir().unwrap();
    let flags = ["-http-addr=127.0.0.1:0", "-data-dir=data"];
    let agent = start_alpha(dir.path(), &flags);
    let addr = agent.shown("HTTP addr");
    for n in 0..20 {
        let check = r#"{"TTL":"10m","Status":"warning"}"#;
        let body = format!(r#"{{"ID":"w{n}","Name":"web","Port":{n},"Check":{check}}}"#);
        let answer = request(addr, "PUT", "/v1/agent/service/register", &body);
        assert_eq!(answer.status, 200, "{}", answer.text());
    }
    assert_eq!(request(addr, "PUT", "/v1/agent/service/deregister/w3", "").status, 200);
    assert_eq!(request(addr, "PUT", "/v1/agent/check/pass/service:w5?note=ok", "").status, 200);
    let id = request(addr, "GET", "/v1/catalog/nodes", "").json()[0]["ID"].clone();
    let query = request(addr, "POST", "/v1/query", r#"{"Name":"q","Service":{"Service":"web"}}"#);
    assert_eq!(query.status, 200, "{}", query.text());
    agent.signal("KILL");
    agent.end();

    let agent = start_alpha(dir.path(), &flags);
    let addr = agent.shown("HTTP addr");
    let services = request(addr, "GET", "/v1/agent/services", "").json();
    let ids: Vec<String> = services.as_object().unwrap().keys().cloned().collect();
    assert_eq!(ids.len(), 19);
    assert!(!ids.contains(&"w3".to_owned()));
    assert_eq!(services["w7"]["Port"], json!(7));
    let checks = request(addr, "GET", "/v1/agent/checks", "").json();
    assert_eq!(checks["service:w4"]["Status"], json!("warning"));
    assert_eq!(request(addr, "GET", "/v1/query", "").json()[0]["ID"], query.json()["ID"]);
    assert_eq!(request(addr, "GET", "/v1/catalog/nodes", "").json()[0]["ID"], id);
}

#[test]
fn registrations_outlive_another_name_and_that_is_logged() {
    let dir = tempfile::tempdir().unwrap();
    let flags = ["-http-addr=127.0.0.1:0", "-data-dir=data"];
    let agent = start_alpha(dir.path(), &flags);
    let body = r#"{"ID":"w","Name":"web","Port":80,"Check":{"TTL":"10m","Status":"passing"}}"#;
    let answer = request(agent.shown("HTTP addr"), "PUT", "/v1/agent/service/register", body);
    assert_eq!(answer.status, 200, "{}", answer.text());
    agent.signal("KILL");
    agent.end();
    let agent = start_alpha(dir.path(), &["-http-addr=127.0.0.1:0", "-data-dir=data", "-node=beta"]);
    let found = request(agent.shown("HTTP addr"), "GET", "/v1/health/service/web?passing", "").json();
    assert_eq!((&found[0]["Node"]["Node"], &found[0]["Service"]["Port"]), (&json!("beta"), &json!(80)));
    agent.wait_for(
        "this agent was named \"alpha\" when it last ran; its registrations (2) now belong to \"beta\"",
        1,
    );
}

#[test]
fn an_oversized_record_is_refused_with_the_field_and_its_limit() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start_alpha(dir.path(), &["-http-addr=127.0.0.1:0", "-data-dir=data"]);
    let addr = agent.shown("HTTP addr");
    for length in [1025, 5000, 70_000] {
        let long = "x".repeat(length);
        for (path, body, field, max) in [
            ("agent/service/register", json!({"Name": long}), "service ID", 1003),
            ("agent/service/register", json!({"Name": long, "ID": "a"}), "service name", 1024),
            ("agent/check/register", json!({"Name": long, "TTL": "1m"}), "check ID", 1024),
            ("catalog/register", json!({"Node": long, "Address": "192.0.2.1"}), "node name", 255),
        ] {
            let answer = request(addr, "PUT", &format!("/v1/{path}"), &body.to_string());
            let words = format!("the {field} has {length} bytes; at most {max} are allowed");
            assert_eq!((answer.status, answer.text()), (413, words));
        }
    }
    assert_eq!(request(addr, "GET", "/v1/agent/services", "").json(), json!({}));
    assert_eq!(request(addr, "GET", "/v1/catalog/nodes", "").json().as_array().unwrap().len(), 1);
}

#[test]
fn a_reload_checks_what_the_next_start_reads_and_reports_what_waits_for_it() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("c.json");
    std::fs::write(&path, "{}").unwrap();
    let agent = start_alpha(dir.path(), &["-http-addr=127.0.0.1:0", "-config-file=c.json"]);
    let addr = agent.shown("HTTP addr");
    std::fs::write(&path, r#"{"http_config": {"allow_write_http_from": ["zz"]}}"#).unwrap();
    let answer = request(addr, "PUT", "/v1/agent/reload", "");
    let wrong = "Invalid http_config.allow_write_http_from: 'zz'";
    assert_eq!((answer.status, answer.text().contains(wrong)), (500, true), "{}", answer.text());
    std::fs::write(&path, r#"{"http_config": {"unknown_check_status": 500}}"#).unwrap();
    assert_eq!(request(addr, "PUT", "/v1/agent/reload", "").status, 200);
    agent.wait_for("Restart required for changed settings: http_config", 1);
}

#[test]
fn a_data_directory_has_one_agent() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start_alpha(dir.path(), &["-http-addr=127.0.0.1:0", "-data-dir=data"]);
    agent.shown::<SocketAddr>("HTTP addr");
    let printed = refused(start_alpha(dir.path(), &["-http-addr=127.0.0.1:0", "-data-dir=data"]));
    assert_eq!(printed, "==> Failed to start the Serf agent: data directory data is in use by another agent");
}

#[test]
fn a_start_that_cannot_work_prints_why_in_one_line() {
    let dir = tempfile::tempdir().unwrap();
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let busy = taken.local_addr().unwrap();
    // Its port is free for streams, which are looked at first.
    let busy_datagrams = own_addr();
    let _datagrams = std::net::UdpSocket::bind(busy_datagrams).unwrap();
    std::fs::write(dir.path().join("file"), "").unwrap();
    std::fs::create_dir(dir.path().join("foreign")).unwrap();
    std::fs::write(dir.path().join("foreign/registrations.log"), "something else").unwrap();
    for (flags, expected) in [
        (
            vec![format!("-http-addr={busy}")],
            format!("Error starting HTTP listener: listen tcp {busy}: bind: address already in use"),
        ),
        (
            vec![format!("-dns-addr={busy}")],
            format!("Error starting DNS server: listen tcp {busy}: bind: address already in use"),
        ),
        (
            vec![format!("-dns-addr={busy_datagrams}"), "-http-addr=127.0.0.1:0".into()],
            format!("Error starting DNS server: listen udp {busy_datagrams}: bind: address already in use"),
        ),
        (
            vec!["-recursor=192.0.2.1".into()],
            "-recursor requires the DNS server: set -dns-addr to enable it".to_owned(),
        ),
        (vec!["-http-addr=nowhere:x".into()], "Invalid HTTP address: address x: invalid port".to_owned()),
        (
            vec!["-http-addr=0.0.0.0:0".into()],
            "HTTP on 0.0.0.0:0 can be reached from other hosts, so anyone could register and deregister services: \
             set -http-token, configure ACLs (`access`), enable TLS with -http-cert-file and -http-key-file, \
             or set -http-open to accept the risk"
                .to_owned(),
        ),
        (vec!["-data-dir=file".into()], "Failed to start the Serf agent: mkdir file: file exists".to_owned()),
        (
            vec!["-data-dir=foreign".into()],
            "Failed to start the Serf agent: cannot read foreign/registrations.log: byte 0: not a registration \
             log; move the file aside to start without it"
                .to_owned(),
        ),
        (
            vec!["-dev".into(), "-data-dir=d".into()],
            "-dev stores nothing on disk; use either -dev or -data-dir, not both".to_owned(),
        ),
    ] {
        let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
        assert_eq!(refused(start_alpha(dir.path(), &flags)), format!("==> {expected}"));
    }
}

#[test]
fn an_agent_to_try_things_with_serves_http_and_leaves_nothing_on_disk() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start_alpha(
        dir.path(),
        &["-dev", "-http-addr=127.0.0.1:0", "-dns-addr=127.0.0.1:0", "-datacenter=dc7"],
    );
    let addr = agent.shown("HTTP addr");
    let nodes = request(addr, "GET", "/v1/catalog/nodes", "");
    assert!(nodes.text().starts_with("[\n    {\n"), "it is for people to read: {}", nodes.text());
    assert!(agent.printed().contains("DNS addr: '127.0.0.1:"), "{}", agent.printed());
    assert_eq!(nodes.json()[0]["Datacenter"], json!("dc7"));
    agent.signal("INT");
    assert_eq!(agent.end().0, Some(0));
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
}

#[tokio::test]
async fn with_a_token_only_who_shows_it_is_served() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start_alpha(dir.path(), &["-http-addr=127.0.0.1:0", "-http-token=s3cret"]);
    let addr = agent.shown("HTTP addr");
    let path = "/v1/agent/services";
    for (path, header, expected) in [
        (path, None, 403),
        ("/v1/agent/services?token=wrong", None, 403),
        ("/v1/agent/services?token=s3cret", None, 200),
        ("/v1/status/leader", None, 200),
        (path, Some(("X-Consul-Token", "s3cret")), 200),
        (path, Some(("X-Consul-Token", "s3cre")), 403),
        (path, Some(("Authorization", "bearer s3cret")), 200),
        (path, Some(("Authorization", "Basic s3cret")), 403),
    ] {
        let headers: Vec<_> = header.into_iter().collect();
        assert_eq!(send(addr, "GET", path, &headers, "").await.status, expected, "{path} {headers:?}");
    }
}

#[tokio::test]
async fn probes_are_run_and_what_comes_of_them_is_shown() {
    let target = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let dir = tempfile::tempdir().unwrap();
    let agent = start_alpha(dir.path(), &["-http-addr=127.0.0.1:0", "-enable-script-checks"]);
    let addr = agent.shown("HTTP addr");
    let to = target.local_addr().unwrap();
    for body in [
        format!(r#"{{"Name":"up","ID":"up","Check":{{"TCP":"{to}","Interval":"1s"}}}}"#),
        r#"{"Name":"down","ID":"down","Check":{"HTTP":"http://127.0.0.1:1/","Interval":"1s","Status":"passing"}}"#.to_owned(),
        r#"{"Name":"s","ID":"s","Check":{"Args":["sh","-c","echo hm; exit 1"],"Interval":"1s"}}"#.to_owned(),
        r#"{"Name":"a","ID":"a","Check":{"AliasService":"s"}}"#.to_owned(),
        r#"{"Name":"g","ID":"g","Check":{"GRPC":"127.0.0.1:1/x","Interval":"1s","Status":"passing"}}"#.to_owned(),
    ] {
        assert_eq!(send(addr, "PUT", "/v1/agent/service/register", &[], &body).await.status, 200);
    }
    let expected = [
        ("service:up", "passing", format!("TCP connect {to}: Success")),
        (
            "service:down",
            "critical",
            "Get \"http://127.0.0.1:1/\": dial tcp 127.0.0.1:1: connect: connection refused".into(),
        ),
        ("service:s", "warning", "hm\n".into()),
        (
            "service:g",
            "critical",
            "gRPC check 127.0.0.1:1/x: dial tcp 127.0.0.1:1: connect: connection refused".into(),
        ),
        ("service:a", "warning", "Aliased check \"Service 's' check\" failing: hm\n".into()),
    ];
    let mut index: u64 = 1;
    loop {
        let checks = send(addr, "GET", "/v1/agent/checks", &[], "").await.json();
        let shown = |(id, status, output): &(&str, &str, String)| {
            checks[id]["Status"] == json!(status) && checks[id]["Output"] == json!(output)
        };
        if expected.iter().all(shown) {
            break;
        }
        let path = format!("/v1/health/state/any?index={index}&wait=1s");
        let answer = send(addr, "GET", &path, &[], "").await;
        index = answer.headers["x-consul-index"].parse().unwrap();
    }
}

#[test]
fn a_client_makes_the_agent_read_its_configuration_again_and_leave() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("c.json");
    std::fs::write(&path, r#"{"tags":{"a":"1"}}"#).unwrap();
    let agent = start_alpha(dir.path(), &["-http-addr=127.0.0.1:0", "-config-file=c.json"]);
    let addr = agent.shown("HTTP addr");
    std::fs::write(&path, "{").unwrap();
    let answer = request(addr, "PUT", "/v1/agent/reload", "");
    assert_eq!((answer.status, answer.text().contains("c.json")), (500, true), "{}", answer.text());
    std::fs::write(&path, r#"{"tags":{"a":"2"}}"#).unwrap();
    assert_eq!(request(addr, "PUT", "/v1/agent/reload", "").status, 200);
    let tag = || request(addr, "GET", "/v1/agent/members", "").json()[0]["Tags"]["a"].clone();
    while tag() != json!("2") {
        std::thread::yield_now();
    }
    assert_eq!(request(addr, "PUT", "/v1/agent/leave", "").status, 200);
    assert_eq!(agent.end().0, Some(0));
}

/// Runs a command against an agent, and gives its exit status and output.
fn run(dir: &Path, addr: SocketAddr, words: &[&str]) -> (Option<i32>, String) {
    let (command, rest) = words.split_first().unwrap();
    let addr = format!("-http-addr={addr}");
    let mut program = Command::new(env!("CARGO_BIN_EXE_tidings"));
    Process::spawn_with_stderr(program.args([command, addr.as_str()]).args(rest).current_dir(dir)).end()
}

#[test]
fn a_node_is_listed_with_the_worst_of_its_own_checks() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start_alpha(dir.path(), &["-http-addr=127.0.0.1:0"]);
    let addr = agent.shown("HTTP addr");
    for (kind, body, expected) in [
        ("service", r#"{"Name":"web","Check":{"TTL":"1h","Status":"critical"}}"#, "passing"),
        ("check", r#"{"Name":"load","TTL":"1h","Status":"warning"}"#, "warning"),
        ("check", r#"{"Name":"disk","TTL":"1h","Status":"critical"}"#, "critical"),
        ("check", r#"{"Name":"swap","TTL":"1h","Status":"passing"}"#, "critical"),
    ] {
        assert_eq!(request(addr, "PUT", &format!("/v1/agent/{kind}/register"), body).status, 200);
        assert_eq!(run(dir.path(), addr, &["nodes"]).1, format!("alpha  127.0.0.1  dc1  {expected}\n"));
    }
}

#[test]
fn discoverd_selects_the_store_of_watch_and_the_help_of_other_commands_says_so() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start_alpha(dir.path(), &["-http-addr=127.0.0.1:0"]);
    let addr = agent.shown("HTTP addr");
    assert_eq!(run(dir.path(), addr, &["register", "-name=web", "-port=80"]).0, Some(0));
    let mut watch = Command::new(env!("CARGO_BIN_EXE_tidings"));
    Process::spawn(watch.args(["watch", "web"]).env("DISCOVERD", addr.to_string()))
        .wait_for(":80 passing", 1);
    for command in ["service", "services"] {
        let (_, help) = run(dir.path(), addr, &[command, "-help"]);
        assert!(help.contains("$DISCOVERD"), "{help}");
    }
}

#[test]
fn services_are_registered_shown_and_removed_from_the_command_line() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start_alpha(dir.path(), &["-http-addr=127.0.0.1:0"]);
    let addr = agent.shown("HTTP addr");
    let run = |words: &[&str]| run(dir.path(), addr, words);
    let file = r#"{"services":[{"name":"db","port":5432,"tags":["main"]},{"name":"a/b c","id":"x/y z"}]}"#;
    std::fs::write(dir.path().join("s.json"), file).unwrap();
    assert_eq!(
        run(&["register", "s.json"]),
        (Some(0), "Registered service: db\nRegistered service: a/b c\n".into())
    );
    let flags = [
        "register",
        "-name=web",
        "-id=w1",
        "-port=80",
        "-address=10.0.0.1",
        "-tag=v1",
        "-ttl=10m",
        "-meta=a=b",
    ];
    assert_eq!(run(&flags), (Some(0), "Registered service: web\n".into()));
    assert_eq!(run(&["services"]), (Some(0), "a/b c  \ndb     main\nweb    v1\n".into()));
    assert_eq!(run(&["service", "web"]), (Some(0), "alpha  w1  10.0.0.1:80  critical  v1\n".into()));
    let none = "No instance of 'web' matches the filters\n";
    assert_eq!(run(&["service", "web", "-passing"]), (Some(2), none.into()));
    let unknown = "Error: service 'wbe' not found; run `tidings services` to list all services\n";
    for command in ["service", "health"] {
        assert_eq!(run(&[command, "wbe"]), (Some(2), unknown.into()));
    }
    assert_eq!(run(&["health", "-state=warning", "web"]), (Some(0), String::new()));
    assert_eq!(run(&["warn", "w1", "-note=so so"]), (Some(0), "Reported warning: service:w1\n".into()));
    assert_eq!(run(&["health", "web"]), (Some(0), "alpha  service:w1  warning  web  so so\n".into()));
    assert_eq!(run(&["fail", "service:w1"]), (Some(0), "Reported critical: service:w1\n".into()));
    assert_eq!(run(&["pass", "nosuch"]).0, Some(2));
    assert_eq!(run(&["service", "a/b c"]).1, "alpha  x/y z  127.0.0.1:0  passing\n");
    assert_eq!(run(&["nodes"]), (Some(0), "alpha  127.0.0.1  dc1  passing\n".into()));
    assert_eq!(run(&["health", "web"]), (Some(0), "alpha  service:w1  critical  web\n".into()));
    let json: serde_json::Value = serde_json::from_str(&run(&["service", "-format=json", "web"]).1).unwrap();
    assert_eq!(json[0]["Service"]["Meta"]["a"], json!("b"));

    let watch = format!("-http-addr={addr}");
    let words = ["watch", &watch, "service", "web"].map(str::to_owned);
    let watch = start_tidings(dir.path(), &words);
    watch.wait_for("+ alpha/w1 10.0.0.1:80 critical v1\n", 1);
    assert_eq!(request(addr, "PUT", "/v1/agent/check/pass/service:w1", "").status, 200);
    watch.wait_for("~ alpha/w1 10.0.0.1:80 passing v1\n", 1);
    assert_eq!(run(&["deregister", "w1", "x/y z"]).0, Some(0));
    watch.wait_for("- alpha/w1\n", 1);
    watch.signal("INT");
    assert_eq!(watch.end().0, Some(0));
    assert_eq!(run(&["services"]).1, "db  main\n");

    // Names are chosen by others: none forges a line.
    let odd = r#"{"ID":"odd","Name":"x\nweb","Port":1}"#;
    assert_eq!(request(addr, "PUT", "/v1/agent/service/register", odd).status, 400);
    let odd = r#"{"ID":"odd","Name":"x\u202eweb  alpha","Tags":["\u001b[2J"]}"#;
    assert_eq!(request(addr, "PUT", "/v1/agent/service/register", odd).status, 200);
    assert_eq!(run(&["services"]).1, "db                 main\nx\\u202eweb  alpha  \\x1b[2J\n");
    assert_eq!(run(&["deregister", "odd"]), (Some(0), "Deregistered service: odd\n".into()));
    // A successor has taken the ID.
    assert_eq!(run(&["register", "-name=job", "-port=81", "-meta=run=2"]).0, Some(0));
    for words in [&["-port=80"][..], &["-port=81", "-meta=run=1"]] {
        let left = (Some(0), "Left alone: another instance has the ID job\n".to_owned());
        assert_eq!(run(&[&["deregister"], words, &["job"]].concat()), left);
    }
    assert_eq!(run(&["deregister", "-port=81", "job"]).1, "Deregistered service: job\n");
    // All of a file, or nothing.
    let file = r#"{"services":[{"name":"good"},{"name":"bad","port":"80"}]}"#;
    std::fs::write(dir.path().join("half.json"), file).unwrap();

    std::fs::write(dir.path().join("more.json"), r#"{"service":{"name":"a"},"node":{"name":"b"}}"#).unwrap();

    for (words, expected) in [
        (&["register", "more.json"][..], "unexpected key 'node'; remove it, because a file with a 'service'"),
        (&["register"], "Specify either a file or -name."),
        (&["register", "s.json", "-name=x"], "Specify either a file or -name."),
        (
            &["register", "half.json"],
            "Error in 'half.json': services[1]: 'port' must be a whole number, not string",
        ),
        (&["register", "-name=x", "-meta=zz"], "Error: Invalid metadata: 'zz': it must be KEY=VALUE"),
        (&["deregister", "db", "nope"], "Error: no service or check `nope` is registered with this agent"),
        (&["register", "none.json"], "Error reading 'none.json': open none.json: no such file or directory"),
        (&["register", "-name=x", "-ttl=1"], "Request decode failed: "),
        (&["service"], "Specify exactly one service name."),
        (&["health", "-state=odd"], "The state must be any, passing, warning or critical."),
        (&["services", "-format=yaml"], "Invalid output format"),
    ] {
        let (status, printed) = run(words);
        assert_eq!(status, Some(1), "{words:?}");
        assert!(printed.contains(expected), "{words:?}: {printed}");
    }
    let hcl = "service {\n  name = \"cache\"\n}\nservice {\n  name = \"queue\"\n}\n";
    std::fs::write(dir.path().join("s.hcl"), hcl).unwrap();
    assert_eq!(run(&["register", "s.hcl"]).1, "Registered service: cache\nRegistered service: queue\n");
    assert_eq!(run(&["deregister", "cache", "queue"]).0, Some(0));
    assert_eq!(run(&["services"]).1, "db  main\n", "nothing came or went by half");
    let unused = "127.0.0.1:1".parse().unwrap();
    let (status, printed) = self::run(dir.path(), unused, &["services"]);
    assert_eq!(status, Some(1));
    assert_eq!(
        printed,
        "Error querying agent: dial tcp 127.0.0.1:1: connect: connection refused; check that the agent is running and was started with \
                      -http-addr or -dev\n"
    );
}

#[test]
fn who_watches_goes_on_when_the_agent_is_there_again() {
    let dir = tempfile::tempdir().unwrap();
    let addr = own_addr();
    let flags = [&*format!("-http-addr={addr}"), "-data-dir=data"];
    let agent = start_alpha(dir.path(), &flags);
    agent.shown::<SocketAddr>("HTTP addr");
    assert_eq!(request(addr, "PUT", "/v1/agent/service/register", r#"{"Name":"web","Port":80}"#).status, 200);
    let words = ["watch", &format!("-http-addr={addr}"), "service", "web"].map(str::to_owned);
    let watch = start_tidings(dir.path(), &words);
    watch.wait_for("+ alpha/web 127.0.0.1:80 passing\n", 1);
    agent.signal("KILL");
    agent.end();
    let agent = start_alpha(dir.path(), &flags);
    agent.shown::<SocketAddr>("HTTP addr");
    assert_eq!(request(addr, "PUT", "/v1/agent/service/register", r#"{"Name":"web","Port":81}"#).status, 200);
    watch.wait_for("~ alpha/web 127.0.0.1:81 passing\n", 1);
    watch.signal("INT");
    assert_eq!(watch.end().0, Some(0));
}
