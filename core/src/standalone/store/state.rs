//! The store's state machine. It takes operations, sessions and the time, and returns results and commits.

mod deletes;
mod size;
mod snapshots;
mod undo;

use alloc::string::{String, ToString as _};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use self::deletes::{deleted_key, take_deletes};
use super::keys::Keys;
use super::{
    Behavior, Change, Commit, Condition, Entry, Failed, Failure, LOCK_DELAY_MAX, Operation,
    SESSION_BYTES_MAX, Session, SessionId,
};
use crate::collections::btree::{Map, Set, Value};
use crate::interface::time::Time;

/// Maximum combined size of a key and its value, in bytes.
pub const ENTRY_BYTES_MAX: usize = 1_000_000;
/// Expired lock-delays are swept at this count, and then whenever the count has doubled.
const DELAYS_KEPT: usize = 1024;

/// Keys, values, sessions and locks.
///
/// It has no clock: callers pass the time. Every change is returned as a [`Commit`] to persist and publish;
/// [`apply`](Store::apply) rebuilds the same store from the commits. A clone takes constant time, so it can serve as
/// a snapshot.
#[derive(Clone, Debug, Default)]
pub struct Store {
    index: u64,
    keys: Keys,
    sessions: Map<SessionId, Arc<Session>>,
    /// The sum of the sessions' stored sizes.
    session_bytes: u64,
    /// Index of the last commit that created or ended a session.
    sessions_index: u64,
    /// When sessions expire.
    ends: Map<SessionId, Time>,
    by_end: Set<(Time, SessionId)>,
    /// The end of each key's lock-delay.
    delays: Map<Bytes, Time>,
    /// The number of delays that triggers the next sweep.
    delays_kept: usize,
}

/// The result of a transaction: the entries that its operations returned, in order, or every operation that failed.
pub type Outcome = Result<Vec<Entry>, Vec<Failed>>;

/// The previous entries of the keys that a transaction wrote.
type Before = Vec<(Bytes, Option<Arc<Entry>>)>;

impl Value for Time {}

impl Store {
    /// Creates an empty store.
    #[must_use]
    pub fn new() -> Self {
        Store::default()
    }

    /// The index of the last commit.
    #[must_use]
    pub const fn index(&self) -> u64 {
        self.index
    }

    /// The entry for a key.
    #[must_use]
    pub fn get(&self, key: &[u8]) -> Option<&Entry> {
        self.keys.get(key)
    }

