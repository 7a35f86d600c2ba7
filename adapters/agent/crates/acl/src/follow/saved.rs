//! The format of `token-cache`: a line with the SHA-256 of the rest in base64, and a JSON object.
//!
//! The file has no secrets or proofs, and only the rules for nodes and services.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chrono::{DateTime, TimeDelta};
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tidings_agent_access::cache::{CachedToken, Contents};
use tidings_agent_access::{Hash, Level, Resource, Rights, Rule, Scope, sha256};
use tidings_agent_runtime::env;
use tidings_agent_runtime::util::moment::Moment;
use tidings_agent_web::response::written;

use super::token_spec;
use crate::compile::Compiler;
use crate::model::format_time;

const FORMAT: u32 = 1;
/// Bytes of tokens and rules. The least recently used tokens are left out.
pub(super) const BYTES_MAX: usize = 4 << 20;
/// Outlasts an outage over a long weekend.
const AGE_MAX_DAYS: i64 = 7;
/// Seconds by which the clock may have gone back. Beyond that, it cannot be trusted with expiration times.
const CLOCK_ERROR_MAX: i64 = 3600;
const RESOURCES: [Resource; 2] = [Resource::Node, Resource::Service];

#[derive(Debug, Error)]
pub(super) enum Unusable {
    #[error("the file cannot be read: {0}")]
    Unreadable(#[from] std::io::Error),
    #[error("the file is damaged, or was written by a later version")]
    Damaged,
    #[error("they belong to another node, cluster or store")]
    Foreign,
    #[error("no server has confirmed them for {AGE_MAX_DAYS} days")]
    TooOld,
    #[error("they are newer than this host's clock")]
    FromFuture,
    #[error("the default policy has changed to \"deny\"")]
    DefaultPolicy,
}

/// The latest state of the store's ACLs that this agent has seen.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Position {
    /// The store's ID. etcd has none.
    pub(super) store: Option<String>,
    pub(super) index: u64,
    /// In Unix seconds, or 0 if it has seen none.
    pub(super) seen_at: i64,
    /// The same time on the monotonic clock.
    #[serde(skip)]
    pub(super) seen: Option<Moment>,
    /// The tokens' rules include those of the default policy "allow".
    pub(super) allows_by_default: bool,
}

impl Position {
    pub(super) fn index_in(&self, store: &str) -> u64 {
        if self.store.as_deref() == Some(store) { self.index } else { 0 }
    }

    /// Checks that tokens from this state may be used now. `store` is the one that the cluster uses, if that is known.
    pub(super) fn check(&self, store: Option<&str>) -> Result<(), Unusable> {
        // A step back must not extend the life of the tokens. A step forward may reveal how long the host was down.
        let elapsed = self.seen.map_or(0, |it| it.elapsed().as_secs() as i64);
        match env::now().timestamp().saturating_sub(self.seen_at) {
            _ if store.is_some() && store != self.store.as_deref() => Err(Unusable::Foreign),
            age if age.max(elapsed) > AGE_MAX_DAYS * 24 * 3600 => Err(Unusable::TooOld),
            age if age < -CLOCK_ERROR_MAX => Err(Unusable::FromFuture),
            _ => Ok(()),
        }
    }
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Owner {
    pub(super) node_id: String,
    pub(super) datacenter: String,
    pub(super) cluster: String,
}

/// The resource, whether the name is a prefix, the name and the level.
type SavedRule = (String, bool, String, String);

#[derive(Serialize, Deserialize)]
struct SavedToken {
    hash: String,
    id: String,
    expires: Option<String>,
    /// An index into [`Saved::rules`].
    rules: usize,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Saved {
    format: u32,
    pub(super) owner: Owner,
    pub(super) position: Position,
    /// In Unix seconds.
    confirmed_at: Option<i64>,
    revoked: Vec<String>,
    tokens: Vec<SavedToken>,
    rules: Vec<Vec<SavedRule>>,
}

/// A saved time that is in the future has an unknown age, which must not pass for a recent one.
fn moment_of(unix_seconds: i64) -> Option<Moment> {
    let known = Moment::from_wall_clock(DateTime::from_timestamp(unix_seconds, 0)?);
    Some(known.unwrap_or_else(|| Moment::ago(TimeDelta::seconds(CLOCK_ERROR_MAX))))
}

fn checksum(json: &[u8]) -> String {
    STANDARD.encode(sha256(&[json]))
}

fn encode_rules(rights: &Rights) -> Vec<SavedRule> {
    let rules = rights.rules().into_iter().filter(|it| RESOURCES.contains(&it.resource));
    rules
        .map(|it| (it.resource.as_str().into(), it.is_prefix, it.name.to_string(), it.level.as_str().into()))
        .collect()
}

fn decode_rule((resource, is_prefix, name, level): SavedRule) -> Option<Rule> {
    let resource = RESOURCES.into_iter().find(|it| it.as_str() == resource)?;
    let level = [Level::Read, Level::Write, Level::Deny].into_iter().find(|it| it.as_str() == level)?;
    Some(Rule { resource, is_prefix, name: name.into(), level })
}

impl Saved {
    pub(super) fn encode(owner: Owner, position: Position, contents: Contents) -> Vec<u8> {
        let (mut tokens, mut rules, mut indexes, mut bytes) = (Vec::new(), Vec::new(), BTreeMap::new(), 0);
        for (hash, cached) in
            contents.tokens.iter().filter(|(_, it)| !it.id.is_empty() && !it.token.has_expired())
        {
            let index = *indexes.entry(Arc::as_ptr(&cached.token.rights)).or_insert(rules.len());
            let new_rules = (index == rules.len()).then(|| encode_rules(&cached.token.rights));
            let expires = cached.token.spec.expires.map(format_time);
            let token = SavedToken { hash: hash.render(), id: cached.id.clone(), expires, rules: index };
            bytes += written(&(&token, &new_rules)).len();
            if bytes > BYTES_MAX {
                break;
            }
            tokens.push(token);
            rules.extend(new_rules);
        }
        let (revoked, confirmed_at) =
            (contents.revoked, contents.confirmed_at.map(|it| it.to_wall_clock().timestamp()));
        let json = written(&Saved { format: FORMAT, owner, position, confirmed_at, revoked, tokens, rules });
        [checksum(&json).as_bytes(), b"\n", &json].concat()
    }

