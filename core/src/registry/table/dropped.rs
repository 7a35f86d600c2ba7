//! Remembers what a full table has dropped, so that it is not fetched again while there is no room.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::registry::record::{Key, Kind, Record, Stamp};
use crate::registry::service::Text;

/// Maximum number of evicted records that are remembered. It covers four owners at the default `own_records_max`.
const EVICTED_MAX: usize = 1 << 18;

#[derive(Clone, Copy, Debug)]
struct Evicted {
    digest: u64,
    stamp: Stamp,
    bytes: usize,
    /// For a check, the topic of its instance or node.
    subject: Option<u64>,
}

/// The checks that are held without their output.
#[derive(Clone, Debug, Default)]
pub(crate) struct Originals {
    /// By the digest of the copy: the digest of the original, and the bytes of its output.
    by_copy: BTreeMap<u64, (u64, usize)>,
}

impl Originals {
    /// The digest under which a held record takes part in comparisons.
    pub(crate) fn digest_of(&self, record: &Record) -> u64 {
        self.by_copy.get(&record.digest()).map_or(record.digest(), |(digest, _)| *digest)
    }

    pub(super) fn has_copy(&self, record: &Record) -> bool {
        self.by_copy.contains_key(&record.digest())
    }

    /// What [`digest_of`](Self::digest_of) adds to the sum of all digests.
    pub(super) fn correction(&self) -> u64 {
        self.by_copy.iter().map(|(copy, (digest, _))| digest.wrapping_sub(*copy)).fold(0, u64::wrapping_add)
    }

    pub(crate) fn len(&self) -> usize {
        self.by_copy.len()
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Dropped {
    seed: u64,
    /// By owner and [`Key::topic`].
    evicted: BTreeMap<Text, BTreeMap<u64, Evicted>>,
    /// The topics of each evicted check's subject, and of the check.
    checks: BTreeSet<(u64, u64)>,
    pub(crate) originals: Originals,
    /// Number of evicted records.
    pub(crate) records: usize,
    /// Memory that the evicted records and the dropped output would take.
    pub(super) bytes: usize,
}

impl Dropped {
    pub(super) fn new(seed: u64) -> Self {
        Dropped { seed, ..Dropped::default() }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// The owners of evicted records.
    pub(crate) fn owners(&self) -> impl Iterator<Item = &Text> {
        self.evicted.keys()
    }

    pub(super) fn digests(&self) -> impl Iterator<Item = u64> {
        self.evicted.values().flat_map(BTreeMap::values).map(|it| it.digest)
    }

    /// The version of this key that was evicted.
    pub(crate) fn stamp_of(&self, key: &Key) -> Option<Stamp> {
        Some(self.evicted.get(&key.owner)?.get(&key.topic(self.seed))?.stamp)
    }

    /// Whether a record must stay out because another part of its instance was evicted.
    pub(super) fn excludes(&self, record: &Record) -> bool {
        if self.records == 0 {
            return false;
        }
        let lacks_check = |key: &Key| {
            let topic = key.topic(self.seed);
            self.checks.range((topic, 0)..=(topic, u64::MAX)).next().is_some()
        };
        let key = record.key();
        match key.kind {
            Kind::Service if !key.is_property() => {
                // Only its checks tell the health of an older owner's instance, and one may have been forgotten.
                let is_in_doubt = self.records == EVICTED_MAX && record.stamp().health().is_none();
                lacks_check(key) || lacks_check(&key.of_node()) || is_in_doubt
            }
            Kind::Check => record.subject().is_some_and(|it| self.stamp_of(&it).is_some()),
            Kind::Service | Kind::Node => false,
        }
    }

    /// `digest` is the one under which the record takes part in comparisons.
    pub(super) fn insert(&mut self, record: &Record, digest: u64) {
        let key = record.key();
        self.remove(key);
        if self.records < EVICTED_MAX {
            let (topic, subject) = (key.topic(self.seed), record.subject().map(|it| it.topic(self.seed)));
            let evicted = Evicted { digest, stamp: record.stamp(), bytes: record.bytes(), subject };
            self.evicted.entry(key.owner.clone()).or_default().insert(topic, evicted);
            self.checks.extend(subject.map(|subject| (subject, topic)));
            self.records += 1;
            self.bytes += evicted.bytes;
        }
    }

    pub(super) fn remove(&mut self, key: &Key) {
        if self.records > 0 {
            self.remove_topic(&key.owner, key.topic(self.seed));
        }
    }

    /// Lets peers send an owner's evicted records again.
    pub(super) fn remove_owner(&mut self, owner: &str) {
        let topics: Vec<u64> =
            self.evicted.get(owner).into_iter().flat_map(BTreeMap::keys).copied().collect();
        topics.into_iter().for_each(|topic| self.remove_topic(owner, topic));
    }

    fn remove_topic(&mut self, owner: &str, topic: u64) {
        let Some(of_owner) = self.evicted.get_mut(owner) else { return };
        let Some(evicted) = of_owner.remove(&topic) else { return };
        if of_owner.is_empty() {
            self.evicted.remove(owner);
        }
        if let Some(subject) = evicted.subject {
            self.checks.remove(&(subject, topic));
        }
        self.records -= 1;
        self.bytes -= evicted.bytes;
    }

    pub(super) fn insert_copy(&mut self, copy: &Record, original: &Record) {
        let bytes = original.bytes() - copy.bytes();
        self.originals.by_copy.insert(copy.digest(), (original.digest(), bytes));
        self.bytes += bytes;
    }

    /// A record has left the table. Returns the digest under which it took part in comparisons.
    pub(super) fn release(&mut self, record: &Record) -> u64 {
        let (digest, bytes) = self.originals.by_copy.remove(&record.digest()).unwrap_or((record.digest(), 0));
        self.bytes -= bytes;
        digest
    }
}
