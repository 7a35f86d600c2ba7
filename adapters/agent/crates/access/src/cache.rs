//! The tokens from the store that this agent's clients use (`adapters/agent/docs/acl-api.md#caching-and-outages`).
//!
//! Requests only queue the hashes that they miss. One task takes them in batches, asks the store, and applies each
//! response together with the changes since the previous one. An old response therefore cannot undo a revocation.

mod token;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidings_agent_runtime::util::moment::Moment;
use tidings_agent_runtime::util::mutex::lock;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout, timeout_at};

pub use self::token::CachedToken;
use super::scope::Scope;
use super::secret::Hash;

/// Tokens that requests are using do not count.
const TOKENS_MAX: usize = 32_768;
/// Secrets that are remembered as unknown.
const UNKNOWN_MAX: usize = 4096;
/// New secrets that wait for the store.
const QUEUED_MAX: usize = 1024;
/// Hashes in one request to the store.
pub const BATCH_MAX: usize = 64;
/// How long a request waits for its token. This covers the election of a leader.
const WAIT: Duration = Duration::from_secs(7);
/// The same during a known outage, in case that has just ended.
const OUTAGE_WAIT: Duration = Duration::from_secs(1);
/// How long a reload waits for new tokens. The agent handles no signal during that time.
const PREFETCH_WAIT: Duration = Duration::from_secs(2);

/// Why a client has no token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Missing {
    Unknown,
    /// It may exist, but could not be loaded for this reason.
    Unavailable(String),
}

/// What one response of the store means for the cache.
#[derive(Default)]
pub struct Update {
    /// That of its tokens. Only a leader gives the full scope.
    pub scope: Scope,
    /// The store's index of the latest change.
    pub index: u64,
    /// The list of changes is incomplete.
    pub may_affect_all: bool,
    /// A secret that was unknown may be valid now.
    pub has_new_secrets: bool,
    pub deleted_tokens: Vec<String>,
    pub changed_tokens: Vec<String>,
    pub changed_sources: BTreeSet<String>,
    /// At least as recent as the changes.
    pub tokens: Vec<(Hash, Result<CachedToken, Missing>)>,
}

/// Hashes to ask the store about. Dropping it wakes the requests that wait for them.
pub struct Batch {
    pub hashes: Vec<Hash>,
    _waiters: Vec<watch::Sender<()>>,
}

/// Tells whether a saved copy of the cache is outdated.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Version {
    /// Counts the tokens that were added or removed.
    pub changes: u64,
    /// Counts the tokens that were removed, or found to be unknown.
    pub rejections: u64,
}

/// What survives a restart.
pub struct Contents {
    /// Those in use come first, and then the most recently used.
    pub tokens: Vec<(Hash, Arc<CachedToken>)>,
    /// The IDs of revoked tokens that a replica may still have.
    pub revoked: Vec<String>,
    pub confirmed_at: Option<Moment>,
}

struct Outage {
    reason: String,
    since: Instant,
    /// The last request to the store was cut short, so clients keep waiting for a leader.
    is_retrying: bool,
}

#[derive(Default)]
pub struct TokenCache {
    state: Mutex<State>,
    work: Notify,
    version: watch::Sender<Version>,
}

#[derive(Default)]
struct State {
    entries: BTreeMap<Hash, Entry>,
    by_id: BTreeMap<String, Hash>,
    missing: BTreeMap<Hash, Missing>,
    /// The keys of `waiters`, in the order in which they are served.
    queue: VecDeque<Hash>,
    waiters: BTreeMap<Hash, watch::Sender<()>>,
    /// The entries that may have changed. Those of running requests have `false`, so they come first.
    suspects: BTreeSet<(bool, Hash)>,
    /// The tokens that were revoked since the current batch was sent.
    revoked: BTreeSet<String>,
    /// Those that were revoked earlier, but after the last response of a leader.
    revoked_earlier: BTreeSet<String>,
    /// The number of tokens in use at the last eviction.
    in_use: usize,
    /// Counts lookups.
    clock: u64,
    index: u64,
    /// Set if no leader responded to the last batch.
    outage: Option<Outage>,
    /// Saved tokens count only once the store has failed to respond.
    has_had_outage: bool,
    /// When a leader last responded. Before that, when the agent first asked.
    confirmed_at: Option<Moment>,
    version: Version,
}

