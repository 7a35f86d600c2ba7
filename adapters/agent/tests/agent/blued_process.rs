//! The real program with the interface for apps: its output at the start, and what outlives it.

use serde_json::json;

use crate::support::start_alpha;
use crate::support::web::request;

#[test]
fn a_start_that_cannot_work_prints_why_in_one_line() {
    let dir = tempfile::tempdir().unwrap();
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let busy = taken.local_addr().unwrap();
    for (flags, expected) in [
        (
            vec![format!("-rest-addr={busy}")],
            format!("Error starting REST listener: listen tcp {busy}: bind: address already in use"),
        ),
        (vec!["-rest-addr=nowhere:x".into()], "Invalid REST address: address x: invalid port".to_owned()),
        (
            vec!["-rest-addr=0.0.0.0:0".into()],
            "REST on 0.0.0.0:0 can be reached from other hosts, so anyone could register and deregister services: \
             set -http-token, configure ACLs (`access`), or set -http-open to accept the risk"
                .to_owned(),
        ),
        (
            vec!["-service-ttl=-1".into()],
            "'service_ttl' is -1, but must be a number of seconds from 1 to 4294967295".to_owned(),
        ),
    ] {
        let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
        let (status, printed) = start_alpha(dir.path(), &flags).end();
        assert_eq!((status, printed.lines().last()), (Some(1), Some(format!("==> {expected}").as_str())));
    }
}

#[test]
fn after_a_kill_apps_and_their_services_are_there_until_their_time_is_over() {
    let dir = tempfile::tempdir().unwrap();
    let flags = ["-rest-addr=127.0.0.1:0", "-http-addr=127.0.0.1:0", "-data-dir=data"];
    let agent = start_alpha(dir.path(), &flags);
    let app = r#"{"addr":"http://10.0.0.1:80","providers":["x.c"],"consumers":["x.c"]}"#;
    assert_eq!(request(agent.shown("Rest addr"), "PUT", "/msd/register", app).status, 201);
    agent.signal("KILL");
    agent.end();

    let agent = start_alpha(dir.path(), &[&flags[..], &["-service-ttl=6"]].concat());
    let (rest, http) = (agent.shown("Rest addr"), agent.shown("HTTP addr"));
    let found = request(http, "GET", "/v1/health/service/x.c?passing", "").json();
    assert_eq!(found[0]["Service"]["Port"], json!(80));
    let state = "/msd/fresh/aHR0cDovLzEwLjAuMC4xOjgw";
    assert_eq!(request(rest, "GET", state, "").json()["isLive"], json!(true));
    let fetched = request(rest, "GET", "/msd/fetch/aHR0cDovLzEwLjAuMC4xOjgw", "").json();
    assert_eq!(fetched["routers"][0]["service"], json!("x.c"), "what it uses is known, too");
    // Its time is that of the new run.
    let mut found = request(http, "GET", "/v1/catalog/service/x.c", "");
    while found.json() != json!([]) {
        let index = &found.headers["x-consul-index"];
        found = request(http, "GET", &format!("/v1/catalog/service/x.c?index={index}&wait=30s"), "");
    }
    assert_eq!(request(rest, "GET", state, "").json()["isLive"], json!(false));
}
