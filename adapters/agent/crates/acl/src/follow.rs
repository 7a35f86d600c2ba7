//! The task that fills an agent's cache of tokens, and applies the store's changes to it.

use std::collections::BTreeMap;
use std::time::Duration;

use http::Method;
use tidings_agent_access::cache::{CachedToken, Missing, Update};
use tidings_agent_access::{
    ANONYMOUS, AgentTokens, Caller, GLOBAL_MANAGEMENT, Gate, Hash, Identity, Proof, TokenSpec,
    management_rules, rules,
};
use tidings_agent_runtime::threads::bulk;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::{task, version};
use tidings_agent_store::request::{TOKEN_CHANGES, TOKENS};
use tidings_agent_store::service::Served;
use tidings_agent_store::tracker::StoreState;
use tidings_agent_store::{ApiError, ReadTarget, StoreError, WaitOptions, acl_keys};
use tidings_agent_web::params::Params;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{Response, written};
use tokio::time::{Instant, sleep, timeout};

use crate::call::{Call, Shared, retried};
use crate::compile::{Compiled, Compiler};
use crate::model::{ANONYMOUS_ID, parse_expiry};
use crate::resolve::{Conditions, Query, RULE_BYTES_MAX, Reply, Resolution, Resolved};
use crate::revision::Change;

/// The interval between requests if the store cannot be watched.
const POLL_INTERVAL: Duration = Duration::from_millis(750);
/// The interval if it can.
const WATCH_TIME: Duration = Duration::from_secs(10);
/// The pause before a watch. It combines a burst of revocations, each of which wakes every agent.
const PAUSE: Duration = Duration::from_millis(100);
/// Limits an agent to 1,000 unknown secrets per second.
const PAUSE_PER_UNKNOWN: Duration = Duration::from_millis(1);
/// Longer than the store's own retries.
const TIMEOUT: Duration = Duration::from_secs(8);
/// How long `down_policy = "deny"` keeps tokens without the store. This is Consul's default TTL.
const DOWN_TIME: Duration = Duration::from_secs(30);

/// If any of this changes, all tokens are loaded again.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Circumstances {
    conditions: Conditions,
    is_verified: bool,
    /// The hash of `initial_management_token`, while the cluster treats it as a token in a file.
    initial: Option<Hash>,
}

struct Follower<'a> {
    shared: &'a Shared,
    gate: &'a Gate,
    compiler: Compiler,
    revision: Option<String>,
    circumstances: Circumstances,
}

/// Runs until it is aborted.
pub(crate) async fn run(shared: &Shared) {
    let agent = shared.store.context();
    let (gate, cache) = (&agent.gate, agent.gate.cache());
    let mut follower = Follower {
        shared,
        gate,
        compiler: Compiler::default(),
        revision: None,
        circumstances: Circumstances::default(),
    };
    let (mut confirmed, mut is_down) = (Instant::now(), false);
    loop {
        if !gate.has_api() {
            cache.clear();
            drop(cache.next_batch(Vec::new()));
            cache.work().await;
            continue;
        }
        // DNS cannot wait for a token, so these are loaded in advance. Holding them prevents their eviction.
        let _held = Vec::from_iter(follower.own_hashes().map(|hash| cache.get(hash)));
        let batch = cache.next_batch(follower.own_hashes().filter(|hash| cache.needs_fetch(*hash)).collect());
        let limit = match DOWN_TIME.checked_sub(confirmed.elapsed()) {
            Some(left) if gate.options().denies_when_down => left.min(TIMEOUT),
            _ => TIMEOUT,
        };
        match timeout(limit, follower.sync(&batch.hashes)).await.unwrap_or(Err(StoreError::NoLeader.into())) {
            Ok(unknown) => {
                drop(batch);
                confirmed = Instant::now();
                if std::mem::take(&mut is_down) {
                    agent.log.info("access", format_args!("ACL tokens are in sync with the store"));
                }
                if unknown > 0 {
                    sleep(PAUSE_PER_UNKNOWN * unknown).await;
                }
                if !follower.own_hashes().any(|hash| cache.needs_fetch(hash)) {
                    task::select! {
                        () = cache.work() => {}
                        _ = timeout(WATCH_TIME, follower.watch()) => {}
                    }
                }
            }
            Err(error) => {
                if !std::mem::replace(&mut is_down, true) {
                    agent.log.warn(
                        "access",
                        format_args!("Cannot load ACL tokens or learn of revocations: {error}"),
                    );
                }
                // Clients without a valid token get this text.
                cache.on_outage(match error {
                    ApiError::Store(error @ StoreError::NoStore { .. }) => error.to_string(),
                    _ => "No cluster leader: the store is unavailable; see the agent's log".to_owned(),
                });
                if gate.options().denies_when_down && confirmed.elapsed() >= DOWN_TIME {
                    cache.clear();
                }
                drop(batch);
                sleep(2 * PAUSE).await;
            }
        }
    }
}