struct Entry {
    token: Arc<CachedToken>,
    last_used: u64,
}

impl Entry {
    fn is_idle(&self) -> bool {
        Arc::strong_count(&self.token) == 1
    }
}

impl TokenCache {
    pub fn get(&self, hash: Hash, scope: Scope) -> Result<Arc<CachedToken>, Missing> {
        let state = &mut *lock(&self.state);
        let scope = state.required(scope);
        if let Some(entry) = state.entries.get_mut(&hash).filter(|it| it.token.scope >= scope) {
            state.clock += 1;
            entry.last_used = state.clock;
            return Ok(Arc::clone(&entry.token));
        }
        Err(state.missing.get(&hash).cloned().unwrap_or_else(|| {
            let busy =
                "the store has not responded yet, or too many new tokens are waiting for it; try again";
            Missing::Unavailable(state.outage.as_ref().map_or(busy, |it| &it.reason).to_owned())
        }))
    }

    /// Whether a request should wait for the store before it uses this token.
    pub fn needs_fetch(&self, hash: Hash, scope: Scope) -> bool {
        let state = lock(&self.state);
        match state.entries.get(&hash) {
            Some(entry) => {
                // A saved token becomes a suspect once any server responds.
                let can_check = state.outage.is_none() || entry.token.scope == Scope::Discovery;
                entry.token.scope < state.required(scope) || can_check && state.is_suspect(hash)
            }
            None => !state.missing.contains_key(&hash),
        }
    }

    /// Whether a cached token may have changed.
    pub fn is_suspect(&self, hash: Hash) -> bool {
        lock(&self.state).is_suspect(hash)
    }

    pub fn has_outage(&self) -> bool {
        lock(&self.state).outage.is_some()
    }

    /// The time since a leader last confirmed the cached tokens.
    pub fn age(&self) -> Duration {
        lock(&self.state).confirmed_at.map_or(Duration::ZERO, Moment::elapsed)
    }

    /// The store's index of the latest change that has been applied.
    pub fn index(&self) -> u64 {
        lock(&self.state).index
    }

    /// Whether this token reflects all of the store's changes up to `index`.
    pub(super) fn is_current(&self, hash: Hash, index: u64) -> bool {
        let state = lock(&self.state);
        state.outage.is_none() && state.index >= index && !state.is_suspect(hash)
    }

    /// Waits for a request to the store that starts after this call, whether or not it succeeds.
    pub async fn fetch(&self, hash: Hash) {
        if let Some((mut done, time)) = self.enqueue(hash) {
            let _ = timeout(time, done.changed()).await;
        }
    }

    /// As [`fetch`](Self::fetch), for several tokens at once.
    pub(super) async fn prefetch(&self, hashes: &[Hash]) {
        let end = Instant::now() + PREFETCH_WAIT;
        for (mut done, _) in Vec::from_iter(hashes.iter().filter_map(|hash| self.enqueue(*hash))) {
            let _ = timeout_at(end, done.changed()).await;
        }
    }

    /// Waits until the store has decided about a token for this scope, or has failed to.
    pub(super) async fn load(&self, hash: Hash, scope: Scope) {
        let Some((mut done, time)) = self.enqueue(hash) else { return };
        let wait = async {
            loop {
                let _ = done.changed().await;
                let is_retrying = lock(&self.state).outage.as_ref().is_some_and(|it| it.is_retrying);
                match (is_retrying && self.needs_fetch(hash, scope)).then(|| self.enqueue(hash)).flatten() {
                    Some((next, _)) => done = next,
                    None => return,
                }
            }
        };
        let _ = timeout(time, wait).await;
    }

    fn enqueue(&self, hash: Hash) -> Option<(watch::Receiver<()>, Duration)> {
        let mut state = lock(&self.state);
        if !state.waiters.contains_key(&hash) {
            if hash == Hash::ANONYMOUS || state.entries.contains_key(&hash) {
                state.queue.push_front(hash);
            } else if state.queue.len() < QUEUED_MAX {
                state.queue.push_back(hash);
            } else {
                return None;
            }
        }
        self.wake();
        let is_lasting =
            state.outage.as_ref().is_some_and(|it| !it.is_retrying || it.since.elapsed() >= WAIT);
        let time = if is_lasting { OUTAGE_WAIT } else { WAIT };
        Some((state.waiters.entry(hash).or_insert_with(|| watch::channel(()).0).subscribe(), time))
    }

