//! Compares the tokens of the two systems. `migrate acls` takes a snapshot, which later changes in Consul make outdated.

use std::collections::BTreeMap;

use http::StatusCode;
use serde::de::IgnoredAny;

use super::acls::{has_expired, read_acls, token_name};
use super::agents::{Agents, identify};
use super::api::ApiError;
use super::consul_acl::{Directory, Token};
use crate::access::{ANONYMOUS, Rights};
use crate::cli::terminal::Terminal;
use crate::util::uuid;

/// Describes each difference. There are none if either system has no ACLs.
pub(super) async fn differences(
    agents: &Agents,
    terminal: &mut Terminal<'_>,
) -> Result<Vec<String>, ApiError> {
    for api in [&agents.consul, &agents.tidings] {
        if api.get_unless::<IgnoredAny>("acl/token/self", StatusCode::UNAUTHORIZED).await?.is_none() {
            return Ok(Vec::new());
        }
    }
    let datacenter = identify(&agents.consul).await?.config.datacenter;
    let rights = |directory: &Directory, token: &Token| {
        directory.flatten(token, &datacenter).ok().map(|grants| Rights::new(grants.rules()))
    };
    let (in_consul, originals) = read_acls(&agents.consul, terminal).await?;
    let (mut in_tidings, mut converted) = (Directory::default(), BTreeMap::new());
    for token in agents.tidings.list::<Token>("acl/tokens").await? {
        if let Some(id) = consul_id(&token).filter(|_| !has_expired(&token)) {
            in_tidings.load(&agents.tidings, &token).await?;
            converted.insert(id, token);
        }
    }
    let mut found = Vec::new();
    for original in originals.iter().filter(|token| !has_expired(token)) {
        let problem = match converted.remove(&original.id.to_ascii_lowercase()) {
            None => "is missing from Tidings",
            Some(token) if rights(&in_tidings, &token) == rights(&in_consul, original) => continue,
            Some(_) => "has different permissions in Tidings",
        };
        found.push((token_name(original), problem));
    }
    let revoked = converted.into_values().map(|token| token.description).filter(|name| name != ANONYMOUS);
    found.extend(revoked.map(|name| (name, "was deleted in Consul, but still works in Tidings")));
    let describe = |(name, problem)| {
        format!("token {name:?} {problem}; run `tidings migrate acls` again, and deploy the file")
    };
    Ok(found.into_iter().map(describe).collect())
}

/// The accessor ID that a Tidings token had in Consul. `None` if the token was not converted from Consul.
fn consul_id(token: &Token) -> Option<String> {
    // The API shows a token's name as its description. A converted token's name ends with the ID.
    let name = token.description.to_ascii_lowercase();
    if name == ANONYMOUS {
        return Some(token.id.clone());
    }
    name.match_indices('-').map(|(at, _)| &name[at + 1..]).find(|end| uuid::is_valid(end)).map(str::to_owned)
}
