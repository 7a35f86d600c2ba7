//! Deadlines: an array for those that every node has, a heap with cancellation for the rest.

use alloc::sync::Arc;
use alloc::vec::Vec;

use hashbrown::HashMap;

use crate::interface::event::QueryId;
use crate::interface::input::{PersistId, ResolveId, StreamId};
use crate::interface::time::Time;

/// Deadlines of which a node has one each. Those due at the same moment come in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub(crate) enum Tick {
    /// The ack of the current probe is late: start indirect probes.
    ProbeLate,
    /// The running probe ends.
    ProbeEnd,
    /// Start a probe.
    Probe,
    /// Send a round of random gossip.
    Gossip,
    /// Gossip to the ring successors, or request missing updates.
    Rings,
    /// Push/pull with a member.
    PushPull,
    /// Exchange state once more after a join.
    AfterJoin,
    /// The running leave enters its next stage.
    Leave,
    /// Reap members whose time-out has passed.
    Reap,
    /// Reconnect to a failed member.
    Reconnect,
    /// Check the queue depths.
    QueueCheck,
    /// Write the clocks into the snapshot.
    SnapshotClock,
    /// Deliver coalesced member events.
    MemberEvents,
    /// Deliver coalesced user events.
    UserEvents,
    /// Run the registry's anti-entropy with a member.
    RegistrySync,
    /// Look for the cluster at the seeds.
    Seeds,
}

const TICKS: [Tick; 16] = [
    Tick::ProbeLate,
    Tick::ProbeEnd,
    Tick::Probe,
    Tick::Gossip,
    Tick::Rings,
    Tick::PushPull,
    Tick::AfterJoin,
    Tick::Leave,
    Tick::Reap,
    Tick::Reconnect,
    Tick::QueueCheck,
    Tick::SnapshotClock,
    Tick::MemberEvents,
    Tick::UserEvents,
    Tick::RegistrySync,
    Tick::Seeds,
];

const _: () = assert!(TICKS[TICKS.len() - 1] as usize == TICKS.len() - 1);

/// Deadlines of which there may be many, named by what they are about.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Key {
    /// A suspicion times out.
    Suspicion(Arc<str>),
    /// A member has announced a restart: until then fast detection does not apply to it.
    Restart(Arc<str>),
    /// This node stops counting as recently started.
    Young,
    /// Events and queries stop waiting for this lone node's attempt to join.
    FirstJoin,
    /// No further rejoin has followed one that failed.
    NextRejoin,
    /// Another ping from an unknown member may lead to a reconnect.
    UnknownPing,
    /// SWIM forgets a dead or left member.
    Forget(Arc<str>),
    /// A name has moved to another address: older claims to it are ignored until then.
    AddressChanged(Arc<str>),
    /// The old address of a contested name is pinged again, or has not answered.
    AddressConflict(Arc<str>),
    /// A member whose return or departure is in question is pinged again, or has not responded.
    Verification(Arc<str>),
    /// The former members are tried again, next to the seeds.
    FormerMembers,
    /// A node that was away asks a peer for its state.
    CatchUp,
    /// Another sign of an absence may start a catch-up; keyed by whether the absence was long.
    CatchUpPause(bool),
    /// A node that nothing reaches starts its next push/pull.
    CallOut,
    /// An indirect probe for another member times out; keyed by our sequence number.
    Forward(u32),
    /// The TTL of a property is over; keyed by its member and key.
    Property(Arc<(Arc<str>, Arc<str>)>),
    /// A stream times out.
    Stream(StreamId),
    /// A keep-alive is due on a request stream.
    KeepAlive(StreamId),
    /// A name look-up times out.
    Resolve(ResolveId),
    /// A write to disk times out.
    Persist(PersistId),
    /// A query of this node ends.
    OpenQuery(QueryId),
    /// A received query may no longer be answered.
    PendingQuery(QueryId),
    /// The next step for a message too large for a datagram is due; keyed by its hash.
    Large(u64),
    /// A message waits to be sent on a stream.
    Transfers,
    /// The next step of a diagnostic probe is due.
    DiagnosticProbe,
    /// The wait for a broadcast is over.
    Wait(u64),
    /// A queued removal is due.
    Removals,
    /// A leaving member should have left by now.
    StuckLeaving(Arc<str>),
    /// This node sends its leave intent once more.
    RepeatLeave,
    /// This leaving node looks for more peers to take its records.
    Handover,
    /// The root of the tree sends the catalog changes that it has collected.
    Batch,
    /// Changes that should have arrived in a batch have not.
    ExpectedBatch,
    /// A comparison over TCP is due, because gossip keeps failing.
    Fallback,
    /// Records that should have been fetched by now have not arrived.
    OverdueRecords,
    /// No cluster has found this node, which is its own only seed.
    FirstMember,
    /// An outgoing request times out before its turn has come.
    WaitingRequest(u64),
    /// A health check is due.
    Check(u64),
    /// A check's new output is gossiped.
    Output(u64),
    /// An instance has been critical for too long, by this check.
    Deregister(u64),
    /// The registration log records that the results of probes are current.
    Heartbeat,
    /// The external nodes whose owner is gone are reviewed.
    Orphans,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Due {
    Tick(Tick),
    Key(Key),
}

