//! Findings about ACLs.

use std::time::Duration;

use tidings_agent_access::{Mode, RuleGroup, ServerAcls, hosts_by_rules};
use tidings_agent_member::control::Control;
use tidings_agent_store::tracker::{Location, StoreState};

use super::finding::{Finding, abridged};

/// Longer than an election, and than the interval at which an idle agent asks the store.
const CACHE_AGE_MAX: Duration = Duration::from_secs(30);

pub(super) fn stale_tokens(control: &Control) -> Option<Finding> {
    let (gate, age) = (control.gate(), control.gate().cache().age());
    (gate.has_api() && gate.cache().has_outage() && age >= CACHE_AGE_MAX).then(|| {
        let effect = if gate.options().denies_when_down { "none of them work" } else { "revoked ones may still work" };
        let seen = format!("The store has not confirmed this agent's tokens for {} s, so {effect} here.", age.as_secs());
        let advice = "Check that the store has a leader, and that this agent can reach it. The agent's log has the error.";
        Finding::new("tokens-stale", vec![control.node().config().name.clone()], seen, advice)
    })
}

pub(super) fn missing_acls(control: &Control) -> Option<Finding> {
    let (Mode::Off, ServerAcls::Enforced { keeps_discovery }) =
        (control.gate().mode(), control.gate().server_acls())
    else {
        return None;
    };
    let effect = if keeps_discovery {
        "anyone can look up and register services here"
    } else {
        "it refuses lookups and registrations"
    };
    let seen = format!("The servers enforce ACLs, but this agent has none, so {effect}.");
    Some(Finding::new(
        "acls-missing",
        vec![control.node().config().name.clone()],
        seen,
        format!("{}.", ServerAcls::ADVICE),
    ))
}

/// If the agents' ACLs differ, the same token gets different decisions.
pub(super) fn finding(control: &Control) -> Option<Finding> {
    let groups = hosts_by_rules(control.node());
    let (_largest, others) = groups.split_first().filter(|(_, others)| !others.is_empty())?;
    let descriptions: Vec<String> = groups.iter().map(describe).collect();
    let mut seen = format!(
        "Agents have {} different sets of access rules: {}.",
        groups.len(),
        abridged(descriptions.iter().map(String::as_str), "; ")
    );
    let Location { state, replication, .. } = control.store().location();
    let is_here = matches!(state, StoreState::Here { .. });
    if let Some(replication) = replication.filter(|it| !it.replicas.is_empty()) {
        let replicas = abridged(replication.replicas.iter().map(String::as_str), ", ");
        seen += &format!(
            " KV and session requests are authorized by whichever replica leads the store ({replicas})."
        );
    } else if let Some(host) = if is_here { Some(&*control.node().config().name) } else { state.host() } {
        seen += &format!(" KV and session requests are authorized by the store host, {host}.");
    }
    let advice = "Deploy the same `access` files to every agent, and run `tidings reload` on each. The rules that most \
        agents have may be the outdated ones, so check each agent's tokens with `tidings token list`.";
    let members = others.iter().flat_map(|group| group.hosts.iter().cloned()).collect();
    Some(Finding::new("access", members, seen, advice))
}

fn describe(group: &RuleGroup) -> String {
    let mode = match group.mode {
        Mode::Off => "no access control",
        Mode::Trial => "audit mode",
        Mode::Enforced => "enforced",
    };
    format!("{} ({mode})", abridged(group.hosts.iter().map(String::as_str), ", "))
}
