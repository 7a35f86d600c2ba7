//! The policies and tokens of a configuration (`adapters/agent/docs/access.md#tokens`).

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, Utc};
use tidings_agent_runtime::env;

use super::rights::Rights;
use super::rules::{Fault, Level, Resource, Rule};
use super::secret::{Hash, Identity};

pub const ANONYMOUS: &str = "anonymous";
const CERTIFICATE: &str = "certificate";
const DNS: &str = "dns";
/// The tokens of clients that show no secret.
pub const WITHOUT_SECRET: [&str; 3] = [ANONYMOUS, CERTIFICATE, DNS];
/// The token whose secret is the setting of this name.
pub const HTTP_TOKEN: &str = "http_token";
/// The name in the log of a client with `rpc_auth`, or at RPC's socket file.
const HOST: &str = "rpc_auth";
/// The built-in policy that allows everything.
pub const GLOBAL_MANAGEMENT: &str = "global-management";
/// How far ahead a token may expire: ten years.
pub const LIFETIME_MAX: Duration = Duration::from_secs(3653 * 24 * 3600);

/// Policies, and tokens.
const COUNT_MAX: usize = 4096;
pub const POLICY_RULES_MAX: usize = 1024;
const TOKEN_RULES_MAX: usize = 4096;
pub const TOKEN_POLICIES_MAX: usize = 64;
const NAME_MAX: usize = 128;

/// A token as it is configured.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TokenSpec {
    pub name: String,
    pub hashes: Vec<Hash>,
    pub policies: Vec<String>,
    pub services: Vec<String>,
    pub nodes: Vec<String>,
    pub expires: Option<DateTime<Utc>>,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Token {
    pub spec: TokenSpec,
    pub rights: Arc<Rights>,
    /// Tokens of one configuration have the same number only if they have the same rules. 0: no rules.
    pub(super) rights_number: usize,
}

impl Token {
    pub fn has_expired(&self) -> bool {
        self.spec.expires.is_some_and(|expires| expires <= env::now())
    }
}

/// The settings in `access` blocks, other than `enforce`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// `api = true`: the store has further tokens.
    pub has_api: bool,
    /// `default_policy = "allow"`
    pub allows_by_default: bool,
    /// `down_policy = "deny"`
    pub denies_when_down: bool,
}

/// The content of the `access` blocks, validated.
#[derive(Debug, PartialEq, Eq)]
pub struct Tokens {
    /// `false`: refusals are only logged.
    pub enforce: bool,
    options: Options,
    pub policies: BTreeMap<String, Vec<Rule>>,
    policy_rights: BTreeMap<String, Rights>,
    pub by_name: BTreeMap<String, Arc<Token>>,
    by_hash: HashMap<Hash, Arc<Token>>,
    /// By the names of a token's policies, services and nodes.
    by_grants: BTreeMap<[Vec<String>; 3], (usize, Arc<Rights>)>,
    /// Has only what the default policy allows.
    default_anonymous: Arc<Token>,
    host: Arc<Token>,
    /// Has no rights.
    pub(super) nobody: Arc<Token>,
}

/// Validates the name of a policy or a token.
///
/// # Errors
/// What is wrong, without the name: it may be a secret in the wrong place.
pub fn check_name(name: &str) -> Result<(), String> {
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
    if name.is_empty() || name.len() > NAME_MAX || !name.bytes().all(fits) {
        return Err(format!(
            "a name must be 1 to {NAME_MAX} characters long and contain only letters, digits, '-' and '_'"
        ));
    }
    if tidings_agent_runtime::util::uuid::has_shape(name) {
        return Err(
            "the name is a UUID, so it may be a token secret; choose another name, because names appear in logs"
                .to_owned(),
        );
    }
    Ok(())
}

/// The rules that a token's `services` and `nodes` stand for.
pub fn identity_rules(services: &[String], nodes: &[String]) -> Vec<Rule> {
    let mut rules = Vec::new();
    for name in services {
        let names = [name.clone(), format!("{name}-sidecar-proxy")];
        rules.extend(names.map(|name| Rule::exact(Resource::Service, &name, Level::Write)));
    }
    rules.extend(nodes.iter().map(|name| Rule::exact(Resource::Node, name, Level::Write)));
    if !services.is_empty() {
        rules.push(Rule::prefix(Resource::Node, "", Level::Read));
    }
    if !services.is_empty() || !nodes.is_empty() {
        rules.push(Rule::prefix(Resource::Service, "", Level::Read));
    }
    rules
}

impl Default for Tokens {
    /// Refuses everything.
    fn default() -> Tokens {
        Tokens::new(Options::default())
    }
}

/// The rules of [`GLOBAL_MANAGEMENT`].
pub fn management_rules() -> Vec<Rule> {
    Resource::ALL.map(|resource| Rule::prefix(resource, "", Level::Write)).into()
}

impl Tokens {
    pub fn new(options: Options) -> Tokens {
        let token = |name: &str, rights, rights_number| {
            let spec = TokenSpec { name: name.to_owned(), ..TokenSpec::default() };
            Arc::new(Token { spec, rights: Arc::new(rights), rights_number })
        };
        Tokens {
            enforce: true,
            host: token(HOST, Rights::new(management_rules()), 1),
            options,
            default_anonymous: token(ANONYMOUS, Rights::union([], options.allows_by_default), 2),
            nobody: token(ANONYMOUS, Rights::default(), 0),
            policies: [(GLOBAL_MANAGEMENT.to_owned(), management_rules())].into(),
            policy_rights: [(GLOBAL_MANAGEMENT.to_owned(), Rights::new(management_rules()))].into(),
            by_name: BTreeMap::new(),
            by_hash: HashMap::new(),
            by_grants: BTreeMap::new(),
        }
    }

