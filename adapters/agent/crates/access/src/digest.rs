//! Detects agents whose ACLs differ (`adapters/agent/docs/access.md#keep-acls-the-same-on-all-agents`).
//!
//! Each agent announces its mode and a hash of its tokens in a registry property, such as `v1:enforced:0f3a...`. The
//! hash covers what decides a request, in a fixed order, so file layout and policy names do not affect it.
//!
//! Only members receive the hash, and no API returns it. It is computed from the token hashes in the configuration
//! files, so it reveals nothing that those files do not. `http_token` and `rpc_auth` are chosen by people and may be
//! guessable, so their values are left out.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde_json::json;
use tidings_core::Status;
use tidings_core::registry::{ACCESS_PROPERTY, RegistryView, VERSION_PROPERTY};
use tidings_tokio::{Error, Handle};

use super::gate::{Gate, Mode};
use super::rules;
use super::secret::{Hash, sha256};
use super::tokens::{HTTP_TOKEN, Tokens};

/// Change this whenever the hash is computed differently. Agents ignore announcements with another prefix.
const FORMAT: &str = "v1:";
/// Ends the announcement of an agent with `api = true`.
const API: &str = ":api";
/// Set while the default policy is "allow". It is a separate property, because clients and servers may differ in it.
const ALLOW_PROPERTY: &str = "tidings.default-allow";
const MODES: [(Mode, &str); 3] = [(Mode::Off, "off"), (Mode::Trial, "audit"), (Mode::Enforced, "enforced")];

/// Members that have the same tokens, rules and mode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuleGroup {
    pub mode: Mode,
    /// Sorted, and never empty.
    pub hosts: Vec<String>,
}

/// Announces the ACLs in effect to all members with a registry.
///
/// # Errors
/// The property could not be set.
pub async fn announce_rules(node: &Handle, gate: &Gate) -> Result<(), Error> {
    match (gate.options().allows_by_default, announces_default_allow(&node.registry(), &node.config().name)) {
        (true, false) => node.set_property(ALLOW_PROPERTY, "true").await?,
        (false, true) => node.delete_property(ALLOW_PROPERTY).await?,
        _ => {}
    }
    node.set_property(ACCESS_PROPERTY, announcement(gate.tokens().as_deref())).await
}

/// Whether a member announces its ACLs. Serf agents, releases up to 0.2.0 and agents without a catalog do not.
pub fn announces_rules(registry: &RegistryView, member: &str) -> bool {
    registry.property(member, ACCESS_PROPERTY).is_some()
}

/// Whether a member has the ACL API turned on. `None` until its records have arrived.
pub fn announces_api(registry: &RegistryView, member: &str) -> Option<bool> {
    let announced = registry.property(member, ACCESS_PROPERTY).map(|it| it.ends_with(API));
    announced.or(registry.property(member, VERSION_PROPERTY).map(|_| false))
}

pub fn announces_default_allow(registry: &RegistryView, member: &str) -> bool {
    registry.property(member, ALLOW_PROPERTY).is_some()
}

pub fn announced_mode(registry: &RegistryView, member: &str) -> Option<Mode> {
    mode_of(registry.property(member, ACCESS_PROPERTY)?)
}

/// Groups the live members by the ACLs that they announce, largest group first. Members that announce none are left out.
pub fn hosts_by_rules(node: &Handle) -> Vec<RuleGroup> {
    let (view, registry) = (node.view(), node.registry());
    let alive = view.iter().filter(|member| member.status() == Status::Alive).map(|member| member.name());
    group(alive.filter_map(|name| Some((name, registry.property(name, ACCESS_PROPERTY)?))))
}

pub fn any_member_enforces(node: &Handle) -> bool {
    hosts_by_rules(node).iter().any(|it| it.mode == Mode::Enforced)
}

/// Groups pairs of a host and its announcement.
fn group<'a>(announced: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<RuleGroup> {
    let mut groups = BTreeMap::new();
    for (host, announcement) in announced {
        if let Some(mode) = mode_of(announcement) {
            let group = groups.entry(announcement).or_insert(RuleGroup { mode, hosts: Vec::new() });
            group.hosts.push(host.to_owned());
        }
    }
    let mut groups: Vec<RuleGroup> = groups.into_values().collect();
    groups.iter_mut().for_each(|group| group.hosts.sort());
    groups.sort_by(|a, b| b.hosts.len().cmp(&a.hosts.len()).then_with(|| a.hosts.cmp(&b.hosts)));
    groups
}

