//! Services and events that clients must not lose.

use std::fs;
use std::net::{TcpListener, UdpSocket};

use serde_json::json;
use tidings_client::Client;
use tidings_test_support::wait::poll;

use super::{dns_status, get, put};
use crate::support::doctor::Host;
use crate::support::web::request;
use crate::support::{own_addr, start_alpha, start_tidings, until};

#[test]
fn lookups_fail_and_watchers_wait_until_the_agent_has_joined() {
    let (dir, seed, host, alone) = (tempfile::tempdir().unwrap(), Host::new(), Host::new(), Host::new());
    let (dns, rest) = (own_addr(), own_addr());
    let flags = format!(
        "-retry-join={} -retry-interval=1s -dns-addr={dns} -rest-addr={rest} -store -data-dir=b",
        seed.gossip
    );
    let flags: Vec<&str> = flags.split(' ').chain(["-event-handler=service:web=cat >>handled"]).collect();
    let _agent = host.start(dir.path(), "b", &flags);
    let _alone =
        alone.start(dir.path(), "c", &[&format!("-retry-join={}", own_addr()), "-serve-before-join"]);
    let watch = ["watch", &format!("-http-addr={}", host.http), "-format=json", "web"].map(String::from);
    let watch = start_tidings(dir.path(), &watch);

    put(host, "agent/service/register", &json!({"Name": "local"}));
    put(host, "kv/key", &json!(1));
    put(host, "session/create", &json!({}));
    assert_eq!(
        request(host.http, "POST", "/v1/query", r#"{"Name":"q","Service":{"Service":"web"}}"#).status,
        200
    );
    for path in
        ["agent/services", "agent/health/service/name/local", "agent/overview", "health/node/b", "kv/key"]
    {
        assert_eq!(get(host, path).status, 200, "{path}");
    }
    let lookups = "health/service/web health/service/web?stale health/checks/web?index=1 health/state/any health/services \
        health/node/a catalog/nodes catalog/services catalog/service/web catalog/node/a coordinate/nodes query/q/execute";
    let others = [
        request(host.http, "PUT", "/v1/txn", r#"[{"Node":{"Verb":"get","Node":{"Node":"a"}}}]"#),
        request(rest, "GET", "/msd/fetch/aHR0cDovLzEwLjAuMC4xOjgw", ""),
    ];
    for response in lookups.split(' ').map(|path| get(host, path)).chain(others) {
        assert!(
            response.status == 500 && response.text().contains("serve_before_join"),
            "{}",
            response.text()
        );
    }
    assert!(format!("{:?}", host.run_with_stderr(&["routers"])).contains("serve_before_join"));
    let routers = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async { Client::connect(&host.rpc.to_string(), None).await?.routers().await })
    };
    assert!(routers().unwrap_err().to_string().contains("serve_before_join"));
    let seed_ip = seed.gossip.ip().to_string();
    let queries = [&["web.service.consul"][..], &["a.node.consul"], &["q.query.consul"], &["-x", &seed_ip]];
    assert_eq!(queries.map(|words| dns_status(dns, words)), ["SERVFAIL"; 4]);
    assert!(!dir.path().join("handled").exists() && watch.printed().is_empty());
    assert_eq!(get(alone, "health/service/web").json(), json!([]));

    fs::write(dir.path().join("web.json"), r#"{"service": {"name": "web", "port": 8123}}"#).unwrap();
    let _seed = seed.start(dir.path(), "a", &["-config-file=web.json"]);
    host.wait_until_ready();
    routers().unwrap();
    lookups.split(' ').for_each(|path| assert_eq!(get(host, path).status, 200, "{path}"));
    watch.wait_for("8123", 1);
    assert_eq!(queries.map(|words| dns_status(dns, words)), ["NOERROR"; 4]);
    until("the handler runs", || {
        fs::read_to_string(dir.path().join("handled")).is_ok_and(|it| it.contains("8123"))
    });
}

#[test]
fn deleting_a_file_keeps_what_a_client_has_registered_too() {
    for restarts in [false, true] {
        let (dir, host) = (tempfile::tempdir().unwrap(), Host::new());
        let service = |name| json!({"name": name, "port": 80, "check": {"ttl": "1h"}});
        let file = dir.path().join("c.json");
        fs::write(&file, "{}").unwrap();
        let start = || host.start(dir.path(), "a", &["-config-file=c.json", "-data-dir=data"]);
        let agent = start();
        put(host, "agent/service/register", &service("client-first"));
        put(host, "agent/service/register", &json!({"name": "overwritten", "port": 1}));
        let services = ["client-first", "file-first", "file-only", "overwritten"].map(service);
        fs::write(&file, json!({"services": services}).to_string()).unwrap();
        put(host, "agent/reload", &json!({}));
        put(host, "agent/service/register", &service("file-first"));
        put(host, "agent/reload", &json!({}));

        fs::write(&file, "{}").unwrap();
        let _agent = if restarts {
            drop(agent);
            start()
        } else {
            agent
        };
        put(host, "agent/reload", &json!({}));
        let ids = |path| Vec::from_iter(get(host, path).json().as_object().unwrap().keys().cloned());
        assert_eq!(ids("agent/services"), ["client-first", "file-first"]);
        assert_eq!(ids("agent/checks"), ["service:client-first", "service:file-first"]);
    }
}

#[test]
fn the_index_of_an_event_is_the_one_that_consul_clients_compute() {
    let (dir, host) = (tempfile::tempdir().unwrap(), Host::new());
    let _agent = host.start(dir.path(), "a", &[]);
    let id = put(host, "event/fire/deploy", &json!(1)).json()["ID"].as_str().unwrap().replace('-', "");
    let [first, last] = [&id[..16], &id[16..]].map(|half| u64::from_str_radix(half, 16).unwrap());
    assert_eq!(get(host, "event/list?index=1").headers["x-consul-index"], (first ^ last).to_string());
}

#[test]
fn a_blocking_query_with_the_index_of_another_agent_does_not_miss_a_change() {
    let (dir, host) = (tempfile::tempdir().unwrap(), Host::new());
    let _agent = host.start(dir.path(), "a", &[]);
    for name in ["web", "db", "cache"] {
        put(host, "agent/service/register", &json!({"Name": name}));
    }
    let index: u64 = get(host, "health/service/web").headers["x-consul-index"].parse().unwrap();
    let response = get(host, &format!("health/service/web?wait=10m&index={}", index + 1));
    assert_eq!(response.headers["x-consul-index"], index.to_string());
}

#[test]
fn a_check_without_a_host_probes_localhost() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start_alpha(dir.path(), &["-http-addr=127.0.0.1:0"]);
    let host = Host { http: agent.shown("HTTP addr"), ..Host::new() };
    let (udp, silent) = (UdpSocket::bind("127.0.0.1:0").unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    let [http, udp, grpc] =
        [host.http, udp.local_addr().unwrap(), silent.local_addr().unwrap()].map(|it| it.port());
    for (kind, target, output) in [
        ("TCP", format!(":{http}"), "Success"),
        ("UDP", format!(":{udp}"), "Success"),
        ("HTTP", format!("http://:{http}/v1/status/leader"), "200 OK"),
        ("HTTP", format!(":{http}/v1/status/leader"), "200 OK"),
        ("GRPC", format!(":{grpc}/service"), "deadline exceeded"),
    ] {
        put(
            host,
            "agent/check/register",
            &json!({"Name": target, kind: target, "Interval": "1s", "Timeout": "1s"}),
        );
        poll(|| match get(host, "agent/checks").json()[&target]["Output"].to_string() {
            found if found.contains(output) => Ok(()),
            found => Err(found),
        });
    }
}

#[test]
fn status_changes_and_removals_are_logged() {
    let (dir, host) = (tempfile::tempdir().unwrap(), Host::new());
    let agent = host.start(dir.path(), "a", &[]);
    let check =
        json!({"CheckID": "c", "TTL": "1h", "Status": "warning", "DeregisterCriticalServiceAfter": "1s"});
    put(host, "agent/service/register", &json!({"Name": "web", "Check": check}));
    for (status, output) in [("passing", "one"), ("passing", "two"), ("critical", "disk\nfull")] {
        put(host, "agent/check/update/c", &json!({"Status": status, "Output": output}));
    }
    agent.wait_for(r#"Deregistered service "web", because check "c""#, 1);
    let log = agent.printed();
    let changes: Vec<_> =
        log.lines().filter_map(|line| Some(line.split_once(r#"Check "c" is now "#)?.1)).collect();
    assert_eq!(changes, ["passing", r"critical: disk\nfull"]);
}
