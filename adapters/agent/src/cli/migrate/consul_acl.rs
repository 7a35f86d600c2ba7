//! Consul's tokens, roles and policies, and the rules that they give a token in one datacenter.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::Value;
use thiserror::Error;
use tidings_agent_access::rules::{self, entries};
use tidings_agent_access::{
    GLOBAL_MANAGEMENT, Level, Resource, Rights, Rule, check_name, identity_rules, management_rules,
};
use tidings_agent_acl::model::{self, GLOBAL_MANAGEMENT_ID, NodeIdentity, ServiceIdentity, Source};
use tidings_agent_command::connection::web::part;
use tidings_agent_config::hcl;

use super::api::{Api, ApiError, System, nullable};

/// The name in Tidings of the templated policy `builtin/dns`.
const DNS_POLICY: &str = "consul-builtin-dns";

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Token {
    #[serde(rename = "AccessorID")]
    pub(super) id: String,
    #[serde(rename = "SecretID")]
    pub(super) secret: String,
    pub(super) description: String,
    pub(super) expiration_time: Option<String>,
    pub(super) auth_method: String,
    local: bool,
    create_time: Option<String>,
    pub(super) source: Option<Source>,
    /// In Consul, only a legacy token has rules of its own. Tidings reports a token's effective rules here.
    pub(super) rules: String,
    #[serde(deserialize_with = "nullable")]
    roles: Vec<Link>,
    #[serde(flatten)]
    links: Links,
}

/// What both a token and a role can have.
#[derive(Default, Deserialize, PartialEq)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Links {
    #[serde(deserialize_with = "nullable")]
    policies: Vec<Link>,
    #[serde(deserialize_with = "nullable")]
    service_identities: Vec<Identity>,
    #[serde(deserialize_with = "nullable")]
    node_identities: Vec<Identity>,
    #[serde(deserialize_with = "nullable")]
    templated_policies: Vec<Identity>,
}

#[derive(Default, Deserialize, PartialEq)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Link {
    #[serde(rename = "ID")]
    pub(super) id: String,
    pub(super) name: String,
}

/// A service identity, a node identity or a templated policy.
#[derive(Default, Deserialize, PartialEq)]
#[serde(default, rename_all = "PascalCase")]
struct Identity {
    #[serde(alias = "ServiceName", alias = "NodeName", alias = "TemplateName")]
    name: String,
    /// Only for a node identity.
    datacenter: String,
    datacenters: Scope,
    template_variables: Option<Link>,
}

/// The datacenters in which something applies. An empty list means all.
#[derive(Default, Deserialize, PartialEq)]
pub(super) struct Scope(Option<Vec<String>>);

impl Scope {
    pub(super) fn includes(&self, datacenter: &str) -> bool {
        self.0.as_ref().is_none_or(|names| names.is_empty() || names.iter().any(|name| name == datacenter))
    }
}

/// Why a token or a policy has no equivalent in Tidings.
#[derive(Clone, Debug, Error)]
#[error("{0}")]
pub(super) struct Inconvertible(pub(super) String);

#[derive(Clone, Default)]
pub(super) struct RuleSet {
    pub(super) rules: Vec<Rule>,
    /// The KV prefixes with the level `list`, which `rules` has as `read`.
    pub(super) listable: BTreeSet<String>,
    pub(super) has_mesh_rules: bool,
}

pub(super) fn parse_rules(text: &str) -> Result<RuleSet, Inconvertible> {
    read_rules(&hcl::parse(text).map_err(Inconvertible)?)
}

fn parse_consul_rules(text: &str) -> Result<RuleSet, Inconvertible> {
    read_rules(&hcl::parse_verbatim(text).map_err(Inconvertible)?)
}

/// Reads all rules or none, because any rule may restrict a broader one.
fn read_rules(value: &Value) -> Result<RuleSet, Inconvertible> {
    let mut set = RuleSet::default();
    let all = entries(value).ok_or_else(|| Inconvertible("the rules are not an object".to_owned()))?;
    for (word, value) in all {
        // Workload identities exist only in the service mesh, so their rules restrict nothing that Tidings has.
        if matches!(word, "identity" | "identity_prefix") {
            set.has_mesh_rules = true;
            continue;
        }
        rules::read(word, value, &mut set.rules).map_err(|fault| Inconvertible(fault.reason))?;
        set.has_mesh_rules |= matches!(word, "mesh" | "peering");
        for (name, body) in entries(value).unwrap_or_default() {
            for (key, level) in entries(body).unwrap_or_default() {
                set.has_mesh_rules |= key == "intentions";
                if word == "key_prefix" && level == "list" {
                    set.listable.insert(name.to_owned());
                }
            }
        }
    }
    Ok(set)
}

fn dns_rules() -> RuleSet {
    let rules =
        [Resource::Node, Resource::Service, Resource::Query].map(|it| Rule::prefix(it, "", Level::Read));
    RuleSet { rules: rules.into(), ..RuleSet::default() }
}