    pub(super) fn decode(text: &str) -> Option<Saved> {
        let (_, json) = text.split_once('\n').filter(|(sum, json)| *sum == checksum(json.as_bytes()))?;
        let mut saved = serde_json::from_str::<Saved>(json).ok().filter(|it| it.format == FORMAT)?;
        saved.position.seen = moment_of(saved.position.seen_at);
        Some(saved)
    }

    pub(super) fn into_contents(self, compiler: &mut Compiler) -> Option<Contents> {
        let mut rights = Vec::new();
        for rules in self.rules {
            rights.push(compiler.standalone(rules.into_iter().map(decode_rule).collect::<Option<Vec<_>>>()?));
        }
        let tokens = self.tokens.into_iter().map(|SavedToken { hash, id, expires, rules }| {
            let hash = Hash::parse(&hash)?;
            let spec = token_spec(hash, &id, expires.as_deref());
            let token = CachedToken::new(id, spec, rights.get(rules)?.clone(), Vec::new(), false);
            Some((hash, Arc::new(token.limited_to(Scope::Discovery))))
        });
        let confirmed_at = self.confirmed_at.and_then(moment_of);
        Some(Contents { tokens: tokens.collect::<Option<_>>()?, revoked: self.revoked, confirmed_at })
    }
}

/// Reads the JSON of a file as if its checksum were right.
pub(crate) fn read_unchecked(json: &str) -> Option<Contents> {
    let saved = Saved::decode(&format!("{}\n{json}", checksum(json.as_bytes())))?;
    let _ = saved.position.check(None);
    saved.into_contents(&mut Compiler::default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_1_is_read_completely() {
        let json = r#"{"format":1,"owner":{"node_id":"n","datacenter":"dc1","cluster":""},
            "position":{"store":"s","index":7,"seen_at":1800000000,"allows_by_default":false},
            "confirmed_at":1700000000,"revoked":["old"],
            "tokens":[{"hash":"v1:0000000000000000000000000000000000000000000000000000000000000000",
                "id":"id","expires":"2020-01-01T00:00:00Z","rules":0}],
            "rules":[[["service",true,"","write"],["service",false,"db","deny"]]]}"#;
        let Contents { tokens, revoked, confirmed_at } = read_unchecked(json).unwrap();
        assert_eq!(revoked, ["old"]);
        assert!(confirmed_at.unwrap().to_wall_clock().timestamp().abs_diff(1_700_000_000) <= 1);
        let [(hash, cached)] = &tokens[..] else { panic!("expected one token") };
        assert_eq!((*hash, &*cached.id, cached.token.has_expired()), (Hash::ANONYMOUS, "id", true));
        let may_write =
            |name: &str| cached.token.rights.allows(Level::Write, Resource::Service, name.as_bytes());
        assert_eq!(["web", "db"].map(may_write), [true, false]);
    }
}
