//! Services and events that clients must not lose.

use std::net::{TcpListener, UdpSocket};

use serde_json::json;
use tidings_client::Client;

use super::dns_status;
use crate::support::wait::until;
use crate::support::{Agent, Http as _, own_addr};

#[test]
fn lookups_fail_and_watchers_wait_until_the_agent_has_joined() {
    let mut seed = Agent::named("a")
        .fixed_addresses()
        .config(&json!({"service": {"name": "web", "port": 8123}}))
        .build();
    let rest = own_addr();
    let host = Agent::named("b")
        .fixed_addresses()
        .dns()
        .store()
        .join(seed.gossip())
        .args([&format!("-rest-addr={rest}"), "-event-handler=service:web=cat >>handled"])
        .start();
    let alone = Agent::named("c")
        .fixed_addresses()
        .flags(&format!("-retry-join={} -serve-before-join", own_addr()))
        .start();
    let watch = host.command(&format!("watch -http-addr={} -format=json web", host.http())).spawn();

    host.put("/v1/agent/service/register", json!({"Name": "local"})).send().ok();
    host.put("/v1/kv/key", json!(1)).send().ok();
    host.put("/v1/session/create", json!({})).send().ok();
    host.post("/v1/query", r#"{"Name":"q","Service":{"Service":"web"}}"#).send().ok();
    for path in
        ["agent/services", "agent/health/service/name/local", "agent/overview", "health/node/b", "kv/key"]
    {
        assert_eq!(host.get(&format!("/v1/{path}")).send().status, 200, "{path}");
    }
    let lookups = "health/service/web health/service/web?stale health/checks/web?index=1 health/state/any health/services \
        health/node/a catalog/nodes catalog/services catalog/service/web catalog/node/a coordinate/nodes query/q/execute";
    let others = [
        host.put("/v1/txn", r#"[{"Node":{"Verb":"get","Node":{"Node":"a"}}}]"#).send(),
        rest.get("/msd/fetch/aHR0cDovLzEwLjAuMC4xOjgw").send(),
    ];
    for response in lookups.split(' ').map(|path| host.get(&format!("/v1/{path}")).send()).chain(others) {
        assert!(
            response.status == 500 && response.text().contains("serve_before_join"),
            "{}",
            response.text()
        );
    }
    assert!(host.command("routers").run().text().contains("serve_before_join"));
    let routers = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async { Client::connect(&host.rpc().to_string(), None).await?.routers().await })
    };
    assert!(routers().unwrap_err().to_string().contains("serve_before_join"));
    let seed_ip = seed.gossip().ip().to_string();
    let queries = [&["web.service.consul"][..], &["a.node.consul"], &["q.query.consul"], &["-x", &seed_ip]];
    assert_eq!(queries.map(|words| dns_status(host.dns(), words)), ["SERVFAIL"; 4]);
    assert!(!host.path("handled").exists() && watch.printed().is_empty());
    assert_eq!(alone.get("/v1/health/service/web").send().json(), json!([]));

    seed.start();
    host.wait_until_ready();
    routers().unwrap();
    lookups
        .split(' ')
        .for_each(|path| assert_eq!(host.get(&format!("/v1/{path}")).send().status, 200, "{path}"));
    watch.wait_for("8123", 1);
    assert_eq!(queries.map(|words| dns_status(host.dns(), words)), ["NOERROR"; 4]);
    until("the handler runs", || host.read("handled").contains("8123"));
}