/// In the legacy syntax, every name is a prefix, and Consul ignores `acl` and the `_prefix` forms.
fn parse_legacy_rules(text: &str) -> Result<RuleSet, Inconvertible> {
    let counts =
        |rule: &Rule| rule.resource != Resource::Acl && !(rule.is_prefix && rule.resource.has_names());
    let rules = parse_consul_rules(text)?.rules.into_iter().filter(counts);
    Ok(RuleSet { rules: rules.map(|rule| Rule { is_prefix: true, ..rule }).collect(), ..RuleSet::default() })
}

pub(super) struct Policy {
    /// A name that is valid in Tidings.
    pub(super) name: String,
    pub(super) scope: Scope,
    pub(super) original: model::Policy,
    pub(super) rules: Result<RuleSet, Inconvertible>,
}

/// A token's permissions, without roles and without what applies only in other datacenters.
#[derive(Default)]
pub(super) struct Grants {
    pub(super) policies: BTreeMap<String, RuleSet>,
    pub(super) services: BTreeSet<String>,
    pub(super) nodes: BTreeSet<String>,
}

impl Grants {
    pub(super) fn rules(&self) -> Vec<Rule> {
        let [services, nodes] = [&self.services, &self.nodes].map(|names| Vec::from_iter(names.clone()));
        self.policies
            .values()
            .flat_map(|set| set.rules.clone())
            .chain(identity_rules(&services, &nodes))
            .collect()
    }
}

/// The policies and roles that have been read, by ID.
#[derive(Default)]
pub(super) struct Directory {
    pub(super) policies: BTreeMap<String, Policy>,
    roles: BTreeMap<String, Links>,
}

impl Directory {
    /// Reads the roles and policies of a token.
    pub(super) async fn load(&mut self, api: &Api, token: &Token) -> Result<(), ApiError> {
        for Link { id, .. } in &token.roles {
            if !self.roles.contains_key(id) {
                self.roles.insert(id.clone(), api.get(&format!("acl/role/{}", part(id))).await?);
            }
        }
        let ids = Vec::from_iter(self.links(token).flat_map(|it| &it.policies).map(|link| link.id.clone()));
        for id in ids {
            self.load_policy(api, &id).await?;
        }
        Ok(())
    }

    pub(super) async fn load_policy(&mut self, api: &Api, id: &str) -> Result<(), ApiError> {
        if self.policies.contains_key(id) {
            return Ok(());
        }
        // The built-in policy can be renamed, so only its ID identifies it.
        let policy = if id == GLOBAL_MANAGEMENT_ID {
            let rules = management_rules();
            let rules = Ok(RuleSet { rules, ..RuleSet::default() });
            Policy {
                name: GLOBAL_MANAGEMENT.to_owned(),
                scope: Scope::default(),
                original: model::Policy::default(),
                rules,
            }
        } else {
            let original: model::Policy = api.get(&format!("acl/policy/{}", part(id))).await?;
            let (name, rules) = (
                original.name.clone(),
                original.rules.as_ref().ok_or_else(|| api.error("a policy has no rules"))?,
            );
            let is_usable = check_name(&name).is_ok() && ![GLOBAL_MANAGEMENT, DNS_POLICY].contains(&&*name);
            let name = if is_usable { name } else { unique_name(&name, id) };
            let is_from_file = api.system == System::Tidings
                && id == tidings_agent_acl::files::id(model::Kind::Policy, &original.name);
            let rules = if is_from_file { parse_rules(rules) } else { parse_consul_rules(rules) };
            Policy { name, scope: Scope(Some(original.datacenters.clone())), original, rules }
        };
        self.policies.insert(id.to_owned(), policy);
        Ok(())
    }

    fn links<'a>(&'a self, token: &'a Token) -> impl Iterator<Item = &'a Links> {
        token.roles.iter().map(|role| &self.roles[&role.id]).chain([&token.links])
    }

