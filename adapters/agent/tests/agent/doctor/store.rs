//! Problems of the store come first, whichever agent is asked.

use serde_json::json;
use tidings_test_support::wait::poll;

use crate::support::access::{config, secret};
use crate::support::doctor::Host;
use crate::support::web::{request, send};

/// Waits until `/v1/agent/problems` lists exactly these kinds.
#[track_caller]
fn wait_for_problems(host: Host, expected: &[&str]) {
    poll(|| {
        let problems = request(host.http, "GET", "/v1/agent/problems", "").json();
        let kinds = problems.as_array().unwrap().iter().map(|it| it["trouble"].as_str().unwrap());
        if kinds.eq(expected.iter().copied()) { Ok(()) } else { Err(problems.to_string()) }
    });
}

#[track_caller]
fn wait_for_write(host: Host, status: u16, value: &str) {
    poll(|| {
        let answer = request(host.http, "PUT", "/v1/kv/key", value);
        if answer.status == status { Ok(()) } else { Err(answer.text()) }
    });
}

#[test]
fn a_duplicate_missing_or_replaced_store_is_listed_first() {
    let dir = tempfile::tempdir().unwrap();
    let [client, first, second] = [(); 3].map(|()| Host::new());
    let join = format!("-join={}", client.gossip);
    let _client = client.start(dir.path(), "client", &[]);
    client.wait_until_healthy();
    let store = first.start(dir.path(), "first", &[&join, "-store", "-data-dir=first"]);
    wait_for_write(client, 200, "1");
    client.wait_until_healthy();

    let extra = second.start(dir.path(), "second", &[&join, "-store", "-data-dir=second"]);
    for host in [client, first] {
        host.first_finding("second (store-stray): second hosts a second store");
    }
    second.first_finding("first and second (store-duplicate): The cluster has more than one store.");
    wait_for_problems(client, &["store-stray"]);
    assert_eq!(second.run(&["leave"]).0, 0);
    extra.end();
    wait_for_problems(client, &[]);

    drop(store);
    let finding = client.first_finding("first (store-missing)");
    assert!(finding.contains("tidings force-leave first"), "{finding}");
    assert!(client.run(&["doctor"]).1.contains("\nfirst (down)"));

    let _empty = first.start(dir.path(), "first", &[&join, "-store", "-data-dir=empty"]);
    client.first_finding("first (store-replaced)");
}

#[test]
fn a_store_host_that_is_alive_but_does_not_respond_is_unreachable() {
    let (dir, client, host) = (tempfile::tempdir().unwrap(), Host::new(), Host::new());
    // With these timings, the host is not declared failed during the test.
    let store = host.start(dir.path(), "host", &["-store", "-data-dir=host", "-profile=wan"]);
    let _client = client.start(dir.path(), "client", &[&format!("-join={}", host.gossip), "-profile=wan"]);
    wait_for_write(client, 200, "1");
    store.signal("STOP");
    wait_for_problems(client, &["store-unreachable"]);
}

#[test]
fn a_failed_write_on_the_store_host_is_reported_by_other_agents() {
    let (dir, client, host) = (tempfile::tempdir().unwrap(), Host::new(), Host::new());
    // A limit on the size of files stands in for a full disk.
    let mut limited = std::process::Command::new("sh");
    limited.args(["-c", r#"trap "" XFSZ; ulimit -f 256; exec "$@""#, "sh", env!("CARGO_BIN_EXE_tidings")]);
    let _store = host.start_with(limited, dir.path(), "host", &["-store", "-data-dir=host"]);
    let _client = client.start(dir.path(), "client", &[&format!("-join={}", host.gossip)]);
    wait_for_write(client, 500, &"x".repeat(400_000));
    for agent in [client, host] {
        let finding = agent.first_finding("host (store-error): The store cannot write to its disk.");
        assert!(finding.to_lowercase().contains("file too large"), "{finding}");
    }
    wait_for_write(client, 200, "1");
    client.wait_until_healthy();
}

#[test]
fn the_details_of_a_problem_require_the_permission_for_doctor() {
    let (dir, first, second) = (tempfile::tempdir().unwrap(), Host::new(), Host::new());
    let rules = config(&[("viewer", r#"node "first" { policy = "read" }"#)]);
    std::fs::write(dir.path().join("access.json"), rules.to_string()).unwrap();
    let _first = first.start(dir.path(), "first", &["-store", "-data-dir=first", "-config-file=access.json"]);
    let join = format!("-join={}", first.gossip);
    let _second = second.start(dir.path(), "second", &["-store", "-data-dir=second", &join]);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let problems = |token: &str| {
        let header = [("X-Consul-Token", &*secret(token))];
        runtime.block_on(send(first.http, "GET", "/v1/agent/problems", &header, "")).json()
    };
    let all = poll(|| Some(problems("operator")).filter(|it| it[1].is_object()).ok_or_else(String::new));
    assert_eq!([&all[0]["trouble"], &all[1]["trouble"]], ["store-duplicate", "access"]);
    let limited = problems("viewer");
    assert_eq!((&limited[0]["trouble"], &limited[0]["members"]), (&all[0]["trouble"], &json!(["first"])));
    assert!(limited[1].is_null() && !limited.to_string().contains("second"), "{limited}");
    assert_eq!(request(first.http, "GET", "/v1/agent/problems", "").json(), json!([]));
}