    /// Drops a token that the store has deleted, ahead of the news.
    pub fn revoke(&self, id: &str) {
        let mut state = lock(&self.state);
        state.revoked.insert(id.to_owned());
        if let Some(hash) = state.by_id.get(id).copied() {
            state.remove(hash);
        }
        state.count_removal();
        self.version.send_replace(state.version);
        self.wake();
    }

    /// Asks for a request to the store.
    pub fn wake(&self) {
        self.work.notify_one();
    }

    /// Waits until there is a reason for another batch.
    pub async fn work(&self) {
        let is_idle = |state: &State| state.queue.is_empty() && state.suspects.is_empty();
        if is_idle(&lock(&self.state)) {
            self.work.notified().await;
        }
    }

    /// Starts a batch with `hashes`. Half of it is reserved for cached tokens, so unknown secrets cannot delay revocation.
    pub fn next_batch(&self, mut hashes: Vec<Hash>) -> Batch {
        let state = &mut *lock(&self.state);
        state.revoked_earlier.append(&mut state.revoked);
        let room = BATCH_MAX - hashes.len();
        let count = state.queue.len().min(room - state.suspects.len().min(room / 2));
        let queued = Vec::from_iter(state.queue.drain(..count));
        let waiters = queued.iter().filter_map(|hash| state.waiters.remove(hash)).collect();
        hashes.extend(queued.into_iter().chain(state.suspects.iter().map(|(_, hash)| *hash)).take(room));
        hashes.sort_unstable();
        hashes.dedup();
        Batch { hashes, _waiters: waiters }
    }

    pub fn apply(&self, update: Update) {
        let state = &mut *lock(&self.state);
        let is_from_leader = update.scope == Scope::Full;
        state.index = update.index;
        if is_from_leader {
            (state.outage, state.confirmed_at) = (None, Some(Moment::now()));
            state.revoked_earlier.clear();
        }
        if update.may_affect_all || update.has_new_secrets {
            state.missing.clear();
        } else if !update.changed_tokens.is_empty() || !update.changed_sources.is_empty() {
            state.missing.retain(|_, why| *why == Missing::Unknown);
        }
        for id in &update.deleted_tokens {
            if let Some(hash) = state.by_id.get(id).copied() {
                state.remove(hash);
                // Otherwise a new token may have the same secret.
                if is_from_leader && !update.has_new_secrets {
                    state.insert(hash, Err(Missing::Unknown));
                }
            }
        }
        let changed = update.changed_tokens.iter().filter_map(|id| state.by_id.get(id));
        state.suspects.extend(changed.map(|hash| (false, *hash)));
        if update.may_affect_all || !update.changed_sources.is_empty() {
            let affected = state.entries.iter().filter(|(_, entry)| {
                update.may_affect_all
                    || entry.token.sources.iter().any(|id| update.changed_sources.contains(id))
            });
            state.suspects.extend(affected.map(|(hash, entry)| (entry.is_idle(), *hash)));
        }
        state.evict();
        for (hash, token) in update.tokens {
            match token {
                // The token may be newer than the replica's copy, so it does not count as unknown.
                Err(_) if !is_from_leader => state.remove(hash),
                token => state.insert(hash, token),
            }
        }
        self.version.send_replace(state.version);
    }

    /// `is_retrying`: the request was cut short, so clients should wait for the next one.
    pub fn on_outage(&self, reason: String, is_retrying: bool) {
        let state = &mut *lock(&self.state);
        let since = state.outage.as_ref().map_or_else(Instant::now, |it| it.since);
        state.outage = Some(Outage { reason, since, is_retrying });
        state.confirmed_at.get_or_insert_with(Moment::now);
        if !std::mem::replace(&mut state.has_had_outage, true) {
            // Wakes the requests for which a saved token may be enough.
            let is_saved =
                |hash: &Hash| state.entries.get(hash).is_some_and(|it| it.token.scope == Scope::Discovery);
            state.queue.retain(|hash| !is_saved(hash));
            state.waiters.retain(|hash, _| !is_saved(hash));
        }
        self.version.send_replace(state.version);
    }

