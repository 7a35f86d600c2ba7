//! An agent's current tokens, and their audit log (`adapters/agent/docs/access.md#log-and-metrics`).

use std::collections::HashMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidings_agent_runtime::log::{Level, Log, RateLimitedLog};
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::util::quote::EscapedText;
use tokio::time::Instant;

use super::cache::{CachedToken, Missing, TokenCache};
use super::caller::Caller;
use super::rights::Rights;
use super::rules::{self, Resource, Rule};
use super::scope::Scope;
use super::secret::{Credentials, Hash, Identity, Proof};
use super::servers::ServerAcls;
use super::tokens::{Options, TokenSpec, Tokens};

/// Unknown secrets from one address in [`GUESS_WINDOW`].
const GUESSES_MAX: u32 = 10;
const GUESS_WINDOW: Duration = Duration::from_secs(1);
/// Addresses that are counted in one window. Further ones are over the limit.
const GUESSERS_MAX: usize = 4096;

/// How far access control is on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// There is no `access` block.
    Off,
    /// `enforce = false`
    Trial,
    Enforced,
}

impl Mode {
    pub(super) const fn of(tokens: Option<&Tokens>) -> Mode {
        match tokens {
            None => Mode::Off,
            Some(tokens) if tokens.enforce => Mode::Enforced,
            Some(_) => Mode::Trial,
        }
    }
}

/// How a request has ended, for the counters and the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Allowed,
    Refused,
    Unknown,
    WouldRefuse,
}

/// The secrets that an agent is configured with.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AgentTokens {
    pub default: Option<Proof>,
    pub dns: Option<Proof>,
    /// Controls this agent without the store.
    pub recovery: Option<Proof>,
}

/// An agent's access control. Clones share it.
#[derive(Clone)]
pub struct Gate(Arc<Inner>);

struct Inner {
    node: String,
    /// The tokens, and how many were installed up to them.
    current: Mutex<Option<(Arc<Tokens>, u64)>>,
    /// The names in `http_hosts`.
    hosts: Mutex<Vec<String>>,
    agent_tokens: Mutex<AgentTokens>,
    recovery_token: Mutex<Option<Arc<CachedToken>>>,
    data_dir_token: Mutex<Option<Arc<CachedToken>>>,
    server_acls: Mutex<ServerAcls>,
    cache: TokenCache,
    /// A copy of [`Options::has_api`] that needs no lock.
    has_api: AtomicBool,
    is_gossip_encrypted: AtomicBool,
    log: Log,
    refusals: RateLimitedLog,
    /// By [`Verdict`].
    counts: [AtomicU64; 4],
    guesses: Mutex<(Instant, HashMap<Option<IpAddr>, u32>)>,
}

impl Gate {
    /// The gate of the agent with this name. It allows everything until tokens are installed.
    pub fn new(node: &str, log: Log) -> Gate {
        Gate(Arc::new(Inner {
            node: node.to_owned(),
            current: Mutex::default(),
            hosts: Mutex::default(),
            agent_tokens: Mutex::default(),
            recovery_token: Mutex::default(),
            data_dir_token: Mutex::default(),
            server_acls: Mutex::default(),
            cache: TokenCache::default(),
            has_api: AtomicBool::new(false),
            is_gossip_encrypted: AtomicBool::new(false),
            refusals: RateLimitedLog::new(log.clone(), "access", "refusals"),
            log,
            counts: Default::default(),
            guesses: Mutex::new((Instant::now(), HashMap::new())),
        }))
    }

    /// Puts tokens in force, also for blocking queries and streams that are under way.
    pub fn install(&self, tokens: Arc<Tokens>) {
        let mut current = lock(&self.0.current);
        let generation = current.as_ref().map_or(0, |(_, generation)| *generation) + 1;
        self.0.has_api.store(tokens.options().has_api, Ordering::Relaxed);
        *current = Some((tokens, generation));
        self.0.cache.wake();
    }

    pub fn has_api(&self) -> bool {
        self.0.has_api.load(Ordering::Relaxed)
    }

    pub fn options(&self) -> Options {
        self.tokens().map(|tokens| tokens.options()).unwrap_or_default()
    }

