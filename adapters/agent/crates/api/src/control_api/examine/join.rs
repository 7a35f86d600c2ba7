//! The finding of an agent that cannot join its cluster. No other member can report it, because none knows of the agent.

use tidings_agent_catalog::join_state::{Attempt, JoinMethod};
use tidings_agent_member::control::Control;
use tidings_core::JoinFailure;

use super::finding::{Finding, abridged};

/// Consul's default ports for gossip in a datacenter and for its servers' RPC.
const CONSUL_PORTS: [&str; 2] = [":8301", ":8300"];

pub(crate) fn finding(control: &Control) -> Option<Finding> {
    let node = control.node();
    let attempts = control.join_state().unsuccessful(&node.view());
    if attempts.is_empty() {
        return None;
    }
    if attempts.iter().all(|(method, _)| *method == JoinMethod::Any) {
        let seen = "This agent has not joined a cluster, and knows no other agent's address.";
        let advice = "Set `retry_join`, or run `tidings join`. To serve its own services alone, set `serve_before_join` in the overlay.";
        return Some(Finding::new("join", vec![node.config().name.clone()], seen, advice));
    }
    let results: Vec<String> = attempts.iter().map(|(method, attempt)| describe(*method, attempt)).collect();
    let seen = format!("This agent has not joined a cluster. {}", results.join(" "));
    let mut advice =
        "Check that an agent is running at these addresses, that firewalls allow its gossip port (7946 by \
                      default) for TCP and UDP, and that both agents have the same gossip key."
            .to_owned();
    if attempts.iter().any(|(_, attempt)| names_consul_port(attempt)) {
        advice +=
            " Ports 8300 and 8301 belong to Consul. Join the gossip port of a Tidings or Serf agent instead.";
    }
    if attempts.iter().any(|(method, _)| *method == JoinMethod::Snapshot) {
        advice += " If the members listed in the snapshot are permanently gone, remove them with `tidings force-leave`.";
    }
    Some(Finding::new("join", vec![node.config().name.clone()], seen, advice))
}

fn describe(method: JoinMethod, attempt: &Attempt) -> String {
    let source = match method {
        JoinMethod::RetryJoin => "retry_join",
        JoinMethod::StartJoin => "start_join",
        JoinMethod::Snapshot => "Rejoin from snapshot",
        JoinMethod::Mdns => "mDNS",
        JoinMethod::Command | JoinMethod::Any => "Last join request",
    };
    match attempt {
        Attempt::Pending(addresses) if addresses.is_empty() => {
            format!("{source}: still looking for members.")
        }
        Attempt::Pending(addresses) => {
            format!(
                "{source}: no response yet from {}.",
                abridged(addresses.iter().map(String::as_str), ", ")
            )
        }
        Attempt::Failed(failures) => {
            let reasons = failures.iter().map(|failure| failure.reason.trim_end_matches('.'));
            format!("{source}: {}.", abridged(reasons, "; "))
        }
    }
}

fn names_consul_port(attempt: &Attempt) -> bool {
    let is_consul = |address: &String| CONSUL_PORTS.iter().any(|port| address.ends_with(port));
    match attempt {
        Attempt::Pending(addresses) => addresses.iter().any(is_consul),
        Attempt::Failed(failures) => failures.iter().any(|JoinFailure { address, .. }| is_consul(address)),
    }
}
