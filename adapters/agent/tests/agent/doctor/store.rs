//! Problems of the store come first, whichever agent is asked.

use serde_json::json;

use super::{first_finding, wait_until_healthy};
use crate::support::access::{config, secret};
use crate::support::{Agent, Http as _};

/// Waits until `/v1/agent/problems` lists exactly these kinds.
#[track_caller]
fn wait_for_problems(host: &Agent, expected: &[&str]) {
    host.get("/v1/agent/problems").until(|response| {
        let problems = response.json();
        problems
            .as_array()
            .unwrap()
            .iter()
            .map(|it| it["trouble"].as_str().unwrap())
            .eq(expected.iter().copied())
    });
}

#[test]
fn a_duplicate_missing_or_replaced_store_is_listed_first() {
    let client = Agent::named("client").fixed_addresses().start();
    let join = format!("-join={}", client.gossip());
    wait_until_healthy(&client);
    let mut first = Agent::named("first").fixed_addresses().store().arg(&join).start();
    client.put("/v1/kv/key", "1").until(|it| it.status == 200);
    wait_until_healthy(&client);

    let mut second = Agent::named("second").fixed_addresses().store().arg(&join).start();
    for host in [&client, &first] {
        first_finding(host, "second (store-stray): second hosts a second store");
    }
    first_finding(&second, "first and second (store-duplicate): The cluster has more than one store.");
    wait_for_problems(&client, &["store-stray"]);
    second.command("leave").succeeds();
    second.end();
    wait_for_problems(&client, &[]);

    first.kill();
    let finding = first_finding(&client, "first (store-missing)");
    assert!(finding.contains("tidings force-leave first"), "{finding}");
    client.command("doctor").run().stdout_has("\nfirst (down)");

    first.set_flags(["-data-dir=empty"]);
    first.start();
    first_finding(&client, "first (store-replaced)");
}

#[test]
fn a_store_host_that_is_alive_but_does_not_respond_is_unreachable() {
    // With these timings, the host is not declared failed during the test.
    let host = Agent::named("host").fixed_addresses().store().arg("-profile=wan").start();
    let client = Agent::named("client")
        .fixed_addresses()
        .arg(format!("-join={}", host.gossip()))
        .arg("-profile=wan")
        .start();
    client.put("/v1/kv/key", "1").until(|it| it.status == 200);
    host.signal("STOP");
    wait_for_problems(&client, &["store-unreachable"]);
}

#[test]
fn a_failed_write_on_the_store_host_is_reported_by_other_agents() {
    // A limit on the size of files stands in for a full disk.
    let limited = ["sh", "-c", r#"trap "" XFSZ; ulimit -f 256; exec "$@""#, "sh"];
    let host = Agent::named("host").fixed_addresses().store().under(limited).start();
    let client = Agent::named("client").fixed_addresses().arg(format!("-join={}", host.gossip())).start();
    client.put("/v1/kv/key", "x".repeat(400_000)).until(|it| it.status == 500);
    for agent in [&client, &host] {
        let finding = first_finding(agent, "host (store-error): The store cannot write to its disk.");
        assert!(finding.to_lowercase().contains("file too large"), "{finding}");
    }
    client.put("/v1/kv/key", "1").until(|it| it.status == 200);
    wait_until_healthy(&client);
}

#[test]
fn the_details_of_a_problem_require_the_permission_for_doctor() {
    let rules = config(&[("viewer", r#"node "first" { policy = "read" }"#)]);
    let first = Agent::named("first").fixed_addresses().store().config(&rules).start();
    let _second =
        Agent::named("second").fixed_addresses().store().arg(format!("-join={}", first.gossip())).start();
    let problems = |token: &str| first.get("/v1/agent/problems").token(&secret(token));
    let all = problems("operator").until(|it| it.json()[1].is_object()).json();
    assert_eq!([&all[0]["trouble"], &all[1]["trouble"]], ["store-duplicate", "access"]);
    let limited = problems("viewer").send().json();
    assert_eq!((&limited[0]["trouble"], &limited[0]["members"]), (&all[0]["trouble"], &json!(["first"])));
    assert!(limited[1].is_null() && !limited.to_string().contains("second"), "{limited}");
    assert_eq!(first.get("/v1/agent/problems").send().json(), json!([]));
}