    pub fn cache(&self) -> &TokenCache {
        &self.0.cache
    }

    /// The hash under which the store has a client's token. `None` if the store does not decide.
    pub fn hash_in_store(&self, identity: Identity) -> Option<Hash> {
        self.has_api().then(|| lock(&self.0.current).as_ref()?.0.find(identity).err())?
    }

    /// Fetches a client's token from the store, unless it is known. Call this before [`identify`](Self::identify).
    pub async fn load(&self, identity: Identity) {
        self.load_for(identity, Scope::Full).await;
    }

    /// As [`load`](Self::load), for a request that less than the full scope allows.
    pub async fn load_for(&self, identity: Identity, scope: Scope) {
        if let Some(hash) = self.hash_to_fetch(identity, scope) {
            Box::pin(self.0.cache.load(hash, scope)).await;
        }
    }

    /// Fetches the tokens that the agent itself needs for discovery. It waits only briefly for the store.
    pub async fn prefetch(&self, proofs: impl IntoIterator<Item = Proof>) {
        let missing = |proof| self.hash_to_fetch(Identity::Proof(proof), Scope::Discovery);
        let hashes = Vec::from_iter(proofs.into_iter().filter_map(missing));
        self.0.cache.prefetch(&hashes).await;
    }

    fn hash_to_fetch(&self, identity: Identity, scope: Scope) -> Option<Hash> {
        self.hash_in_store(identity)
            .filter(|hash| self.0.cache.needs_fetch(*hash, scope) && self.local_token(*hash).is_none())
    }

    pub async fn authenticate(&self, credentials: Credentials) -> Caller {
        self.authenticate_for(credentials, Scope::Full).await
    }

    pub async fn authenticate_for(&self, credentials: Credentials, scope: Scope) -> Caller {
        self.load_for(credentials.identity, scope).await;
        self.identify_for(credentials, scope)
    }

    pub(super) fn cached(&self, hash: Hash, scope: Scope) -> Result<Arc<CachedToken>, Missing> {
        self.0
            .cache
            .get(hash, scope)
            .or_else(|why| self.local_token(hash).filter(|it| it.scope >= scope).ok_or(why))
    }

    /// A token that is neither in the store nor in an `access` block.
    fn local_token(&self, hash: Hash) -> Option<Arc<CachedToken>> {
        let slots = [&self.0.recovery_token, &self.0.data_dir_token];
        slots.into_iter().find_map(|slot| lock(slot).clone().filter(|it| it.token.spec.hashes == [hash]))
    }

    pub fn tokens(&self) -> Option<Arc<Tokens>> {
        lock(&self.0.current).as_ref().map(|(tokens, _)| Arc::clone(tokens))
    }

    pub(super) fn generation(&self) -> u64 {
        lock(&self.0.current).as_ref().map_or(0, |(_, generation)| *generation)
    }

    pub fn mode(&self) -> Mode {
        Mode::of(lock(&self.0.current).as_ref().map(|(tokens, _)| &**tokens))
    }

    /// The agent's log.
    pub fn log(&self) -> &Log {
        &self.0.log
    }

    pub(super) fn node(&self) -> &str {
        &self.0.node
    }

    /// Finds a client's token. An unknown secret gives a caller without rights, which [`Caller::check`] refuses.
    pub fn identify(&self, credentials: Credentials) -> Caller {
        self.identify_for(credentials, Scope::Full)
    }

    /// As [`identify`](Self::identify), for a request that less than the full scope allows.
    pub fn identify_for(&self, credentials: Credentials, scope: Scope) -> Caller {
        let current = lock(&self.0.current).clone();
        Caller::new(self.clone(), credentials, scope, current)
    }

    /// Whether a client has shown the secret of a token in force.
    pub fn is_valid(&self, identity: Identity) -> bool {
        matches!(identity, Identity::Proof(_))
            && self.identify(Credentials { identity, from: None }).token().is_some()
    }

    pub fn agent_tokens(&self) -> AgentTokens {
        *lock(&self.0.agent_tokens)
    }