    pub const fn options(&self) -> Options {
        self.options
    }

    pub fn with_hash(&self, hash: Hash) -> Option<&Arc<Token>> {
        self.by_hash.get(&hash)
    }

    /// Whether some token may manage ACLs, even if it has expired.
    pub fn has_manager(&self) -> bool {
        self.by_grants.values().any(|(_, rights)| rights.allows(Level::Write, Resource::Acl, b""))
    }

    /// # Errors
    /// The name is taken, or a limit is exceeded.
    pub fn add_policy(&mut self, name: &str, rules: Vec<Rule>) -> Result<(), Fault> {
        let reason = if name == GLOBAL_MANAGEMENT {
            "a built-in policy already has this name; choose another name".to_owned()
        } else if self.policies.contains_key(name) {
            "another policy already has this name".to_owned()
        } else if self.policies.len() > COUNT_MAX {
            format!("at most {COUNT_MAX} policies are allowed")
        } else if rules.len() > POLICY_RULES_MAX {
            format!("too many rules ({}); the limit is {POLICY_RULES_MAX}", rules.len())
        } else {
            self.policy_rights.insert(name.to_owned(), Rights::new(rules.clone()));
            self.policies.insert(name.to_owned(), rules);
            return Ok(());
        };
        Err(Fault::new(&[], reason))
    }

    /// Its policies must have been added.
    ///
    /// # Errors
    /// Its name or a hash is taken, a policy is missing, or a limit is exceeded.
    pub fn add_token(&mut self, spec: TokenSpec) -> Result<(), Fault> {
        self.check_token(&spec)?;
        let (rights, next) = (self.rights_of(&spec)?, self.by_grants.len() + 3);
        let entry = self.by_grants.entry([&spec.policies, &spec.services, &spec.nodes].map(Vec::clone));
        let (rights_number, rights) = entry.or_insert_with(|| (next, Arc::new(rights))).clone();
        let token = Arc::new(Token { spec, rights, rights_number });
        self.by_hash.extend(token.spec.hashes.iter().map(|hash| (*hash, Arc::clone(&token))));
        self.by_name.insert(token.spec.name.clone(), token);
        Ok(())
    }

    fn check_token(&self, spec: &TokenSpec) -> Result<(), Fault> {
        let needs_secret = !WITHOUT_SECRET.contains(&&*spec.name);
        let (word, reason) = if spec.name == HOST {
            ("", "this name is reserved for the 'rpc_auth' setting; choose another name".to_owned())
        } else if self.by_name.contains_key(&spec.name) {
            ("", "another token already has this name".to_owned())
        } else if self.by_name.len() >= COUNT_MAX {
            ("", format!("at most {COUNT_MAX} tokens are allowed"))
        } else if let Some(other) = spec.hashes.iter().find_map(|hash| self.by_hash.get(hash)) {
            (
                "hash",
                format!("token {:?} has the same secret; each token needs a unique secret", other.spec.name),
            )
        } else if needs_secret && spec.hashes.is_empty() {
            ("", "'hash' is missing; generate one with `tidings token create`".to_owned())
        } else if !needs_secret && !spec.hashes.is_empty() {
            (
                "hash",
                "this token applies to clients that send no secret, so it cannot have a 'hash'".to_owned(),
            )
        } else if spec.expires.is_some_and(|expires| expires > env::now() + LIFETIME_MAX) {
            (
                "expires",
                "'expires' is more than 10 years in the future; omit it for a token that never expires"
                    .to_owned(),
            )
        } else if spec.policies.len() > TOKEN_POLICIES_MAX {
            (
                "policies",
                format!("too many policies ({}); the limit is {TOKEN_POLICIES_MAX}", spec.policies.len()),
            )
        } else {
            return Ok(());
        };
        Err(Fault::new(&[word], reason))
    }

    fn rights_of(&self, spec: &TokenSpec) -> Result<Rights, Fault> {
        let identities = identity_rules(&spec.services, &spec.nodes);
        let mut count = identities.len();
        for name in &spec.policies {
            let missing = || Fault::new(&["policies", name], format!("policy {name:?} is not defined"));
            count += self.policies.get(name).ok_or_else(missing)?.len();
        }
        if count > TOKEN_RULES_MAX {
            return Err(Fault::new(&[], format!("too many rules ({count}); the limit is {TOKEN_RULES_MAX}")));
        }
        let policies = spec.policies.iter().map(|name| &self.policy_rights[name]);
        Ok(Rights::union(policies.chain([&Rights::new(identities)]), self.options.allows_by_default))
    }

    /// Whether a client falls back to the token `anonymous`.
    pub(super) fn is_anonymous(&self, identity: Identity) -> bool {
        match identity {
            Identity::Proof(_) | Identity::Host => false,
            Identity::Anonymous => true,
            Identity::Certificate => !self.by_name.contains_key(CERTIFICATE),
            Identity::Dns => !self.by_name.contains_key(DNS),
        }
    }

    /// The token of a client, expired or not.
    ///
    /// # Errors
    /// The files do not have it. The store may, under this hash.
    pub(super) fn find(&self, identity: Identity) -> Result<&Arc<Token>, Hash> {
        let name = match identity {
            Identity::Proof(proof) => return self.with_hash(proof.hash()).ok_or(proof.hash()),
            Identity::Host => return Ok(&self.host),
            Identity::Anonymous => ANONYMOUS,
            Identity::Certificate => CERTIFICATE,
            Identity::Dns => DNS,
        };
        let defined = self.by_name.get(name).or_else(|| self.by_name.get(ANONYMOUS));
        defined.or((!self.options.has_api).then_some(&self.default_anonymous)).ok_or(Hash::ANONYMOUS)
    }
}