impl Follower<'_> {
    fn own_hashes(&self) -> impl Iterator<Item = Hash> {
        let AgentTokens { default, dns, .. } = self.gate.agent_tokens();
        let identities = default.into_iter().chain(dns).map(Identity::Proof).chain([Identity::Anonymous]);
        identities.filter_map(|it| self.gate.hash_in_store(it))
    }

    fn is_verified(&self) -> bool {
        self.shared.store.context().tracker.tls().is_required() && !self.shared.store.uses_etcd()
    }

    /// Returns when the store may have changed.
    async fn watch(&self) {
        let (store, index) = (&self.shared.store, self.gate.cache().index());
        let tracker = &store.context().tracker;
        let (mut moves, state) = (tracker.changes(), tracker.state());
        // A watch on a member of etcd that has lost its quorum stays silent for too long.
        if index == 0
            || store.uses_etcd()
            || !matches!(state, StoreState::At { .. } | StoreState::Here { .. } | StoreState::Private)
        {
            return sleep(POLL_INTERVAL).await;
        }
        sleep(PAUSE).await;
        let request = Request {
            params: Params::default().with("index", index),
            ..Request::of_agent(Method::GET, TOKEN_CHANGES.to_owned())
        };
        let watch = store.run(&request, |backend| async move {
            backend
                .wait(
                    &ReadTarget::Key(acl_keys::REVISION.into()),
                    WaitOptions { index, end: Instant::now() + WATCH_TIME },
                )
                .await;
            Ok(())
        });
        let has_failed = task::select! {
            result = watch => match result {
                Ok(Served::Forwarded(response)) => !response.status.is_success(),
                result => result.is_err(),
            },
            _ = moves.wait_for(|it| it.as_ref().is_some_and(|it| it.state != state)) => false,
        };
        if has_failed {
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn ask(&self, query: &Query) -> Result<Reply, ApiError> {
        let (store, agent) = (&self.shared.store, self.shared.store.context());
        let is_old =
            |host| version::release_of(&agent.catalog.node().registry(), host).is_some_and(|it| it < (0, 5));
        if !self.is_verified()
            && self.gate.cache().index() == 0
            && agent.tracker.state().host().is_some_and(is_old)
        {
            let tokens = query.hashes.iter().map(|_| Resolution::Unknown).collect();
            let conditions = Conditions { uses_files: true, ..Conditions::default() };
            return Ok(Reply { tokens, conditions, changes: Some(Vec::new()), ..Reply::default() });
        }
        let request =
            Request { body: written(query).into(), ..Request::of_agent(Method::PUT, TOKENS.to_owned()) };
        let served = store.run(&request, |backend| async move {
            let call = Call::new(self.shared, backend, Caller::default());
            retried(|| task::boxed(call.resolve(query))).await
        });
        match served.await? {
            Served::Here(reply) => Ok(reply),
            Served::Forwarded(response) => Ok(response.decode()?),
        }
    }

    /// Returns the number of unknown hashes.
    async fn sync(&mut self, mut hashes: &[Hash]) -> Result<u32, ApiError> {
        let mut unknown = 0;
        loop {
            let was_verified = self.is_verified();
            let reply = self
                .ask(&Query {
                    since: self.revision.clone(),
                    hashes: hashes.iter().map(Hash::render).collect(),
                })
                .await?;
            let split = hashes
                .split_at_checked(reply.tokens.len())
                .filter(|(done, _)| !done.is_empty() || hashes.is_empty());
            let (done, rest) =
                split.ok_or_else(|| Response::refused("the store host sent the wrong number of tokens"))?;
            unknown += reply.tokens.iter().filter(|it| !matches!(it, Resolution::Found(_))).count() as u32;
            let is_large = reply.policies.values().map(String::len).sum::<usize>() > 4096;
            let update = bulk::run_now_if(is_large, || self.update(reply, done, was_verified));
            self.gate.cache().apply(update);
            self.compiler.prune();
            if rest.is_empty() {
                return Ok(unknown);
            }
            hashes = rest;
        }
    }

    fn update(&mut self, mut reply: Reply, hashes: &[Hash], was_verified: bool) -> Update {
        // In Consul, the servers' policy protects the catalog. Here every agent has the catalog.
        reply.conditions.allows_by_default &= self.gate.options().allows_by_default;
        let initial = lock(&self.shared.initial_management_token)
            .as_deref()
            .filter(|_| reply.conditions.uses_files)
            .map(|it| Proof::of(it).hash());
        let circumstances = Circumstances {
            conditions: reply.conditions,
            is_verified: was_verified && self.is_verified(),
            initial,
        };
        let may_affect_all = std::mem::replace(&mut self.circumstances, circumstances) != circumstances
            || reply.changes.is_none();
        if !circumstances.conditions.has_api && (may_affect_all || self.revision.is_none()) {
            self.gate.log().warn(
                "access",
                format_args!(
                    "The store host's ACL API is off, so only tokens from this agent's configuration work"
                ),
            );
        }
        let mut update = Update { index: reply.index, may_affect_all, ..Update::default() };
        for change in reply.changes.into_iter().flatten() {
            match change {
                Change::NewSecret => update.has_new_secrets = true,
                Change::Token(id) => update.changed_tokens.push(id),
                Change::Deleted(id) => update.deleted_tokens.push(id),
                Change::Source(id) => _ = update.changed_sources.insert(id),
            }
        }
        let policies = reply
            .policies
            .into_iter()
            .filter_map(|(id, text)| Some((id, self.compiler.policy(&text)?)))
            .collect();
        for (hash, resolution) in hashes.iter().zip(reply.tokens) {
            let token = match resolution {
                Resolution::Found(token) => self.compile(*hash, token, &policies),
                Resolution::Unknown if *hash == Hash::ANONYMOUS => self.compile(
                    *hash,
                    Resolved { id: ANONYMOUS_ID.to_owned(), ..Resolved::default() },
                    &policies,
                ),
                Resolution::Unknown if Some(*hash) == initial => Ok(self.initial_token()),
                Resolution::Unknown => Err(Missing::Unknown),
                Resolution::TooLarge => Err(Missing::Unavailable(format!(
                    "its policies have more than {RULE_BYTES_MAX} bytes of rules"
                ))),
            };
            update.tokens.push((*hash, token));
        }
        self.revision = Some(reply.revision);
        update
    }

    fn compile(
        &mut self,
        hash: Hash,
        token: Resolved,
        policies: &BTreeMap<String, Compiled>,
    ) -> Result<CachedToken, Missing> {
        let compiled = token.policies.iter().map(|id| policies.get(id).cloned()).collect::<Option<_>>();
        let compiled = compiled.filter(|_| tidings_agent_runtime::util::uuid::is_valid(&token.id));
        let compiled = compiled.ok_or_else(|| {
            Missing::Unavailable("this agent cannot read its policies; upgrade the agent".to_owned())
        })?;
        let [services, nodes] = [token.services, token.nodes].map(Vec::from_iter);
        let rights = self.compiler.combine(
            compiled,
            &services,
            &nodes,
            self.circumstances.conditions.allows_by_default,
        );
        let name = if hash == Hash::ANONYMOUS { ANONYMOUS.to_owned() } else { token.id.clone() };
        let spec =
            TokenSpec { name, expires: token.expires.as_deref().map(parse_expiry), ..TokenSpec::default() };
        let sources = token.sources.into_iter().chain(token.policies).collect();
        Ok(CachedToken::new(token.id, spec, rights, sources, self.circumstances.is_verified))
    }

    /// The token that the other agents of a cluster from 0.4.0 have for the same configuration.
    fn initial_token(&mut self) -> CachedToken {
        let policy = Vec::from_iter(self.compiler.policy(&rules::render(&management_rules())));
        let spec = TokenSpec {
            name: "initial-management".to_owned(),
            policies: vec![GLOBAL_MANAGEMENT.to_owned()],
            ..TokenSpec::default()
        };
        CachedToken::new(
            String::new(),
            spec,
            self.compiler.combine(policy, &[], &[], false),
            Vec::new(),
            true,
        )
    }
}
