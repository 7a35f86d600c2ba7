//! Deduplication of user events.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hash::BuildHasher as _;

use bytes::Bytes;

use super::window::{DedupResult, Window};
use crate::interface::lamport::LamportTime;
use crate::serf::events::delivered::fingerprint;

/// Events remembered under one Lamport time at most. Only events sent at the very same moment by
/// different nodes share a time.
pub const EVENTS_PER_TIME_MAX: usize = 512;

/// Up to this many events of one time are compared directly, which is cheaper than a fingerprint.
const FEW: usize = 8;

/// Bytes an event is charged for besides its name and payload: its entry, its fingerprint and the two
/// reference counts.
const EVENT_OVERHEAD: usize = size_of::<EventBody>() + size_of::<u64>() + 48;

/// The content of a user event. It shares its memory with the delivered event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventBody {
    /// Its name.
    pub name: Arc<str>,
    /// Its payload, empty if it has none.
    pub payload: Bytes,
}

impl EventBody {
    fn cost(name: &str, payload: &[u8]) -> usize {
        EVENT_OVERHEAD + name.len() + payload.len()
    }
}

/// The events of one Lamport time, in order of arrival.
#[derive(Clone, Debug, Default)]
struct Moment {
    events: Vec<EventBody>,
    /// Their fingerprints. When half a cluster sends at once, hundreds of events share a time, and each is received a
    /// dozen times.
    prints: Vec<u64>,
}

impl Moment {
    fn holds(&self, name: &str, payload: &[u8]) -> bool {
        let is = |event: &EventBody| *event.name == *name && *event.payload == *payload;
        if self.events.len() <= FEW {
            return self.events.iter().any(is);
        }
        let print = print_of(name, payload);
        let alike = self.prints.iter().zip(&self.events).filter(|(known, _)| **known == print);
        alike.map(|(_, event)| event).any(is)
    }

    fn push(&mut self, event: EventBody) {
        self.prints.push(print_of(&event.name, &event.payload));
        self.events.push(event);
    }
}

/// A fast fingerprint that never leaves this process.
fn print_of(name: &str, payload: &[u8]) -> u64 {
    foldhash::fast::FixedState::default().hash_one((name, payload))
}

/// Recent user events, for deduplication and for new members, which get them by push/pull.
///
/// Bounded by the configured number of times, [`EVENTS_PER_TIME_MAX`] events per time, and the configured bytes; the
/// oldest time is evicted first. Allocates nothing while empty.
#[derive(Clone, Debug)]
pub struct EventBuffer {
    window: Window,
    times: BTreeMap<LamportTime, Moment>,
    bytes: usize,
    bytes_max: usize,
}

impl EventBuffer {
    /// An empty buffer for `size` Lamport times (at least 1) and `bytes_max` bytes.
    #[must_use]
    pub fn new(size: usize, bytes_max: usize) -> Self {
        EventBuffer { window: Window::new(size), times: BTreeMap::new(), bytes: 0, bytes_max }
    }

    /// Refuses events before `min` from now on. Never goes back.
    pub fn raise_min(&mut self, min: LamportTime) {
        self.window.raise_min(min);
    }

    /// The time before which events are refused.
    #[must_use]
    pub fn min(&self) -> LamportTime {
        self.window.min
    }

    /// The oldest time within the window.
    pub(crate) fn oldest(&self, clock: LamportTime) -> LamportTime {
        self.window.oldest(clock)
    }

    /// Whether an event with this [fingerprint] is remembered.
    pub(crate) fn holds(&self, ltime: LamportTime, print: u64) -> bool {
        let is = |event: &EventBody| fingerprint(&event.name, &event.payload) == print;
        self.times.get(&ltime).is_some_and(|moment| moment.events.iter().any(is))
    }

    /// Remembers an event if it is new. `clock` is the event clock after it has witnessed `ltime`.
    /// Two events are the same if time, name and payload are; whether they may be coalesced does
    /// not count.
    pub fn offer(
        &mut self,
        clock: LamportTime,
        ltime: LamportTime,
        name: &str,
        payload: &[u8],
    ) -> DedupResult<EventBody> {
        match self.window.admit(clock, ltime) {
            Ok(oldest) => self.forget_before(oldest),
            Err(refused) => return refused,
        }
        let known = self.times.get(&ltime);
        if known.is_some_and(|known| known.holds(name, payload)) {
            return DedupResult::Duplicate;
        }
        let cost = EventBody::cost(name, payload);
        let crowded = known.is_some_and(|known| known.events.len() >= EVENTS_PER_TIME_MAX);
        if crowded || !self.make_room(ltime, cost) {
            return DedupResult::Full;
        }
        let body = EventBody { name: name.into(), payload: Bytes::copy_from_slice(payload) };
        self.bytes += cost;
        self.times.entry(ltime).or_default().push(body.clone());
        DedupResult::Fresh(body)
    }

