//! The reorder buffer for user events (`core/docs/serf.md#ordered-delivery-at-most-once`).
//!
//! Only events advance the event clock, each by one. So a gap below a known time is a missing event.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

use crate::collections::shared_code::sort_by;
use crate::interface::event::UserEvent;
use crate::interface::lamport::LamportTime;
use crate::interface::time::Time;

/// Limit of bytes held back; beyond it the earliest events are delivered.
pub(crate) const BYTES_MAX: usize = 1 << 20;

/// Events of one Lamport time, of several senders.
#[derive(Clone, Debug)]
struct TimeSlot {
    /// When the first of them came.
    since: Time,
    events: Vec<UserEvent>,
}

/// Orders events by Lamport time, then by name and payload.
#[derive(Clone, Debug)]
pub(crate) struct ReorderBuffer {
    /// How long an event waits for others of its time.
    settle: Duration,
    /// Time after which an earlier event counts as missing.
    missing: Duration,
    /// Longest time that an event is held back while an earlier one is missing.
    gap_timeout: Duration,
    /// All earlier times are delivered or skipped.
    next: LamportTime,
    held: BTreeMap<LamportTime, TimeSlot>,
    /// The held times in order of first arrival. May include times that were delivered since.
    arrivals: VecDeque<(Time, LamportTime)>,
    bytes: usize,
    /// Earliest time for the next push/pull for a missing event.
    sync_from: Time,
}

pub(crate) fn cost(event: &UserEvent) -> usize {
    size_of::<UserEvent>() + event.name.len() + event.payload.len()
}

impl ReorderBuffer {
    /// An empty buffer; `next` is the first time to deliver.
    pub(crate) fn new(settle: Duration, gap_timeout: Duration, next: LamportTime) -> Self {
        let (held, arrivals) = (BTreeMap::new(), VecDeque::new());
        ReorderBuffer {
            settle,
            missing: settle,
            gap_timeout,
            next,
            held,
            arrivals,
            bytes: 0,
            sync_from: Time::ZERO,
        }
    }

    /// Sets the time within which concurrent events reach all members.
    pub(crate) fn set_settle(&mut self, settle: Duration) {
        self.settle = settle.min(self.missing);
    }

    /// Stops waiting for events before this time.
    pub(crate) fn skip_to(&mut self, next: LamportTime) {
        self.next = self.next.max(next);
    }

    pub(crate) fn push(&mut self, now: Time, event: UserEvent) {
        self.bytes += cost(&event);
        let (ltime, arrivals) = (event.ltime, &mut self.arrivals);
        let moment = self.held.entry(ltime).or_insert_with(|| {
            arrivals.push_back((now, ltime));
            TimeSlot { since: now, events: Vec::new() }
        });
        moment.events.push(event);
    }

    /// When the next delivery or push/pull is due.
    pub(crate) fn due(&self) -> Option<Time> {
        let (ltime, first) = self.held.first_key_value()?;
        if *ltime < self.next || self.bytes > BYTES_MAX {
            return Some(first.since);
        }
        let due = if *ltime == self.next {
            first.since + self.settle
        } else {
            (first.since + self.missing).max(self.sync_from)
        };
        let (longest, _) = self.arrivals.front()?;
        Some(due.min(*longest + self.gap_timeout))
    }

    /// Removes the due events; with `all`, every event.
    pub(crate) fn pop(&mut self, now: Time, all: bool) -> Vec<UserEvent> {
        let mut delivered = Vec::new();
        while let Some(first) = self.held.first_entry() {
            let (ltime, since) = (*first.key(), first.get().since);
            let is_next = ltime < self.next || ltime == self.next && since + self.settle <= now;
            let overdue = self.arrivals.front().is_some_and(|(since, _)| *since + self.gap_timeout <= now);
            if !(all || is_next || overdue || self.bytes > BYTES_MAX) {
                break;
            }
            let mut events = first.remove().events;
            self.bytes -= events.iter().map(cost).sum::<usize>();
            sort_by(&mut events, |a, b| (&a.name, &a.payload).cmp(&(&b.name, &b.payload)));
            delivered.append(&mut events);
            self.skip_to(ltime.next());
            while let Some((since, ltime)) = self.arrivals.front()
                && self.held.get(ltime).is_none_or(|moment| moment.since != *since)
            {
                self.arrivals.pop_front();
            }
        }
        if self.held.is_empty() {
            self.arrivals = VecDeque::new();
        }
        delivered
    }

    /// Whether an event is overdue. Returns `true` at most once per `pause`.
    pub(crate) fn needs_sync(&mut self, now: Time, pause: Duration) -> bool {
        let missing = |(ltime, first): (&LamportTime, &TimeSlot)| {
            *ltime > self.next && (first.since + self.missing).max(self.sync_from) <= now
        };
        let is_overdue = self.held.first_key_value().is_some_and(missing);
        if is_overdue {
            self.sync_from = now + pause;
        }
        is_overdue
    }

    /// Bytes held back.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use std::string::{String, ToString};
    use std::vec::Vec;

    use bytes::Bytes;
    use quickcheck_macros::quickcheck;

    use super::{BYTES_MAX, Duration, LamportTime, ReorderBuffer, Time, UserEvent};

    fn at(millis: u64) -> Time {
        Time::ZERO + Duration::from_millis(millis)
    }

