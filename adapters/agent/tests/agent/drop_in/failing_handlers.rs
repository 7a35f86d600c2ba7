//! Handlers that fail, cannot be started, or are too many.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::symlink;

use serde_json::{Value, json};

use super::{agent_with, reload};
use crate::support::wait::until;
use crate::support::{Http as _, own_addr, tidings};

#[test]
fn a_failure_is_logged_with_its_output_and_reported_until_the_handler_succeeds() {
    let (http, script) = (own_addr(), "test -e fixed || { echo no $((6 * 7)) >&2; exit 2; }");
    let config = json!({
        "http_addr": http, "event_handlers": [format!("user={script}")],
        "watches": [{ "type": "nodes", "args": ["sh", "-c", script] }, { "type": "nodes", "datacenter": "dc9", "args": ["true"] }],
    });
    let agent = agent_with(&config);
    agent.put("/v1/event/fire/a", "").send();
    agent.wait_for(r#"[ERR] agent.watch: Output of the handler for /v1/catalog/nodes: "no 42"#, 1);
    agent.wait_for("script output: no 42", 1);
    for expected in
        ["The handler for /v1/catalog/nodes failed: exit status 2", "The event handler 'test", "Cannot watch"]
    {
        agent.get("/v1/agent/problems").until(|response| response.text().contains(expected));
    }
    tidings(&format!("doctor -http-addr={http}")).fails_with(1).stdout_has("alpha (handler)");

    agent.write("fixed", "");
    reload(&agent, &config).succeeds();
    agent.put("/v1/event/fire/a", "").send();
    agent.get("/v1/agent/problems").until(|response| !response.text().contains(r#""handler""#));
}

#[test]
fn a_handler_that_could_not_be_started_is_repeated() {
    let [http, hook] = [(); 2].map(|()| own_addr());
    let agent = agent_with(&json!({ "http_addr": http, "watches": [
        { "type": "event", "args": ["./late", "-c", "cat >> seen"] },
        { "type": "nodes", "handler_type": "http", "http_handler_config": { "path": format!("http://{hook}/") } },
    ] }));
    agent.wait_for("The handler for /v1/event/list failed: cannot run", 1);
    agent.wait_for("The handler for /v1/catalog/nodes failed", 1);
    agent.put("/v1/event/fire/deploy", "").send();
    let server = TcpListener::bind(hook).unwrap();
    server.set_nonblocking(true).unwrap();
    until("the webhook is called", || server.accept().is_ok());
    symlink("/bin/sh", agent.path("late")).unwrap();
    until("the event is delivered", || agent.read("seen").contains("deploy"));
    assert_eq!(agent.printed().matches("cannot run").count(), 1);
}

#[test]
fn only_so_many_handlers_run_at_once() {
    // Each one blocks until it has read a line from a pipe, or the test has closed it.
    let script = "exec 3< gate; echo >> started; read -r _ <&3; echo >> ended";
    let agent = agent_with(&json!({ "watches": { "type": "nodes", "args": ["mkfifo", "gate"] } }));
    let gate = agent.path("gate");
    until("the pipe exists", || gate.exists());
    let watches =
        |count| json!({ "watches": vec![json!({ "type": "key", "key": "a", "handler": script }); count] });
    let mut gate = fs::OpenOptions::new().read(true).write(true).open(gate).unwrap();
    reload(&agent, &watches(80)).succeeds();
    until("the first handlers run", || agent.read("started").len() >= 64);
    reload(&agent, &watches(4097)).fails_with(1).stdout_has("the limit is 4096");
    let started = agent.read("started").len();
    std::io::Write::write_all(&mut gate, &[b'\n'; 80]).unwrap();
    until("all handlers have run", || agent.read("ended").len() == 80);
    assert_eq!(started, 64);
}

#[test]
fn a_filter_must_fit_the_type_of_its_watch() {
    let agent = agent_with(&json!({}));
    let config = |mut watch: Value, filter: &str| {
        (watch["filter"], watch["args"]) = (filter.into(), json!(["true"]));
        json!({ "watches": watch })
    };
    for (watch, valid) in [
        (json!({ "type": "services" }), "ServiceName == a"),
        (json!({ "type": "nodes" }), "Meta.rack == a"),
        (json!({ "type": "service", "service": "a" }), "Service.Port == 1"),
        (json!({ "type": "checks" }), "CheckID == a"),
    ] {
        for (filter, is_valid) in [(valid, true), ("Nope == 1", false), ("((", false)] {
            agent.write_config(&config(watch.clone(), filter));
            let check = tidings("agent -check-config -config-file=config.json").dir(agent.dir());
            if is_valid {
                check.succeeds();
            } else {
                check.fails_with(1).stdout_has("'filter' is invalid");
            }
        }
    }
    tidings("agent -config-file=config.json")
        .dir(agent.dir())
        .fails_with(1)
        .stdout_has("'filter' is invalid");
}
