//! Checks tokens while the store has no leader (`adapters/agent/docs/acl-api.md#caching-and-outages`).

use std::collections::BTreeSet;
use std::time::Duration;

use tidings_agent_access::{Hash, Level, Resource, Scope};
use tidings_agent_runtime::threads::bulk;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_store::tracker::{FAILOVER_TIME, Location, StoreState, StoreTracker};
use tidings_agent_store::{ApiError, StoreError};
use tokio::time::{Instant, timeout};

use super::{Follower, PAUSE, TIMEOUT, WATCH_TIME, data_dir_token, request_for};
use crate::resolve::{Reply, resolve_in_own_copy};

/// The pause after no copy of the store was usable.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Limits the requests to replicas, each of which takes a new connection.
#[derive(Default)]
pub(super) struct CopyRequests {
    /// The hashes that need no other request before the next poll.
    answered: BTreeSet<Hash>,
    polled_at: Option<Instant>,
    failed_at: Option<Instant>,
}

/// Returns when waiting for the store would only delay the fallback. `is_down`: the previous request has failed.
pub(super) async fn detected(tracker: &StoreTracker, is_down: bool, has_saved: bool) -> StoreError {
    let is_gone = |state: &StoreState| match state {
        StoreState::Leaderless(_) => true,
        // There is no replica to ask, and the host may respond although it is marked as failed.
        StoreState::Away(_) => !is_down,
        StoreState::Starting => !is_down && has_saved,
        _ => false,
    };
    tracker.wait_for_lasting(if is_down { PAUSE } else { FAILOVER_TIME }, is_gone).await;
    tracker.state().error().unwrap_or(StoreError::NoLeader)
}

impl Follower<'_> {
    /// Loads what it can of a batch from a copy of the store.
    pub(super) async fn fall_back(&mut self, hashes: &[Hash]) {
        self.drop_unusable_saved_tokens();
        let (tracker, cache) = (&self.shared.store.context().tracker, self.gate.cache());
        let (mut changes, Location { state, id, .. }) = (tracker.changes(), tracker.location());
        let (scope, store) = match (&state, id, tracker.hosted()) {
            (StoreState::Leaderless(_), Some(id), _) => (Scope::Status, id),
            (StoreState::Replaced(_) | StoreState::Several(_), _, Some(own)) => (Scope::Recovery, own.id),
            _ => return,
        };
        let CopyRequests { answered, polled_at, failed_at } = &mut self.copy_requests;
        if polled_at.take_if(|at| at.elapsed() >= WATCH_TIME).is_some() {
            answered.clear();
        }
        let is_needed = |hash: &Hash| {
            scope == Scope::Status && cache.is_suspect(*hash)
                || cache.needs_fetch(*hash, scope) && !answered.contains(hash)
        };
        let hashes = Vec::from_iter(hashes.iter().copied().filter(is_needed));
        if hashes.is_empty() && polled_at.is_some() || failed_at.is_some_and(|at| at.elapsed() < RETRY_PAUSE)
        {
            return;
        }
        polled_at.get_or_insert_with(Instant::now);
        let reply = tokio::select! {
            biased;
            _ = changes.wait_for(|it| it.as_ref().is_some_and(|it| it.state != state)) => return,
            reply = timeout(TIMEOUT, self.ask_copy(&hashes, scope, &store)) => reply.ok().flatten(),
        };
        match reply {
            Some(reply) => self.apply_copy(reply, &hashes, scope),
            None => self.copy_requests.failed_at = Some(Instant::now()),
        }
    }

    async fn ask_copy(&self, hashes: &[Hash], scope: Scope, store: &str) -> Option<Reply> {
        let (query, floor) = (self.query(hashes), lock(self.position).index_in(store));
        // An older state could bring back a revoked token. A copy without ACLs may have missed all of them.
        let accepts =
            |it: &Reply| it.conditions.has_api && it.index > 0 && it.index.max(it.state_index) >= floor;
        match scope {
            Scope::Recovery => resolve_in_own_copy(self.shared, &query).await.ok().filter(accepts),
            _ => self.shared.store.ask_copies(&request_for(&query), accepts).await,
        }
    }

    fn apply_copy(&mut self, mut reply: Reply, hashes: &[Hash], scope: Scope) {
        self.copy_requests.answered.extend(hashes.iter().take(reply.tokens.len()));
        self.has_unconfirmed = true;
        let last = lock(self.position).clone();
        reply.conditions.allows_by_default &=
            self.gate.options().allows_by_default && (last.allows_by_default || last.seen_at == 0);
        // A store that the cluster has not accepted takes nothing away.
        if scope == Scope::Recovery {
            (reply.changes, reply.index) = (Some(Vec::new()), self.gate.cache().index());
        } else {
            self.move_to(&reply);
        }
        let mut update = bulk::run_now_if(!reply.policies.is_empty(), || self.decode(reply, hashes, scope));
        if scope == Scope::Recovery {
            // It may be an old backup, whose other tokens would give wrong lookups.
            update.tokens.retain(|(_, it)| {
                it.as_ref().is_ok_and(|it| it.token.rights.allows(Level::Write, Resource::Operator, b""))
            });
        }
        self.gate.cache().apply(update);
        self.compiler.prune();
    }

    fn drop_unusable_saved_tokens(&mut self) {
        let store = self.shared.store.context().tracker.location().id;
        if self.has_saved
            && let Err(why) = lock(self.position).check(store.as_deref())
        {
            self.gate.log().warn("access", format_args!("Ignoring the saved tokens, because {why}"));
            self.gate.cache().clear(Scope::Discovery);
            self.has_saved = false;
        }
    }

    /// Clients without a valid token get this text, so it names no host.
    pub(super) fn explain(&self, error: &ApiError) -> String {
        let advice = match (error, self.shared.store.context().tracker.state()) {
            (ApiError::Store(error @ StoreError::NoStore { .. }), _) => return error.to_string(),
            _ if self.data_dir_token.exists() => format!(". {}", data_dir_token::ADVICE),
            (_, StoreState::Leaderless(replicas)) if replicas.is_empty() => String::new(),
            (_, StoreState::Away(_) | StoreState::Leaderless(_)) => {
                ". If the store is lost for good, run `tidings restore -data-dir=DIR \
                BACKUP` on a new server, start it, and run `tidings doctor` there"
                    .to_owned()
            }
            _ => ", or run `tidings doctor` on a server".to_owned(),
        };
        format!("No cluster leader: the store is unavailable; see the agent's log{advice}")
    }
}
