//! The finding of an agent that cannot join its cluster. No other member can report it, because none knows of the agent.

use std::time::Duration;

use tidings_agent_catalog::join_state::{Attempt, JoinMethod};
use tidings_agent_member::control::Control;
use tidings_core::JoinFailure;

use super::finding::{Finding, abridged};

/// Consul's default ports for gossip in a datacenter and for its servers' RPC.
const CONSUL_PORTS: [&str; 2] = [":8301", ":8300"];
/// Twice the time that clients with the default `retry_interval` need to find a restored server.
const CLIENTS_TIME: Duration = Duration::from_secs(30);

pub(crate) fn finding(control: &Control) -> Option<Finding> {
    let node = control.node();
    let attempts = control.join_state().unsuccessful(&node.view());
    if attempts.is_empty() {
        return after_restore(control);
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

/// A server that is its own only seed looks like a healthy cluster until its clients find it.
fn after_restore(control: &Control) -> Option<Finding> {
    let node = control.node();
    control.join_state().time_alone_since_restore(&node.view()).filter(|time| *time < CLIENTS_TIME)?;
    let seen = "This agent has just started on a restored store, and no other member has found it yet.";
    let advice = "Wait until `tidings members` lists the other hosts, which need this server's address. If the cluster \
                  has no other hosts, this finding ends 30 seconds after the start.";
    Some(Finding::new("join", vec![node.config().name.clone()], seen, advice))
}

pub(super) fn unchecked(control: &Control) -> Option<String> {
    let time_alone = control.join_state().time_alone_since_restore(&control.node().view())?;
    (time_alone >= CLIENTS_TIME).then(|| {
        "the other hosts of the restored cluster, if it has any (none has joined this agent)".to_owned()
    })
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
