//! The last responses of the store host to the reads that this agent's clients watch.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use tidings_agent_runtime::util::mutex::lock;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::key_index::{KeyIndex, Keys};
use super::link::Span;

/// Maximum size of all entries. Those that were least recently used are evicted first.
const BYTES_MAX: usize = 64 << 20;
/// A larger entry is not kept, because it would evict too many others.
pub(super) const ENTRY_BYTES_MAX: usize = BYTES_MAX / 4;
/// Approximate size of an entry besides its key and its response.
const OVERHEAD: usize = 384;

#[derive(Default)]
pub(super) struct LastKnown(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    /// The store that all entries come from.
    store_id: String,
    by_key: HashMap<Bytes, Entry>,
    by_use: BTreeMap<u64, Bytes>,
    by_kv_keys: KeyIndex<Bytes>,
    /// The reads in flight that no write has overtaken.
    reads: KeyIndex<Arc<Notify>>,
    /// Orders the uses, and numbers the reads.
    uses: u64,
    bytes: usize,
}

struct Entry {
    known: Known,
    /// Its position in `by_kv_keys`.
    kv_keys: (Keys, u64),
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

/// A read in flight. If a write overtakes it, its response may be from before that write.
pub(super) struct PendingRead<'a> {
    cache: &'a LastKnown,
    pub(super) key: &'a Bytes,
    kv_keys: (Keys, u64),
    sent: Instant,
    overtaken: Arc<Notify>,
}

impl PendingRead<'_> {
    /// Waits until this agent has written one of the keys.
    pub(super) async fn overtaken(&self) {
        self.overtaken.notified().await;
    }

    /// Keeps the store host's response, unless it was overtaken by a later response or by a write. The index alone
    /// cannot tell, because it drops when a token gains access to a prefix.
    pub(super) fn put(&self, store_id: &str, known: Known) {
        let entries = &mut *lock(&self.cache.0);
        entries.use_store(store_id);
        let is_overtaken = !entries.reads.contains(&self.kv_keys);
        match entries.touch(self.key) {
            Some(entry) if entry.known.index > known.index && entry.known.confirmed >= self.sent => {}
            Some(entry) if entry.known.response == known.response => entry.known = known,
            // Any entry was read after the write, so a response that is at least as new has the write too.
            None if is_overtaken => {}
            _ => entries.replace(self, known),
        }
    }

    /// Keeps a replica's response if it is newer than the cached one.
    pub(super) fn put_if_newer(&self, store_id: &str, known: Known) {
        let entries = &mut *lock(&self.cache.0);
        entries.use_store(store_id);
        let is_newer = entries.by_key.get(self.key).is_none_or(|entry| entry.known.index < known.index);
        if is_newer && entries.reads.contains(&self.kv_keys) {
            entries.replace(self, known);
        }
    }
}

impl Drop for PendingRead<'_> {
    fn drop(&mut self) {
        lock(&self.cache.0).reads.remove(&self.kv_keys);
    }
}

impl LastKnown {
    /// Call this before the read is sent. Its response depends on `kv_keys`, and is kept under `key`.
    pub(super) fn begin_read<'a>(&'a self, key: &'a Bytes, kv_keys: Keys) -> PendingRead<'a> {
        let (mut entries, overtaken) = (lock(&self.0), Arc::default());
        entries.uses += 1;
        let kv_keys = (kv_keys, entries.uses);
        entries.reads.insert(kv_keys.clone(), Arc::clone(&overtaken));
        PendingRead { cache: self, key, kv_keys, sent: Instant::now(), overtaken }
    }

