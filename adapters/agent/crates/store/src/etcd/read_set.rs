//! Reads the records that a transaction depends on at one revision, and builds a temporary store from them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use tidings_core::Time;
use tidings_core::store::{Change, Commit, Condition, Entry, Operation, SessionId, Store};
use tidings_net::etcd::calls::{one, prefix};
use tidings_net::etcd::messages::RangeRequest;
use tidings_net::etcd::{EtcdError, RetryPolicy};

use super::Backend;
use super::records::{KeyLayout, StoredSession, read_entry, read_session};

/// The lock delay in the temporary store, whose clock never advances.
const DELAYED: Duration = Duration::from_secs(1);

/// Records that an operation depends on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Dependency {
    Key(Bytes),
    Prefix(Bytes),
    Delay(Bytes),
    Session(SessionId),
}

impl Dependency {
    /// What these operations depend on, each once.
    fn of(operations: &[Operation]) -> BTreeSet<Dependency> {
        let mut dependencies = BTreeSet::new();
        for operation in operations {
            match operation {
                // No key matches: the operation fails, or finds nothing.
                Operation::GetTree { prefix: empty } if empty.is_empty() => {}
                Operation::GetTree { prefix } | Operation::DeleteTree { prefix } => {
                    dependencies.insert(Dependency::Prefix(prefix.clone()));
                }
                Operation::Put { key, condition, .. } => {
                    dependencies.insert(Dependency::Key(key.clone()));
                    if let Condition::Lock(session) = condition {
                        dependencies.insert(Dependency::Delay(key.clone()));
                        dependencies.insert(Dependency::Session(*session));
                    }
                }
                Operation::Delete { key, .. }
                | Operation::Get { key }
                | Operation::CheckIndex { key, .. }
                | Operation::CheckSession { key, .. }
                | Operation::CheckNotExists { key } => {
                    dependencies.insert(Dependency::Key(key.clone()));
                }
                Operation::Invalid(_) => {}
            }
        }
        dependencies
    }

    fn range(&self, layout: &KeyLayout) -> RangeRequest {
        match self {
            Dependency::Key(key) => one(layout.key(key)),
            Dependency::Prefix(start) => prefix(layout.key(start)),
            Dependency::Delay(key) => one(layout.delay(key)),
            Dependency::Session(id) => one(layout.session(*id)),
        }
    }
}

pub(super) struct ReadSet {
    pub(super) dependencies: BTreeSet<Dependency>,
    /// The revision at which all records were read.
    pub(super) revision: i64,
    pub(super) entries: BTreeMap<Bytes, Entry>,
    pub(super) sessions: BTreeMap<SessionId, StoredSession>,
    delays: Vec<Bytes>,
}

impl ReadSet {
    /// A store with only these records. Its next index is one above the revision.
    pub(super) fn store(&self) -> Store {
        let delays = self.delays.iter().map(|key| Change::Delay { key: key.clone(), time: DELAYED });
        let changes =
            delays.chain(self.sessions.values().map(|stored| Change::Begin(stored.session.clone())));
        let changes = changes.chain(self.entries.values().cloned().map(Change::Put));
        let mut store = Store::new();
        store.apply(Time::ZERO, Commit { index: self.revision.unsigned_abs(), changes: changes.collect() });
        store
    }

    /// The sessions that hold the keys which the operations write or check.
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
    pub(super) async fn read_set(&self, operations: &[Operation]) -> Result<ReadSet, EtcdError> {
        let dependencies = Dependency::of(operations);
        let ranges = dependencies.iter().map(|dependency| dependency.range(&self.layout)).collect();
        let found = self.client.ranges(ranges, RetryPolicy::Repeatable).await?;
        let (mut entries, mut sessions, mut delays) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
        for (dependency, kvs) in dependencies.iter().zip(&found.ranges) {
            for kv in kvs {
                match dependency {
                    Dependency::Key(_) | Dependency::Prefix(_) => {
                        let entry = read_entry(&self.layout, kv)?;
                        entries.insert(entry.key.clone(), entry);
                    }
                    Dependency::Delay(key) => delays.push(key.clone()),
                    Dependency::Session(id) => {
                        sessions.insert(*id, read_session(&self.layout, kv)?);
                    }
                }
            }
        }
        Ok(ReadSet { dependencies, revision: found.revision, entries, sessions, delays })
    }
}
