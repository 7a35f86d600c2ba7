//! Compares the tokens of the two systems. `migrate acls` takes a snapshot, which later changes in Consul make outdated.

use std::collections::BTreeMap;

use tidings_agent_access::Rights;
use tidings_agent_acl::model::{ANONYMOUS_ID, Source};
use tidings_agent_command::terminal::Terminal;
use tidings_agent_runtime::util::uuid;

use super::checklist::Outcome;
use crate::cli::migrate::acls::{has_expired, read_acls, token_name};
use crate::cli::migrate::agents::Agents;
use crate::cli::migrate::api::ApiError;
use crate::cli::migrate::consul_acl::{Directory, Token};

/// Both systems must have ACLs.
pub(super) async fn compare(agents: &Agents, terminal: &mut Terminal<'_>) -> Result<Outcome, ApiError> {
    let rights = |directory: &Directory, token: &Token| {
        directory.flatten(token, &agents.setup.datacenter).map(|grants| Rights::new(grants.rules()))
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
        let name = token_name(original);
        let Some(token) = converted.remove(&original.id.to_ascii_lowercase()) else {
            found.push(outdated(&name, "is missing from Tidings"));
            continue;
        };
        match (rights(&in_consul, original), rights(&in_tidings, &token)) {
            (Ok(old), Ok(new)) if old == new => {}
            (Ok(_), Ok(_)) => found.push(outdated(&name, "has different permissions in Tidings")),
            (Err(why), _) | (_, Err(why)) => found.push(format!(
                "token {name:?} cannot be compared: {why}; check its permissions by hand, and pass -acls=false"
            )),
        }
    }
    let revoked = converted.into_values().filter(|token| token.id != ANONYMOUS_ID);
    let revoked =
        revoked.map(|it| if matches!(it.source, None | Some(Source::File)) { it.description } else { it.id });
    found.extend(revoked.map(|name| outdated(&name, "was deleted in Consul, but still works in Tidings")));
    Ok(Outcome::compared(format!("Consul has {}", originals.len()), found))
}

fn outdated(name: &str, problem: &str) -> String {
    format!("token {name:?} {problem}; run `tidings migrate acls` again, and deploy the file if you use one")
}

/// The accessor ID that a Tidings token had in Consul. `None` if the token was not converted from Consul.
fn consul_id(token: &Token) -> Option<String> {
    // The API shows a token's name as its description. A converted token's name ends with the ID.
    let name = token.description.to_ascii_lowercase();
    if token.id == ANONYMOUS_ID || matches!(token.source, Some(Source::Import | Source::Seed)) {
        return Some(token.id.clone());
    }
    name.match_indices('-').map(|(at, _)| &name[at + 1..]).find(|end| uuid::is_valid(end)).map(str::to_owned)
}