    /// All entries with this prefix, in byte order.
    pub fn with_prefix<'a>(&'a self, prefix: &'a [u8]) -> impl Iterator<Item = &'a Entry> {
        self.keys.with_prefix(prefix)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `with_prefix`")]
    pub fn below<'a>(&'a self, prefix: &'a [u8]) -> impl Iterator<Item = &'a Entry> {
        self.with_prefix(prefix)
    }

    /// Number of keys.
    #[must_use]
    pub fn len(&self) -> usize {
        self.keys.len()
    }

    /// Whether the store has no keys.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The index for a blocking query on this key.
    #[must_use]
    pub fn index_of(&self, key: &[u8]) -> u64 {
        self.keys.get(key).map_or(self.keys.index, |entry| entry.modify_index)
    }

    /// The index for a blocking query on this prefix.
    #[must_use]
    pub fn prefix_index(&self, prefix: &[u8]) -> u64 {
        self.keys.prefix_index(prefix)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `prefix_index`")]
    pub fn index_below(&self, prefix: &[u8]) -> u64 {
        self.prefix_index(prefix)
    }

    /// The session with this ID.
    #[must_use]
    pub fn session(&self, id: SessionId) -> Option<&Session> {
        self.sessions.get(&id).map(|session| &**session)
    }

    /// All sessions, in the order of their IDs.
    pub fn sessions(&self) -> impl Iterator<Item = &Session> {
        self.sessions.values().map(|session| &**session)
    }

    /// The index for a blocking query on sessions.
    #[must_use]
    pub const fn sessions_index(&self) -> u64 {
        self.sessions_index
    }

    /// The keys that a session holds.
    pub fn held_by(&self, session: SessionId) -> impl Iterator<Item = &Bytes> {
        self.keys.held_by(session)
    }

    /// Applies all operations or none. Each operation sees the effects of the earlier ones. Operations after a failed
    /// one are still tried, so that the client gets all failures.
    ///
    /// Returns a commit only if something changed. Writing an identical entry changes nothing.
    pub fn transact(&mut self, now: Time, operations: &[Operation]) -> (Outcome, Option<Commit>) {
        // It cannot fail, so the previous entries are not needed.
        if let [Operation::DeleteTree { prefix }] = operations {
            return (Ok(Vec::new()), self.delete_tree(prefix));
        }
        let (mut results, mut failed, mut before) = (Vec::new(), Vec::new(), Vec::new());
        for (at, operation) in operations.iter().enumerate() {
            match self.carry_out(now, operation, &mut results, &mut before) {
                Ok(()) => {}
                Err(failure) => failed.push(Failed { at, failure }),
            }
        }
        if failed.is_empty() {
            return (Ok(results), self.commit_keys(before));
        }
        for (key, entry) in before.into_iter().rev() {
            self.keys.replace_shared(&key, entry);
        }
        (Err(failed), None)
    }

    fn carry_out(
        &mut self,
        now: Time,
        operation: &Operation,
        results: &mut Vec<Entry>,
        before: &mut Before,
    ) -> Result<(), Failure> {
        match operation {
            Operation::Put { key, value, flags, condition } => {
                let entry = self.put(now, key, value, *flags, *condition)?;
                results.push(Entry { value: Bytes::new(), ..entry.clone() });
                if self.keys.get(key) != Some(&entry) {
                    before.push((key.clone(), self.keys.replace(key, Some(entry))));
                }
            }
            Operation::Delete { key, index } => {
                self.check_key(key)?;
                let Some(entry) = self.keys.get(key) else { return Ok(()) };
                if index.is_some_and(|index| index != entry.modify_index) {
                    return Err(Failure::DeleteStale(text(key)));
                }
                before.push((key.clone(), self.keys.replace(key, None)));
            }
            Operation::DeleteTree { prefix } => {
                let entries: Vec<_> = self.keys.below(prefix).cloned().map(Some).collect();
                before.extend(self.remove_tree(prefix).into_iter().zip(entries));
            }
            Operation::Get { key } => {
                self.check_key(key)?;
                results.push(self.keys.get(key).cloned().ok_or_else(|| Failure::Missing(text(key)))?);
            }
            Operation::GetTree { prefix } => {
                self.check_key(prefix)?;
                results.extend(self.keys.below(prefix).map(|entry| Entry::clone(entry)));
            }
            Operation::CheckIndex { key, index } => {
                self.check_key(key)?;
                let entry = self.keys.get(key).ok_or_else(|| Failure::IndexOfMissing(text(key)))?;
                let (found, wanted) = (entry.modify_index, *index);
                if found != wanted {
                    return Err(Failure::IndexDiffers { key: text(key), found, wanted });
                }
                results.push(Entry { value: Bytes::new(), ..entry.clone() });
            }
            Operation::CheckSession { key, session } => {
                self.check_key(key)?;
                let entry = self.keys.get(key).ok_or_else(|| Failure::SessionOfMissing(text(key)))?;
                if entry.session != Some(*session) {
                    let found = entry.session.map(|session| session.to_string()).unwrap_or_default();
                    return Err(Failure::SessionDiffers { key: text(key), found, wanted: *session });
                }
                results.push(Entry { value: Bytes::new(), ..entry.clone() });
            }
            Operation::CheckNotExists { key } => {
                self.check_key(key)?;
                if self.keys.get(key).is_some() {
                    return Err(Failure::Exists(text(key)));
                }
            }
            Operation::Invalid(words) => return Err(Failure::Invalid(words.clone())),
        }
        Ok(())
    }

    fn check_key(&self, key: &[u8]) -> Result<(), Failure> {
        if key.is_empty() { Err(Failure::NoKey) } else { Ok(()) }
    }

    /// Returns the entry as it would be after the write, which is the existing entry if nothing changes.
    fn put(
        &self,
        now: Time,
        key: &Bytes,
        value: &Bytes,
        flags: u64,
        condition: Condition,
    ) -> Result<Entry, Failure> {
        self.check_key(key)?;
        let size = key.len() + value.len();
        if size > ENTRY_BYTES_MAX {
            return Err(Failure::TooLarge { size, max: ENTRY_BYTES_MAX });
        }
        let found = self.keys.get(key);
        let (holder, locks) = found.map_or((None, 0), |entry| (entry.session, entry.lock_index));
        let (session, lock_index) = match condition {
            Condition::Always => (holder, 0),
            Condition::Index(index) if found.map_or(0, |entry| entry.modify_index) == index => (holder, 0),
            Condition::Index(_) => return Err(Failure::SetStale(text(key))),
            Condition::Lock(session) => {
                // Checked before the session: clients distinguish a delay from an invalid session.
                if self.delays.get(key).is_some_and(|until| *until > now) {
                    return Err(Failure::LockDelay(text(key)));
                }
                if self.session(session).is_none() {
                    return Err(Failure::InvalidSession(session));
                }
                match holder {
                    None => (Some(session), locks.saturating_add(1)),
                    Some(holder) if holder == session => (holder.into(), locks),
                    Some(_) => return Err(Failure::Held(text(key))),
                }
            }
            Condition::Unlock(session) if holder == Some(session) => (None, locks),
            Condition::Unlock(_) => return Err(Failure::NotHeld(text(key))),
        };
        let (key, value, index) = (key.clone(), value.clone(), self.index + 1);
        let create_index = found.map_or(index, |entry| entry.create_index);
        let entry = Entry { key, value, flags, lock_index, session, create_index, modify_index: index };
        Ok(match found {
            Some(found) if *found == Entry { modify_index: found.modify_index, ..entry.clone() } => {
                found.clone()
            }
            _ => entry,
        })
    }

    /// Commits the current state of the keys in `before`.
    fn commit_keys(&mut self, mut before: Before) -> Option<Commit> {
        // Keep the first record of each key, which holds its entry from before the transaction.
        before.sort_by(|(one, _), (other, _)| one.cmp(other));
        before.dedup_by(|(later, _), (first, _)| later == first);
        let index = self.index + 1;
        // A key created and deleted in one transaction counts as a delete: its client has received this index.
        let changes = before.into_iter().map(|(key, _)| match self.keys.get(&key) {
            Some(entry) => Change::Put(entry.clone()),
            None => Change::Delete { key, index },
        });
        let changes: Vec<Change> = changes.collect();
        (!changes.is_empty()).then(|| self.finish(changes))
    }

    fn finish(&mut self, changes: Vec<Change>) -> Commit {
        self.index += 1;
        let index = self.index;
        for run in changes.chunk_by(|a, b| deleted_key(a).and(deleted_key(b)).is_some()) {
            match &run[0] {
                Change::Put(Entry { key, .. }) => self.keys.written(key, index),
                Change::Delete { .. } => {
                    self.keys.deleted(run.iter().filter_map(deleted_key), run.len(), index)
                }
                Change::Begin(_) | Change::End(_) => self.sessions_index = index,
                Change::Delay { .. } | Change::Indexes { .. } => {}
            }
        }
        Commit { index, changes }
    }

    /// Creates a session, overwriting its `create_index` and `modify_index`.
    ///
    /// # Errors
    /// The ID is already in use, or the session's strings exceed [`SESSION_BYTES_MAX`] in total.
    pub fn create_session(&mut self, now: Time, session: Session) -> Result<Commit, Failure> {
        if self.session(session.id).is_some() {
            return Err(Failure::SessionExists(session.id));
        }
        let size = session.size();
        if size > SESSION_BYTES_MAX {
            return Err(Failure::SessionTooLarge { size, max: SESSION_BYTES_MAX });
        }
        let index = self.index + 1;
        let session = Session { create_index: index, modify_index: index, ..session };
        self.insert_session(now, session.clone());
        Ok(self.finish(alloc::vec![Change::Begin(session)]))
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `create_session`")]
    pub fn begin_session(&mut self, now: Time, session: Session) -> Result<Commit, Failure> {
        self.create_session(now, session)
    }

    /// Restarts a session's TTL. Returns `None` if there is no such session.
    pub fn renew_session(&mut self, now: Time, id: SessionId) -> Option<&Session> {
        let session = self.sessions.get(&id)?;
        let end = end(now, session);
        self.set_end(id, end);
        self.session(id)
    }

    /// Ends a session, and releases or deletes the keys that it holds. Returns `None` if there is no such session.
    pub fn destroy_session(&mut self, now: Time, id: SessionId) -> Option<Commit> {
        let session = self.replace_session(id, None)?;
        self.set_end(id, None);
        let index = self.index + 1;
        let time = session.lock_delay.min(LOCK_DELAY_MAX);
        let held: Vec<Bytes> = self.keys.held_by(id).cloned().collect();
        let mut changes = alloc::vec![Change::End(id)];
        for key in held {
            if !time.is_zero() {
                self.delay(now, key.clone(), time);
                changes.push(Change::Delay { key: key.clone(), time });
            }
            let entry = self.keys.get(&key).filter(|_| session.behavior == Behavior::Release);
            let entry = entry.map(|entry| Entry { session: None, modify_index: index, ..entry.clone() });
            self.keys.replace(&key, entry.clone());
            changes.push(entry.map_or(Change::Delete { key, index }, Change::Put));
        }
        Some(self.finish(changes))
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `destroy_session`")]
    pub fn end_session(&mut self, now: Time, id: SessionId) -> Option<Commit> {
        self.destroy_session(now, id)
    }

    /// When the next session expires, and so when to call [`expire`](Store::expire).
    #[must_use]
    pub fn next_expiry(&self) -> Option<Time> {
        self.by_end.keys().next().map(|(end, _)| *end)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `next_expiry`")]
    pub fn next_end(&self) -> Option<Time> {
        self.next_expiry()
    }

    /// Invalidates one expired session. Call it until it returns `None`.
    pub fn expire(&mut self, now: Time) -> Option<Commit> {
        let id = self.overdue(now)?;
        self.destroy_session(now, id)
    }

    /// Applies a commit of another store or an earlier run. TTLs and lock-delays restart, so a session may last longer
    /// than it would have, but never shorter.
    pub fn apply(&mut self, now: Time, commit: Commit) {
        self.index = self.index.max(commit.index);
        let mut changes = commit.changes.into_iter();
        while let Some(change) = changes.next() {
            match change {
                Change::Put(entry) => {
                    let (key, index) = (entry.key.clone(), entry.modify_index);
                    if entry.session.is_some() {
                        // The key was locked again, so its delay had ended.
                        self.delays.remove(&key);
                    }
                    self.keys.replace(&key, Some(entry));
                    self.keys.written(&key, index);
                }
                Change::Delete { key, index } => {
                    self.apply_deletes(index, &take_deletes(key, index, &mut changes));
                }
                Change::Begin(session) => {
                    self.sessions_index = self.sessions_index.max(session.modify_index);
                    self.insert_session(now, session);
                }
                Change::End(id) => {
                    self.sessions_index = self.sessions_index.max(commit.index);
                    self.replace_session(id, None);
                    self.set_end(id, None);
                }
                Change::Delay { key, time } => self.delay(now, key, time),
                Change::Indexes { keys, sessions, forgotten } => {
                    self.keys.index = self.keys.index.max(keys);
                    self.keys.forgotten = self.keys.forgotten.max(forgotten);
                    self.sessions_index = self.sessions_index.max(sessions);
                }
            }
        }
    }

    /// A full dump: the commit that rebuilds this store from an empty one.
    #[must_use]
    pub fn to_commit(&self, now: Time) -> Commit {
        Commit { index: self.index, changes: self.dump(now).collect() }
    }

    /// The changes of [`to_commit`](Self::to_commit), one at a time. A list of them would be nearly half as large as
    /// a store of small keys.
    pub(super) fn dump(&self, now: Time) -> impl Iterator<Item = Change> {
        let (keys, forgotten, sessions) = (self.keys.index, self.keys.forgotten, self.sessions_index);
        let running = self.delays.iter().filter(move |(_, until)| *until > now);
        let delays =
            running.map(move |(key, until)| Change::Delay { key: key.clone(), time: until.since(now) });
        let deletes = self.keys.deletes().map(|(key, index)| Change::Delete { key: key.clone(), index });
        core::iter::once(Change::Indexes { keys, sessions, forgotten })
            .chain(self.sessions().cloned().map(Change::Begin))
            .chain(self.keys.all().cloned().map(Change::Put))
            .chain(deletes)
            .chain(delays)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `to_commit`")]
    pub fn whole(&self, now: Time) -> Commit {
        self.to_commit(now)
    }

    fn insert_session(&mut self, now: Time, session: Session) {
        self.set_end(session.id, end(now, &session));
        self.replace_session(session.id, Some(session));
    }

    fn set_end(&mut self, id: SessionId, end: Option<Time>) {
        let before = self.ends.set(id, end);
        before.map(|before| self.by_end.remove(&(before, id)));
        end.map(|end| self.by_end.insert((end, id), ()));
    }

    fn delay(&mut self, now: Time, key: Bytes, time: Duration) {
        self.delays.insert(key, now + time);
        if self.delays.len() > self.delays_kept {
            self.delays.retain(|until| *until > now);
            self.delays_kept = DELAYS_KEPT.max(2 * self.delays.len());
        }
    }
}

/// When a session that is created or renewed now expires. Clients rely on getting twice the TTL: they request 15 s to
/// get 30 s.
fn end(now: Time, session: &Session) -> Option<Time> {
    (!session.ttl.is_zero()).then(|| now + session.ttl.saturating_mul(2))
}

/// A key as text for error messages.
fn text(key: &[u8]) -> String {
    String::from_utf8_lossy(key).into_owned()
}
