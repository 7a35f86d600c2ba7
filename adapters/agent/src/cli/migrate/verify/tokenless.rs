//! Sends the same HTTP requests without a token to the two agents of this host. Each agent then uses its default token.

use std::collections::{BTreeMap, BTreeSet};

use http::{Method, StatusCode};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use tidings_agent_access::{Level, Resource, Rights, Rule};
use tidings_agent_command::connection::web::Reply;
use tidings_agent_command::terminal::{Failure, Terminal};
use tidings_client::consul::Node;

use super::checklist::Outcome;
use super::data::Names;
use crate::cli::migrate::acls::ANONYMOUS_ID;
use crate::cli::migrate::agents::{AgentFlags, Agents, Credentials, rules_of};
use crate::cli::migrate::api::{Api, ApiError, System};
use crate::cli::migrate::consul_acl::Token;
use crate::cli::migrate::report::some_of;

/// Routes whose status shows whether ACLs are enforced, and whether endpoints are blocked. None changes anything.
const ROUTES: [&str; 4] =
    ["agent/self", "acl/policies", "health/service/tidings-verify", "kv/tidings-verify"];
/// Stands for the names that no rule mentions.
const ANY_NAME: &str = "tidings-verify";
/// Permissions in one request to `authorize`. Both systems have this limit.
const BATCH_MAX: usize = 64;

/// Both lists are indexed by [`System`].
pub(super) struct Clients {
    without_token: [Api; 2],
    without_certificate: [Api; 2],
}

/// What a client can see or do, as phrases for the report.
type Abilities = BTreeSet<String>;

impl Clients {
    pub(super) fn new(flags: &AgentFlags, terminal: &mut Terminal<'_>) -> Result<Clients, Failure> {
        let without_token = flags.clients(Credentials::Certificate, terminal)?;
        let without_certificate = flags.clients(Credentials::None, terminal)?;
        for api in without_token.iter().chain(&without_certificate) {
            api.client.silence_warnings();
        }
        Ok(Clients { without_token, without_certificate })
    }

    /// With `accepts_more`, Tidings may allow what Consul denies.
    pub(super) async fn compare(
        &self,
        agents: &Agents,
        names: &Names,
        accepts_more: bool,
    ) -> Result<Outcome, ApiError> {
        let permissions = match agents.setup.both_have_acls() {
            true => self.permissions(agents).await?,
            false => Vec::new(),
        };
        let [consul, tidings] = &self.without_token;
        let (old, new) =
            (abilities(consul, names, &permissions).await?, abilities(tidings, names, &permissions).await?);
        let mut problems = Vec::from_iter(self.certificate_problem().await);
        let extra = Vec::from_iter(new.difference(&old).filter(|_| !accepts_more));
        for (list, what) in [(Vec::from_iter(old.difference(&new)), "less"), (extra, "more")] {
            if !list.is_empty() {
                problems.push(format!(
                    "an HTTP client without a token can do {what} in Tidings than in Consul: {}. Compare the agents' \
                     default tokens and ACL settings",
                    some_of(&list)
                ));
            }
        }
        let (lookups, count) = (ROUTES.len() + 2, permissions.len());
        Ok(Outcome::compared(format!("without a token; lookups: {lookups}, permissions: {count}"), problems))
    }

    async fn certificate_problem(&self) -> Option<String> {
        let [consul, tidings] = &self.without_certificate;
        if ![consul, tidings].iter().all(|api| api.url.starts_with("https://")) {
            return None;
        }
        let connects =
            async |api: &Api| api.request_once(Method::GET, "status/peers", String::new()).await.is_ok();
        let strict = match (connects(consul).await, connects(tidings).await) {
            (false, true) => System::Consul,
            (true, false) => System::Tidings,
            _ => return None,
        };
        Some(format!(
            "{strict} requires a client certificate, but {} does not; compare their TLS settings",
            strict.other()
        ))
    }

