//! The registry of the real program: what it serves, keeps over restarts and refuses.

mod kills;

use serde_json::json;

use crate::support::{Agent, AgentBuilder, Http as _, own_addr, tidings};

/// The last line on stdout of an agent that exits by itself, with status 1.
#[track_caller]
fn refused(agent: AgentBuilder) -> String {
    let printed = agent.separate_stderr().spawn().end().fails_with(1).stdout;
    printed.lines().last().unwrap_or_default().to_owned()
}

#[test]
fn what_was_registered_outlives_a_kill_at_any_time() {
    let mut agent = Agent::named("alpha").data_dir().start();
    for n in 0..20 {
        let check = r#"{"TTL":"10m","Status":"warning"}"#;
        let body = format!(r#"{{"ID":"w{n}","Name":"web","Port":{n},"Check":{check}}}"#);
        agent.put("/v1/agent/service/register", body).send().ok();
    }
    agent.put("/v1/agent/service/deregister/w3", "").send().ok();
    agent.put("/v1/agent/check/pass/service:w5?note=ok", "").send().ok();
    let id = agent.get("/v1/catalog/nodes").send().json()[0]["ID"].clone();
    let query = agent.post("/v1/query", r#"{"Name":"q","Service":{"Service":"web"}}"#).send().ok();

    agent.restart("KILL");
    let services = agent.get("/v1/agent/services").send().json();
    let ids: Vec<String> = services.as_object().unwrap().keys().cloned().collect();
    assert_eq!(ids.len(), 19);
    assert!(!ids.contains(&"w3".to_owned()));
    assert_eq!(services["w7"]["Port"], json!(7));
    let checks = agent.get("/v1/agent/checks").send().json();
    assert_eq!(checks["service:w4"]["Status"], json!("warning"));
    assert_eq!(agent.get("/v1/query").send().json()[0]["ID"], query.json()["ID"]);
    assert_eq!(agent.get("/v1/catalog/nodes").send().json()[0]["ID"], id);
}

#[test]
fn registrations_outlive_another_name_and_that_is_logged() {
    let mut agent = Agent::named("alpha").data_dir().start();
    let body = r#"{"ID":"w","Name":"web","Port":80,"Check":{"TTL":"10m","Status":"passing"}}"#;
    agent.put("/v1/agent/service/register", body).send().ok();
    agent.set_flags(["-node=beta"]);
    agent.restart("KILL");
    let found = agent.get("/v1/health/service/web?passing").send().json();
    assert_eq!((&found[0]["Node"]["Node"], &found[0]["Service"]["Port"]), (&json!("beta"), &json!(80)));
    agent.wait_for(
        "this agent was named \"alpha\" when it last ran; its registrations (2) now belong to \"beta\"",
        1,
    );
}

#[test]
fn an_oversized_record_is_refused_with_the_field_and_its_limit() {
    let agent = Agent::named("alpha").data_dir().start();
    for length in [1025, 5000, 70_000] {
        let long = "x".repeat(length);
        for (path, body, field, max) in [
            ("agent/service/register", json!({"Name": long}), "service ID", 1003),
            ("agent/service/register", json!({"Name": long, "ID": "a"}), "service name", 1024),
            ("agent/check/register", json!({"Name": long, "TTL": "1m"}), "check ID", 1024),
            ("catalog/register", json!({"Node": long, "Address": "192.0.2.1"}), "node name", 255),
        ] {
            let answer = agent.put(&format!("/v1/{path}"), body).send();
            let words = format!("the {field} has {length} bytes; at most {max} are allowed");
            assert_eq!((answer.status, answer.text()), (413, words));
        }
    }
    assert_eq!(agent.get("/v1/agent/services").send().json(), json!({}));
    assert_eq!(agent.get("/v1/catalog/nodes").send().json().as_array().unwrap().len(), 1);
}

#[test]
fn a_reload_checks_what_the_next_start_reads_and_reports_what_waits_for_it() {
    let agent = Agent::named("alpha").config(&json!({})).start();
    agent.write_config(&json!({"http_config": {"allow_write_http_from": ["zz"]}}));
    let answer = agent.put("/v1/agent/reload", "").send();
    let wrong = "Invalid http_config.allow_write_http_from: 'zz'";
    assert_eq!((answer.status, answer.text().contains(wrong)), (500, true), "{}", answer.text());
    agent.write_config(&json!({"http_config": {"unknown_check_status": 500}}));
    agent.put("/v1/agent/reload", "").send().ok();
    agent.wait_for("Restart required for changed settings: http_config", 1);
}

#[test]
fn a_data_directory_has_one_agent() {
    let agent = Agent::named("alpha").arg("-data-dir=data").start();
    let printed = refused(Agent::named("alpha").arg("-data-dir=data").dir(agent.dir()));
    assert_eq!(printed, "==> Failed to start the Serf agent: data directory data is in use by another agent");
}

#[test]
fn a_start_that_cannot_work_prints_why_in_one_line() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let busy = taken.local_addr().unwrap();
    // Its port is free for streams, which are looked at first.
    let busy_datagrams = own_addr();
    let _datagrams = std::net::UdpSocket::bind(busy_datagrams).unwrap();
    let agent = Agent::named("alpha").without("-http-addr");
    let agent = agent.file("file", "").file("foreign/registrations.log", "something else");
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
        assert_eq!(refused(agent.clone().args(flags)), format!("==> {expected}"));
    }
}