    /// The times that have events, oldest first, and their events.
    pub fn times(&self) -> impl Iterator<Item = (LamportTime, &[EventBody])> + Clone {
        self.times.iter().map(|(time, moment)| (*time, moment.events.as_slice()))
    }

    /// The ring as push/pull shows it: one entry for each slot in order, `None` for unused ones.
    pub fn slots(&self) -> impl ExactSizeIterator<Item = Option<(LamportTime, &[EventBody])>> + Clone {
        let size = self.window.size;
        let newest = self.times.last_key_value().map_or(0, |(time, _)| time.0);
        // The times of the current round of the ring are in its first slots, those of the round
        // before in the slots behind.
        let round = LamportTime(newest - newest % size);
        let mut used = self.times.range(round..).chain(self.times.range(..round)).peekable();
        (0..size as usize).map(move |slot| {
            let (time, moment) = used.next_if(|(time, _)| time.0 % size == slot as u64)?;
            Some((*time, moment.events.as_slice()))
        })
    }

    /// Bytes stored, including overhead.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether nothing is remembered.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.times.is_empty()
    }

    /// Number of Lamport times with entries.
    #[must_use]
    pub fn len(&self) -> usize {
        self.times.len()
    }

    /// Drops the oldest times until `cost` bytes fit. An event at the oldest time itself, or before
    /// it, gets no room: it would be the first to go.
    fn make_room(&mut self, ltime: LamportTime, cost: usize) -> bool {
        while self.bytes + cost > self.bytes_max {
            match self.times.first_key_value() {
                Some((oldest, _)) if *oldest < ltime => {
                    let next = oldest.next();
                    self.forget_before(next);
                    self.window.floor = next;
                }
                _ => return false,
            }
        }
        true
    }

    fn forget_before(&mut self, time: LamportTime) {
        while let Some(entry) = self.times.first_entry().filter(|entry| *entry.key() < time) {
            let moment = entry.remove();
            self.bytes -= moment.events.iter().map(|e| EventBody::cost(&e.name, &e.payload)).sum::<usize>();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::vec::Vec;

    use quickcheck_macros::quickcheck;

    use super::super::window::word;
    use super::{DedupResult, EVENTS_PER_TIME_MAX, EventBuffer, LamportTime};

    const ROOMY: usize = 1 << 20;

    /// Offers an event as a node does: the clock witnesses it first.
    fn offer(buffer: &mut EventBuffer, clock: &mut u64, ltime: u64, name: &str) -> &'static str {
        *clock = (*clock).max(ltime + 1);
        word(buffer.offer(LamportTime(*clock), LamportTime(ltime), name, b"p"))
    }

    #[test]
    fn the_rules_for_one_event_after_another() {
        let table: &[&[(u64, &str, &str)]] = &[
            &[(1, "a", "fresh"), (1, "a", "duplicate"), (1, "b", "fresh"), (1, "b", "duplicate")],
            &[(0, "a", "fresh"), (512, "a", "fresh"), (0, "a", "too old"), (1, "a", "fresh")],
            &[(0, "a", "fresh"), (511, "a", "fresh"), (0, "a", "duplicate"), (0, "b", "fresh")],
            &[(2000, "a", "fresh"), (1488, "a", "too old"), (1489, "a", "fresh"), (1489, "a", "duplicate")],
            &[(1 << 63, "a", "fresh"), (u64::MAX - 1, "a", "too old"), (5, "a", "too old")],
        ];
        for steps in table {
            let (mut buffer, mut clock) = (EventBuffer::new(512, ROOMY), 1);
            for &(ltime, name, expected) in *steps {
                assert_eq!(
                    offer(&mut buffer, &mut clock, ltime, name),
                    expected,
                    "{ltime} {name} of {steps:?}"
                );
            }
        }
    }

    #[test]
    fn an_event_at_the_end_of_the_range_is_refused() {
        let mut buffer = EventBuffer::new(512, ROOMY);
        assert_eq!(word(buffer.offer(LamportTime(9), LamportTime(u64::MAX), "a", b"")), "too old");
        assert!(buffer.is_empty());
    }

    #[test]
    fn payloads_distinguish_events_of_one_name() {
        let mut buffer = EventBuffer::new(512, ROOMY);
        let (clock, ltime) = (LamportTime(2), LamportTime(1));
        let DedupResult::Fresh(body) = buffer.offer(clock, ltime, "deploy", b"1") else { panic!("new") };
        assert_eq!((&*body.name, &*body.payload), ("deploy", &b"1"[..]));
        assert_eq!(word(buffer.offer(clock, ltime, "deploy", b"2")), "fresh");
        assert_eq!(word(buffer.offer(clock, ltime, "deploy", b"")), "fresh");
        assert_eq!(word(buffer.offer(clock, ltime, "deploy", b"1")), "duplicate");
    }

    #[test]
    fn events_before_the_minimum_are_refused_and_the_minimum_never_falls() {
        let mut buffer = EventBuffer::new(512, ROOMY);
        buffer.raise_min(LamportTime(10));
        buffer.raise_min(LamportTime(3));
        buffer.raise_min(LamportTime(u64::MAX));
        let mut clock = 12;
        assert_eq!(offer(&mut buffer, &mut clock, 9, "a"), "before min");
        assert_eq!(offer(&mut buffer, &mut clock, 10, "a"), "fresh");
    }

    #[test]
    fn slots_stand_where_serf_has_them() {
        let (mut buffer, mut clock) = (EventBuffer::new(4, ROOMY), 1);
        for ltime in [3, 4, 6] {
            offer(&mut buffer, &mut clock, ltime, "a");
        }
        offer(&mut buffer, &mut clock, 4, "b");
        let shown: Vec<_> = buffer.slots().map(|slot| slot.map(|(t, events)| (t.0, events.len()))).collect();
        assert_eq!(shown, [Some((4, 2)), None, Some((6, 1)), Some((3, 1))]);
        assert!(EventBuffer::new(512, ROOMY).slots().all(|slot| slot.is_none()));
        assert_eq!(EventBuffer::new(512, ROOMY).slots().len(), 512);
    }

    #[test]
    fn a_full_buffer_drops_its_oldest_time_and_counts_it_as_too_old() {
        let (mut buffer, mut clock) = (EventBuffer::new(512, 3 * (super::EVENT_OVERHEAD + 2)), 1);
        for ltime in [5, 6, 7, 8] {
            assert_eq!(offer(&mut buffer, &mut clock, ltime, "a"), "fresh");
        }
        assert_eq!(offer(&mut buffer, &mut clock, 5, "a"), "too old");
        assert_eq!(offer(&mut buffer, &mut clock, 6, "b"), "full");
        assert_eq!(offer(&mut buffer, &mut clock, 6, "a"), "duplicate");
        assert_eq!(offer(&mut buffer, &mut clock, 7, "b"), "fresh");
        assert_eq!(offer(&mut buffer, &mut clock, 6, "a"), "too old");
    }

    #[test]
    fn an_event_larger_than_all_memory_is_not_delivered() {
        let mut buffer = EventBuffer::new(512, 64);
        assert_eq!(word(buffer.offer(LamportTime(2), LamportTime(1), "a", &[0; 64])), "full");
    }

    #[test]
    fn one_time_holds_a_bounded_number_of_events() {
        let (mut buffer, mut clock) = (EventBuffer::new(512, ROOMY), 1);
        for n in 0..EVENTS_PER_TIME_MAX {
            assert_eq!(offer(&mut buffer, &mut clock, 1, &std::format!("{n}")), "fresh");
        }
        assert_eq!(offer(&mut buffer, &mut clock, 1, "one more"), "full");
        assert_eq!(offer(&mut buffer, &mut clock, 2, "one more"), "fresh");
    }

    #[quickcheck]
    fn events_agree_with_the_ring_of_serf(steps: Vec<(u8, u8)>) -> bool {
        const SIZE: u64 = 8;
        let (mut buffer, mut clock) = (EventBuffer::new(SIZE as usize, ROOMY), 1);
        let mut ring: BTreeMap<u64, (u64, Vec<u8>)> = BTreeMap::new();
        steps.into_iter().all(|(ltime, name)| {
            let (ltime, name) = (u64::from(ltime % 40), name % 3);
            clock = clock.max(ltime + 1);
            let expected = if clock > SIZE && ltime < clock - SIZE {
                "too old"
            } else {
                let slot = ring.entry(ltime % SIZE).or_insert((ltime, Vec::new()));
                if slot.0 != ltime {
                    *slot = (ltime, Vec::new());
                }
                if slot.1.contains(&name) {
                    "duplicate"
                } else {
                    slot.1.push(name);
                    "fresh"
                }
            };
            let agrees = offer(&mut buffer, &mut clock, ltime, &std::format!("{name}")) == expected;
            // Serf also sends slots that are too old by now; every receiver drops them.
            let shown = buffer.slots().enumerate().all(|(slot, shown)| match ring.get(&(slot as u64)) {
                Some((ltime, names)) if clock <= SIZE || *ltime >= clock - SIZE => {
                    shown.is_some_and(|(t, events)| t.0 == *ltime && events.len() == names.len())
                }
                _ => shown.is_none_or(|(t, _)| clock > SIZE && t.0 < clock - SIZE),
            });
            agrees && shown
        })
    }

    #[quickcheck]
    fn any_sequence_of_events_keeps_the_bounds(steps: Vec<(u64, u64, u8)>) -> bool {
        let mut buffer = EventBuffer::new(16, 1000);
        steps.into_iter().all(|(clock, ltime, len)| {
            let _ = buffer.offer(LamportTime(clock), LamportTime(ltime), "e", &[0; 255][..len.into()]);
            let shown: usize = buffer.slots().flatten().map(|(_, events)| events.len()).sum();
            buffer.bytes() <= 1000 && shown <= 16
        })
    }
}