    pub fn set_agent_tokens(&self, tokens: AgentTokens) {
        *lock(&self.0.agent_tokens) = tokens;
        let recovery = tokens.recovery.map(|proof| {
            let rights = Rights::new([
                Rule::exact(Resource::Agent, self.node(), rules::Level::Write),
                Rule::prefix(Resource::Node, "", rules::Level::Read),
            ]);
            let spec = TokenSpec {
                name: "agent_recovery_token".to_owned(),
                hashes: vec![proof.hash()],
                ..TokenSpec::default()
            };
            // It is not verified, because an unverified token may have set it.
            Arc::new(CachedToken::new(String::new(), spec, (Arc::new(rights), 0), Vec::new(), false))
        });
        std::mem::replace(&mut *lock(&self.0.recovery_token), recovery).inspect(|old| old.mark_replaced());
        self.0.cache.wake();
    }

    /// Sets the token that shows access to the data directory of a server without a usable store.
    pub fn set_data_dir_token(&self, token: Option<CachedToken>) {
        std::mem::replace(&mut *lock(&self.0.data_dir_token), token.map(Arc::new))
            .inspect(|old| old.mark_replaced());
    }

    /// Gives `default_token` to a client of this agent that has no token. Never use it for a forwarded request: the anonymous
    /// clients of other hosts would get this host's permissions.
    pub fn or_default_token(&self, credentials: Credentials) -> Credentials {
        let AgentTokens { default, dns, .. } = self.agent_tokens();
        let Some(proof) = dns.filter(|_| credentials.identity == Identity::Dns).or(default) else {
            return credentials;
        };
        match self.tokens() {
            Some(tokens) if tokens.is_anonymous(credentials.identity) => {
                Credentials { identity: Identity::Proof(proof), ..credentials }
            }
            _ => credentials,
        }
    }

    pub fn server_acls(&self) -> ServerAcls {
        *lock(&self.0.server_acls)
    }

    /// Whether this agent lacks the ACLs that its servers require even for lookups and registrations.
    pub fn refuses_discovery(&self) -> bool {
        self.mode() == Mode::Off && self.server_acls().refuses(Scope::Discovery)
    }

    pub fn set_server_acls(&self, acls: ServerAcls) {
        *lock(&self.0.server_acls) = acls;
    }

    pub fn set_hosts(&self, hosts: Vec<String>) {
        *lock(&self.0.hosts) = hosts;
    }

    /// Whether a web page from this host may change things without a token. Another site can point its own name at
    /// this agent, but none of these.
    pub fn is_own_host(&self, host: &str) -> bool {
        let is_it = |name: &str| name.eq_ignore_ascii_case(host);
        host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
            || is_it("localhost")
            || is_it(&self.0.node)
            || lock(&self.0.hosts).iter().any(|name| is_it(name))
    }

    pub fn set_gossip_encrypted(&self, is_encrypted: bool) {
        self.0.is_gossip_encrypted.store(is_encrypted, Ordering::Relaxed);
    }

    /// Whether a proof may be sent to the member at this address.
    pub fn is_private(&self, member: IpAddr) -> bool {
        self.0.is_gossip_encrypted.load(Ordering::Relaxed) || member.to_canonical().is_loopback()
    }

    /// Counts an unknown secret, and returns whether its address is over the limit.
    pub(super) fn is_guessing(&self, from: Option<IpAddr>) -> bool {
        let (start, counts) = &mut *lock(&self.0.guesses);
        if start.elapsed() >= GUESS_WINDOW {
            (*start, *counts) = (Instant::now(), HashMap::new());
        }
        if counts.len() >= GUESSERS_MAX && !counts.contains_key(&from) {
            return true;
        }
        let count = counts.entry(from).or_default();
        *count = count.saturating_add(1);
        *count > GUESSES_MAX
    }

    pub(super) fn record(&self, verdict: Verdict, is_change: bool, line: fmt::Arguments<'_>) {
        self.0.counts[verdict as usize].fetch_add(1, Ordering::Relaxed);
        match verdict {
            Verdict::Allowed if is_change => self.0.log.info("access", line),
            Verdict::Allowed if self.0.log.shows(Level::Debug) => self.0.log.debug("access", line),
            Verdict::Allowed => {}
            // It has taken place, so the limit on refusals must not drop it.
            Verdict::WouldRefuse if is_change => self.0.log.warn("access", line),
            _ => self.0.refusals.write(Level::Warn, line),
        }
    }