#[test]
fn an_agent_to_try_things_with_serves_http_and_leaves_nothing_on_disk() {
    let mut agent = Agent::named("alpha").dns().flags("-dev -datacenter=dc7").separate_stderr().start();
    let nodes = agent.get("/v1/catalog/nodes").send();
    assert!(nodes.text().starts_with("[\n    {\n"), "it is for people to read: {}", nodes.text());
    assert!(agent.printed().contains("DNS addr: '127.0.0.1:"), "{}", agent.printed());
    assert_eq!(nodes.json()[0]["Datacenter"], json!("dc7"));
    agent.signal("INT");
    agent.end().succeeds();
    assert_eq!(std::fs::read_dir(agent.dir()).unwrap().count(), 0);
}

#[test]
fn with_a_token_only_who_shows_it_is_served() {
    let agent = Agent::named("alpha").arg("-http-token=s3cret").start();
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
        assert_eq!(agent.get(path).headers(&headers).send().status, expected, "{path} {headers:?}");
    }
}

#[test]
fn probes_are_run_and_what_comes_of_them_is_shown() {
    let target = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let agent = Agent::named("alpha").arg("-enable-script-checks").start();
    let to = target.local_addr().unwrap();
    for body in [
        format!(r#"{{"Name":"up","ID":"up","Check":{{"TCP":"{to}","Interval":"1s"}}}}"#),
        r#"{"Name":"down","ID":"down","Check":{"HTTP":"http://127.0.0.1:1/","Interval":"1s","Status":"passing"}}"#.to_owned(),
        r#"{"Name":"s","ID":"s","Check":{"Args":["sh","-c","echo hm; exit 1"],"Interval":"1s"}}"#.to_owned(),
        r#"{"Name":"a","ID":"a","Check":{"AliasService":"s"}}"#.to_owned(),
        r#"{"Name":"g","ID":"g","Check":{"GRPC":"127.0.0.1:1/x","Interval":"1s","Status":"passing"}}"#.to_owned(),
    ] {
        agent.put("/v1/agent/service/register", body).send().ok();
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
    agent.get("/v1/agent/checks").until(|response| {
        let checks = response.json();
        expected
            .iter()
            .all(|(id, status, output)| checks[id]["Status"] == *status && checks[id]["Output"] == *output)
    });
}

#[test]
fn a_client_makes_the_agent_read_its_configuration_again_and_leave() {
    let mut agent = Agent::named("alpha").config(&json!({"tags":{"a":"1"}})).start();
    agent.write("config.json", "{");
    let answer = agent.put("/v1/agent/reload", "").send();
    assert_eq!((answer.status, answer.text().contains("config.json")), (500, true), "{}", answer.text());
    agent.write_config(&json!({"tags":{"a":"2"}}));
    agent.put("/v1/agent/reload", "").send().ok();
    agent.get("/v1/agent/members").until(|response| response.json()[0]["Tags"]["a"] == "2");
    agent.put("/v1/agent/leave", "").send().ok();
    agent.end().succeeds();
}

#[test]
fn a_node_is_listed_with_the_worst_of_its_own_checks() {
    let agent = Agent::named("alpha").start();
    for (kind, body, expected) in [
        ("service", r#"{"Name":"web","Check":{"TTL":"1h","Status":"critical"}}"#, "passing"),
        ("check", r#"{"Name":"load","TTL":"1h","Status":"warning"}"#, "warning"),
        ("check", r#"{"Name":"disk","TTL":"1h","Status":"critical"}"#, "critical"),
        ("check", r#"{"Name":"swap","TTL":"1h","Status":"passing"}"#, "critical"),
    ] {
        agent.put(&format!("/v1/agent/{kind}/register"), body).send().ok();
        assert_eq!(agent.command("nodes").run().text(), format!("alpha  127.0.0.1  dc1  {expected}\n"));
    }
}

#[test]
fn discoverd_selects_the_store_of_watch_and_the_help_of_other_commands_says_so() {
    let agent = Agent::named("alpha").start();
    agent.command("register -name=web -port=80").succeeds();
    tidings("watch web").env("DISCOVERD", agent.http().to_string()).spawn().wait_for(":80 passing", 1);
    for command in ["service", "services"] {
        agent.command(command).arg("-help").merged().run().stdout_has("$DISCOVERD");
    }
}

#[test]
fn services_are_registered_shown_and_removed_from_the_command_line() {
    let agent = Agent::named("alpha").start();
    let file = r#"{"services":[{"name":"db","port":5432,"tags":["main"]},{"name":"a/b c","id":"x/y z"}]}"#;
    agent.write("s.json", file);
    assert_eq!(
        agent.command("register s.json").succeeds().text(),
        "Registered service: db\nRegistered service: a/b c\n"
    );
    let register =
        agent.command("register -name=web -id=w1 -port=80 -address=10.0.0.1 -tag=v1 -ttl=10m -meta=a=b");
    assert_eq!(register.succeeds().text(), "Registered service: web\n");
    assert_eq!(agent.command("services").succeeds().text(), "a/b c  \ndb     main\nweb    v1\n");
    assert_eq!(agent.command("service web").succeeds().text(), "alpha  w1  10.0.0.1:80  critical  v1\n");
    let none = "No instance of 'web' matches the filters\n";
    assert_eq!(agent.command("service web -passing").fails_with(2).text(), none);
    let unknown = "Error: service 'wbe' not found; run `tidings services` to list all services\n";
    for command in ["service", "health"] {
        assert_eq!(agent.command(command).arg("wbe").fails_with(2).text(), unknown);
    }
    assert_eq!(agent.command("health -state=warning web").succeeds().text(), "");
    assert_eq!(
        tidings(&format!("warn -http-addr={} w1", agent.http())).arg("-note=so so").succeeds().text(),
        "Reported warning: service:w1\n"
    );
    assert_eq!(agent.command("health web").succeeds().text(), "alpha  service:w1  warning  web  so so\n");
    assert_eq!(
        tidings(&format!("fail -http-addr={} service:w1", agent.http())).succeeds().text(),
        "Reported critical: service:w1\n"
    );
    tidings(&format!("pass -http-addr={} nosuch", agent.http())).fails_with(2);
    assert_eq!(agent.command("service").arg("a/b c").run().text(), "alpha  x/y z  127.0.0.1:0  passing\n");
    assert_eq!(agent.command("nodes").succeeds().text(), "alpha  127.0.0.1  dc1  passing\n");
    assert_eq!(agent.command("health web").succeeds().text(), "alpha  service:w1  critical  web\n");
    let json = agent.command("service -format=json web").merged().run().json();
    assert_eq!(json[0]["Service"]["Meta"]["a"], json!("b"));

    let watch = agent.command("watch service web").spawn();
    watch.wait_for("+ alpha/w1 10.0.0.1:80 critical v1\n", 1);
    agent.put("/v1/agent/check/pass/service:w1", "").send().ok();
    watch.wait_for("~ alpha/w1 10.0.0.1:80 passing v1\n", 1);
    agent.command("deregister w1").arg("x/y z").succeeds();
    watch.wait_for("- alpha/w1\n", 1);
    watch.stop("INT").succeeds();
    assert_eq!(agent.command("services").run().text(), "db  main\n");

    // Names are chosen by others: none forges a line.
    let odd = r#"{"ID":"odd","Name":"x\nweb","Port":1}"#;
    agent.put("/v1/agent/service/register", odd).send().has_status(400);
    let odd = r#"{"ID":"odd","Name":"x\u202eweb  alpha","Tags":["\u001b[2J"]}"#;
    agent.put("/v1/agent/service/register", odd).send().ok();
    assert_eq!(
        agent.command("services").run().text(),
        "db                 main\nx\\u202eweb  alpha  \\x1b[2J\n"
    );
    assert_eq!(agent.command("deregister odd").succeeds().text(), "Deregistered service: odd\n");
    // A successor has taken the ID.
    agent.command("register -name=job -port=81 -meta=run=2").succeeds();
    for flags in ["-port=80", "-port=81 -meta=run=1"] {
        let printed = agent.command(&format!("deregister {flags} job")).succeeds().text();
        assert_eq!(printed, "Left alone: another instance has the ID job\n");
    }
    assert_eq!(agent.command("deregister -port=81 job").run().text(), "Deregistered service: job\n");
    // All of a file, or nothing.
    let file = r#"{"services":[{"name":"good"},{"name":"bad","port":"80"}]}"#;
    agent.write("half.json", file);

    agent.write("more.json", r#"{"service":{"name":"a"},"node":{"name":"b"}}"#);

    for (line, expected) in [
        ("register more.json", "unexpected key 'node'; remove it, because a file with a 'service'"),
        ("register", "Specify either a file or -name."),
        ("register s.json -name=x", "Specify either a file or -name."),
        (
            "register half.json",
            "Error in 'half.json': services[1]: 'port' must be a whole number, not string",
        ),
        ("register -name=x -meta=zz", "Error: Invalid metadata: 'zz': it must be KEY=VALUE"),
        ("deregister db nope", "Error: no service or check `nope` is registered with this agent"),
        ("register none.json", "Error reading 'none.json': open none.json: no such file or directory"),
        ("register -name=x -ttl=1", "Request decode failed: "),
        ("service", "Specify exactly one service name."),
        ("health -state=odd", "The state must be any, passing, warning or critical."),
        ("services -format=yaml", "Invalid output format"),
    ] {
        agent.command(line).merged().fails_with(1).stdout_has(expected);
    }
    let hcl = "service {\n  name = \"cache\"\n}\nservice {\n  name = \"queue\"\n}\n";
    agent.write("s.hcl", hcl);
    assert_eq!(
        agent.command("register s.hcl").run().text(),
        "Registered service: cache\nRegistered service: queue\n"
    );
    agent.command("deregister cache queue").succeeds();
    assert_eq!(agent.command("services").run().text(), "db  main\n", "nothing came or went by half");
    let printed = tidings("services -http-addr=127.0.0.1:1").fails_with(1).text();
    assert_eq!(
        printed,
        "Error querying agent: dial tcp 127.0.0.1:1: connect: connection refused; check that the agent is running and was started with \
                      -http-addr or -dev\n"
    );
}

#[test]
fn who_watches_goes_on_when_the_agent_is_there_again() {
    let mut agent = Agent::named("alpha").data_dir().arg(format!("-http-addr={}", own_addr())).start();
    agent.put("/v1/agent/service/register", r#"{"Name":"web","Port":80}"#).send().ok();
    let watch = tidings(&format!("watch -http-addr={} service web", agent.http())).spawn();
    watch.wait_for("+ alpha/web 127.0.0.1:80 passing\n", 1);
    agent.restart("KILL");
    agent.put("/v1/agent/service/register", r#"{"Name":"web","Port":81}"#).send().ok();
    watch.wait_for("~ alpha/web 127.0.0.1:81 passing\n", 1);
    watch.stop("INT").succeeds();
}