    /// Reading and writing, for every name at which the rules of either agent's default token could change the decision.
    async fn permissions(&self, agents: &Agents) -> Result<Vec<Permission>, ApiError> {
        let mut rules = Vec::from(Resource::ALL.map(|resource| Rule::prefix(resource, "", Level::Read)));
        for client in &self.without_token {
            let api = agents.of(client.system);
            let token = match client.get_unless(client.own_token_path(), StatusCode::FORBIDDEN).await? {
                Some(token) => token,
                None => api.get::<Token>(&format!("acl/token/{ANONYMOUS_ID}")).await?,
            };
            let found = rules_of(api, &token, &agents.setup.datacenter).await?;
            let found =
                found.map_err(|why| api.error(format!("cannot read the default token's rules: {why}")))?;
            // Tidings reports names in lowercase, which are other names to Consul.
            // `migrate acls` has checked the spellings that are in use.
            let known = Rights::new(rules.clone()).rules();
            rules.extend(found.into_iter().filter(|rule| {
                let is_same = |it: &Rule| {
                    (it.resource, it.is_prefix, &it.name) == (rule.resource, rule.is_prefix, &rule.name)
                };
                client.system == System::Consul || !known.iter().any(is_same)
            }));
        }
        let mut names = BTreeSet::new();
        for Rule { resource, is_prefix, name, .. } in rules {
            if is_prefix && resource.has_names() {
                names.insert((resource, format!("{name}{ANY_NAME}")));
            }
            if !name.is_empty() || !resource.has_names() {
                names.insert((resource, name.to_string()));
            }
        }
        let both_levels = |(resource, name): (Resource, String)| {
            [Level::Read, Level::Write].map(|level| Permission { resource, level, name: name.clone() })
        };
        Ok(names.into_iter().flat_map(both_levels).collect())
    }
}

struct Permission {
    resource: Resource,
    level: Level,
    name: String,
}

impl Permission {
    fn to_json(&self) -> Value {
        json!({ "Resource": self.resource.as_str(), "Access": self.level.as_str(), "Segment": self.name })
    }

    fn describe(&self) -> String {
        let scope = match self.name.strip_suffix(ANY_NAME) {
            _ if !self.resource.has_names() => String::new(),
            Some(prefix) => format!(" on the prefix {prefix:?}"),
            None => format!(" on {:?}", self.name),
        };
        format!("use {}:{}{scope}", self.resource.as_str(), self.level.as_str())
    }
}

/// Returns `None` if the agent denies the request.
async fn unless_denied(
    api: &Api,
    method: Method,
    path: &str,
    body: String,
) -> Result<Option<Reply>, ApiError> {
    match api.send(method, path, body).await {
        Err(error) if error.status == Some(StatusCode::FORBIDDEN) => Ok(None),
        reply => reply.map(Some),
    }
}

async fn abilities(api: &Api, names: &Names, permissions: &[Permission]) -> Result<Abilities, ApiError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Decision {
        allow: bool,
    }
    let get = |path| unless_denied(api, Method::GET, path, String::new());
    let mut found = Abilities::new();
    if let Some(reply) = get("catalog/services").await? {
        let listed = api.named(reply.json::<BTreeMap<String, IgnoredAny>>())?.into_keys();
        let compared = listed.map(|name| name.to_lowercase()).filter(|name| names.services.contains(name));
        found.extend(compared.map(|name| format!("find service {name:?}")));
    }
    if let Some(reply) = get("catalog/nodes").await? {
        let listed = api.named(reply.json::<Option<Vec<Node>>>())?.into_iter().flatten();
        let compared = listed.map(|node| node.name.to_lowercase()).filter(|name| names.nodes.contains(name));
        found.extend(compared.map(|name| format!("find node {name:?}")));
    }
    for path in ROUTES {
        // The key does not exist, the agent has no ACLs, or the cluster has no store.
        let not_denials = [StatusCode::NOT_FOUND, StatusCode::UNAUTHORIZED, StatusCode::NOT_IMPLEMENTED];
        let is_allowed = match get(path).await {
            Err(error) if error.status.is_some_and(|status| not_denials.contains(&status)) => true,
            reply => reply?.is_some(),
        };
        found.extend(is_allowed.then(|| format!("GET /v1/{path}")));
    }
    for batch in permissions.chunks(BATCH_MAX) {
        let body = Value::from_iter(batch.iter().map(Permission::to_json)).to_string();
        // An agent denies even this request if its default token does not exist.
        let Some(reply) = unless_denied(api, Method::POST, "internal/acl/authorize", body).await? else {
            break;
        };
        let decisions: Vec<Decision> = api.named(reply.json())?;
        if decisions.len() != batch.len() {
            return Err(api.error("/v1/internal/acl/authorize did not return a decision for each permission"));
        }
        found.extend(batch.iter().zip(decisions).filter(|(_, it)| it.allow).map(|(it, _)| it.describe()));
    }
    Ok(found)
}
