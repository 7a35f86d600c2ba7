//! The task that fills an agent's cache of tokens, and applies the store's changes to it.

mod data_dir_token;
mod outage;
pub(crate) mod saved;
mod saving;

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use http::Method;
use tidings_agent_access::cache::{CachedToken, Missing, Update};
use tidings_agent_access::{
    ANONYMOUS, AgentTokens, Caller, GLOBAL_MANAGEMENT, Gate, Hash, Identity, Proof, Scope, TokenSpec,
    management_rules, rules,
};
use tidings_agent_runtime::threads::bulk;
use tidings_agent_runtime::util::moment::Moment;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::{env, task, version};
use tidings_agent_store::request::{TOKEN_CHANGES, TOKENS};
use tidings_agent_store::service::Served;
use tidings_agent_store::tracker::StoreState;
use tidings_agent_store::{ApiError, ReadTarget, StoreError, WaitOptions, acl_keys};
use tidings_agent_web::params::Params;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{Response, written};
use tokio::time::{Instant, sleep, timeout};

use self::data_dir_token::DataDirToken;
use self::outage::CopyRequests;
use self::saved::Position;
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
    position: &'a Mutex<Position>,
    /// Some cached tokens have not come from a leader.
    has_unconfirmed: bool,
    /// Some may be from before the restart.
    has_saved: bool,
    copy_requests: CopyRequests,
    data_dir_token: DataDirToken,
}

/// Runs until it is aborted.
pub(crate) async fn run(shared: &Shared) {
    let mut compiler = Compiler::default();
    let saved = saving::restore(shared, &mut compiler).await;
    let (has_saved, position) = (saved.is_some(), &Mutex::new(saved.unwrap_or_default()));
    let mut follower = Follower {
        shared,
        gate: &shared.store.context().gate,
        compiler,
        revision: None,
        circumstances: Circumstances::default(),
        position,
        has_unconfirmed: has_saved,
        has_saved,
        copy_requests: CopyRequests::default(),
        data_dir_token: DataDirToken::new(shared),
    };
    tokio::join!(task::boxed(saving::run(shared, position)), task::boxed(follower.run()));
}

fn request_for(query: &Query) -> Request {
    Request { body: written(query).into(), ..Request::of_agent(Method::PUT, TOKENS.to_owned()) }
}

