//! Records that are too large for gossip: which are to be fetched, from whom, and on which streams.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use smallvec::SmallVec;

use super::messages::Notice;
use super::record::{Key, Stamp, Update};
use super::service::Text;
use crate::input::StreamId;

/// Records to be fetched.
pub(super) const TO_FETCH_MAX: usize = 1024;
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
    /// Members that have this version and were not asked for it yet.
    holders: SmallVec<[Text; 2]>,
    /// A stream is to bring it.
    asked: bool,
}

/// What this node fetches.
#[derive(Clone, Debug, Default)]
pub(crate) struct Fetches {
    to_fetch: BTreeMap<Key, PendingFetch>,
    /// The records that each stream is to bring.
    streams: BTreeMap<StreamId, Vec<Key>>,
}

/// The records to ask one member for.
#[derive(Debug, PartialEq)]
pub(super) struct Request {
    pub(super) holder: Text,
    /// Their keys and the stamps that they have at least, as deletions.
    pub(super) wanted: Vec<Update>,
}

impl Fetches {
    pub(super) fn len(&self) -> usize {
        self.to_fetch.len()
    }

    /// Notes that a record is to be fetched. Returns `false` if there is no room for it.
    pub(super) fn add(&mut self, notice: Notice) -> bool {
        let Notice { holder, key, stamp } = notice;
        if self.to_fetch.len() >= TO_FETCH_MAX && !self.to_fetch.contains_key(&key) {
            return false;
        }
        let wanted = self.to_fetch.entry(key).or_insert(PendingFetch {
            stamp,
            holders: SmallVec::new(),
            asked: false,
        });
        if stamp > wanted.stamp {
            // Whoever has the older version need not have this one.
            (wanted.stamp, wanted.holders) = (stamp, SmallVec::new());
        }
        if stamp == wanted.stamp && wanted.holders.len() < HOLDERS_MAX && !wanted.holders.contains(&holder) {
            wanted.holders.push(holder);
        }
        true
    }

    /// Whom to ask next, and for what: for as many records as the first holder has. `None` if nothing is left
    /// to ask for, or as many streams are open as may be.
    pub(super) fn next(&mut self) -> Option<Request> {
        if self.streams.len() >= STREAMS_MAX {
            return None;
        }
        let holder = self.to_fetch.values().find(|it| !it.asked)?.holders.first()?.clone();
        let mut keys = Vec::new();
        for (key, wanted) in self.to_fetch.iter_mut().filter(|(_, it)| !it.asked) {
            let place = wanted.holders.iter().position(|known| *known == holder);
            if let Some(place) = place {
                wanted.holders.remove(place);
                wanted.asked = true;
                keys.push(Update::Delete(key.clone(), wanted.stamp));
            }
            if keys.len() == PER_STREAM_MAX {
                break;
            }
        }
        Some(Request { holder, wanted: keys })
    }

    /// A stream was opened for a request.
    pub(super) fn opened(&mut self, id: StreamId, request: &Request) {
        self.streams.insert(id, request.wanted.iter().map(|update| update.key().clone()).collect());
    }

    /// A stream has ended. What it did not bring is to be fetched from other holders. Returns whether there is
    /// none for some record.
    pub(super) fn ended(&mut self, id: StreamId) -> bool {
        let keys = self.streams.remove(&id).unwrap_or_default();
        self.requeue(keys.iter())
    }

    /// No stream could be opened for a request. Returns as [`ended`](Self::ended).
    pub(super) fn not_opened(&mut self, request: &Request) -> bool {
        self.requeue(request.wanted.iter().map(Update::key))
    }

    fn requeue<'k>(&mut self, keys: impl Iterator<Item = &'k Key>) -> bool {
        let mut lost = false;
        for key in keys {
            let Some(wanted) = self.to_fetch.get_mut(key) else { continue };
            wanted.asked = false;
            if wanted.holders.is_empty() {
                self.to_fetch.remove(key);
                lost = true;
            }
        }
        lost
    }

    /// An update with this stamp has arrived, by whatever way.
    pub(super) fn arrived(&mut self, key: &Key, stamp: Stamp) {
        if self.to_fetch.get(key).is_some_and(|wanted| wanted.stamp <= stamp) {
            self.to_fetch.remove(key);
        }
    }

    /// An owner is no member any more.
    pub(super) fn forget(&mut self, owner: &str) {
        self.to_fetch.retain(|key, _| *key.owner != *owner);
    }
}

#[cfg(test)]
mod tests {
    use std::format;

    use super::super::record::Kind;
    use super::*;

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
    fn what_is_wanted_is_asked_of_one_after_the_other() {
        let mut fetches = Fetches::default();
        for (holder, id, version) in [("h1", "a", 1), ("h2", "a", 1), ("h1", "b", 1), ("h3", "c", 1)] {
            assert!(fetches.add(notice(holder, id, version)));
        }
        let first = fetches.next().unwrap();
        assert_eq!((&*first.holder, first.wanted.len()), ("h1", 2));
        let second = fetches.next().unwrap();
        assert_eq!((&*second.holder, second.wanted.len()), ("h3", 1));
        assert!(fetches.next().is_none(), "all is asked for");
        // The first stream fails: one of the two is known to be elsewhere.
        let id = StreamId::dialled(1);
        fetches.opened(id, &first);
        assert!(fetches.ended(id), "nobody else has the other");
        let wanted = [Update::Delete(key("a"), stamp(1))].into();
        assert_eq!(fetches.next(), Some(Request { holder: "h2".into(), wanted }));
        fetches.arrived(&key("a"), stamp(1));
        fetches.arrived(&key("c"), stamp(0));
        assert_eq!(fetches.len(), 1, "an older version does not satisfy");
    }

    #[test]
    fn a_newer_version_is_asked_only_of_those_that_have_it() {
        let mut fetches = Fetches::default();
        for (holder, version) in [("old", 1), ("new", 2), ("older", 1)] {
            fetches.add(notice(holder, "a", version));
        }
        let wanted = [Update::Delete(key("a"), stamp(2))].into();
        assert_eq!(fetches.next(), Some(Request { holder: "new".into(), wanted }));
    }

    #[test]
    fn wants_are_bounded() {
        let mut fetches = Fetches::default();
        let taken = (0..2 * TO_FETCH_MAX).filter(|i| fetches.add(notice("h", &format!("{i}"), 1))).count();
        assert_eq!((taken, fetches.len()), (TO_FETCH_MAX, TO_FETCH_MAX));
        assert_eq!(fetches.next().unwrap().wanted.len(), PER_STREAM_MAX);
        fetches.forget("o");
        assert_eq!(fetches.len(), 0);
    }
}
