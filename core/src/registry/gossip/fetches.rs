//! Schedules the fetching of records that are too large for gossip.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use smallvec::SmallVec;

use super::messages::Notice;
use crate::collections::id_map::IdMap;
use crate::interface::input::StreamId;
use crate::registry::record::{Key, Stamp, Update};
use crate::registry::service::Text;

/// Records to be fetched.
pub(crate) const TO_FETCH_MAX: usize = 1024;
/// Members remembered for each as having it.
const HOLDERS_MAX: usize = 4;
/// Records fetched on one stream.
const PER_STREAM_MAX: usize = 64;
/// Streams to fetch on at the same time.
const STREAMS_MAX: usize = 4;

/// A record to be fetched.
#[derive(Clone, Debug)]
struct PendingFetch {
    stamp: Stamp,
    /// Members that have this version and have not been tried yet.
    holders: SmallVec<[Text; 2]>,
    /// It was requested on an open stream.
    requested: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Fetches {
    to_fetch: BTreeMap<Key, PendingFetch>,
    /// The records requested on each stream.
    streams: IdMap<StreamId, Vec<Key>>,
}

/// The records to request from one member.
#[derive(Debug, PartialEq)]
pub(crate) struct Request {
    pub(crate) holder: Text,
    /// Their keys and the stamps that they have at least, as deletions.
    pub(crate) pending: Vec<Update>,
}

impl Fetches {
    pub(crate) fn len(&self) -> usize {
        self.to_fetch.len()
    }

    /// Notes that a record is to be fetched. Returns `false` if there is no room for it.
    pub(crate) fn add(&mut self, notice: Notice) -> bool {
        let Notice { holder, key, stamp } = notice;
        if self.to_fetch.len() >= TO_FETCH_MAX && !self.to_fetch.contains_key(&key) {
            return false;
        }
        let pending = self.to_fetch.entry(key).or_insert(PendingFetch {
            stamp,
            holders: SmallVec::new(),
            requested: false,
        });
        if stamp > pending.stamp {
            // Holders of the older version may not have this one.
            (pending.stamp, pending.holders) = (stamp, SmallVec::new());
        }
        if stamp == pending.stamp && pending.holders.len() < HOLDERS_MAX && !pending.holders.contains(&holder)
        {
            pending.holders.push(holder);
        }
        true
    }

    /// The next request, for all pending records of the first holder. `None` if nothing is pending, or the stream limit
    /// is reached.
    pub(crate) fn next(&mut self) -> Option<Request> {
        if self.streams.len() >= STREAMS_MAX {
            return None;
        }
        let holder = self.to_fetch.values().find(|it| !it.requested)?.holders.first()?.clone();
        let mut keys = Vec::new();
        for (key, pending) in self.to_fetch.iter_mut().filter(|(_, it)| !it.requested) {
            let index = pending.holders.iter().position(|known| *known == holder);
            if let Some(index) = index {
                pending.holders.remove(index);
                pending.requested = true;
                keys.push(Update::Delete(key.clone(), pending.stamp));
            }
            if keys.len() == PER_STREAM_MAX {
                break;
            }
        }
        Some(Request { holder, pending: keys })
    }

    /// A stream was opened for a request.
    pub(crate) fn opened(&mut self, id: StreamId, request: &Request) {
        self.streams.insert(id, request.pending.iter().map(|update| update.key().clone()).collect());
    }

    /// Requeues the records that a stream did not deliver. Returns whether one of them has no holder left.
    pub(crate) fn ended(&mut self, id: StreamId) -> bool {
        let keys = self.streams.remove(&id).unwrap_or_default();
        self.requeue(keys.iter())
    }

    /// No stream could be opened for a request. Returns as [`ended`](Self::ended).
    pub(crate) fn not_opened(&mut self, request: &Request) -> bool {
        self.requeue(request.pending.iter().map(Update::key))
    }

    fn requeue<'k>(&mut self, keys: impl Iterator<Item = &'k Key>) -> bool {
        let mut lost = false;
        for key in keys {
            let Some(pending) = self.to_fetch.get_mut(key) else { continue };
            pending.requested = false;
            if pending.holders.is_empty() {
                self.to_fetch.remove(key);
                lost = true;
            }
        }
        lost
    }

    /// An update with this stamp has arrived, by whatever way.
    pub(crate) fn arrived(&mut self, key: &Key, stamp: Stamp) {
        if self.to_fetch.get(key).is_some_and(|pending| pending.stamp <= stamp) {
            self.to_fetch.remove(key);
        }
    }

    /// An owner is no member any more.
    pub(crate) fn forget(&mut self, owner: &str) {
        self.to_fetch.retain(|key, _| *key.owner != *owner);
    }
}

#[cfg(test)]
mod tests {
    use std::format;

    use super::*;
    use crate::registry::record::Kind;

    fn key(id: &str) -> Key {
        Key { owner: "o".into(), node: "o".into(), kind: Kind::Service, id: id.into() }
    }

    fn stamp(version: u64) -> Stamp {
        Stamp { generation: 1, version }
    }

    fn notice(holder: &str, id: &str, version: u64) -> Notice {
        Notice { holder: holder.into(), key: key(id), stamp: stamp(version) }
    }

    #[test]
    fn holders_are_tried_one_after_the_other() {
        let mut fetches = Fetches::default();
        for (holder, id, version) in [("h1", "a", 1), ("h2", "a", 1), ("h1", "b", 1), ("h3", "c", 1)] {
            assert!(fetches.add(notice(holder, id, version)));
        }
        let first = fetches.next().unwrap();
        assert_eq!((&*first.holder, first.pending.len()), ("h1", 2));
        let second = fetches.next().unwrap();
        assert_eq!((&*second.holder, second.pending.len()), ("h3", 1));
        assert!(fetches.next().is_none(), "all are requested");
        // The first stream fails: one of the two is known to be elsewhere.
        let id = StreamId::dialled(1);
        fetches.opened(id, &first);
        assert!(fetches.ended(id), "the other has no holder left");
        let pending = [Update::Delete(key("a"), stamp(1))].into();
        assert_eq!(fetches.next(), Some(Request { holder: "h2".into(), pending }));
        fetches.arrived(&key("a"), stamp(1));
        fetches.arrived(&key("c"), stamp(0));
        assert_eq!(fetches.len(), 1, "an older version does not satisfy");
    }

    #[test]
    fn a_newer_version_is_requested_only_from_its_holders() {
        let mut fetches = Fetches::default();
        for (holder, version) in [("old", 1), ("new", 2), ("older", 1)] {
            fetches.add(notice(holder, "a", version));
        }
        let pending = [Update::Delete(key("a"), stamp(2))].into();
        assert_eq!(fetches.next(), Some(Request { holder: "new".into(), pending }));
    }

    #[test]
    fn pending_fetches_are_bounded() {
        let mut fetches = Fetches::default();
        let taken = (0..2 * TO_FETCH_MAX).filter(|i| fetches.add(notice("h", &format!("{i}"), 1))).count();
        assert_eq!((taken, fetches.len()), (TO_FETCH_MAX, TO_FETCH_MAX));
        assert_eq!(fetches.next().unwrap().pending.len(), PER_STREAM_MAX);
        fetches.forget("o");
        assert_eq!(fetches.len(), 0);
    }
}
