//! The real program with the interface for apps: its output at the start, and what outlives it.

use std::net::SocketAddr;

use serde_json::json;

use crate::support::{Agent, Http as _};

#[test]
fn a_start_that_cannot_work_prints_why_in_one_line() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let busy = taken.local_addr().unwrap();
    for (flag, expected) in [
        (
            format!("-rest-addr={busy}"),
            format!("Error starting REST listener: listen tcp {busy}: bind: address already in use"),
        ),
        ("-rest-addr=nowhere:x".into(), "Invalid REST address: address x: invalid port".to_owned()),
        (
            "-rest-addr=0.0.0.0:0".into(),
            "REST on 0.0.0.0:0 can be reached from other hosts, so anyone could register and deregister services: \
             set -http-token, configure ACLs (`access`), or set -http-open to accept the risk"
                .to_owned(),
        ),
        (
            "-service-ttl=-1".into(),
            "'service_ttl' is -1, but must be a number of seconds from 1 to 4294967295".to_owned(),
        ),
    ] {
        let mut agent = Agent::named("alpha").arg(flag).without("-http-addr").separate_stderr().spawn();
        let printed = agent.end().fails_with(1).stdout;
        assert_eq!(printed.lines().last(), Some(format!("==> {expected}").as_str()));
    }
}

#[test]
fn after_a_kill_apps_and_their_services_are_there_until_their_time_is_over() {
    let mut agent = Agent::named("alpha").arg("-rest-addr=127.0.0.1:0").data_dir().start();
    let app = r#"{"addr":"http://10.0.0.1:80","providers":["x.c"],"consumers":["x.c"]}"#;
    let rest: SocketAddr = agent.process().shown("Rest addr");
    rest.put("/msd/register", app).send().has_status(201);

    agent.set_flags(["-service-ttl=6"]);
    agent.restart("KILL");
    let rest: SocketAddr = agent.process().shown("Rest addr");
    let found = agent.get("/v1/health/service/x.c?passing").send().json();
    assert_eq!(found[0]["Service"]["Port"], json!(80));
    let state = "/msd/fresh/aHR0cDovLzEwLjAuMC4xOjgw";
    assert_eq!(rest.get(state).send().json()["isLive"], json!(true));
    let fetched = rest.get("/msd/fetch/aHR0cDovLzEwLjAuMC4xOjgw").send().json();
    assert_eq!(fetched["routers"][0]["service"], json!("x.c"), "what it uses is known, too");
    // Its time is that of the new run.
    agent.get("/v1/catalog/service/x.c").watch(|it| it.json() == json!([]));
    assert_eq!(rest.get(state).send().json()["isLive"], json!(false));
}