    fn event(ltime: u64, name: &str) -> UserEvent {
        UserEvent { ltime: LamportTime(ltime), name: name.into(), payload: Bytes::new(), coalesce: false }
    }

    /// Waits 200 ms for others of a time, and a second for what is missing; the first time is 1.
    fn order() -> ReorderBuffer {
        ReorderBuffer::new(Duration::from_millis(200), Duration::from_secs(1), LamportTime(1))
    }

    /// The deliveries that these arrivals cause, with their times.
    fn delivered(arrivals: &[(u64, u64, &str)]) -> Vec<(u64, String)> {
        let (mut order, mut delivered, mut arrivals) = (order(), Vec::new(), arrivals.iter().peekable());
        loop {
            let due = order.due();
            let comes = arrivals.next_if(|(millis, ..)| due.is_none_or(|due| at(*millis) < due));
            let now = match (comes, due) {
                (Some((millis, ltime, name)), _) => {
                    order.push(at(*millis), event(*ltime, name));
                    continue;
                }
                (None, Some(due)) => due,
                (None, None) => return delivered,
            };
            let millis = now.since(Time::ZERO).as_millis() as u64;
            delivered.extend(order.pop(now, false).into_iter().map(|event| (millis, event.name.to_string())));
            order.needs_sync(now, Duration::from_millis(500));
        }
    }

    #[test]
    fn events_are_delivered_in_the_order_of_their_times() {
        for (arrivals, expected) in [
            (&[(0, 1, "a")][..], &[(200, "a")][..]),
            // Two senders at the same moment.
            (&[(0, 1, "b"), (150, 1, "a"), (160, 2, "c")], &[(200, "a"), (200, "b"), (360, "c")]),
            // The first comes late, in time and not.
            (&[(0, 2, "b"), (500, 1, "a")], &[(700, "a"), (700, "b")]),
            (&[(0, 2, "b"), (900, 1, "a")], &[(1000, "a"), (1000, "b")]),
            (&[(0, 2, "b"), (1500, 1, "a")], &[(1000, "b"), (1500, "a")]),
            // A missing event causes only one delay.
            (&[(0, 3, "c"), (600, 4, "d"), (1100, 5, "e")], &[(1000, "c"), (1000, "d"), (1300, "e")]),
            (&[(0, 2, "b"), (10, 4, "d")], &[(1000, "b"), (1010, "d")]),
        ] {
            let delivered = delivered(arrivals);
            let delivered: Vec<(u64, &str)> =
                delivered.iter().map(|(millis, name)| (*millis, &**name)).collect();
            assert_eq!(delivered, expected, "of {arrivals:?}");
        }
    }

    #[test]
    fn a_missing_event_is_requested_with_pauses() {
        let (mut order, pause) = (order(), Duration::from_millis(700));
        order.push(at(0), event(2, "b"));
        assert_eq!((order.due(), order.needs_sync(at(199), pause)), (Some(at(200)), false));
        assert!(order.needs_sync(at(200), pause));
        assert_eq!((order.due(), order.needs_sync(at(300), pause)), (Some(at(900)), false));
        assert!(order.needs_sync(at(900), pause));
        assert_eq!(order.due(), Some(at(1000)));
        assert_eq!(order.pop(at(1000), false).len(), 1);
        order.push(at(1100), event(4, "d"));
        assert_eq!((order.due(), order.needs_sync(at(1300), pause)), (Some(at(1600)), false), "another one");
        order.skip_to(LamportTime(4));
        assert_eq!(order.due(), Some(at(1300)), "it will not come");
    }

    #[test]
    fn what_is_held_is_bounded() {
        let mut order = order();
        let large = |ltime| UserEvent { payload: Bytes::from(std::vec![0; 100_000]), ..event(ltime, "x") };
        for ltime in 2..20 {
            order.push(at(ltime), large(ltime));
            order.pop(at(ltime), false);
            assert!(order.bytes() <= BYTES_MAX);
        }
        assert_eq!(order.pop(at(20), true).len(), 10);
        assert_eq!((order.bytes(), order.due()), (0, None));
    }

    #[quickcheck]
    fn each_event_is_delivered_once_and_never_before_an_earlier_one_at_hand(steps: Vec<(u8, u8)>) -> bool {
        let (mut order, mut now, mut held) = (order(), 0, Vec::new());
        for (name, (wait, ltime)) in steps.into_iter().enumerate() {
            now += u64::from(wait) * 4;
            let name = std::format!("{name:03}");
            let pop = |order: &mut ReorderBuffer, held: &mut Vec<(u64, String)>, all| {
                let delivered = order.pop(at(now), all);
                held.sort_unstable();
                // The earliest of what is held, and nothing else.
                let is_first = |(delivered, held): (&UserEvent, &(u64, String))| {
                    (delivered.ltime.0, &*delivered.name) == (held.0, held.1.as_str())
                };
                let in_order = delivered.iter().zip(&*held).all(is_first);
                held.drain(..delivered.len());
                in_order
            };
            if !pop(&mut order, &mut held, false) {
                return false;
            }
            order.push(at(now), event((ltime % 32).into(), &name));
            held.push(((ltime % 32).into(), name));
            if wait % 16 == 0 && !(pop(&mut order, &mut held, true) && held.is_empty()) {
                return false;
            }
            if order.due().is_none() != held.is_empty() {
                return false;
            }
        }
        true
    }
}