fn mode_of(announcement: &str) -> Option<Mode> {
    let (word, _hash) = announcement.strip_prefix(FORMAT)?.split_once(':')?;
    MODES.iter().find(|(_, known)| *known == word).map(|(mode, _)| *mode)
}

fn announcement(tokens: Option<&Tokens>) -> String {
    let mode = Mode::of(tokens);
    let word = MODES.iter().find(|(known, _)| *known == mode).map_or("", |(_, word)| word);
    let options = tokens.map(Tokens::options).unwrap_or_default();
    // With the API, only the servers need to deny by default.
    let suffix = if options.has_api {
        API
    } else if options.allows_by_default {
        ":allow"
    } else {
        ""
    };
    format!("{FORMAT}{word}:{}{suffix}", tokens.map(hash).unwrap_or_default())
}

/// Hashes each token's name, secret hashes, expiry and effective rules. Returns 128 bits in hexadecimal.
fn hash(tokens: &Tokens) -> String {
    // Thousands of tokens may share one large set of rules.
    let mut rule_hashes = HashMap::new();
    let mut digest = [0; 32];
    for (name, token) in &tokens.by_name {
        let rules = rule_hashes
            .entry(token.rights_number)
            .or_insert_with(|| sha256(&[rules::render(&token.rights.rules()).as_bytes()]));
        let secrets: BTreeSet<String> =
            token.spec.hashes.iter().filter(|_| name != HTTP_TOKEN).map(Hash::render).collect();
        let fields = json!([name, secrets, token.spec.expires.map(|time| time.timestamp_millis())]);
        digest = sha256(&[&digest, rules, fields.to_string().as_bytes()]);
    }
    digest[..16].iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::super::{GLOBAL_MANAGEMENT, Level, Proof, Resource, Rule, TokenSpec};
    use super::*;

    fn tokens(name: &str, secret: &str) -> Tokens {
        let mut tokens = Tokens::default();
        tokens.add_policy("app", vec![Rule::prefix(Resource::Key, "app/", Level::Write)]).unwrap();
        let policies = vec![if name == HTTP_TOKEN { GLOBAL_MANAGEMENT } else { "app" }.to_owned()];
        let hashes = vec![Proof::of(secret).hash()];
        tokens.add_token(TokenSpec { name: name.into(), hashes, policies, ..TokenSpec::default() }).unwrap();
        tokens
    }

    /// Agents of different releases compare this value, so a change needs a new `FORMAT`.
    #[test]
    fn the_announcement_is_stable() {
        assert_eq!(announcement(None), "v1:off:");
        assert_eq!(
            announcement(Some(&tokens("ci", "secret"))),
            "v1:enforced:55cbd8ef8b068e11dd81975a8c047ab1"
        );
    }

    #[test]
    fn the_value_of_http_token_does_not_affect_the_hash() {
        assert_eq!(hash(&tokens(HTTP_TOKEN, "one")), hash(&tokens(HTTP_TOKEN, "two")));
        assert_ne!(hash(&tokens(HTTP_TOKEN, "one")), hash(&Tokens::default()));
        assert_ne!(hash(&tokens("ci", "one")), hash(&tokens("ci", "two")));
    }

    #[test]
    fn groups_are_sorted_by_size_and_unknown_formats_are_ignored() {
        let announced = [
            ("e", "v1:enforced:1"),
            ("d", "v1:audit:1"),
            ("c", "v1:enforced:1"),
            ("b", "v1:enforced:2"),
            ("a", "v1:off:"),
            ("later", "v2:enforced:1"),
            ("damaged", "v1:"),
        ];
        let groups = group(announced.into_iter());
        let found: Vec<_> = groups.iter().map(|group| (group.mode, group.hosts.join(" "))).collect();
        let expected = [(Mode::Enforced, "c e"), (Mode::Off, "a"), (Mode::Enforced, "b"), (Mode::Trial, "d")];
        assert_eq!(found, expected.map(|(mode, hosts)| (mode, hosts.to_owned())));
    }
}