    /// Drops the tokens that have at most this scope.
    pub fn clear(&self, scope: Scope) {
        let mut state = lock(&self.state);
        let dropped = state.entries.iter().filter(|(_, it)| it.token.scope <= scope);
        Vec::from_iter(dropped.map(|(hash, _)| *hash)).into_iter().for_each(|hash| state.remove(hash));
        state.missing.clear();
        self.version.send_replace(state.version);
    }

    /// Notifies after every request to the store, and at a revocation.
    pub fn versions(&self) -> watch::Receiver<Version> {
        self.version.subscribe()
    }

    /// Leaves out the tokens of a store that the cluster has not accepted.
    pub fn contents(&self) -> Contents {
        let state = lock(&self.state);
        let entries = state.entries.iter().filter(|(_, it)| it.token.scope != Scope::Recovery);
        let mut tokens = Vec::from_iter(
            entries.map(|(hash, it)| ((it.is_idle(), Reverse(it.last_used)), (*hash, Arc::clone(&it.token)))),
        );
        let (revoked, confirmed_at) =
            (state.revoked.union(&state.revoked_earlier).cloned().collect(), state.confirmed_at);
        drop(state);
        tokens.sort_by_key(|(order, _)| *order);
        Contents { tokens: tokens.into_iter().map(|(_, token)| token).collect(), revoked, confirmed_at }
    }

    /// Fills an empty cache.
    pub fn restore(&self, Contents { tokens, revoked, confirmed_at }: Contents) {
        let mut state = lock(&self.state);
        state.confirmed_at = confirmed_at;
        state.revoked_earlier.extend(revoked);
        for (hash, token) in tokens {
            state.by_id.insert(token.id.clone(), hash);
            state.entries.insert(hash, Entry { token, last_used: 0 });
        }
    }
}

impl State {
    /// The scope that a token must have for a request.
    fn required(&self, scope: Scope) -> Scope {
        if self.has_had_outage { scope } else { scope.max(Scope::Status) }
    }

    const fn count_removal(&mut self) {
        self.version.changes += 1;
        self.version.rejections += 1;
    }

    fn insert(&mut self, hash: Hash, token: Result<CachedToken, Missing>) {
        if token.as_ref().is_ok_and(|new| self.entries.get(&hash).is_some_and(|old| old.token.covers(new))) {
            return self.clear_suspicion(hash);
        }
        self.remove(hash);
        self.missing.remove(&hash);
        match token {
            Ok(token) if self.revoked.contains(&token.id) || self.revoked_earlier.contains(&token.id) => {}
            Ok(token) => {
                // The ID had another secret before.
                if let Some(old) = self.by_id.get(&token.id).copied() {
                    self.remove(old);
                }
                self.version.changes += 1;
                self.by_id.insert(token.id.clone(), hash);
                self.entries.insert(hash, Entry { token: Arc::new(token), last_used: self.clock });
            }
            Err(why) => {
                self.version.rejections += 1;
                self.missing.insert(hash, why);
            }
        }
    }

    fn is_suspect(&self, hash: Hash) -> bool {
        [false, true].iter().any(|it| self.suspects.contains(&(*it, hash)))
    }

    fn clear_suspicion(&mut self, hash: Hash) {
        self.suspects.remove(&(false, hash));
        self.suspects.remove(&(true, hash));
    }

    fn remove(&mut self, hash: Hash) {
        self.clear_suspicion(hash);
        if let Some(Entry { token, .. }) = self.entries.remove(&hash) {
            self.by_id.remove(&token.id);
            token.mark_replaced();
            self.count_removal();
        }
    }

    /// Makes room for a batch. A full cache drops the quarter of its idle tokens that were used least recently.
    fn evict(&mut self) {
        if self.missing.len() + BATCH_MAX > UNKNOWN_MAX {
            self.missing.clear();
        }
        if self.entries.len() + BATCH_MAX > TOKENS_MAX + self.in_use {
            let idle = self.entries.iter().filter(|(_, entry)| entry.is_idle());
            let mut idle = Vec::from_iter(idle.map(|(hash, entry)| (entry.last_used, *hash)));
            self.in_use = self.entries.len() - idle.len();
            idle.sort_unstable();
            idle.iter().take(idle.len() / 4).for_each(|(_, hash)| self.remove(*hash));
        }
    }
}

#[cfg(test)]
mod tests;
