//! Agents that cannot join, by each join method.

use std::net::{SocketAddr, TcpListener};

use serde_json::json;
use tidings_test_support::wait::poll;

use crate::support::doctor::Host;
use crate::support::own_addr;
use crate::support::web::{put, request};

#[track_caller]
fn assert_joining(host: Host) {
    assert_eq!(host.readiness(), (503, json!("joining")));
}

#[test]
fn an_agent_is_not_ready_until_it_has_reached_a_seed_and_has_its_catalog() {
    let (dir, seed, host) = (tempfile::tempdir().unwrap(), Host::new(), Host::new());
    let consul = SocketAddr::from((own_addr().ip(), 8301));
    let seeds = [host.gossip, seed.gossip, consul].map(|addr| format!("-retry-join={addr}"));
    let _agent = host.start(dir.path(), "b", &[&seeds[0], &seeds[1], &seeds[2], "-retry-interval=1s"]);
    let finding = host.first_finding(&format!("Failed to join {}", seed.gossip));
    assert!(finding.starts_with("b (join): This agent has not joined a cluster. retry_join: "), "{finding}");
    for text in [&format!("Failed to join {consul}"), "refused", "8301 belong to Consul"] {
        assert!(finding.contains(text), "{finding}");
    }
    assert_joining(host);
    assert_eq!(request(host.http, "HEAD", "/v1/status/ready", "").status, 503);
    assert_eq!(request(host.http, "PUT", "/v1/status/ready", "").status, 405);

    std::fs::write(dir.path().join("web.json"), r#"{"service": {"name": "web"}}"#).unwrap();
    let first = seed.start(dir.path(), "a", &["-config-file=web.json"]);
    host.wait_until_ready();
    assert!(request(host.http, "GET", "/v1/catalog/services", "").text().contains("web"));
    host.wait_until_healthy();

    // The loss of its peers is their finding, and does not take the agent out of service.
    drop(first);
    host.first_finding("a (down)");
    assert_eq!(host.readiness(), (200, json!("ready")));
}

#[test]
fn a_seed_that_does_not_respond_is_reported_before_the_join_times_out() {
    let dir = tempfile::tempdir().unwrap();
    let silent = TcpListener::bind(own_addr()).unwrap();
    let seed = silent.local_addr().unwrap();
    for (flag, setting) in [("-retry-join", "retry_join"), ("-join", "start_join")] {
        let host = Host::new();
        // This profile waits longest for a seed.
        let _agent = host.start(dir.path(), "b", &[&format!("{flag}={seed}"), "-profile=wan"]);
        assert_joining(host);
        host.first_finding(&format!("{setting}: no response yet from {seed}."));
    }
}

#[test]
fn an_agent_without_other_seeds_is_ready_and_the_probe_needs_no_token() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("access.json"), crate::support::access::config::<&str>(&[]).to_string())
        .unwrap();
    for flag in ["-http-token=secret", "-config-file=access.json"] {
        let host = Host::new();
        let _agent = host.start(dir.path(), "a", &[flag]);
        assert_eq!(host.readiness(), (200, json!("ready")), "{flag}");
    }
    for flag in ["-retry-join", "-join"] {
        let host = Host::new();
        let _agent = host.start(dir.path(), "a", &[&format!("{flag}={}", host.gossip)]);
        host.wait_until_ready();
        host.wait_until_healthy();
    }
}

/// Such an agent keeps running, and never tries again.
#[test]
fn an_agent_that_reached_only_itself_at_startup_is_ready_once_another_joins_it() {
    let (dir, host, other) = (tempfile::tempdir().unwrap(), Host::new(), Host::new());
    let seeds = [host.gossip, other.gossip].map(|addr| format!("-join={addr}"));
    let _agent = host.start(dir.path(), "a", &[&seeds[0], &seeds[1]]);
    host.first_finding(&format!("start_join: Failed to join {}", other.gossip));
    assert_joining(host);
    let _other = other.start(dir.path(), "b", &[&seeds[0]]);
    host.wait_until_ready();
    host.wait_until_healthy();
}

#[tokio::test]
async fn a_failed_join_request_is_reported_but_does_not_affect_readiness() {
    let (dir, host, absent) = (tempfile::tempdir().unwrap(), Host::new(), Host::new());
    let _agent = host.start(dir.path(), "a", &[]);
    assert_eq!(put(host.http, &format!("/v1/agent/join/{}", absent.gossip), "").await.status, 500);
    host.first_finding(&format!("Last join request: Failed to join {}", absent.gossip));
    assert_eq!(crate::support::web::get(host.http, "/v1/status/ready").await.status, 200);
}

#[test]
fn an_agent_waits_for_the_members_of_its_snapshot_until_they_are_removed() {
    let (dir, host, gone) = (tempfile::tempdir().unwrap(), Host::new(), Host::new());
    std::fs::write(dir.path().join("snapshot"), format!("alive: gone {}\n", gone.gossip)).unwrap();
    let config = json!({"timings": {"probe": {"interval": "200ms", "timeout": "100ms"}}});
    std::fs::write(dir.path().join("fast.json"), config.to_string()).unwrap();
    let _agent = host.start(dir.path(), "a", &["-snapshot=snapshot", "-config-file=fast.json"]);
    host.first_finding(&format!("Rejoin from snapshot: Failed to join {}", gone.gossip));
    poll(|| Some(host.run(&["members"]).1).filter(|it| it.contains("failed")).ok_or_else(String::new));
    assert_joining(host);
    assert_eq!(host.run(&["force-leave", "gone"]).0, 0);
    host.wait_until_ready();
    host.wait_until_healthy();
}

#[test]
fn with_mdns_the_first_agent_becomes_ready_and_one_with_another_key_does_not() {
    let (dir, first, second) = (tempfile::tempdir().unwrap(), Host::new(), Host::new());
    let cluster = format!("-discover=doctor-{}", std::process::id());
    let _first = first.start(dir.path(), "a", &[&cluster, "-mdns-iface=lo"]);
    first.wait_until_ready();
    let _second =
        second.start(dir.path(), "b", &[&cluster, "-mdns-iface=lo", "-encrypt=MDEyMzQ1Njc4OWFiY2RlZg=="]);
    second.first_finding(&format!("mDNS: Failed to join {}", first.gossip));
    assert_joining(second);
}
