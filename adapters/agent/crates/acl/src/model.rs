//! The objects of Consul's ACL API. The store keeps them as the same JSON, so no field may change its name or type.

use chrono::{DateTime, SecondsFormat, Utc};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value};
use tidings_agent_access::{ANONYMOUS, GLOBAL_MANAGEMENT, Level, Resource, Rule, management_rules, rules};
use tidings_agent_runtime::env;

use crate::templates::TemplatedPolicy;

pub const GLOBAL_MANAGEMENT_ID: &str = "00000000-0000-0000-0000-000000000001";
pub const READ_ONLY: &str = "builtin/global-read-only";
pub const READ_ONLY_ID: &str = "00000000-0000-0000-0000-000000000002";
pub const ANONYMOUS_ID: &str = "00000000-0000-0000-0000-000000000002";
/// Replaces a secret that the client may not read.
pub const HIDDEN: &str = "<hidden>";
/// Go's zero time.
pub const NEVER: &str = "0001-01-01T00:00:00Z";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Token,
    Policy,
    Role,
    AuthMethod,
    BindingRule,
}

impl Kind {
    pub const ALL: [Kind; 5] = [Kind::Token, Kind::Policy, Kind::Role, Kind::AuthMethod, Kind::BindingRule];

    /// Its name in paths and in the store's keys.
    pub const fn singular(self) -> &'static str {
        ["token", "policy", "role", "auth-method", "binding-rule"][self as usize]
    }

    pub const fn plural(self) -> &'static str {
        ["tokens", "policies", "roles", "auth-methods", "binding-rules"][self as usize]
    }

    pub const fn title(self) -> &'static str {
        ["Token", "Policy", "Role", "Auth Method", "Binding Rule"][self as usize]
    }
}

/// Where an object comes from, unless a client created it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Source {
    File,
    /// `initial_management_token`
    Seed,
    Import,
}

/// The fields that every object has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Metadata {
    #[serde(skip_serializing_if = "String::is_empty")]
    pub hash: String,
    pub create_index: u64,
    pub modify_index: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<Source>,
    /// A random ID of an auth method, which its tokens and binding rules share. Deleting the method thereby revokes all
    /// of them in one small transaction. Clients never see it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub issuer: String,
    /// A policy's rules as the client sent them, if the store has a [rewritten](crate::lenient) version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub original_rules: Option<String>,
    /// A token or role was given the built-in [`READ_ONLY`] policy. In version 0.5.0, that ID belonged to an imported
    /// policy, and links to one that was deleted must not take effect again.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_read_only: bool,
}

