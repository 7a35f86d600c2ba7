//! Catalogs that are nearly full or incomplete. A stale one needs a firewall, so the lookup drills cover it.

use serde_json::{Value, json};

use super::{first_finding, wait_until_healthy};
use crate::support::access::{OPERATOR, config, secret};
use crate::support::wait::until;
use crate::support::{Agent, Http as _, Response};

const SETTING: &str = "timings.registry.records_bytes_max";

fn limit(bytes: usize) -> Value {
    json!({"timings": {"registry": {"records_bytes_max": bytes}}})
}

/// Registers an instance that takes a little over 4 kB.
fn register(host: &Agent, number: usize) -> Response {
    let body = json!({"name": "leak", "id": format!("leak-{number}"), "tags": vec!["x".repeat(200); 18]});
    host.put("/v1/agent/service/register", body).send()
}

fn deregister(host: &Agent, count: usize) {
    for number in 0..count {
        host.put(&format!("/v1/agent/service/deregister/leak-{number}"), "").send();
    }
}

fn gauge(host: &Agent, series: &str) -> Option<u64> {
    let (text, prefix) = (host.get("/metrics").send().text(), format!("tidings_catalog_{series} "));
    text.lines().find_map(|line| line.strip_prefix(&prefix)?.parse().ok())
}

/// Registers instances until they take this many bytes, and returns the number of the next one.
fn fill(host: &Agent, mut number: usize, bytes: u64) -> usize {
    while gauge(host, "own_size_bytes").unwrap() < bytes {
        register(host, number).ok();
        number += 1;
    }
    number
}

#[test]
fn an_owner_is_named_before_it_rejects_registrations() {
    let owner = Agent::named("owner").fixed_addresses().config(&limit(400_000)).start();
    let other = Agent::named("other")
        .fixed_addresses()
        .config(&limit(400_000))
        .arg(format!("-join={}", owner.gossip()))
        .start();
    let count = fill(&owner, 0, 70_000);
    wait_until_healthy(&other);

    let count = fill(&owner, count, 82_000);
    for host in [&owner, &other] {
        assert!(first_finding(host, "owner (catalog-share)").contains(SETTING));
        until("a metric names the owner", || gauge(host, r#"owner_near_share{node="owner"}"#) == Some(1));
    }
    let rejection = (count..count + 10).map(|it| register(&owner, it)).find(|it| it.status != 200).unwrap();
    assert_eq!(rejection.status, 500);
    assert!(rejection.text().contains(SETTING), "{}", rejection.text());

    deregister(&owner, count);
    wait_until_healthy(&other);
}

/// The owner has the default limit, so it neither reports nor rejects anything, like an agent on 0.5.0.
#[test]
fn a_catalog_is_reported_as_it_fills_up_and_until_it_is_complete_again() {
    let owner = Agent::named("owner").fixed_addresses().start();
    let small = Agent::named("small")
        .fixed_addresses()
        .config(&limit(200_000))
        .arg(format!("-join={}", owner.gossip()))
        .start();
    let count = fill(&owner, 0, 42_000);
    first_finding(&small, "owner (catalog-share)");

    let count = fill(&owner, count, 162_000);
    assert!(first_finding(&owner, "small (catalog-filling)").contains(SETTING));
    assert_eq!(gauge(&small, "evicted_records"), Some(0));

    let count = fill(&owner, count, 260_000);
    for host in [&owner, &small] {
        let finding = first_finding(host, "small (catalog-incomplete)");
        assert!(finding.contains("registered on owner") && finding.contains(SETTING), "{finding}");
    }
    assert!(gauge(&small, "evicted_records") > Some(0));

    deregister(&owner, count);
    wait_until_healthy(&small);
}

#[test]
fn the_limit_on_records_is_named_if_it_is_the_nearer_one() {
    let host = Agent::named("a")
        .fixed_addresses()
        .config(&json!({"timings": {"registry": {"records_max": 50}}}))
        .start();
    for number in 0..40 {
        register(&host, number).ok();
    }
    assert!(first_finding(&host, "a (catalog-filling)").contains("raise timings.registry.records_max "));
}

#[test]
fn acls_hide_the_owner_but_not_that_the_catalog_is_incomplete() {
    let mut settings = config(&[
        ("viewer", r#"node "small" { policy = "read" }"#),
        ("scraper", r#"agent "small" { policy = "read" }"#),
    ]);
    settings["timings"] = limit(100_000)["timings"].clone();
    let owner = Agent::named("secret-host").fixed_addresses().start();
    let small = Agent::named("small")
        .fixed_addresses()
        .config(&settings)
        .arg(format!("-join={}", owner.gossip()))
        .start();
    fill(&owner, 0, 150_000);
    let as_token = |path: &str, token: &str| small.get(&format!("{path}?token={}", secret(token)));
    as_token("/v1/agent/problems", OPERATOR).until(|it| it.text().contains("registered on secret-host"));
    for (text, expected) in [
        (as_token("/v1/agent/problems", "viewer").send().text(), "catalog-incomplete"),
        (as_token("/metrics", "scraper").send().text(), "\ntidings_catalog_owner_near_share 1\n"),
    ] {
        assert!(text.contains(expected) && !text.contains("secret-host"), "{text}");
    }
}
