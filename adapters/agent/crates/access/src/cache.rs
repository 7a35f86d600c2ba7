//! The tokens from the store that this agent's clients use (`adapters/agent/docs/acl-api.md#caching-and-outages`).
//!
//! Requests only queue the hashes that they miss. One task takes them in batches, asks the store, and applies each
//! response together with the changes since the previous one. An old response therefore cannot undo a revocation.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidings_agent_runtime::util::mutex::lock;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

use super::rights::Rights;
use super::secret::Hash;
use super::tokens::{Token, TokenSpec};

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
/// Above the numbers that tokens in files have.
const FIRST_RIGHTS_NUMBER: usize = 1 << 16;

/// One version of a token that is not defined in files.
pub struct CachedToken {
    pub(super) token: Arc<Token>,
    /// The accessor ID.
    pub id: String,
    /// The IDs of its policies, roles and auth method.
    sources: Vec<String>,
    /// No other member can have made it up.
    pub(super) is_verified: bool,
    is_replaced: AtomicBool,
    replaced: Notify,
}

impl CachedToken {
    /// Tokens may have the same `number` only if they have the same rights.
    pub fn new(
        id: String,
        spec: TokenSpec,
        (rights, number): (Arc<Rights>, usize),
        sources: Vec<String>,
        is_verified: bool,
    ) -> Self {
        let token = Arc::new(Token { spec, rights, rights_number: FIRST_RIGHTS_NUMBER + number });
        CachedToken {
            token,
            id,
            sources,
            is_verified,
            is_replaced: AtomicBool::new(false),
            replaced: Notify::new(),
        }
    }

    fn equals(&self, other: &CachedToken) -> bool {
        (&self.token.spec, self.token.rights_number, &self.sources, self.is_verified)
            == (&other.token.spec, other.token.rights_number, &other.sources, other.is_verified)
    }

    pub(super) fn mark_replaced(&self) {
        self.is_replaced.store(true, Ordering::SeqCst);
        self.replaced.notify_waiters();
    }

    pub(super) fn is_replaced(&self) -> bool {
        self.is_replaced.load(Ordering::SeqCst)
    }

    pub(super) async fn replaced(&self) {
        let notified = self.replaced.notified();
        if !self.is_replaced() {
            notified.await;
        }
    }
}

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

#[derive(Default)]
pub struct TokenCache {
    state: Mutex<State>,
    work: Notify,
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
    /// The number of tokens in use at the last eviction.
    in_use: usize,
    /// Counts lookups.
    clock: u64,
    index: u64,
    /// Why the last batch failed, if it did.
    outage: Option<String>,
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
    pub fn get(&self, hash: Hash) -> Result<Arc<CachedToken>, Missing> {
        let state = &mut *lock(&self.state);
        if let Some(entry) = state.entries.get_mut(&hash) {
            state.clock += 1;
            entry.last_used = state.clock;
            return Ok(Arc::clone(&entry.token));
        }
        Err(state.missing.get(&hash).cloned().unwrap_or_else(|| {
            let busy =
                "the store has not responded yet, or too many new tokens are waiting for it; try again";
            Missing::Unavailable(state.outage.as_deref().unwrap_or(busy).to_owned())
        }))
    }

    /// Whether a request should wait for the store before it uses this token.
    pub fn needs_fetch(&self, hash: Hash) -> bool {
        let state = lock(&self.state);
        match state.entries.contains_key(&hash) {
            true => state.outage.is_none() && state.is_suspect(hash),
            false => !state.missing.contains_key(&hash),
        }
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
        let time = if state.outage.is_some() { OUTAGE_WAIT } else { WAIT };
        Some((state.waiters.entry(hash).or_insert_with(|| watch::channel(()).0).subscribe(), time))
    }

    /// Drops a token that the store has deleted, ahead of the news.
    pub fn revoke(&self, id: &str) {
        let mut state = lock(&self.state);
        state.revoked.insert(id.to_owned());
        if let Some(hash) = state.by_id.get(id).copied() {
            state.remove(hash);
        }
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
        state.revoked.clear();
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
        (state.index, state.outage) = (update.index, None);
        if update.may_affect_all || update.has_new_secrets {
            state.missing.clear();
        } else if !update.changed_tokens.is_empty() || !update.changed_sources.is_empty() {
            state.missing.retain(|_, why| *why == Missing::Unknown);
        }
        for id in &update.deleted_tokens {
            if let Some(hash) = state.by_id.get(id).copied() {
                state.remove(hash);
                // Otherwise a new token may have the same secret.
                if !update.has_new_secrets {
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
        update.tokens.into_iter().for_each(|(hash, token)| state.insert(hash, token));
    }

    pub fn on_outage(&self, reason: String) {
        lock(&self.state).outage = Some(reason);
    }

    pub fn clear(&self) {
        let mut state = lock(&self.state);
        while let Some(hash) = state.entries.keys().next().copied() {
            state.remove(hash);
        }
        state.missing.clear();
    }
}

impl State {
    fn insert(&mut self, hash: Hash, token: Result<CachedToken, Missing>) {
        if token.as_ref().is_ok_and(|new| self.entries.get(&hash).is_some_and(|old| old.token.equals(new))) {
            return self.clear_suspicion(hash);
        }
        self.remove(hash);
        self.missing.remove(&hash);
        match token {
            Ok(token) if self.revoked.contains(&token.id) => {}
            Ok(token) => {
                // The ID had another secret before.
                if let Some(old) = self.by_id.get(&token.id).copied() {
                    self.remove(old);
                }
                self.by_id.insert(token.id.clone(), hash);
                self.entries.insert(hash, Entry { token: Arc::new(token), last_used: self.clock });
            }
            Err(why) => _ = self.missing.insert(hash, why),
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
mod tests {
    use super::*;
    use crate::Proof;

    fn hash(number: usize) -> Hash {
        Proof::of(&number.to_string()).hash()
    }

    fn found(number: usize) -> Update {
        let token = CachedToken::new(
            number.to_string(),
            TokenSpec::default(),
            Default::default(),
            vec!["policy".into()],
            true,
        );
        Update { tokens: vec![(hash(number), Ok(token))], ..Update::default() }
    }

    #[test]
    fn a_response_that_was_in_flight_does_not_undo_a_revocation() {
        let cache = TokenCache::default();
        let _batch = cache.next_batch(vec![hash(1)]);
        cache.revoke("1");
        cache.apply(found(1));
        assert!(cache.get(hash(1)).is_err());
    }

    #[test]
    fn a_full_cache_keeps_the_tokens_that_are_in_use() {
        let cache = TokenCache::default();
        (0..3).for_each(|number| cache.apply(found(number)));
        let streaming = cache.get(hash(0)).unwrap();
        for number in 3..50_000 {
            cache.apply(found(number));
            assert!(cache.get(hash(1)).is_ok() && lock(&cache.state).entries.len() <= TOKENS_MAX);
        }
        assert!(!streaming.is_replaced() && cache.needs_fetch(hash(2)));
    }

    #[test]
    fn unknown_secrets_are_limited_and_do_not_delay_changes() {
        let cache = TokenCache::default();
        cache.apply(found(0));
        assert_eq!((1..5000).filter_map(|number| cache.enqueue(hash(number))).count(), QUEUED_MAX);
        cache.apply(Update { changed_sources: ["policy".into()].into(), ..Update::default() });
        let Batch { hashes, .. } = cache.next_batch(Vec::new());
        assert!(hashes.len() == BATCH_MAX && hashes.contains(&hash(0)));
    }
}