    /// Counts and logs a failed request that needs no token, such as a login.
    pub fn record_failure(&self, path: &str, credentials: Credentials, why: &str) {
        let from = credentials.origin();
        self.record(
            Verdict::Refused,
            true,
            format_args!("{path}{from}: {:.256}", EscapedText(why).to_string()),
        );
    }

    /// The counters by name; none without rules.
    pub fn counters(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let names = ["access.allowed", "access.refused", "access.unknown", "access.would_refuse"];
        let counts = self.0.counts.iter().map(|count| count.load(Ordering::Relaxed));
        names.into_iter().zip(counts).take(if self.mode() == Mode::Off { 0 } else { names.len() })
    }
}

#[cfg(test)]
mod tests {
    use std::hint::black_box;

    use super::super::{Level as Access, Proof, ProofCache, Resource, Rule, TokenSpec};
    use super::*;

    fn gate() -> Gate {
        Gate::new("web-1", Log::new(Level::Info, None))
    }

    #[test]
    fn unknown_secrets_are_limited_by_address_and_second() {
        let gate = gate();
        let (one, other) = (Some([10, 0, 0, 1].into()), Some([10, 0, 0, 2].into()));
        // A window that does not end during the test.
        lock(&gate.0.guesses).0 = Instant::now() + Duration::from_secs(3600);
        assert_eq!((0..25).filter(|_| !gate.is_guessing(one)).count(), 10);
        assert!(!gate.is_guessing(other));
        (0..10_000u32).for_each(|n| _ = gate.is_guessing(Some(n.to_be_bytes().into())));
        assert_eq!(lock(&gate.0.guesses).1.len(), GUESSERS_MAX);
        lock(&gate.0.guesses).0 = Instant::now() - GUESS_WINDOW;
        assert!(!gate.is_guessing(one));
    }

    #[test]
    fn a_proof_goes_encrypted_or_over_the_loopback() {
        let gate = gate();
        assert!(gate.is_private([127, 0, 0, 2].into()) && !gate.is_private([192, 0, 2, 1].into()));
        gate.set_gossip_encrypted(true);
        assert!(gate.is_private([192, 0, 2, 1].into()));
    }

    /// `cargo test --release -p tidings-agent-access an_authorization -- --ignored --nocapture`
    #[test]
    #[ignore = "a measurement, for an optimised build"]
    fn an_authorization_takes_less_than_a_microsecond() {
        let secret = "6f1c1a52-8d0e-4c7b-9a55-0b1f6e2d3c4a";
        let rule = |n: usize| {
            [Rule::exact, Rule::prefix][n % 2](Resource::Key, &format!("app/team-{n}/"), Access::Write)
        };
        let mut tokens = Tokens::default();
        tokens.add_policy("many", (0..1000).map(rule).collect()).unwrap();
        let (hashes, policies) = (vec![Proof::of(secret).hash()], vec!["many".to_owned()]);
        tokens.add_token(TokenSpec { name: "ci".into(), hashes, policies, ..TokenSpec::default() }).unwrap();
        let gate = gate();
        gate.install(Arc::new(tokens));
        let keys: Vec<String> = (0..500).map(|n| format!("app/team-{}/db", 2 * n + 1)).collect();
        let connection = ProofCache::default();
        let round = |proof_of: &dyn Fn(&str) -> Proof| {
            let start = Instant::now();
            for key in &keys {
                let identity = Identity::Proof(proof_of(black_box(secret)));
                let caller = gate.identify(Credentials { identity, from: None });
                assert!(caller.require(Access::Write, Resource::Key, key).is_ok());
            }
            start.elapsed() / 500
        };
        let median = |proof_of: &dyn Fn(&str) -> Proof| {
            let mut times: Vec<Duration> = (0..201).map(|_| round(proof_of)).collect();
            times.sort();
            times[100]
        };
        let first = median(&|secret| ProofCache::default().proof_of(secret));
        let later = median(&|secret| connection.proof_of(secret));
        println!("With 1,000 rules: {first:?} for a connection's first request, {later:?} for later ones");
        assert!(later < Duration::from_micros(1));
    }
}