#[derive(Clone, Debug)]
struct Entry {
    at: Time,
    /// Entries due at the same moment come in the order they were set.
    order: u64,
    key: Key,
}

impl Entry {
    fn rank(&self) -> (Time, u64) {
        (self.at, self.order)
    }
}

/// All deadlines of a node.
// The fields that every input uses come first.
#[repr(C)]
#[derive(Clone, Debug)]
pub(crate) struct Timers {
    /// The earliest of `ticks`, which is read far more often than it changes.
    first_tick: Time,
    /// A binary heap; `indexes` maps each key to its entry.
    heap: Vec<Entry>,
    ticks: [Time; TICKS.len()],
    indexes: HashMap<Key, usize, foldhash::fast::FixedState>,
    next_order: u64,
}

impl Timers {
    pub(crate) fn new(hash_seed: u64) -> Self {
        Timers {
            ticks: [Time::MAX; TICKS.len()],
            first_tick: Time::MAX,
            heap: Vec::new(),
            indexes: HashMap::with_hasher(foldhash::fast::FixedState::with_seed(hash_seed)),
            next_order: 0,
        }
    }

    /// Frees memory left from busier times.
    pub(crate) fn release_memory(&mut self) {
        self.heap.shrink_to(0);
        self.indexes.shrink_to(0);
    }

    /// Frees the memory for keyed deadlines if none is set.
    pub(crate) fn release_if_empty(&mut self) {
        if self.heap.is_empty() {
            self.release_memory();
        }
    }

    /// The earliest deadline.
    #[inline]
    pub(crate) fn next(&self) -> Option<Time> {
        let keyed = self.heap.first().map_or(Time::MAX, |entry| entry.at);
        Some(self.first_tick.min(keyed)).filter(|at| *at != Time::MAX)
    }

    /// Whether a deadline is at or before `now`. Called for each input, and usually false.
    #[inline]
    pub(crate) fn is_due(&self, now: Time) -> bool {
        self.next().is_some_and(|at| at <= now)
    }

    pub(crate) fn set_tick(&mut self, tick: Tick, at: Time) {
        let before = core::mem::replace(&mut self.ticks[tick as usize], at);
        if at <= self.first_tick {
            self.first_tick = at;
        } else if before == self.first_tick {
            self.first_tick = self.ticks.iter().copied().min().unwrap_or(Time::MAX);
        }
    }

    pub(crate) fn clear_tick(&mut self, tick: Tick) {
        self.set_tick(tick, Time::MAX);
    }

    /// When a tick is due; [`Time::MAX`]: it is not set.
    pub(crate) fn tick(&self, tick: Tick) -> Time {
        self.ticks[tick as usize]
    }

    /// Sets or moves a deadline.
    pub(crate) fn set(&mut self, key: Key, at: Time) {
        self.cancel(&key);
        let order = self.next_order;
        self.next_order += 1;
        let index = self.heap.len();
        self.indexes.insert(key.clone(), index);
        self.heap.push(Entry { at, order, key });
        self.sift_up(index);
    }

    pub(crate) fn get(&self, key: &Key) -> Option<Time> {
        self.indexes.get(key).map(|index| self.heap[*index].at)
    }

    /// Sets a deadline, but never postpones it.
    pub(crate) fn set_unless_earlier(&mut self, key: Key, at: Time) {
        if self.get(&key).is_none_or(|planned| at < planned) {
            self.set(key, at);
        }
    }

