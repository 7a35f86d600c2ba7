//! One client's permissions during one request (`adapters/agent/docs/access.md#errors`).
//!
//! `require…` and `sees…` do what the mode demands: with `enforce = false` they allow everything, and note for the log
//! what they would have done. `may…` only look at the rules.

mod record;

use std::fmt;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use thiserror::Error;
use tidings_agent_runtime::env;

use super::cache::{CachedToken, Missing};
use super::gate::Gate;
use super::rights::Rights;
use super::rules::{Level, Resource};
use super::scope::Scope;
use super::secret::{Credentials, Identity};
use super::servers::ServerAcls;
use super::tokens::{ANONYMOUS, Token, Tokens};

/// Characters of a client's text in a refusal or a line of the log.
const SHOWN_MAX: usize = 256;

/// The right that a route, an operation or a command needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// No right, and the secret is not looked at.
    Nothing,
    /// On the agent's own node, if the resource has names.
    Read(Resource),
    Write(Resource),
    /// On the name in the path or the command.
    ReadNamed(Resource),
    WriteNamed(Resource),
    /// A list of these, from which the handler leaves out what the client may not read.
    Sees(&'static [Resource]),
    /// The handler authorizes what it has read from the request.
    InHandler,
}

/// A refusal. Consul's clients search for `Permission denied`, and for the exact body `ACL not found`.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum Denied {
    #[error("ACL not found")]
    Unknown,
    #[error("ACL not found: too many invalid tokens from this address; try again in a second")]
    Guessing,
    #[error("Permission denied: {0}")]
    Lacks(String),
    /// Clients must not take this for a revocation.
    #[error("cannot check the ACL token: {0}")]
    Unavailable(String),
}

impl From<Denied> for String {
    fn from(denied: Denied) -> String {
        denied.to_string()
    }
}

/// The client of a request. Clones share what was refused and left out. The default may do nothing.
#[derive(Clone, Default)]
pub struct Caller {
    gate: Option<Gate>,
    credentials: Credentials,
    /// The kind of its request.
    scope: Scope,
    /// `Off` if the agent has rules.
    server_acls: ServerAcls,
    /// `None`: the agent has no rules.
    authorization: Option<Arc<Authorization>>,
}

struct Authorization {
    token: Arc<Token>,
    cached: Option<Arc<CachedToken>>,
    /// Why the token could not be loaded from the store.
    unavailable: Option<String>,
    generation: u64,
    enforce: bool,
    /// Why the secret does not count, for the log.
    invalid: Option<String>,
    /// The first right that was lacking.
    lacking: OnceLock<String>,
    is_filtered: AtomicBool,
    /// A resource of which the client has listed things, and may see none.
    blind_to: OnceLock<Resource>,
}

impl fmt::Debug for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Caller({:?})", self.authorization.as_ref().map(|it| &it.token.spec.name))
    }
}

impl Caller {
    pub(super) fn new(
        gate: Gate,
        credentials: Credentials,
        scope: Scope,
        current: Option<(Arc<Tokens>, u64)>,
    ) -> Caller {
        let authorization = current.map(|(tokens, generation)| {
            let has_secret = matches!(credentials.identity, Identity::Proof(_));
            let in_files = tokens.find(credentials.identity);
            let (cached, unavailable) = match in_files
                .err()
                .filter(|_| tokens.options().has_api)
                .map(|hash| gate.cached(hash, scope))
            {
                Some(Ok(cached)) => (Some(cached), None),
                Some(Err(Missing::Unavailable(why))) => (None, Some(why)),
                Some(Err(Missing::Unknown)) | None => (None, None),
            };
            let (token, invalid) = match in_files.ok().or(cached.as_ref().map(|it| &it.token)) {
                Some(token) if !token.has_expired() => (token, None),
                Some(token) => {
                    (&tokens.nobody, has_secret.then(|| format!("expired token {}", token.spec.name)))
                }
                None if unavailable.is_some() => {
                    (&tokens.nobody, Some("a token that cannot be checked".to_owned()))
                }
                None => (&tokens.nobody, Some("an unknown token".to_owned())),
            };
            Arc::new(Authorization {
                token: Arc::clone(token),
                cached,
                unavailable,
                generation,
                enforce: tokens.enforce,
                invalid,
                lacking: OnceLock::new(),
                is_filtered: AtomicBool::new(false),
                blind_to: OnceLock::new(),
            })
        });
        let mut caller =
            Caller { gate: Some(gate), credentials, scope, authorization, server_acls: ServerAcls::Off };
        caller.server_acls = caller.current_server_acls();
        caller
    }

    fn current_server_acls(&self) -> ServerAcls {
        let applies = self.authorization.is_none() && self.credentials.identity != Identity::Host;
        self.gate.as_ref().filter(|_| applies).map(Gate::server_acls).unwrap_or_default()
    }