    /// The token must have been [loaded](Self::load).
    pub(super) fn flatten(&self, token: &Token, datacenter: &str) -> Result<Grants, Inconvertible> {
        let mut grants = Grants::default();
        if token.is_legacy() {
            grants.policies.insert(unique_name("legacy", &token.id), parse_legacy_rules(&token.rules)?);
        }
        for links in self.links(token) {
            let policies = links.policies.iter().map(|link| &self.policies[&link.id]);
            for Policy { name, rules, .. } in policies.filter(|policy| policy.scope.includes(datacenter)) {
                let rules = rules.clone().map_err(|why| Inconvertible(format!("policy {name:?}: {why}")))?;
                grants.policies.insert(name.clone(), rules);
            }
            let applies = |it: &&Identity| it.datacenters.includes(datacenter);
            grants.services.extend(links.service_identities.iter().filter(applies).map(|it| it.name.clone()));
            let nodes = links.node_identities.iter().filter(|it| it.datacenter == datacenter);
            grants.nodes.extend(nodes.map(|it| it.name.clone()));
            for template in links.templated_policies.iter().filter(applies) {
                match (&*template.name, template.template_variables.as_ref().filter(|it| !it.name.is_empty()))
                {
                    ("builtin/service", Some(Link { name, .. })) => grants.services.insert(name.clone()),
                    ("builtin/node", Some(Link { name, .. })) => grants.nodes.insert(name.clone()),
                    ("builtin/dns", _) => {
                        grants.policies.insert(DNS_POLICY.to_owned(), dns_rules()).is_none()
                    }
                    (name, _) => {
                        return Err(Inconvertible(format!("the templated policy {name:?} is not supported")));
                    }
                };
            }
        }
        Ok(grants)
    }
}

/// A policy for rules that Consul keeps elsewhere. Its ID is the same in every run.
fn derived_policy(
    name: String,
    set: &RuleSet,
    policies: &mut BTreeMap<String, model::Policy>,
) -> Result<model::Link, Inconvertible> {
    let (id, text) = (
        tidings_agent_acl::files::id(model::Kind::Policy, &format!("derived {name}")),
        rules::render(&set.rules),
    );
    if Rights::new(parse_consul_rules(&text)?.rules) != Rights::new(set.rules.clone()) {
        return Err(Inconvertible("a name in its rules cannot be written in a policy".to_owned()));
    }
    policies
        .insert(id.clone(), model::Policy { id: id.clone(), name, rules: Some(text), ..Default::default() });
    Ok(model::Link::with_id(id))
}

impl Links {
    /// Replaces templated policies with identities, or with a policy that is added to `policies`.
    pub(super) fn for_store(
        &self,
        datacenter: &str,
        policies: &mut BTreeMap<String, model::Policy>,
    ) -> Result<model::Grants, Inconvertible> {
        let service =
            |name: &str, datacenters| ServiceIdentity { service_name: name.to_owned(), datacenters };
        let node = |name: &str, datacenter: &str| NodeIdentity {
            node_name: name.to_owned(),
            datacenter: datacenter.to_owned(),
        };
        let mut grants = model::Grants {
            policies: self.policies.iter().map(|it| model::Link::with_id(&it.id)).collect(),
            roles: Vec::new(),
            service_identities: self
                .service_identities
                .iter()
                .map(|it| service(&it.name, it.datacenters.0.clone().unwrap_or_default()))
                .collect(),
            node_identities: self.node_identities.iter().map(|it| node(&it.name, &it.datacenter)).collect(),
        };
        for template in self.templated_policies.iter().filter(|it| it.datacenters.includes(datacenter)) {
            match (&*template.name, &template.template_variables) {
                ("builtin/service", Some(it)) => {
                    grants.service_identities.push(service(&it.name, Vec::new()))
                }
                ("builtin/node", Some(it)) => grants.node_identities.push(node(&it.name, datacenter)),
                ("builtin/dns", _) => {
                    grants.policies.push(derived_policy(DNS_POLICY.to_owned(), &dns_rules(), policies)?)
                }
                (name, _) => {
                    return Err(Inconvertible(format!("the templated policy {name:?} is not supported")));
                }
            }
        }
        Ok(grants)
    }
}

impl Token {
    fn is_legacy(&self) -> bool {
        self.roles.is_empty() && self.links == Links::default() && !self.rules.is_empty()
    }

    pub(super) fn for_store(
        &self,
        datacenter: &str,
        policies: &mut BTreeMap<String, model::Policy>,
    ) -> Result<model::Token, Inconvertible> {
        let mut grants = self.links.for_store(datacenter, policies)?;
        grants.roles = self.roles.iter().map(|it| model::Link::with_id(&it.id)).collect();
        if self.is_legacy() {
            grants.policies.push(derived_policy(
                unique_name("legacy", &self.id),
                &parse_legacy_rules(&self.rules)?,
                policies,
            )?);
        }
        Ok(model::Token {
            id: self.id.clone(),
            secret: self.secret.clone(),
            description: self.description.clone(),
            grants,
            local: self.local,
            auth_method: self.auth_method.clone(),
            expiration_time: self.expiration_time.clone().filter(|it| it != model::NEVER),
            create_time: self.create_time.clone().unwrap_or_else(|| model::NEVER.to_owned()),
            ..Default::default()
        })
    }
}

/// A valid name from the start of a description, followed by an ID.
pub(super) fn unique_name(description: &str, id: &str) -> String {
    let words = |text: &str| {
        Vec::from_iter(text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|it| !it.is_empty())).join("-")
    };
    let start = words(description).to_ascii_lowercase();
    format!("{:.40}-{:.64}", if start.is_empty() { "consul" } else { &start }, words(id))
}
