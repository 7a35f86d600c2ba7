//! Findings about ACLs.

use std::time::Duration;

use tidings_agent_access::{
    AgentTokens, Credentials, Gate, Identity, Mode, RuleGroup, Scope, ServerAcls, any_member_enforces,
    hosts_by_rules,
};
use tidings_agent_member::control::Control;
use tidings_agent_member::dns_status::LookupFailure;
use tidings_agent_store::tracker::{Location, StoreState};

use super::finding::{Finding, abridged};
use super::local::LocalState;

pub(super) const DNS: &str = "dns";

/// Longer than an election, and than the interval at which an idle agent asks the store.
const CACHE_AGE_MAX: Duration = Duration::from_secs(30);

/// The findings about this agent's own ACLs.
pub(super) fn own_findings(control: &Control, local: &LocalState) -> impl Iterator<Item = Finding> + use<> {
    [dns(control, local), default_token(control), missing_acls(control), stale_tokens(control)]
        .into_iter()
        .flatten()
}

pub(super) fn dns(control: &Control, local: &LocalState) -> Option<Finding> {
    let (seen, advice) = match local.dns.get()?()? {
        LookupFailure::Refused { has_clients: false } if !is_rejected(control, Credentials::DNS) => {
            return None;
        }
        LookupFailure::Refused { .. } => (
            "DNS refuses all lookups, because its token is invalid or cannot read any node or service.",
            "Set `dns_token` or `default_token` to a token with node:read and service:read, and reload the agent.",
        ),
        LookupFailure::Failed => (
            "DNS lookups fail with SERVFAIL, because the agent cannot check their token.",
            "Check that the agent has ACLs, and that it can reach the store.",
        ),
    };
    Some(Finding::new(DNS, vec![control.node().config().name.clone()], seen, advice))
}

/// Whether the agent gives these clients a token that is known to be invalid.
fn is_rejected(control: &Control, credentials: Credentials) -> bool {
    let caller = control.gate().identify_for(control.gate().or_default_token(credentials), Scope::Discovery);
    caller.is_rejected() && caller.unavailable().is_none()
}

fn default_token(control: &Control) -> Option<Finding> {
    is_rejected(control, Credentials::default()).then(|| {
        let seen = "The default token is unknown, revoked or expired, so all requests without a token fail.";
        let advice = "Replace `default_token` and reload the agent, or run `tidings acl set-agent-token default` on it.";
        Finding::new("default-token", vec![control.node().config().name.clone()], seen, advice)
    })
}

/// A reload installs these tokens even if they do not work, because the previous ones may allow more.
pub(super) fn agent_token_warnings(gate: &Gate) -> impl Iterator<Item = String> {
    let AgentTokens { default, dns, .. } = gate.agent_tokens();
    let tokens = [("default", default, "requests without a token"), ("DNS", dns, "DNS lookups")];
    tokens.into_iter().filter_map(|(name, proof, clients)| {
        let caller = gate
            .identify_for(Credentials { identity: Identity::Proof(proof?), from: None }, Scope::Discovery);
        let why = match caller.unavailable() {
            Some(_) if caller.is_enforced() => "cannot be checked without the store",
            None if caller.is_rejected() => "is unknown, revoked or expired",
            _ => return None,
        };
        Some(format!("The {name} token {why}, so {clients} fail"))
    })
}

fn stale_tokens(control: &Control) -> Option<Finding> {
    let (gate, age) = (control.gate(), control.gate().cache().age());
    (gate.has_api() && gate.cache().has_outage() && age >= CACHE_AGE_MAX).then(|| {
        let effect = if gate.options().denies_when_down { "none of them work" } else { "revoked ones may still work" };
        let seen = format!("The store has not confirmed this agent's tokens for {} s, so {effect} here.", age.as_secs());
        let advice = "Check that the store has a leader, and that this agent can reach it. The agent's log has the error.";
        Finding::new("tokens-stale", vec![control.node().config().name.clone()], seen, advice)
    })
}

fn missing_acls(control: &Control) -> Option<Finding> {
    let (node, gate) = (control.node(), control.gate());
    if (gate.mode(), gate.server_acls()) == (Mode::Off, ServerAcls::Unknown)
        && node.config().registry.withholds
        && any_member_enforces(node)
    {
        let seen = "Other members enforce ACLs, but this agent has none, so it may not publish its services until it sees a server.";
        let advice = "Set acl.enabled = true on this agent, and reload it.";
        return Some(Finding::new("acls-missing", vec![node.config().name.clone()], seen, advice));
    }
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
