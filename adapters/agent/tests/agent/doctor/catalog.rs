//! Catalogs that are nearly full or incomplete. A stale one needs a firewall, so the lookup drills cover it.

use std::path::Path;

use serde_json::{Value, json};
use tidings_test_support::wait::{poll, until};

use crate::support::Process;
use crate::support::access::{OPERATOR, config, secret};
use crate::support::doctor::Host;
use crate::support::web::{Response, request};

const SETTING: &str = "timings.registry.records_bytes_max";

fn start(dir: &Path, name: &str, settings: &Value, seed: Option<Host>) -> (Host, Process) {
    std::fs::write(dir.join(format!("{name}.json")), settings.to_string()).unwrap();
    let (file, join) = (format!("-config-file={name}.json"), seed.map(|it| format!("-join={}", it.gossip)));
    let flags: Vec<&str> = join.as_deref().into_iter().chain([file.as_str()]).collect();
    let host = Host::new();
    (host, host.start(dir, name, &flags))
}

fn limit(bytes: usize) -> Value {
    json!({"timings": {"registry": {"records_bytes_max": bytes}}})
}

/// Registers an instance that takes a little over 4 kB.
fn register(host: Host, number: usize) -> Response {
    let body = json!({"name": "leak", "id": format!("leak-{number}"), "tags": vec!["x".repeat(200); 18]});
    request(host.http, "PUT", "/v1/agent/service/register", &body.to_string())
}

fn deregister(host: Host, count: usize) {
    for number in 0..count {
        request(host.http, "PUT", &format!("/v1/agent/service/deregister/leak-{number}"), "");
    }
}

fn gauge(host: Host, series: &str) -> Option<u64> {
    let (text, prefix) =
        (request(host.http, "GET", "/metrics", "").text(), format!("tidings_catalog_{series} "));
    text.lines().find_map(|line| line.strip_prefix(&prefix)?.parse().ok())
}

/// Registers instances until they take this many bytes, and returns the number of the next one.
fn fill(host: Host, mut number: usize, bytes: u64) -> usize {
    while gauge(host, "own_size_bytes").unwrap() < bytes {
        assert_eq!(register(host, number).status, 200);
        number += 1;
    }
    number
}

#[test]
fn an_owner_is_named_before_it_rejects_registrations() {
    let dir = tempfile::tempdir().unwrap();
    let (owner, _owner) = start(dir.path(), "owner", &limit(400_000), None);
    let (other, _other) = start(dir.path(), "other", &limit(400_000), Some(owner));
    let count = fill(owner, 0, 70_000);
    other.wait_until_healthy();

    let count = fill(owner, count, 82_000);
    for host in [owner, other] {
        assert!(host.first_finding("owner (catalog-share)").contains(SETTING));
        until("a metric names the owner", || gauge(host, r#"owner_near_share{node="owner"}"#) == Some(1));
    }
    let rejection = (count..count + 10).map(|it| register(owner, it)).find(|it| it.status != 200).unwrap();
    assert_eq!(rejection.status, 500);
    assert!(rejection.text().contains(SETTING), "{}", rejection.text());

    deregister(owner, count);
    other.wait_until_healthy();
}

/// The owner has the default limit, so it neither reports nor rejects anything, like an agent on 0.5.0.
#[test]
fn a_catalog_is_reported_as_it_fills_up_and_until_it_is_complete_again() {
    let dir = tempfile::tempdir().unwrap();
    let (owner, _owner) = start(dir.path(), "owner", &json!({}), None);
    let (small, _small) = start(dir.path(), "small", &limit(200_000), Some(owner));
    let count = fill(owner, 0, 42_000);
    small.first_finding("owner (catalog-share)");

    let count = fill(owner, count, 162_000);
    assert!(owner.first_finding("small (catalog-filling)").contains(SETTING));
    assert_eq!(gauge(small, "evicted_records"), Some(0));

    let count = fill(owner, count, 260_000);
    for host in [owner, small] {
        let finding = host.first_finding("small (catalog-incomplete)");
        assert!(finding.contains("registered on owner") && finding.contains(SETTING), "{finding}");
    }
    assert!(gauge(small, "evicted_records") > Some(0));

    deregister(owner, count);
    small.wait_until_healthy();
}

#[test]
fn the_limit_on_records_is_named_if_it_is_the_nearer_one() {
    let dir = tempfile::tempdir().unwrap();
    let (host, _agent) = start(dir.path(), "a", &json!({"timings": {"registry": {"records_max": 50}}}), None);
    (0..40).for_each(|number| assert_eq!(register(host, number).status, 200));
    assert!(host.first_finding("a (catalog-filling)").contains("raise timings.registry.records_max "));
}

#[test]
fn acls_hide_the_owner_but_not_that_the_catalog_is_incomplete() {
    let dir = tempfile::tempdir().unwrap();
    let mut settings = config(&[
        ("viewer", r#"node "small" { policy = "read" }"#),
        ("scraper", r#"agent "small" { policy = "read" }"#),
    ]);
    settings["timings"] = limit(100_000)["timings"].clone();
    let (owner, _owner) = start(dir.path(), "secret-host", &json!({}), None);
    let (small, _small) = start(dir.path(), "small", &settings, Some(owner));
    fill(owner, 0, 150_000);
    let get = |path: &str, token: &str| {
        request(small.http, "GET", &format!("{path}?token={}", secret(token)), "").text()
    };
    poll(|| {
        let all = get("/v1/agent/problems", OPERATOR);
        if all.contains("registered on secret-host") { Ok(()) } else { Err(all) }
    });
    for (text, expected) in [
        (get("/v1/agent/problems", "viewer"), "catalog-incomplete"),
        (get("/metrics", "scraper"), "\ntidings_catalog_owner_near_share 1\n"),
    ] {
        assert!(text.contains(expected) && !text.contains("secret-host"), "{text}");
    }
}