    /// Removes the responses that depend on these keys, and keeps the reads in flight from bringing them back.
    pub(super) fn invalidate(&self, written: &Keys) {
        let entries = &mut *lock(&self.0);
        entries.by_kv_keys.take(written).iter().for_each(|key| entries.remove(key));
        entries.reads.take(written).iter().for_each(|overtaken| overtaken.notify_one());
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
    fn use_store(&mut self, store_id: &str) {
        if self.store_id != store_id {
            let reads = std::mem::take(&mut self.reads);
            *self = Entries { store_id: store_id.to_owned(), reads, uses: self.uses, ..Entries::default() };
        }
    }

    fn replace(&mut self, read: &PendingRead<'_>, known: Known) {
        let key = read.key;
        self.remove(key);
        if size(key, &known) > ENTRY_BYTES_MAX {
            return;
        }
        self.bytes += size(key, &known);
        self.uses += 1;
        self.by_use.insert(self.uses, key.clone());
        let kv_keys = read.kv_keys.clone();
        self.by_kv_keys.insert(kv_keys.clone(), key.clone());
        self.by_key.insert(key.clone(), Entry { known, kv_keys, last_use: self.uses, watches: None });
        while self.bytes > BYTES_MAX
            && let Some(oldest) = self.by_use.values().next().cloned()
        {
            self.remove(&oldest);
        }
    }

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
            self.by_kv_keys.remove(&entry.kv_keys);
            self.bytes -= size(key, &entry.known);
        }
    }
}

/// The cache key counts twice, because the entry also has the KV key in it.
fn size(key: &Bytes, known: &Known) -> usize {
    2 * key.len() + known.response.len() + OVERHEAD
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn known(index: u64, len: usize) -> Known {
        Known { response: vec![index as u8; len].into(), index, confirmed: Instant::now() }
    }

    fn begin<'a>(cache: &'a LastKnown, key: &'a Bytes) -> PendingRead<'a> {
        cache.begin_read(key, Keys::One(key.clone()))
    }

    fn put(cache: &LastKnown, store_id: &str, key: &Bytes, known: Known, sent: Instant) {
        let mut read = begin(cache, key);
        read.sent = sent;
        read.put(store_id, known);
    }

    #[test]
    fn a_read_that_a_write_has_overtaken_does_not_bring_back_the_old_value() {
        let (cache, key) = (LastKnown::default(), Bytes::from("a"));
        let index = || cache.get("one", &key, None).map(|it| it.index);
        let early = begin(&cache, &key);
        cache.invalidate(&Keys::One(key.clone()));
        early.put("one", known(4, 1));
        early.put_if_newer("one", known(4, 1));
        assert_eq!(index(), None);
        begin(&cache, &key).put("one", known(5, 1));
        for (response, kept) in [(4, 5), (6, 6)] {
            early.put("one", known(response, 1));
            assert_eq!(index(), Some(kept));
        }
    }

    #[test]
    fn entries_are_not_replaced_by_older_responses_and_belong_to_one_store() {
        let (cache, key, early) = (LastKnown::default(), Bytes::from("a"), Instant::now());
        let index = |store| cache.get(store, &key, None).map(|it| it.index);
        put(&cache, "one", &key, known(5, 1), early);
        put(&cache, "one", &key, known(4, 1), early);
        assert_eq!((index("one"), index("two")), (Some(5), None));
        put(&cache, "one", &key, known(3, 1), early + Duration::from_secs(3600));
        assert_eq!(index("one"), Some(3));
        put(&cache, "one", &key, known(6, ENTRY_BYTES_MAX), early);
        assert_eq!(index("one"), None, "the old value is known to be outdated");
        put(&cache, "two", &key, known(1, 1), early);
        assert_eq!((index("one"), index("two")), (None, Some(1)));
    }

    #[test]
    fn the_least_recently_used_entries_make_room() {
        let (cache, large) = (LastKnown::default(), known(1, 10 << 20));
        let key = |n: u8| Bytes::from(vec![n]);
        for n in 0..10 {
            put(&cache, "", &key(n), large.clone(), Instant::now());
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
        put(&cache, "", &key, first, start);
        assert_eq!(confirmed(span(0, 2)), start, "there is no watch");
        assert!(!cache.start_watch(&key, 6) && cache.start_watch(&key, 5));
        assert_eq!([span(0, 0), span(0, 2), span(1, 2), None].map(confirmed), [start, at(2), start, start]);
        cache.end_watch(&key, 5, span(0, 3));
        assert_eq!(confirmed(span(0, 4)), at(3));
    }
}