    /// Whether the request would bypass the servers' ACLs. As in Consul, the agent itself can still be controlled.
    pub fn bypasses_servers(&self) -> bool {
        self.server_acls.refuses(self.scope)
    }

    /// For a stream, before each record: takes over the rules in force, and returns whether they still allow it.
    pub fn keeps(&mut self, right: impl FnOnce(&Caller) -> Result<(), Denied>) -> bool {
        let Some(gate) = self.gate.as_ref().filter(|_| self.is_outdated()) else { return true };
        *self = gate.identify_for(self.credentials, self.scope);
        right(self).is_ok()
    }

    /// Whether the rules have changed, or the token has expired, since the client was identified.
    pub fn is_outdated(&self) -> bool {
        let generation = self.authorization.as_ref().map_or(0, |it| it.generation);
        self.gate.as_ref().is_some_and(|gate| gate.generation() != generation)
            || self.authorization.as_ref().is_some_and(|it| it.token.has_expired())
            || self.cached().is_some_and(CachedToken::is_replaced)
            || self.current_server_acls() != self.server_acls
    }

    /// Waits until [`is_outdated`](Self::is_outdated) reflects the store's changes up to `index`.
    ///
    /// # Errors
    /// The store has not confirmed the token.
    pub async fn catch_up(&self, index: u64) -> Result<(), Denied> {
        let Some(gate) = &self.gate else { return Ok(()) };
        let Some(hash) = gate.hash_in_store(self.credentials.identity) else { return Ok(()) };
        if !gate.cache().is_current(hash, index) {
            gate.cache().fetch(hash).await;
        }
        let reason = "No cluster leader: the store has not confirmed it; try again";
        gate.cache()
            .is_current(hash, index)
            .then_some(())
            .ok_or_else(|| Denied::Unavailable(reason.to_owned()))
    }

    /// Waits until a valid token from the store changes, expires or is revoked.
    pub async fn changed(&self) {
        let Some(cached) = self.cached() else { return std::future::pending().await };
        while !cached.token.has_expired() && !cached.is_replaced() {
            let left = cached.token.spec.expires.map(|end| (end - env::now()).to_std().unwrap_or_default());
            // Timers do not follow the wall clock, which may be set forward.
            let time = left.map_or(Duration::MAX, |left| left.min(Duration::from_secs(60)));
            let _ = tokio::time::timeout(time, cached.replaced()).await;
        }
    }

    /// Waits until a stream has lost its permission. Unlike [`keeps`](Self::keeps), this also ends a silent stream.
    pub async fn loses(&mut self, right: impl Fn(&Caller) -> Result<(), Denied>) {
        while self.keeps(&right) {
            self.changed().await;
        }
    }

    fn cached(&self) -> Option<&CachedToken> {
        self.authorization.as_ref().filter(|it| it.invalid.is_none())?.cached.as_deref()
    }

    pub const fn scope(&self) -> Scope {
        self.scope
    }

    /// The accessor ID of a valid token from the store.
    pub fn accessor_id(&self) -> Option<&str> {
        self.cached().map(|it| &*it.id).filter(|id| !id.is_empty())
    }

    /// Why the token could not be loaded, even in audit mode.
    pub fn unavailable(&self) -> Option<Denied> {
        self.authorization.as_ref()?.unavailable.clone().map(Denied::Unavailable)
    }

    /// Whether another member could have made up the token by posing as the store.
    pub fn is_unverified(&self) -> bool {
        self.cached().is_some_and(|it| !it.is_verified)
    }

    /// Authorizes a script check or a handler.
    ///
    /// # Errors
    /// The token is unverified. Audit mode makes no exception, because there a token replaces `http_token`.
    pub fn require_verified(&self) -> Result<(), Denied> {
        let is_exempt = !self.is_enforced() && !self.is_authenticated();
        if !self.is_unverified() || is_exempt {
            return Ok(());
        }
        Err(self.deny(format_args!(
            "permission to register scripts and handlers, which needs a token from a configuration file or store_tls = \"require\""
        )))
    }

    /// Authorizes access to the ACLs in the store. Audit mode makes no exception, because a stolen token would outlast it.
    ///
    /// # Errors
    /// The token is not valid, or lacks the permission.
    pub fn require_acl(&self, level: Level) -> Result<(), Denied> {
        match self.token() {
            None => Err(self.unavailable().unwrap_or(Denied::Unknown)),
            Some(_) if self.may(level, Resource::Acl, "") => Ok(()),
            Some(_) => Err(self.deny(format_args!("acl:{}", level.as_str()))),
        }
    }

    /// The client's token; `None`: there are no rules, or its secret is not valid.
    pub fn token(&self) -> Option<&Token> {
        self.authorization.as_ref().filter(|it| it.invalid.is_none()).map(|it| &*it.token)
    }