impl Follower<'_> {
    async fn run(&mut self) {
        let (store, gate, cache) = (&self.shared.store, self.gate, self.gate.cache());
        let (mut confirmed, mut is_down) = (Instant::now(), false);
        loop {
            if !gate.has_api() {
                cache.clear(Scope::Full);
                drop(cache.next_batch(Vec::new()));
                self.data_dir_token.remove(gate).await;
                cache.work().await;
                continue;
            }
            // DNS cannot wait for a token, so these are loaded in advance. Holding them prevents their eviction.
            let _held = Vec::from_iter(self.own_hashes().map(|hash| cache.get(hash, Scope::Discovery)));
            let is_missing = |hash: &Hash| cache.needs_fetch(*hash, Scope::Full);
            let batch = cache.next_batch(self.own_hashes().filter(is_missing).collect());
            let limit = match DOWN_TIME.checked_sub(confirmed.elapsed()) {
                Some(left) if gate.options().denies_when_down => left.min(TIMEOUT),
                _ => TIMEOUT,
            };
            let outage = outage::detected(&store.context().tracker, is_down, self.has_saved);
            let (result, was_cut_short) = tokio::select! {
                biased;
                result = timeout(limit, self.sync(&batch.hashes)) => {
                    (result.unwrap_or(Err(StoreError::NoLeader.into())), false)
                }
                error = outage => (Err(error.into()), true),
            };
            match result {
                Ok(unknown) => {
                    drop(batch);
                    confirmed = Instant::now();
                    store.drop_file_copy();
                    self.data_dir_token.remove(gate).await;
                    if std::mem::take(&mut is_down) {
                        self.copy_requests = CopyRequests::default();
                        gate.log().info("access", format_args!("ACL tokens are in sync with the store"));
                    }
                    if unknown > 0 {
                        sleep(PAUSE_PER_UNKNOWN * unknown).await;
                    }
                    if !self.own_hashes().any(|hash| is_missing(&hash)) {
                        task::select! {
                            () = cache.work() => {}
                            _ = timeout(WATCH_TIME, self.watch()) => {}
                        }
                    }
                }
                Err(error) => {
                    if !std::mem::replace(&mut is_down, true) {
                        gate.log().warn(
                            "access",
                            format_args!("Cannot load ACL tokens or learn of revocations: {error}"),
                        );
                    }
                    if gate.options().denies_when_down {
                        cache.clear(if confirmed.elapsed() >= DOWN_TIME {
                            Scope::Full
                        } else {
                            Scope::Recovery
                        });
                    } else {
                        task::boxed(self.fall_back(&batch.hashes)).await;
                    }
                    self.data_dir_token.update(self.shared, &mut self.compiler).await;
                    cache.on_outage(self.explain(&error), was_cut_short);
                    drop(batch);
                    sleep(2 * PAUSE).await;
                }
            }
        }
    }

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

    fn query(&self, hashes: &[Hash]) -> Query {
        Query { since: self.revision.clone(), hashes: hashes.iter().map(Hash::render).collect() }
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
        let request = request_for(query);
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
            let reply = self.ask(&self.query(hashes)).await?;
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
            || self.has_unconfirmed
            || reply.changes.is_none();
        self.has_unconfirmed = false;
        if !circumstances.conditions.has_api && (may_affect_all || self.revision.is_none()) {
            self.gate.log().warn(
                "access",
                format_args!(
                    "The store host's ACL API is off, so only tokens from this agent's configuration work"
                ),
            );
        }
        // The index can go down, because indexes repeat after a rollback.
        self.move_to(&reply);
        Update { may_affect_all, ..self.decode(reply, hashes, Scope::Full) }
    }

    fn move_to(&mut self, reply: &Reply) {
        let position = &mut *lock(self.position);
        position.store = self.shared.store.context().tracker.location().id.or(position.store.take());
        (position.index, position.seen_at) = (reply.index.max(reply.state_index), env::now().timestamp());
        position.seen = Some(Moment::now());
        position.allows_by_default = reply.conditions.allows_by_default;
        self.revision = Some(reply.revision.clone());
    }

    fn decode(&mut self, reply: Reply, hashes: &[Hash], scope: Scope) -> Update {
        let initial = self.circumstances.initial.filter(|_| scope == Scope::Full);
        let mut update = Update {
            scope,
            index: reply.index,
            may_affect_all: reply.changes.is_none(),
            ..Update::default()
        };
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
                Resolution::Found(token) => self.compile(*hash, token, &policies, reply.conditions),
                Resolution::Unknown if *hash == Hash::ANONYMOUS => self.compile(
                    *hash,
                    Resolved { id: ANONYMOUS_ID.to_owned(), ..Resolved::default() },
                    &policies,
                    reply.conditions,
                ),
                Resolution::Unknown if Some(*hash) == initial => Ok(self.initial_token()),
                Resolution::Unknown => Err(Missing::Unknown),
                Resolution::TooLarge => Err(Missing::Unavailable(format!(
                    "its policies have more than {RULE_BYTES_MAX} bytes of rules"
                ))),
            };
            update.tokens.push((*hash, token.map(|it| it.limited_to(scope))));
        }
        update
    }

    fn compile(
        &mut self,
        hash: Hash,
        token: Resolved,
        policies: &BTreeMap<String, Compiled>,
        conditions: Conditions,
    ) -> Result<CachedToken, Missing> {
        let compiled = token.policies.iter().map(|id| policies.get(id).cloned()).collect::<Option<_>>();
        let compiled = compiled.filter(|_| tidings_agent_runtime::util::uuid::is_valid(&token.id));
        let compiled = compiled.ok_or_else(|| {
            Missing::Unavailable("this agent cannot read its policies; upgrade the agent".to_owned())
        })?;
        let [services, nodes] = [token.services, token.nodes].map(Vec::from_iter);
        let rights = self.compiler.combine(compiled, &services, &nodes, conditions.allows_by_default);
        let spec = token_spec(hash, &token.id, token.expires.as_deref());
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

fn token_spec(hash: Hash, id: &str, expires: Option<&str>) -> TokenSpec {
    let name = if hash == Hash::ANONYMOUS { ANONYMOUS } else { id };
    TokenSpec { name: name.to_owned(), expires: expires.map(parse_expiry), ..TokenSpec::default() }
}
