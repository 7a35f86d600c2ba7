//! Warns about protections that the operator's files turn off. A migration may need that, but nobody should keep it by
//! accident.
//!
//! This looks at the resulting configuration, so it does not matter how a setting is spelled or spread over files.

use tidings_agent_access::{ANONYMOUS, Level, Resource, Token};
use tidings_agent_command::terminal::Terminal;
use tidings_agent_config::AgentConfig;

use super::own_files::OwnFiles;

/// The permissions of a token that lookups do not need, as in `key:write`.
fn beyond_lookups(token: &Token) -> Vec<(Resource, Level)> {
    let rules = token.rights.rules().into_iter().map(|rule| (rule.resource, rule.level));
    let is_for_lookups = |(resource, level): &(Resource, Level)| {
        *level == Level::Read && matches!(resource, Resource::Node | Resource::Service | Resource::Query)
    };
    let mut found = Vec::from_iter(rules.filter(|it| it.1 != Level::Deny && !is_for_lookups(it)));
    found.sort_unstable();
    found.dedup();
    found
}

fn listed(permissions: &[(Resource, Level)]) -> String {
    let names =
        permissions.iter().map(|(resource, level)| format!("{}:{}", resource.as_str(), level.as_str()));
    Vec::from_iter(names).join(", ")
}

/// Each configuration key that turns off a protection, with the consequence.
fn exposures(config: &AgentConfig, is_server: bool) -> Vec<(&'static str, String)> {
    let (access, encryption) = (&config.registry.access, &config.live.encryption);
    let Some(tokens) = &access.tokens else { return Vec::new() };
    let switches = [
        ("access.default_policy", tokens.options().allows_by_default, "whatever no rule denies is allowed"),
        ("access.enforce", !tokens.enforce, "ACLs are only audited"),
        ("encrypt_verify_incoming", !encryption.verify_incoming, "hosts can join without the gossip key"),
        ("encrypt_verify_outgoing", !encryption.verify_outgoing, "gossip is sent unencrypted"),
        (
            "rpc_socket_mode",
            config.rpc_socket_mode & 0o002 != 0,
            "every user who can reach the RPC socket has all permissions",
        ),
        (
            "enable_script_checks",
            config.registry.allowed.scripts,
            "anyone who may register a check can run commands as the agent's user, who can read all secrets on this host. Use \
             'enable_local_script_checks' instead",
        ),
    ];
    let switches = switches.into_iter().filter(|(_, is_open, _)| *is_open);
    let mut found = Vec::from_iter(switches.map(|(key, _, effect)| (key, effect.to_owned())));
    let anonymous = tokens.by_name.get(ANONYMOUS).map(|it| beyond_lookups(it)).unwrap_or_default();
    let default = access.agent_tokens.default.and_then(|proof| tokens.with_hash(proof.hash()));
    let mut default = default.map(|it| beyond_lookups(it)).unwrap_or_default();
    // A client's default token is meant for its local applications. A server also gives it to anyone on its HTTPS port.
    default.retain(|(resource, _)| is_server || matches!(resource, Resource::Acl | Resource::Keyring));
    for (key, permissions) in [("access.token.anonymous", anonymous), ("default_token", default)] {
        if !permissions.is_empty() {
            found.push((key, format!("requests without a token have {}", listed(&permissions))));
        }
    }
    found
}

pub(super) fn warn(config: &AgentConfig, is_server: bool, own: &OwnFiles, terminal: &mut Terminal<'_>) {
    for (key, effect) in exposures(config, is_server) {
        let file =
            own.get(key).map_or("one of your files".to_owned(), |(file, _)| file.display().to_string());
        terminal.warn(format_args!(
            "{file} sets '{key}', which turns off a protection of this cluster: {effect}"
        ));
    }
}
