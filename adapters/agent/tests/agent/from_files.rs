//! Services and checks from configuration files: registered at the start, followed on SIGHUP.

use std::fs;
use std::net::SocketAddr;

use serde_json::{Value, json};

use crate::support::{Agent, AgentBuilder, Http as _, Response, wait};

/// The configuration file that most tests change.
const FILE: &str = "conf/a.json";

/// An agent that reads the directory `conf`, with `config` in [`FILE`].
fn configured(config: &Value) -> AgentBuilder {
    Agent::named("alpha").arg("-config-dir=conf").file(FILE, config.to_string()).separate_stderr()
}

/// IDs and ports of what is registered.
fn ports(agent: &Agent) -> Value {
    let services = agent.get("/v1/agent/services").send().json();
    services.as_object().unwrap().iter().map(|(id, it)| (id.clone(), it["Port"].clone())).collect()
}

fn checks(agent: &Agent) -> Vec<String> {
    let checks = agent.get("/v1/agent/checks").send().json();
    checks.as_object().unwrap().keys().cloned().collect()
}

#[test]
fn what_stands_in_files_is_registered_and_followed() {
    let web = json!({"service": {"name": "web", "port": 80, "check": {"ttl": "10m"}}});
    let list = json!([{"name": "db", "port": 5432}, {"name": "old", "port": 1}]);
    let node = json!({"id": "disk", "name": "disk", "ttl": "10m", "status": "passing"});
    let agent = configured(&web)
        .file("conf/b.json", json!({"services": list, "checks": [node]}).to_string())
        .file("conf/sub/c.json", "no JSON")
        .file("conf/notes.txt", "no JSON")
        .start();
    assert_eq!(ports(&agent), json!({"web": 80, "db": 5432, "old": 1}));
    assert_eq!(checks(&agent), ["disk", "service:web"]);

    agent.put("/v1/agent/service/register", r#"{"Name": "mine", "Port": 7}"#).send().ok();
    agent.put("/v1/agent/check/pass/service:web?note=fine", "").send().ok();
    let list = json!([{"name": "db", "port": 5433}, {"name": "new", "port": 2}]);
    agent.write("conf/b.json", json!({ "services": list }).to_string());
    agent.signal("HUP");
    wait::until("the agent has applied the changed file", || {
        ports(&agent) == json!({"web": 80, "db": 5433, "new": 2, "mine": 7})
            && checks(&agent) == ["service:web"]
    });
    let found = agent.get("/v1/agent/checks").send().json();
    assert_eq!(found["service:web"]["Output"], json!("fine"), "what did not change was left alone");

    // Over HTTP the same, and with an answer. What a client changed is again as the file has it.
    agent.put("/v1/agent/service/register", r#"{"Name": "db", "Port": 9}"#).send().ok();
    agent.put("/v1/agent/service/deregister/new", "").send().ok();
    agent.put("/v1/agent/reload", "").send().ok();
    assert_eq!(ports(&agent), json!({"web": 80, "db": 5433, "new": 2, "mine": 7}));
}

#[test]
fn a_bad_reload_leaves_all_as_it_was_and_reports_why() {
    let mut agent = configured(&json!({"service": {"name": "web", "port": 80}})).start();
    let big: Vec<String> = (0..40_000).map(|n| format!("{n:032}")).collect();
    for (file, expected) in [
        (
            json!({"services": [{"name": "x"}, {"name": "y", "prot": 1}]}),
            "Error in 'conf/a.json': services[1]: unknown key 'prot'; valid keys are address, check, checks,",
        ),
        (
            json!({"services": "x"}),
            "Error decoding 'conf/a.json': 1 error(s) decoding:\n\n* 'services' expected a map, got 'string'",
        ),
        (
            json!({"services": [{"name": "x"}, {"name": "y", "tags": big}]}),
            "Cannot register the services in the configuration files: service \"y\": the registration has",
        ),
        (
            json!({"service": {"name": "x"}, "check": {"name": "c", "ttl": "1m", "service_id": "nobody"}}),
            "Cannot register the services in the configuration files: check \"c\": ServiceID \"nobody\" does not exist",
        ),
    ] {
        agent.write(FILE, file.to_string());
        let answer = agent.put("/v1/agent/reload", "").send();
        assert_eq!(answer.status, 500);
        assert!(answer.text().starts_with(expected), "{}\nfor {expected}", answer.text());
        assert_eq!(ports(&agent), json!({"web": 80}), "{expected}");
    }
    agent.wait_for("Failed to reload configs", 4);
    // The same at a start ends it.
    agent.spawn();
    agent
        .end()
        .fails_with(1)
        .stdout_has("==> Cannot register the services in the configuration files: check \"c\": ServiceID");
}

#[test]
fn a_later_run_removes_what_stands_in_no_file_any_more() {
    let list = json!([{"name": "web", "port": 80}, {"name": "old", "port": 1}, {"name": "taken", "port": 2}]);
    let config = json!({"services": list, "check": {"name": "c", "ttl": "10m"}});
    let mut agent = configured(&config).data_dir().start();
    agent.put("/v1/agent/service/register", r#"{"Name": "mine", "Port": 7}"#).send().ok();
    agent.put("/v1/agent/service/register", r#"{"Name": "taken", "Port": 3}"#).send().ok();
    agent.put("/v1/agent/check/warn/c", "").send().ok();
    agent.kill();

    let kept = json!({"service": {"name": "web", "port": 81}, "check": {"name": "c", "ttl": "10m"}});
    agent.write(FILE, kept.to_string());
    agent.start();
    assert_eq!(ports(&agent), json!({"web": 81, "mine": 7, "taken": 3}), "what came over HTTP stays");
    let found = agent.get("/v1/agent/checks").send().json();
    assert_eq!(found["c"]["Status"], json!("warning"));
}

#[test]
fn what_is_known_already_needs_no_room_on_the_disk() {
    let config = json!({"services": [{"name": "web", "port": 80}, {"name": "db"}]});
    let mut agent = configured(&config).data_dir().start();
    agent.kill();
    // It stands where the new file would be written.
    fs::create_dir_all(agent.path("alpha/from-files.json.tmp/full")).unwrap();
    agent.start();
    assert_eq!(ports(&agent), json!({"web": 80, "db": 0}));
    agent.put("/v1/agent/reload", "").send().ok();
    agent.write(FILE, json!({"service": {"name": "new"}}).to_string());
    let answer = agent.put("/v1/agent/reload", "").send();
    assert!(answer.status == 500 && answer.text().contains("from-files.json"), "{}", answer.text());
    assert_eq!(ports(&agent), json!({"web": 80, "db": 0}));
}

#[test]
fn programs_that_may_not_be_run_any_more_are_not() {
    let dir = tempfile::tempdir().unwrap();
    let check = |name: &str| {
        let script = format!("echo x >> {}", dir.path().join(name).display());
        json!({"name": name, "args": ["sh", "-c", script], "interval": "1s"})
    };
    let from_files = json!({"check": check("local"), "enable_script_checks": true});
    let mut agent = configured(&from_files).data_dir().start();
    agent.put("/v1/agent/check/register", check("remote")).send().ok();
    let size = |name: &str| fs::metadata(dir.path().join(name)).map_or(0, |file| file.len());
    let status =
        |agent: &Agent, name: &str| agent.get("/v1/agent/checks").send().json()[name]["Status"].clone();
    wait::until("both checks pass", || {
        status(&agent, "remote") == "passing" && status(&agent, "local") == "passing"
    });
    // Two runs later that is on disk, too.
    let run = size("local");
    wait::until("the check has run twice more", || size("local") >= run + 4);
    agent.kill();

    // What stands in files may still be run, and nothing else. A change there takes nothing down.
    let mut local = check("local");
    local["timeout"] = json!("9s");
    agent.write(FILE, json!({"check": local, "enable_local_script_checks": true}).to_string());
    agent.start();
    assert_eq!(checks(&agent), ["local"]);
    assert_eq!(status(&agent, "local"), "passing");
    agent.wait_for("removing script check 'remote' because", 1);
    // What ran when the agent was killed has ended by now.
    let before = (size("local"), size("remote"));
    wait::until("the check has run three more times", || size("local") >= before.0 + 6);
    assert_eq!(size("remote"), before.1);
}

fn origin(answer: &Response) -> Option<&str> {
    answer.header("access-control-allow-origin")
}

#[test]
fn http_and_check_settings_from_files_apply() {
    let rules = json!({
        "response_headers": {"Access-Control-Allow-Origin": "*"},
        "block_endpoints": ["/v1/agent/leave"],
    });
    let agent = configured(&json!({"http_config": rules, "discard_check_output": true})).start();
    let blocked = agent.put("/v1/agent/leave", "").send();
    assert_eq!((blocked.status, blocked.text()), (403, "Endpoint is blocked by agent configuration".into()));
    assert_eq!(origin(&blocked), Some("*"));
    let unknown = agent.get("/v1/nothing").send();
    assert_eq!((unknown.status, origin(&unknown)), (404, None));

    agent.put("/v1/agent/check/register", r#"{"Name": "c", "TTL": "10m"}"#).send().ok();
    agent.put("/v1/agent/check/warn/c?note=words", "").send().ok();
    let check = &agent.get("/v1/agent/checks").send().json()["c"];
    assert_eq!((&check["Status"], &check["Output"]), (&json!("warning"), &json!("")));

    let agent = configured(&json!({"http_config": {"allow_write_http_from": ["10.0.0.0/8"]}})).start();
    let refused = agent.put("/v1/agent/maintenance?enable=true", "").send();
    assert_eq!((refused.status, refused.text()), (403, "Access is restricted".into()));
    agent.get("/v1/agent/self").send().ok();

    let agent = configured(&json!({"check_output_max_size": 10})).start();
    agent
        .put("/v1/agent/check/register", r#"{"Name": "c", "TTL": "10m", "OutputMaxSize": 4000}"#)
        .send()
        .ok();
    agent.put("/v1/agent/check/warn/c?note=a-note-of-20-letters", "").send().ok();
    let check = &agent.get("/v1/agent/checks").send().json()["c"];
    assert_eq!(check["Output"], json!("a-note-of- ... (captured 10 of 20 bytes)"));

    for (wrong, printed) in [
        (
            json!({"check_output_max_size": -1}),
            "'check_output_max_size' is -1, but must be a number of bytes from 1 to 65536",
        ),
        (
            json!({"limits": {"http_max_conns_per_client": 70000}}),
            "'limits.http_max_conns_per_client' is 70000, but must be from 1 to 65536",
        ),
    ] {
        configured(&wrong).without("-http-addr").spawn().end().fails_with(1).stdout_has(printed);
    }

    let wrong = configured(&json!({"http_config": {"allow_write_http_from": ["here"]}}));
    // While HTTP is off, too.
    for agent in [wrong.clone(), wrong.without("-http-addr")] {
        agent.spawn().end().fails_with(1).stdout_has("Invalid http_config.allow_write_http_from: 'here'");
    }
}

/// The TTL of the node's address in DNS.
fn ttl(dns: SocketAddr) -> u32 {
    let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(wait::TIMEOUT)).unwrap();
    let question = b"\0\x01\x01\0\0\x01\0\0\0\0\0\0\x05alpha\x04node\x06consul\0\0\x01\0\x01";
    socket.send_to(question, dns).unwrap();
    let mut answer = [0; 512];
    let len = socket.recv(&mut answer).unwrap();
    let record = b"\xc0\x0c\0\x01\0\x01";
    let place = answer[..len].windows(record.len()).position(|six| six == record).expect("an address");
    u32::from_be_bytes(answer[place + 6..place + 10].try_into().unwrap())
}

#[test]
fn dns_settings_are_reloaded_and_queries_are_counted() {
    let agent = configured(&json!({"dns_config": {"node_ttl": "7s"}})).dns().start();
    let dns = agent.dns();
    assert_eq!(ttl(dns), 7);
    agent.write(FILE, json!({"dns_config": {"node_ttl": "9s"}}).to_string());
    agent.put("/v1/agent/reload", "").send().ok();
    assert_eq!(ttl(dns), 9);
    agent.write(FILE, json!({"dns_config": {"udp_answer_limit": -1}}).to_string());
    agent.put("/v1/agent/reload", "").send().has_status(500);
    assert_eq!(ttl(dns), 9, "a bad reload leaves all as it was");
    let metrics = agent.get("/metrics").send().text();
    assert!(metrics.contains("\ntidings_dns_domain_query 3\n"), "{metrics}");
}

#[test]
fn what_exceeds_a_limit_is_refused_before_any_change() {
    let services = |names: &[&str], port: u16| {
        let list: Vec<Value> = names.iter().map(|name| json!({"name": name, "port": port})).collect();
        json!({ "services": list })
    };
    let limit = json!({"timings": {"registry": {"own_records_max": 4}}});
    let agent = configured(&services(&["a"], 1)).file("conf/limit.json", limit.to_string()).start();
    let index = || agent.get("/v1/catalog/services").send().index();
    let before = index();
    for (names, expected) in [
        (&["b", "c", "d", "e"][..], "at most 4 are allowed"),
        (&["b", &"x".repeat(2000)], "has 2000 bytes"),
        (&["b", "tidings-store"], "reserved for agents"),
    ] {
        agent.write(FILE, services(names, 1).to_string());
        let check = Agent::named("alpha").flags("-config-dir=conf -check-config").without("-http-addr");
        check.dir(agent.dir()).separate_stderr().spawn().end().fails_with(1).stdout_has(expected);
        let reloaded = agent.put("/v1/agent/reload", "").send().text();
        assert!(reloaded.contains(expected), "{reloaded}");
        agent.command("register").arg(FILE).fails_with(1);
        assert_eq!(index(), before, "{expected}");
    }
    // With its node these are just the limit, at which they can still be changed.
    for port in [1, 2] {
        agent.write(FILE, services(&["b", "c", "d"], port).to_string());
        agent.put("/v1/agent/reload", "").send().ok();
        assert_eq!(ports(&agent), json!({"b": port, "c": port, "d": port}));
    }
}

#[test]
fn overridden_tags_last_until_the_file_changes_its_tags_or_is_deleted() {
    let config = |tag: &str, port: u16| {
        let service = json!({"name": "db", "tags": [tag], "port": port, "enable_tag_override": true});
        json!({ "service": service })
    };
    let promote = |agent: &Agent| {
        let body =
            r#"{"Node": "alpha", "SkipNodeUpdate": true, "Service": {"Service": "db", "Tags": ["primary"]}}"#;
        agent.put("/v1/catalog/register", body).send().ok();
    };
    let mut agent = configured(&config("standby", 1)).data_dir().start();
    promote(&agent);
    assert_eq!(ports(&agent), json!({"db": 1}));

    agent.restart("KILL");
    for (tag, port, expected) in [("standby", 1, "primary"), ("standby", 2, "primary"), ("spare", 2, "spare")]
    {
        agent.write(FILE, config(tag, port).to_string());
        agent.put("/v1/agent/reload", "").send().ok();
        let found = agent.get("/v1/agent/service/db").send().json();
        assert_eq!((&found["Tags"], &found["Port"]), (&json!([expected]), &json!(port)));
    }
    promote(&agent);
    agent.kill();

    fs::remove_file(agent.path(FILE)).unwrap();
    agent.start();
    assert_eq!(ports(&agent), json!({}));
}