    /// Whether the client has proved who it is, by a secret or a certificate.
    pub fn is_authenticated(&self) -> bool {
        self.token()
            .is_some_and(|token| token.spec.name != ANONYMOUS && self.credentials.identity != Identity::Dns)
    }

    /// The address that the request came from.
    pub fn address(&self) -> Option<IpAddr> {
        self.credentials.from.map(|from| from.to_canonical())
    }

    /// Whether anything can be refused or left out.
    pub fn is_enforced(&self) -> bool {
        self.authorization.as_ref().map_or(self.gate.is_none(), |it| it.enforce)
    }

    /// Equal for two clients only if they have the same rights, also across reloads.
    pub fn rights_id(&self) -> (u64, usize) {
        self.authorization.as_ref().map_or((0, 0), |it| (it.generation, it.token.rights_number))
    }

    fn has(&self, right: impl FnOnce(&Rights) -> bool) -> bool {
        self.authorization.as_ref().map_or(self.gate.is_some(), |it| right(&it.token.rights))
    }

    pub fn may(&self, level: Level, resource: Resource, name: impl AsRef<[u8]>) -> bool {
        self.has(|rights| rights.allows(level, resource, name.as_ref()))
    }

    /// Whether every name with this prefix is allowed.
    pub fn may_all(&self, level: Level, resource: Resource, prefix: impl AsRef<[u8]>) -> bool {
        self.has(|rights| rights.allows_all(level, resource, prefix.as_ref()))
    }

    /// Whether some name with this prefix is allowed.
    pub fn may_any(&self, level: Level, resource: Resource, prefix: impl AsRef<[u8]>) -> bool {
        self.has(|rights| rights.allows_any(level, resource, prefix.as_ref()))
    }

    /// Authorizes the secret, and what a row of a table demands. `name` is for [`Need::ReadNamed`] and its like.
    ///
    /// # Errors
    /// The secret is not valid, or the right is lacking.
    pub fn check(&self, need: Need, name: &str) -> Result<(), Denied> {
        if self.bypasses_servers()
            && !matches!(need, Need::Nothing | Need::Read(Resource::Agent) | Need::Write(Resource::Agent))
        {
            return Err(ServerAcls::refusal());
        }
        if need != Need::Nothing && self.is_rejected() {
            self.unavailable().map_or(Ok(()), Err)?;
            let is_guessing = self.gate.as_ref().is_some_and(|gate| gate.is_guessing(self.credentials.from));
            return Err(if is_guessing { Denied::Guessing } else { Denied::Unknown });
        }
        let node = self.gate.as_ref().map_or("", Gate::node);
        match need {
            Need::Nothing | Need::InHandler => Ok(()),
            Need::Read(resource) => self.require(Level::Read, resource, node),
            Need::Write(resource) => self.require(Level::Write, resource, node),
            Need::ReadNamed(resource) => self.require(Level::Read, resource, name),
            Need::WriteNamed(resource) => self.require(Level::Write, resource, name),
            Need::Sees(resources) => {
                resources.iter().for_each(|resource| self.on_list(*resource));
                Ok(())
            }
        }
    }

    /// As [`check`](Self::check), for interfaces without headers: they refuse a list that the rules would always empty.
    ///
    /// # Errors
    /// The secret is not valid, or the right is lacking.
    pub fn check_command(&self, need: Need, name: &str) -> Result<(), Denied> {
        self.check(need, name)?;
        let Need::Sees(resources) = need else { return Ok(()) };
        match resources.iter().find(|resource| !self.may_any(Level::Read, **resource, "")) {
            Some(resource) => self.refuse(format_args!("{0}:read on any {0}", resource.as_str())),
            None => Ok(()),
        }
    }

    /// # Errors
    /// The client lacks this right.
    pub fn require(&self, level: Level, resource: Resource, name: impl AsRef<[u8]>) -> Result<(), Denied> {
        let (kind, word) = (resource.as_str(), level.as_str());
        match self.may(level, resource, &name) {
            true if resource == Resource::Keyring && self.server_acls == ServerAcls::Unknown => {
                Err(ServerAcls::keyring_refusal())
            }
            true => Ok(()),
            false if resource.has_names() => {
                // A handler may have taken the spelling from the catalog, which would show that the name exists.
                let name = if resource.ignores_case() { shown(name).to_lowercase() } else { shown(name) };
                self.refuse(format_args!("{kind}:{word} on {name:?}"))
            }
            false => self.refuse(format_args!("{kind}:{word}")),
        }
    }

