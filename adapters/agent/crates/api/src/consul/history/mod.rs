//! What this agent has seen in the last hour (`adapters/agent/docs/http.md#overview`), in memory.
//!
//! Each kind of entry has bounds of its own, so that a flood of one kind never displaces another. Beside the entries
//! it lists what has changed lately, so that a client need not read the complete catalog again.

mod entry;
mod queue;
mod recorder;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::Serialize;
use tidings_agent_access::Caller;
use tidings_agent_runtime::util::moment::Moment;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::util::unix_time;
use tidings_core::registry::record::Kind;
use tidings_core::registry::service::Text;
use tokio::sync::watch;

use self::entry::Entry;
pub(super) use self::entry::{check_state, member_state, prefix};
use self::queue::{BoundedQueue, Stamp};
pub(super) use self::recorder::record;

const RETENTION: Duration = Duration::from_secs(3600);
/// The kinds of entries, in the order of [`queue_of`], and how many of each are retained.
const KINDS: [(&str, usize); 5] =
    [("join", 1024), ("member", 2048), ("check", 2048), ("event", 512), ("query", 256)];
/// Changes retained. A client that is further behind reads everything again.
const CHANGES_MAX: usize = 4096;
/// Changes are listed for this long after a read, which is longer than a blocking query waits. Most agents are never read.
const FOLLOWED_FOR: Duration = Duration::from_secs(15 * 60);
/// Bytes of text in each queue.
const BYTES_MAX: usize = 256 << 10;

const fn queue_of(entry: &Entry) -> usize {
    match entry {
        Entry::Join(_) => 0,
        Entry::Member(_) => 1,
        Entry::Check(_) => 2,
        Entry::Event(_) => 3,
        Entry::Query(_) => 4,
    }
}

/// Names a node, or an instance or check on it, that was added, changed or removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Change {
    pub(super) node: Text,
    pub(super) kind: Kind,
    pub(super) id: Text,
    /// The name of the service, which decides who may see it; empty for a node and its own checks.
    pub(super) service: Text,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct DatedEntry {
    index: u64,
    time: u64,
    #[serde(flatten)]
    entry: Entry,
}

/// What was recorded after a client's index.
pub(super) struct Update {
    pub(super) index: u64,
    /// `None`: they are not known, and `entries` has all that are retained.
    pub(super) changes: Option<Vec<Change>>,
    /// Oldest first.
    pub(super) entries: Vec<DatedEntry>,
    /// For each kind, the time after which no entry has been dropped.
    pub(super) since: BTreeMap<&'static str, u64>,
}

impl Update {
    /// Leaves out what a client may not see.
    pub(super) fn retain_visible(&mut self, caller: &Caller) {
        self.entries.retain_mut(|dated| dated.entry.redact(caller));
        self.changes.iter_mut().for_each(|all| all.retain(|it| caller.sees_on(&it.node, &it.service)));
    }
}

/// Clones share it.
#[derive(Clone)]
pub(super) struct History(Arc<Inner>);

struct Inner {
    queues: Mutex<Queues>,
    /// Grows with each entry and change.
    index: watch::Sender<u64>,
    /// The start, in Unix milliseconds and on the monotonic clock.
    started: (u64, Moment),
}

struct Queues {
    entries: [BoundedQueue<Entry>; KINDS.len()],
    changes: BoundedQueue<Change>,
    /// When the last reader is taken to be gone.
    followed_until: u64,
}

impl History {
    pub(super) fn new(now: u64) -> Self {
        // Above all indexes of an earlier run, and still exact in JavaScript.
        let start = Stamp { index: now.saturating_mul(1000).max(1), time: now };
        let queues = Queues {
            entries: KINDS.map(|(_, entries_max)| BoundedQueue::new(start, entries_max, BYTES_MAX)),
            changes: BoundedQueue::new(start, CHANGES_MAX, BYTES_MAX),
            followed_until: 0,
        };
        let (index, started) = (watch::Sender::new(start.index), (now, Moment::now()));
        History(Arc::new(Inner { queues: Mutex::new(queues), index, started }))
    }

    /// The time for stamps: Unix milliseconds, as if the wall clock had not been stepped since the start.
    fn now(&self) -> u64 {
        let (millis, moment) = self.0.started;
        millis + moment.elapsed().as_millis() as u64
    }

    pub(super) fn index(&self) -> u64 {
        *self.0.index.borrow()
    }

    /// Waits until the index differs from this one.
    pub(super) async fn changed_from(&self, known: u64) {
        let _ = self.0.index.subscribe().wait_for(|index| *index != known).await;
    }

    /// Call it with the queues locked, or a reader could get an index without its item.
    fn next_stamp(&self, time: u64) -> Stamp {
        self.0.index.send_if_modified(|index| {
            *index += 1;
            // Usually no client is waiting. One that subscribes later reads the index first.
            self.0.index.receiver_count() > 0
        });
        Stamp { index: self.index(), time }
    }

    fn add_entry(&self, now: u64, entry: Entry) {
        let mut queues = lock(&self.0.queues);
        queues.entries[queue_of(&entry)].push(self.next_stamp(now), entry.bytes(), entry);
    }