    pub(crate) fn is_set(&self, key: &Key) -> bool {
        self.indexes.contains_key(key)
    }

    /// Whether any keyed deadline is set. Checking this first saves building and hashing a key.
    pub(crate) const fn has_keys(&self) -> bool {
        !self.heap.is_empty()
    }

    /// Drops a deadline; does nothing if it is not set.
    pub(crate) fn cancel(&mut self, key: &Key) {
        let Some(index) = self.indexes.remove(key) else { return };
        self.heap.swap_remove(index);
        if index < self.heap.len() {
            self.indexes.insert(self.heap[index].key.clone(), index);
            let index = self.sift_up(index);
            self.sift_down(index);
        }
        if self.heap.is_empty() && self.heap.capacity() > 16 {
            self.heap = Vec::new();
            self.indexes.shrink_to(0);
        }
    }

    /// Takes out the earliest deadline at or before `now`.
    pub(crate) fn pop(&mut self, now: Time) -> Option<Due> {
        if !self.is_due(now) {
            return None;
        }
        let keyed = self.heap.first().map_or(Time::MAX, |entry| entry.at);
        if self.first_tick <= keyed {
            let index = self.ticks.iter().position(|at| *at == self.first_tick)?;
            let tick = TICKS[index];
            self.clear_tick(tick);
            return Some(Due::Tick(tick));
        }
        let key = self.heap[0].key.clone();
        self.cancel(&key);
        Some(Due::Key(key))
    }

    fn swap(&mut self, a: usize, b: usize) {
        self.heap.swap(a, b);
        for index in [a, b] {
            if let Some(known) = self.indexes.get_mut(&self.heap[index].key) {
                *known = index;
            }
        }
    }

    fn sift_up(&mut self, mut index: usize) -> usize {
        while index > 0 {
            let parent = (index - 1) / 2;
            if self.heap[parent].rank() <= self.heap[index].rank() {
                break;
            }
            self.swap(parent, index);
            index = parent;
        }
        index
    }

    fn sift_down(&mut self, mut index: usize) {
        loop {
            let children = [2 * index + 1, 2 * index + 2];
            let Some(least) =
                children.into_iter().filter(|c| *c < self.heap.len()).min_by_key(|c| self.heap[*c].rank())
            else {
                return;
            };
            if self.heap[index].rank() <= self.heap[least].rank() {
                return;
            }
            self.swap(index, least);
            index = least;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeMap;
    use quickcheck_macros::quickcheck;

    #[quickcheck]
    fn it_behaves_like_an_ordered_map_of_deadlines(steps: Vec<(u8, u16, bool)>) -> bool {
        let mut timers = Timers::new(7);
        let mut model: BTreeMap<u32, (u64, u64)> = BTreeMap::new();
        for (order, (key, at, set)) in steps.into_iter().enumerate() {
            let key = u32::from(key % 16);
            if set {
                timers.set(Key::Forward(key), Time::from_nanos(at.into()));
                model.insert(key, (at.into(), order as u64));
            } else {
                timers.cancel(&Key::Forward(key));
                model.remove(&key);
            }
            let next = model.values().map(|(at, _)| Time::from_nanos(*at)).min();
            if timers.next() != next {
                return false;
            }
        }
        let mut expected: Vec<_> = model.into_iter().map(|(key, rank)| (rank, key)).collect();
        expected.sort_unstable();
        let popped: Vec<_> = core::iter::from_fn(|| timers.pop(Time::from_nanos(1 << 20))).collect();
        popped == expected.into_iter().map(|(_, key)| Due::Key(Key::Forward(key))).collect::<Vec<_>>()
    }

    #[test]
    fn nothing_is_due_before_its_time_and_ticks_come_in_their_order() {
        let mut timers = Timers::new(7);
        let at = Time::from_nanos(5);
        timers.set_tick(Tick::Probe, at);
        timers.set_tick(Tick::ProbeEnd, at);
        timers.set(Key::Forward(1), at);
        assert_eq!(timers.pop(Time::from_nanos(4)), None);
        assert_eq!(timers.pop(at), Some(Due::Tick(Tick::ProbeEnd)));
        assert_eq!(timers.pop(at), Some(Due::Tick(Tick::Probe)));
        assert_eq!(timers.pop(at), Some(Due::Key(Key::Forward(1))));
        assert_eq!(timers.pop(at), None);
        assert_eq!(timers.next(), None);
    }
}