    /// # Errors
    /// The client lacks this right on some name with this prefix.
    pub fn require_all(
        &self,
        level: Level,
        resource: Resource,
        prefix: impl AsRef<[u8]>,
    ) -> Result<(), Denied> {
        if self.may_all(level, resource, &prefix) {
            return Ok(());
        }
        let (kind, word) = (resource.as_str(), level.as_str());
        self.refuse(format_args!("{kind}:{word} on prefix {:?}", shown(prefix)))
    }

    /// Authorizes a thing that the client has named by its ID; `name` is `None` if there is no such thing. A refusal shows
    /// neither a name that the client may not read, nor whether the thing exists.
    ///
    /// # Errors
    /// The client lacks the right on this name or, without a name, on all.
    pub fn require_by_id(
        &self,
        level: Level,
        resource: Resource,
        name: Option<&str>,
        id: &str,
    ) -> Result<(), Denied> {
        match name {
            Some(name) if self.may(Level::Read, resource, name) => self.require(level, resource, name),
            None if self.may_any(level, resource, "") => Ok(()),
            _ => self.refuse_id(level, id),
        }
    }

    /// Refuses access to what has this ID, in words that are the same whatever it is.
    ///
    /// # Errors
    /// The refusal.
    pub fn refuse_id(&self, level: Level, id: &str) -> Result<(), Denied> {
        self.refuse(format_args!("permission to {} the resource with ID {:?}", level.as_str(), shown(id)))
    }

    /// Refuses for lack of a right, unless the rules are on trial.
    ///
    /// # Errors
    /// The refusal.
    pub fn refuse(&self, lacking: fmt::Arguments<'_>) -> Result<(), Denied> {
        let denied = self.deny(lacking);
        if self.is_enforced() { Err(denied) } else { Ok(()) }
    }

    fn deny(&self, lacking: fmt::Arguments<'_>) -> Denied {
        if let Some(authorization) = &self.authorization {
            authorization.lacking.get_or_init(|| lacking.to_string());
        }
        let agent = self.gate.as_ref().map(|gate| format!(" at agent {:?}", gate.node())).unwrap_or_default();
        Denied::Lacks(format!("{} lacks {lacking}{agent}", self.subject()))
    }

    /// Whether a right was refused during this request.
    pub fn was_refused(&self) -> bool {
        self.authorization.as_ref().is_some_and(|it| it.enforce && it.lacking.get().is_some())
    }

    /// Whether the client's secret is unknown or expired, so that its request is refused.
    pub fn is_rejected(&self) -> bool {
        self.authorization.as_ref().is_some_and(|it| it.enforce && it.invalid.is_some())
    }

    fn subject(&self) -> String {
        match self.token().map(|token| &*token.spec.name) {
            None | Some(ANONYMOUS) => "no token provided, and the anonymous token".to_owned(),
            Some(name) => format!("token {name:?}"),
        }
    }

    /// Whether a list may show this name. Call it before the client's own filters, which could else probe hidden entries.
    pub fn sees(&self, resource: Resource, name: impl AsRef<[u8]>) -> bool {
        self.may(Level::Read, resource, name) || !self.hide()
    }

    /// Whether a list may show a member of the WAN pool, which is named `node.datacenter`.
    pub fn sees_gateway(&self, name: &str) -> bool {
        self.sees(Resource::Node, name.rsplit_once('.').map_or(name, |(node, _)| node))
    }

    /// Whether a list may show an instance or a check on a node. `service` is empty for a check of the node itself.
    pub fn sees_on(&self, node: &str, service: &str) -> bool {
        self.sees(Resource::Node, node) && (service.is_empty() || self.sees(Resource::Service, service))
    }

    /// Notes that the rules hide something, and returns whether to leave it out.
    pub fn hide(&self) -> bool {
        if let Some(authorization) = &self.authorization {
            authorization.is_filtered.store(true, Ordering::Relaxed);
        }
        self.is_enforced()
    }

    /// Whether the rules have hidden something since the last call.
    pub fn take_filtered(&self) -> bool {
        self.authorization.as_ref().is_some_and(|it| it.is_filtered.swap(false, Ordering::Relaxed))
    }

    /// Notes that the response lists things of this kind, for [`warning`](Self::warning).
    pub fn on_list(&self, resource: Resource) {
        if let Some(authorization) =
            self.authorization.as_ref().filter(|_| !self.may_any(Level::Read, resource, ""))
        {
            authorization.blind_to.get_or_init(|| resource);
        }
    }

    /// Why a list is empty, if the rules alone are the reason.
    pub fn warning(&self) -> Option<String> {
        let kind = self.authorization.as_ref().filter(|it| it.enforce)?.blind_to.get()?.as_str();
        Some(format!("{} cannot see any {kind}: listing requires {kind}:read", self.subject()))
    }
}

fn shown(name: impl AsRef<[u8]>) -> String {
    String::from_utf8_lossy(name.as_ref()).chars().take(SHOWN_MAX).collect()
}
