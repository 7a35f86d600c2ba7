//! Handlers that fail, cannot be started, or are too many.

use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::os::unix::fs::symlink;

use serde_json::{Value, json};

use super::listeners::assert_has;
use crate::support::drop_in::listeners::Site;
use crate::support::web::request;
use crate::support::{own_addr, until};

fn problems(http: SocketAddr) -> String {
    request(http, "GET", "/v1/agent/problems", "").text()
}

fn read(site: &Site, file: &str) -> String {
    fs::read_to_string(site.dir.path().join(file)).unwrap_or_default()
}

#[test]
fn a_failure_is_logged_with_its_output_and_reported_until_the_handler_succeeds() {
    let (http, script) = (own_addr(), "test -e fixed || { echo no $((6 * 7)) >&2; exit 2; }");
    let config = json!({
        "http_addr": http, "event_handlers": [format!("user={script}")],
        "watches": [{ "type": "nodes", "args": ["sh", "-c", script] }, { "type": "nodes", "datacenter": "dc9", "args": ["true"] }],
    });
    let site = Site::start(&config);
    request(http, "PUT", "/v1/event/fire/a", "");
    site.agent.wait_for(r#"[ERR] agent.watch: Output of the handler for /v1/catalog/nodes: "no 42"#, 1);
    site.agent.wait_for("script output: no 42", 1);
    for expected in
        ["The handler for /v1/catalog/nodes failed: exit status 2", "The event handler 'test", "Cannot watch"]
    {
        until(expected, || problems(http).contains(expected));
    }
    let doctor = site.run(&format!("doctor -http-addr={http}"));
    assert_has(&doctor.unwrap_err(), "alpha (handler)");

    fs::write(site.dir.path().join("fixed"), "").unwrap();
    site.reload(&config).unwrap();
    request(http, "PUT", "/v1/event/fire/a", "");
    until("the handlers work", || !problems(http).contains(r#""handler""#));
}

#[test]
fn a_handler_that_could_not_be_started_is_repeated() {
    let [http, hook] = [(); 2].map(|()| own_addr());
    let site = Site::start(&json!({ "http_addr": http, "watches": [
        { "type": "event", "args": ["./late", "-c", "cat >> seen"] },
        { "type": "nodes", "handler_type": "http", "http_handler_config": { "path": format!("http://{hook}/") } },
    ] }));
    site.agent.wait_for("The handler for /v1/event/list failed: cannot run", 1);
    site.agent.wait_for("The handler for /v1/catalog/nodes failed", 1);
    request(http, "PUT", "/v1/event/fire/deploy", "");
    let server = TcpListener::bind(hook).unwrap();
    server.set_nonblocking(true).unwrap();
    until("the webhook is called", || server.accept().is_ok());
    symlink("/bin/sh", site.dir.path().join("late")).unwrap();
    until("the event is delivered", || read(&site, "seen").contains("deploy"));
    assert_eq!(site.agent.printed().matches("cannot run").count(), 1);
}

#[test]
fn only_so_many_handlers_run_at_once() {
    // Each one blocks until it has read a line from a pipe, or the test has closed it.
    let script = "exec 3< gate; echo >> started; read -r _ <&3; echo >> ended";
    let site = Site::start(&json!({ "watches": { "type": "nodes", "args": ["mkfifo", "gate"] } }));
    let gate = site.dir.path().join("gate");
    until("the pipe exists", || gate.exists());
    let watches =
        |count| json!({ "watches": vec![json!({ "type": "key", "key": "a", "handler": script }); count] });
    let mut gate = fs::OpenOptions::new().read(true).write(true).open(gate).unwrap();
    site.reload(&watches(80)).unwrap();
    until("the first handlers run", || read(&site, "started").len() >= 64);
    assert_has(&site.reload(&watches(4097)).unwrap_err(), "the limit is 4096");
    let started = read(&site, "started").len();
    std::io::Write::write_all(&mut gate, &[b'\n'; 80]).unwrap();
    until("all handlers have run", || read(&site, "ended").len() == 80);
    assert_eq!(started, 64);
}

#[test]
fn a_filter_must_fit_the_type_of_its_watch() {
    let site = Site::start(&json!({}));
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
            site.write(&config(watch.clone(), filter));
            match site.run("agent -check-config -config-file=a.json") {
                Ok(printed) => assert!(is_valid, "{filter}: {printed}"),
                Err(printed) => assert!(!is_valid && printed.contains("'filter' is invalid"), "{printed}"),
            }
        }
    }
    assert_has(&site.run("agent -config-file=a.json").unwrap_err(), "'filter' is invalid");
}