    /// Returns whether a client may want the changes that have just happened. If not, every earlier index becomes too old.
    fn begin_changes(&self, now: u64) -> bool {
        let mut queues = lock(&self.0.queues);
        let is_followed = now < queues.followed_until;
        if !is_followed {
            queues.changes = BoundedQueue::new(self.next_stamp(now), CHANGES_MAX, BYTES_MAX);
        }
        is_followed
    }

    fn add_change(&self, now: u64, change: Change) {
        let mut queues = lock(&self.0.queues);
        queues.changes.push(
            self.next_stamp(now),
            change.node.len() + change.id.len() + change.service.len(),
            change,
        );
    }

    /// What a client that has read up to `known` lacks, dated by the wall clock as it is set now.
    pub(super) fn read(&self, known: u64) -> Update {
        let now = self.now();
        // Whole seconds, so that an entry has the same time in every response.
        let step = (unix_time::millis() as i64 - now as i64 + 500).div_euclid(1000) * 1000;
        let mut update = self.read_at(now, known);
        let times = update.entries.iter_mut().map(|it| &mut it.time).chain(update.since.values_mut());
        times.for_each(|time| *time = time.saturating_add_signed(step));
        update
    }

    fn read_at(&self, now: u64, known: u64) -> Update {
        let mut queues = lock(&self.0.queues);
        queues.followed_until = now + FOLLOWED_FOR.as_secs() * 1000;
        let index = self.index();
        let changes = (queues.changes.complete_after().index..=index)
            .contains(&known)
            .then(|| queues.changes.after(known).map(|(_, change)| change.clone()).collect::<Vec<_>>());
        let after = if changes.is_some() { known } else { 0 };
        let (mut entries, mut since) = (Vec::new(), BTreeMap::new());
        for ((kind, _), queue) in KINDS.iter().zip(&mut queues.entries) {
            queue.expire(now.saturating_sub(RETENTION.as_secs() * 1000));
            since.insert(*kind, queue.complete_after().time);
            let dated = |(Stamp { index, time }, entry): (Stamp, &Entry)| DatedEntry {
                index,
                time,
                entry: entry.clone(),
            };
            entries.extend(queue.after(after).map(dated));
        }
        entries.sort_by_key(|entry| entry.index);
        Update { index, changes, entries, since }
    }
}

#[cfg(test)]
mod tests {
    use super::entry::{MemberChange, Message};
    use super::*;

    const HOUR: u64 = 3_600_000;

    #[test]
    fn a_flood_of_events_and_joins_is_bounded_and_displaces_no_failure() {
        let history = History::new(HOUR);
        let failure = Entry::Member(MemberChange { to: Some("failed"), ..MemberChange::default() });
        history.add_entry(HOUR + 1, failure.clone());
        let (name, payload) = ("n".repeat(1000), "€".repeat(1000));
        for n in 0..5000 {
            history.add_entry(HOUR + 2 + n, Entry::Event(Message::new(&name, "", payload.as_bytes())));
            let join = MemberChange { node: name.clone(), ..MemberChange::default() };
            history.add_entry(HOUR + 2 + n, Entry::Join(join));
        }
        let update = history.read_at(2 * HOUR, 0);
        assert_eq!(update.entries[0].entry, failure);
        assert!(update.entries.iter().map(|it| it.entry.bytes()).sum::<usize>() <= 2 * BYTES_MAX);
        assert_eq!((update.since["member"], update.since["event"]), (HOUR, HOUR + 5001 - 512));

        let later = history.read_at(2 * HOUR + 2, 0);
        assert!(later.entries.iter().all(|it| it.entry != failure));
        assert_eq!(later.since["member"], HOUR + 2);
    }

    #[test]
    fn entries_keep_their_age_when_the_clock_is_stepped() {
        let now = unix_time::millis();
        for start in [now - 24 * HOUR, now + 24 * HOUR] {
            let history = History::new(start);
            history.add_entry(history.now(), Entry::Member(MemberChange::default()));
            let update = history.read(0);
            for time in [update.entries[0].time, update.since["member"]] {
                assert!(time.abs_diff(now) < 60_000, "{time} is not near {now}");
            }
        }
    }

    #[test]
    fn a_client_that_returns_after_changes_were_skipped_reads_everything() {
        let history = History::new(HOUR);
        assert!(!history.begin_changes(HOUR));
        let known = history.read_at(HOUR, 0).index;
        assert!(history.begin_changes(HOUR + 660_000), "a blocking query may still be waiting");
        assert_eq!(history.read_at(HOUR + 660_000, known).changes, Some(Vec::new()));
        assert!(!history.begin_changes(2 * HOUR));
        assert_ne!(history.index(), known, "a client that waits wakes up");
        assert_eq!(history.read_at(2 * HOUR, known).changes, None);
    }

    #[test]
    fn changes_are_listed_only_if_none_is_missing() {
        let history = History::new(HOUR);
        let start = history.index();
        for _ in 0..=CHANGES_MAX {
            history.add_change(
                HOUR,
                Change { node: "a".into(), kind: Kind::Node, id: "".into(), service: "".into() },
            );
        }
        let last = history.index();
        for (known, expected) in
            [(0, None), (start, None), (start + 1, Some(CHANGES_MAX)), (last, Some(0)), (last + 1, None)]
        {
            assert_eq!(history.read_at(HOUR, known).changes.map(|all| all.len()), expected, "{known}");
        }
    }
}
