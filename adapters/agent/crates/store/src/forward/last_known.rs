//! The last responses of the store host to the reads that this agent's clients watch.

use std::collections::{BTreeMap, HashMap};
use std::sync::Mutex;

use bytes::Bytes;
use tidings_agent_runtime::util::mutex::lock;
use tokio::time::Instant;

use super::link::Span;

/// Maximum size of all entries. Those that were least recently used are evicted first.
const BYTES_MAX: usize = 64 << 20;
/// A larger entry is not kept, because it would evict too many others.
pub(super) const ENTRY_BYTES_MAX: usize = BYTES_MAX / 4;
/// Approximate size of an entry besides its key and its response.
const OVERHEAD: usize = 256;

#[derive(Default)]
pub(super) struct LastKnown(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    /// The store that all entries come from.
    store_id: String,
    by_key: HashMap<Bytes, Entry>,
    by_use: BTreeMap<u64, Bytes>,
    uses: u64,
    bytes: usize,
}

struct Entry {
    known: Known,
    last_use: u64,
    /// The number of active watches, and when the first one began.
    watches: Option<(usize, Instant)>,
}

/// An encoded response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Known {
    pub(super) response: Bytes,
    pub(super) index: u64,
    /// The response was still current at this time.
    pub(super) confirmed: Instant,
}

impl LastKnown {
    /// Keeps the response to a request that was `sent` at this time, unless it was overtaken by a later response. The index
    /// alone cannot tell, because it drops when a token gains access to a prefix.
    pub(super) fn put(&self, store_id: &str, key: &Bytes, known: Known, sent: Instant) {
        let entries = &mut *lock(&self.0);
        if entries.store_id != store_id {
            *entries = Entries { store_id: store_id.to_owned(), ..Entries::default() };
        }
        match entries.touch(key) {
            Some(entry) if entry.known.index > known.index && entry.known.confirmed >= sent => return,
            Some(entry) if entry.known.response == known.response => return entry.known = known,
            _ => entries.remove(key),
        }
        if size(key, &known) > ENTRY_BYTES_MAX {
            return;
        }
        entries.bytes += size(key, &known);
        entries.uses += 1;
        entries.by_use.insert(entries.uses, key.clone());
        entries.by_key.insert(key.clone(), Entry { known, last_use: entries.uses, watches: None });
        while entries.bytes > BYTES_MAX
            && let Some(oldest) = entries.by_use.values().next().cloned()
        {
            entries.remove(&oldest);
        }
    }

    pub(super) fn remove(&self, key: &Bytes) {
        lock(&self.0).remove(key);
    }

    /// The response for a key. `span` is that of the latest channel.
    pub(super) fn get(&self, store_id: &str, key: &Bytes, span: Option<Span>) -> Option<Known> {
        let entries = &mut *lock(&self.0);
        if entries.store_id != store_id {
            return None;
        }
        let entry = entries.touch(key)?;
        Some(Known { confirmed: entry.confirmed(span), ..entry.known.clone() })
    }

    /// Records that a blocking query has started to wait for a change after `index`. Returns whether it was counted.
    pub(super) fn start_watch(&self, key: &Bytes, index: u64) -> bool {
        let mut entries = lock(&self.0);
        let Some(entry) = entries.touch(key).filter(|entry| entry.known.index == index) else { return false };
        entry.watches.get_or_insert((0, Instant::now())).0 += 1;
        true
    }

    /// Ends a watch that was counted. `span` is as in [`get`](Self::get).
    pub(super) fn end_watch(&self, key: &Bytes, index: u64, span: Option<Span>) {
        if let Some(entry) = lock(&self.0).touch(key).filter(|entry| entry.known.index == index) {
            entry.known.confirmed = entry.confirmed(span);
            entry.watches =
                entry.watches.filter(|(count, _)| *count > 1).map(|(count, since)| (count - 1, since));
        }
    }
}

impl Entry {
    /// A channel would have reported a change for as long as it worked, but only for a watch that was sent on it.
    fn confirmed(&self, span: Option<Span>) -> Instant {
        match span.zip(self.watches) {
            Some((span, (_, since))) if (span.opened..span.heard).contains(&since) => {
                self.known.confirmed.max(span.heard)
            }
            _ => self.known.confirmed,
        }
    }
}

impl Entries {
    fn touch(&mut self, key: &Bytes) -> Option<&mut Entry> {
        let entry = self.by_key.get_mut(key)?;
        self.uses += 1;
        let key = self.by_use.remove(&std::mem::replace(&mut entry.last_use, self.uses));
        self.by_use.extend(key.map(|key| (self.uses, key)));
        Some(entry)
    }

    fn remove(&mut self, key: &Bytes) {
        if let Some(entry) = self.by_key.remove(key) {
            self.by_use.remove(&entry.last_use);
            self.bytes -= size(key, &entry.known);
        }
    }
}

fn size(key: &Bytes, known: &Known) -> usize {
    key.len() + known.response.len() + OVERHEAD
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn known(index: u64, len: usize) -> Known {
        Known { response: vec![index as u8; len].into(), index, confirmed: Instant::now() }
    }

    #[test]
    fn entries_are_not_replaced_by_older_responses_and_belong_to_one_store() {
        let (cache, key, early) = (LastKnown::default(), Bytes::from("a"), Instant::now());
        let index = |store| cache.get(store, &key, None).map(|it| it.index);
        cache.put("one", &key, known(5, 1), early);
        cache.put("one", &key, known(4, 1), early);
        assert_eq!((index("one"), index("two")), (Some(5), None));
        cache.put("one", &key, known(3, 1), early + Duration::from_secs(3600));
        assert_eq!(index("one"), Some(3));
        cache.put("one", &key, known(6, ENTRY_BYTES_MAX), early);
        assert_eq!(index("one"), None, "the old value is known to be outdated");
        cache.put("two", &key, known(1, 1), early);
        assert_eq!((index("one"), index("two")), (None, Some(1)));
    }

    #[test]
    fn the_least_recently_used_entries_make_room() {
        let (cache, large) = (LastKnown::default(), known(1, 10 << 20));
        let key = |n: u8| Bytes::from(vec![n]);
        for n in 0..10 {
            cache.put("", &key(n), large.clone(), Instant::now());
            cache.get("", &key(0), None);
        }
        let kept: Vec<u8> = (0..10).filter(|n| cache.get("", &key(*n), None).is_some()).collect();
        assert_eq!(kept, [0, 5, 6, 7, 8, 9]);
    }

    #[test]
    fn only_a_watch_on_a_working_channel_makes_an_entry_younger() {
        let (cache, key, first) = (LastKnown::default(), Bytes::from("a"), known(5, 1));
        let start = first.confirmed;
        let at = |hours: u64| start + Duration::from_secs(hours * 3600);
        let span = |opened, heard| Some(Span { opened: at(opened), heard: at(heard) });
        let confirmed = |span| cache.get("", &key, span).unwrap().confirmed;
        cache.put("", &key, first, start);
        assert_eq!(confirmed(span(0, 2)), start, "there is no watch");
        assert!(!cache.start_watch(&key, 6) && cache.start_watch(&key, 5));
        assert_eq!([span(0, 0), span(0, 2), span(1, 2), None].map(confirmed), [start, at(2), start, start]);
        cache.end_watch(&key, 5, span(0, 3));
        assert_eq!(confirmed(span(0, 4)), at(3));
    }
}