#[test]
fn deleting_a_file_keeps_what_a_client_has_registered_too() {
    for restarts in [false, true] {
        let service = |name| json!({"name": name, "port": 80, "check": {"ttl": "1h"}});
        let mut host = Agent::named("a").fixed_addresses().config(&json!({})).data_dir().start();
        host.put("/v1/agent/service/register", service("client-first")).send().ok();
        host.put("/v1/agent/service/register", json!({"name": "overwritten", "port": 1})).send().ok();
        let services = ["client-first", "file-first", "file-only", "overwritten"].map(service);
        host.write_config(&json!({"services": services}));
        host.put("/v1/agent/reload", json!({})).send().ok();
        host.put("/v1/agent/service/register", service("file-first")).send().ok();
        host.put("/v1/agent/reload", json!({})).send().ok();

        host.write_config(&json!({}));
        if restarts {
            host.restart("KILL");
        }
        host.put("/v1/agent/reload", json!({})).send().ok();
        let ids = |path| {
            Vec::from_iter(
                host.get(&format!("/v1/{path}")).send().json().as_object().unwrap().keys().cloned(),
            )
        };
        assert_eq!(ids("agent/services"), ["client-first", "file-first"]);
        assert_eq!(ids("agent/checks"), ["service:client-first", "service:file-first"]);
    }
}

#[test]
fn the_index_of_an_event_is_the_one_that_consul_clients_compute() {
    let host = Agent::named("a").fixed_addresses().start();
    let id = host.put("/v1/event/fire/deploy", json!(1)).send().ok().json()["ID"]
        .as_str()
        .unwrap()
        .replace('-', "");
    let [first, last] = [&id[..16], &id[16..]].map(|half| u64::from_str_radix(half, 16).unwrap());
    assert_eq!(host.get("/v1/event/list?index=1").send().index(), first ^ last);
}

#[test]
fn a_blocking_query_with_the_index_of_another_agent_does_not_miss_a_change() {
    let host = Agent::named("a").fixed_addresses().start();
    for name in ["web", "db", "cache"] {
        host.put("/v1/agent/service/register", json!({"Name": name})).send().ok();
    }
    let index = host.get("/v1/health/service/web").send().index();
    let response = host.get(&format!("/v1/health/service/web?wait=10m&index={}", index + 1)).send();
    assert_eq!(response.index(), index);
}

#[test]
fn a_check_without_a_host_probes_localhost() {
    let host = Agent::named("alpha").start();
    let (udp, silent) = (UdpSocket::bind("127.0.0.1:0").unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    let [http, udp, grpc] =
        [host.http(), udp.local_addr().unwrap(), silent.local_addr().unwrap()].map(|it| it.port());
    for (kind, target, output) in [
        ("TCP", format!(":{http}"), "Success"),
        ("UDP", format!(":{udp}"), "Success"),
        ("HTTP", format!("http://:{http}/v1/status/leader"), "200 OK"),
        ("HTTP", format!(":{http}/v1/status/leader"), "200 OK"),
        ("GRPC", format!(":{grpc}/service"), "deadline exceeded"),
    ] {
        host.put(
            "/v1/agent/check/register",
            json!({"Name": target, kind: target, "Interval": "1s", "Timeout": "1s"}),
        )
        .send()
        .ok();
        host.get("/v1/agent/checks").until(|it| it.json()[&target]["Output"].to_string().contains(output));
    }
}

#[test]
fn status_changes_and_removals_are_logged() {
    let host = Agent::named("a").fixed_addresses().start();
    let check =
        json!({"CheckID": "c", "TTL": "1h", "Status": "warning", "DeregisterCriticalServiceAfter": "1s"});
    host.put("/v1/agent/service/register", json!({"Name": "web", "Check": check})).send().ok();
    for (status, output) in [("passing", "one"), ("passing", "two"), ("critical", "disk\nfull")] {
        host.put("/v1/agent/check/update/c", json!({"Status": status, "Output": output})).send().ok();
    }
    host.wait_for(r#"Deregistered service "web", because check "c""#, 1);
    let log = host.printed();
    let changes: Vec<_> =
        log.lines().filter_map(|line| Some(line.split_once(r#"Check "c" is now "#)?.1)).collect();
    assert_eq!(changes, ["passing", r"critical: disk\nfull"]);
}
