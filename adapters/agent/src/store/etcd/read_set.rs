//! Reads what operations name, as it stood at one moment, and makes a store of just that.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use tidings_core::Time;
use tidings_core::store::{Change, Commit, Condition, Entry, Operation, Session, SessionId, Store};
use tidings_net::etcd::calls::{one, prefix};
use tidings_net::etcd::messages::RangeRequest;
use tidings_net::etcd::{EtcdError, RetryPolicy};

use super::Backend;
use super::records::{KeyLayout, read_entry, read_session};

/// How long lock-delays last in the store that decides, where no time goes by.
const DELAYED: Duration = Duration::from_secs(1);

/// Records that an operation depends on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Need {
    Key(Bytes),
    Below(Bytes),
    Delay(Bytes),
    Session(SessionId),
}

impl Need {
    /// What these operations depend on, each once.
    fn of(operations: &[Operation]) -> BTreeSet<Need> {
        let mut needs = BTreeSet::new();
        for operation in operations {
            match operation {
                // Nobody has such keys: the operation fails, or finds nothing.
                Operation::GetTree { prefix: empty } if empty.is_empty() => {}
                Operation::GetTree { prefix } | Operation::DeleteTree { prefix } => {
                    needs.insert(Need::Below(prefix.clone()));
                }
                Operation::Put { key, condition, .. } => {
                    needs.insert(Need::Key(key.clone()));
                    if let Condition::Lock(session) = condition {
                        needs.insert(Need::Delay(key.clone()));
                        needs.insert(Need::Session(*session));
                    }
                }
                Operation::Delete { key, .. }
                | Operation::Get { key }
                | Operation::CheckIndex { key, .. }
                | Operation::CheckSession { key, .. }
                | Operation::CheckNotExists { key } => {
                    needs.insert(Need::Key(key.clone()));
                }
                Operation::Invalid(_) => {}
            }
        }
        needs
    }

    fn range(&self, places: &KeyLayout) -> RangeRequest {
        match self {
            Need::Key(key) => one(places.key(key)),
            Need::Below(start) => prefix(places.key(start)),
            Need::Delay(key) => one(places.delay(key)),
            Need::Session(id) => one(places.session(*id)),
        }
    }
}

/// What was found of it.
pub(super) struct ReadSet {
    pub(super) needs: BTreeSet<Need>,
    /// Of all of it.
    pub(super) revision: i64,
    pub(super) entries: BTreeMap<Bytes, Entry>,
    sessions: BTreeMap<SessionId, Session>,
    delays: Vec<Bytes>,
}

impl ReadSet {
    /// A store that knows this and nothing else. Its next index is one above the revision.
    pub(super) fn store(&self) -> Store {
        let delays = self.delays.iter().map(|key| Change::Delay { key: key.clone(), time: DELAYED });
        let changes = delays.chain(self.sessions.values().cloned().map(Change::Begin));
        let changes = changes.chain(self.entries.values().cloned().map(Change::Put));
        let mut store = Store::new();
        store.apply(Time::ZERO, Commit { index: self.revision.unsigned_abs(), changes: changes.collect() });
        store
    }

    /// Who holds the keys that operations write, or look at for their holders.
    pub(super) fn holders(&self, operations: &[Operation]) -> BTreeSet<SessionId> {
        let holder = |key: &Bytes| self.entries.get(key).and_then(|entry| entry.session);
        let mut holders = BTreeSet::new();
        for operation in operations {
            match operation {
                Operation::Put { key, .. }
                | Operation::Delete { key, .. }
                | Operation::CheckSession { key, .. } => {
                    holders.extend(holder(key));
                }
                Operation::DeleteTree { prefix } => {
                    let below = self.entries.range(prefix.clone()..);
                    let below = below.take_while(|(key, _)| key.starts_with(prefix));
                    holders.extend(below.filter_map(|(_, entry)| entry.session));
                }
                _ => {}
            }
        }
        holders
    }

    pub(super) fn knows(&self, session: SessionId) -> bool {
        self.sessions.contains_key(&session)
    }
}

impl Backend {
    pub(super) async fn gather(&self, operations: &[Operation]) -> Result<ReadSet, EtcdError> {
        let needs = Need::of(operations);
        let ranges = needs.iter().map(|need| need.range(&self.places)).collect();
        let found = self.client.ranges(ranges, RetryPolicy::Repeatable).await?;
        let (mut entries, mut sessions, mut delays) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
        for (need, kvs) in needs.iter().zip(&found.ranges) {
            for kv in kvs {
                match need {
                    Need::Key(_) | Need::Below(_) => {
                        let entry = read_entry(&self.places, kv)?;
                        entries.insert(entry.key.clone(), entry);
                    }
                    Need::Delay(key) => delays.push(key.clone()),
                    Need::Session(id) => {
                        sessions.insert(*id, read_session(&self.places, kv)?.session);
                    }
                }
            }
        }
        Ok(ReadSet { needs, revision: found.revision, entries, sessions, delays })
    }
}
