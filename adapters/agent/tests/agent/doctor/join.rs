//! Agents that cannot join, by each join method.

use std::net::{SocketAddr, TcpListener};

use serde_json::json;

use super::{first_finding, wait_until_healthy};
use crate::support::access::config;
use crate::support::wait::until;
use crate::support::{Agent, Host, Http as _, assert_contains, own_addr};

#[track_caller]
fn assert_joining(agent: &Agent) {
    assert_eq!(agent.get("/v1/status/ready").send().has_status(503).json()["State"], "joining");
}

#[track_caller]
fn assert_ready(agent: &Agent) {
    assert_eq!(agent.get("/v1/status/ready").send().ok().json()["State"], "ready");
}

#[test]
fn an_agent_is_not_ready_until_it_has_reached_a_seed_and_has_its_catalog() {
    let mut seed = Agent::named("a").fixed_addresses().config(&json!({"service": {"name": "web"}})).build();
    let (host, consul) = (Host::own(), SocketAddr::from((own_addr().ip(), 8301)));
    let seeds = [host.addr(7946), seed.gossip(), consul].map(|addr| format!("-retry-join={addr}"));
    let agent = Agent::named("b").on(host).args(seeds).arg("-retry-interval=1s").start();
    let finding = first_finding(&agent, &format!("Failed to join {}", seed.gossip()));
    assert!(finding.starts_with("b (join): This agent has not joined a cluster. retry_join: "), "{finding}");
    assert_contains(&finding, &[&format!("Failed to join {consul}"), "refused", "8301 belong to Consul"]);
    assert_joining(&agent);
    agent.request("HEAD", "/v1/status/ready").send().has_status(503);
    agent.put("/v1/status/ready", "").send().has_status(405);

    seed.start();
    agent.wait_until_ready();
    assert!(agent.get("/v1/catalog/services").send().text().contains("web"));
    wait_until_healthy(&agent);

    // The loss of its peers is their finding, and does not take the agent out of service.
    seed.kill();
    first_finding(&agent, "a (down)");
    assert_ready(&agent);
}

#[test]
fn a_seed_that_does_not_respond_is_reported_before_the_join_times_out() {
    let silent = TcpListener::bind(own_addr()).unwrap();
    let seed = silent.local_addr().unwrap();
    for (flag, setting) in [("-retry-join", "retry_join"), ("-join", "start_join")] {
        // This profile waits longest for a seed.
        let agent = Agent::named("b").fixed_addresses().flags(&format!("{flag}={seed} -profile=wan")).spawn();
        // With `-join`, the banner ends only after the join.
        agent.wait_for("Serf agent running!", 1);
        assert_joining(&agent);
        first_finding(&agent, &format!("{setting}: no response yet from {seed}."));
    }
}

#[test]
fn an_agent_without_other_seeds_is_ready_and_the_probe_needs_no_token() {
    for protected in
        [Agent::named("a").arg("-http-token=secret"), Agent::named("a").config(&config::<&str>(&[]))]
    {
        assert_ready(&protected.fixed_addresses().start());
    }
    for flag in ["-retry-join", "-join"] {
        let host = Host::own();
        let agent = Agent::named("a").arg(format!("{flag}={}", host.addr(7946))).on(host).start();
        agent.wait_until_ready();
        wait_until_healthy(&agent);
    }
}

/// Such an agent keeps running, and never tries again.
#[test]
fn an_agent_that_reached_only_itself_at_startup_is_ready_once_another_joins_it() {
    let (host, other) = (Host::own(), Host::own());
    let seeds = [&host, &other].map(|it| format!("-join={}", it.addr(7946)));
    let agent = Agent::named("a").on(host).args(&seeds).start();
    first_finding(&agent, &format!("start_join: Failed to join {}", other.addr(7946)));
    assert_joining(&agent);
    let _other = Agent::named("b").on(other).arg(&seeds[0]).start();
    agent.wait_until_ready();
    wait_until_healthy(&agent);
}

#[test]
fn a_failed_join_request_is_reported_but_does_not_affect_readiness() {
    let (agent, absent) = (Agent::named("a").fixed_addresses().start(), Host::own().addr(7946));
    agent.put(&format!("/v1/agent/join/{absent}"), "").send().has_status(500);
    first_finding(&agent, &format!("Last join request: Failed to join {absent}"));
    agent.get("/v1/status/ready").send().ok();
}

#[test]
fn an_agent_waits_for_the_members_of_its_snapshot_until_they_are_removed() {
    let gone = Host::own().addr(7946);
    let agent = Agent::named("a")
        .fixed_addresses()
        .file("snapshot", format!("alive: gone {gone}\n"))
        .arg("-snapshot=snapshot")
        .config(&json!({"timings": {"probe": {"interval": "200ms", "timeout": "100ms"}}}))
        .start();
    first_finding(&agent, &format!("Rejoin from snapshot: Failed to join {gone}"));
    until("the member has failed", || agent.command("members").run().stdout.contains("failed"));
    assert_joining(&agent);
    agent.command("force-leave gone").succeeds();
    agent.wait_until_ready();
    wait_until_healthy(&agent);
}

#[test]
fn with_mdns_the_first_agent_becomes_ready_and_one_with_another_key_does_not() {
    let mdns = format!("-discover=doctor-{} -mdns-iface=lo", std::process::id());
    let first = Agent::named("a").fixed_addresses().flags(&mdns).start();
    first.wait_until_ready();
    let second =
        Agent::named("b").fixed_addresses().flags(&mdns).arg("-encrypt=MDEyMzQ1Njc4OWFiY2RlZg==").start();
    first_finding(&second, &format!("mDNS: Failed to join {}", first.gossip()));
    assert_joining(&second);
}