/// Refers to a policy or a role. In the store only the ID counts, because names can change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Link {
    #[serde(rename = "ID")]
    pub id: String,
    pub name: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct ServiceIdentity {
    pub service_name: String,
    /// Empty means all.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Vec::is_empty")]
    pub datacenters: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct NodeIdentity {
    pub node_name: String,
    pub datacenter: String,
}

/// What gives a token or a role its permissions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Grants {
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Vec::is_empty")]
    pub policies: Vec<Link>,
    /// Only for tokens.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<Link>,
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Vec::is_empty")]
    pub service_identities: Vec<ServiceIdentity>,
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Vec::is_empty")]
    pub node_identities: Vec<NodeIdentity>,
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Vec::is_empty")]
    pub templated_policies: Vec<TemplatedPolicy>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Token {
    #[serde(rename = "AccessorID")]
    pub id: String,
    #[serde(rename = "SecretID", skip_serializing_if = "String::is_empty")]
    pub secret: String,
    pub description: String,
    #[serde(flatten)]
    pub grants: Grants,
    pub local: bool,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub auth_method: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expiration_time: Option<String>,
    /// Only in a request.
    #[serde(rename = "ExpirationTTL", skip_serializing_if = "Option::is_none")]
    pub ttl_nanos: Option<i64>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub create_time: String,
    /// Only in the response to `token/self?rules`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rules: Option<String>,
    #[serde(flatten)]
    pub metadata: Metadata,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Policy {
    #[serde(rename = "ID")]
    pub id: String,
    pub name: String,
    pub description: String,
    /// A list omits them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rules: Option<String>,
    /// Empty means all.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Vec::is_empty")]
    pub datacenters: Vec<String>,
    #[serde(flatten)]
    pub metadata: Metadata,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Role {
    #[serde(rename = "ID")]
    pub id: String,
    pub name: String,
    pub description: String,
    #[serde(flatten)]
    pub grants: Grants,
    #[serde(flatten)]
    pub metadata: Metadata,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct AuthMethod {
    pub name: String,
    #[serde(rename = "Type")]
    pub kind: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub display_name: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub description: String,
    #[serde(rename = "MaxTokenTTL", skip_serializing_if = "String::is_empty")]
    pub max_token_ttl: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub token_locality: String,
    /// Has no effect, because tokens have no names. It is kept for tools that compare it with what they wrote.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub token_name_format: String,
    /// Kept as it was sent, because Terraform compares it. A list omits it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config: Option<Map<String, Value>>,
    #[serde(flatten)]
    pub metadata: Metadata,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct BindingRule {
    #[serde(rename = "ID")]
    pub id: String,
    pub description: String,
    pub auth_method: String,
    pub selector: String,
    pub bind_type: String,
    pub bind_name: String,
    #[serde(flatten)]
    pub metadata: Metadata,
}

/// The body of an import.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Object {
    Token(Token),
    Policy(Policy),
    Role(Role),
    AuthMethod(AuthMethod),
    BindingRule(BindingRule),
}

/// The response of `GET /v1/acl/store`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct StoreStatus {
    pub allows_bootstrap: bool,
    pub allows_by_default: bool,
    pub datacenter: String,
}

pub trait Record: Clone + Default + PartialEq + Serialize + DeserializeOwned + Send + Sync + 'static {
    const KIND: Kind;

    /// What identifies it in a path. For an auth method, that is the name.
    fn id(&self) -> &str;
    fn metadata(&self) -> &Metadata;
    fn metadata_mut(&mut self) -> &mut Metadata;

    /// The unique name of a policy or role.
    fn name(&self) -> Option<&str> {
        None
    }

    fn grants_mut(&mut self) -> Option<&mut Grants> {
        None
    }

    /// The name of the auth method without which it does not exist.
    fn owner(&self) -> Option<&str> {
        None
    }

    fn as_token(&self) -> Option<&Token> {
        None
    }

    /// The objects that exist without being stored.
    fn builtins() -> Vec<Self> {
        Vec::new()
    }

    fn builtin(id: &str) -> Option<Self> {
        Self::builtins().into_iter().find(|it| it.id() == id)
    }

    /// Turns the stored form into the one that clients see.
    fn restore_original(&mut self) {}
}

macro_rules! record {
    ($kind:ident, $id:ident) => {
        const KIND: Kind = Kind::$kind;

        fn id(&self) -> &str {
            &self.$id
        }

        fn metadata(&self) -> &Metadata {
            &self.metadata
        }

        fn metadata_mut(&mut self) -> &mut Metadata {
            &mut self.metadata
        }
    };
}

impl Record for Token {
    record!(Token, id);

    fn grants_mut(&mut self) -> Option<&mut Grants> {
        Some(&mut self.grants)
    }

    fn owner(&self) -> Option<&str> {
        Some(&*self.auth_method).filter(|name| !name.is_empty())
    }

    fn as_token(&self) -> Option<&Token> {
        Some(self)
    }

    fn builtins() -> Vec<Token> {
        let [id, secret, description, create_time] =
            [ANONYMOUS_ID, ANONYMOUS, "Anonymous Token", NEVER].map(str::to_owned);
        vec![Token { id, secret, description, create_time, ..Token::default() }]
    }
}

impl Record for Policy {
    record!(Policy, id);

    fn name(&self) -> Option<&str> {
        Some(&self.name)
    }

    fn builtins() -> Vec<Policy> {
        let policy = |id: &str, name: &str, access: &str, rules: &[Rule]| Policy {
            id: id.to_owned(),
            name: name.to_owned(),
            description: format!("Builtin Policy that grants {access} access"),
            rules: Some(rules::render(rules)),
            ..Policy::default()
        };
        vec![
            policy(GLOBAL_MANAGEMENT_ID, GLOBAL_MANAGEMENT, "unlimited", &management_rules()),
            policy(
                READ_ONLY_ID,
                READ_ONLY,
                "read-only",
                &Resource::ALL.map(|it| Rule::prefix(it, "", Level::Read)),
            ),
        ]
    }

    fn restore_original(&mut self) {
        self.rules = self.metadata.original_rules.take().or(self.rules.take());
    }
}

impl Record for Role {
    record!(Role, id);

    fn name(&self) -> Option<&str> {
        Some(&self.name)
    }

    fn grants_mut(&mut self) -> Option<&mut Grants> {
        Some(&mut self.grants)
    }
}

impl Record for AuthMethod {
    record!(AuthMethod, name);
}

impl Record for BindingRule {
    record!(BindingRule, id);

    fn owner(&self) -> Option<&str> {
        Some(&self.auth_method)
    }
}

impl Link {
    pub fn with_id(id: impl Into<String>) -> Link {
        Link { id: id.into(), name: String::new() }
    }
}

impl Grants {
    pub(crate) fn has_read_only(&self) -> bool {
        self.policies.iter().any(|it| it.id == READ_ONLY_ID)
    }

    pub fn management() -> Grants {
        Grants { policies: vec![Link::with_id(GLOBAL_MANAGEMENT_ID)], ..Grants::default() }
    }
}

impl Token {
    pub fn expires(&self) -> Option<DateTime<Utc>> {
        self.expiration_time.as_deref().map(parse_expiry)
    }

    pub fn has_expired(&self) -> bool {
        self.expires().is_some_and(|time| time <= env::now())
    }
}

/// An invalid time counts as long past.
pub(crate) fn parse_expiry(text: &str) -> DateTime<Utc> {
    text.parse().unwrap_or_default()
}

pub(crate) fn format_time(time: DateTime<Utc>) -> String {
    time.to_rfc3339_opts(SecondsFormat::AutoSi, true)
}

/// Reads `null` as an empty list or map.
pub fn nullable<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(from: D) -> Result<T, D::Error> {
    Ok(Option::deserialize(from)?.unwrap_or_default())
}
