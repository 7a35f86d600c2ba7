//! Ring gossip: each member gets three copies of an update, and digests repair losses (`core/docs/gossip.md#rings`).
//!
//! Targets follow from the members' names. Random targets would miss `e^-c` of the members with `c` copies, for any
//! `c`.
//!
//! A member's position on ring `r` (0 to 6) is `mix(siphash13(key 2, name), r + 1)`. Its successor is the next live
//! member with the ring marker that is not already its successor on a lower-numbered ring.
//!
//! Before it repeats a request for an update, a member waits at least 1.5 times the measured round-trip time. If
//! network coordinates are disabled, that time is unknown. On a link with a 200 ms round trip, a missing update is then
//! requested and sent five times instead of once.

mod age;
mod digests;
mod missing;
mod recent;
mod round;
mod schedule;
pub(crate) mod tree;

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use core::time::Duration;

use bytes::Bytes;

use self::age::Age;
use self::missing::MissingUpdates;
use self::recent::{Origin, RecentUpdates};
use self::schedule::RingSchedule;
use crate::context::Context;
use crate::context::timers::Tick;
use crate::gossip::random::{Class, Waiter};
use crate::interface::time::Time;
use crate::interface::trace::Cause;

pub(crate) use self::digests::narrow_update_max;
pub(crate) use self::missing::MISSING_MAX;
pub(crate) use self::recent::{Id, MemberIds, STORED_MAX, id_of_message};
pub(crate) use self::schedule::Priority;
pub(crate) use self::tree::Tree;
pub(crate) use crate::members::successors::Successors;

/// An update to send on the rings.
#[derive(Clone, Debug)]
pub(crate) struct GossipUpdate {
    pub(crate) id: Id,
    pub(crate) class: Class,
    /// Its subject, if newer updates replace it.
    pub(crate) topic: Option<u64>,
    pub(crate) bytes: Bytes,
    /// This node is the originator, and uses a larger fan-out.
    pub(crate) is_origin: bool,
    pub(crate) priority: Priority,
    /// Since when it is known, if that is not now.
    pub(crate) since: Option<Time>,
    /// How many updates of its class may wait.
    pub(crate) depth_max: usize,
}

/// The state of ring gossip; freed after some seconds without updates.
#[derive(Clone, Debug)]
pub(crate) struct Rings {
    state: Option<Box<State>>,
    hash_seed: u64,
}

#[derive(Clone, Debug)]
struct State {
    store: RecentUpdates,
    /// The updates for the next rounds, by class.
    waiting: [VecDeque<Id>; Class::ALL.len()],
    /// Waiters, with the time by which their update should have reached all members.
    waiters: VecDeque<(Time, Waiter)>,
    missing: MissingUpdates,
    schedule: RingSchedule,
    /// Ages of the remaining messages in the current packet.
    ages: VecDeque<Age>,
    /// Age of the current message.
    age: Age,
}

impl State {
    fn new(cx: &Context, hash_seed: u64) -> Self {
        State {
            store: RecentUpdates::new(hash_seed),
            waiting: Default::default(),
            waiters: VecDeque::new(),
            missing: MissingUpdates::new(),
            schedule: RingSchedule::new(&cx.config.gossip),
            ages: VecDeque::new(),
            age: Age::default(),
        }
    }

    /// Whether nothing is left to send, advertise or request.
    fn is_over(&mut self, now: Time) -> bool {
        self.store.expire(now);
        self.store.is_empty() && !self.is_waiting() && self.missing.is_empty() && self.waiters.is_empty()
    }

    fn is_waiting(&self) -> bool {
        self.waiting.iter().any(|queue| !queue.is_empty())
    }

    /// Sets the timer to the earliest deadline.
    fn plan(&self, cx: &mut Context) {
        let waited = self.waiters.front().map_or(Time::MAX, |(until, _)| *until);
        cx.timers.set_tick(Tick::Rings, self.schedule.next().min(self.missing.next).min(waited));
    }
}

impl Rings {
    pub(crate) const fn new(hash_seed: u64) -> Self {
        Rings { state: None, hash_seed }
    }

    fn state(&mut self, cx: &Context) -> &mut State {
        self.state.get_or_insert_with(|| Box::new(State::new(cx, self.hash_seed)))
    }

    pub(crate) fn release_memory(&mut self, now: Time) {
        self.state.take_if(|state| state.is_over(now));
    }

    /// Whether there are recent updates.
    pub(crate) fn has_updates(&self) -> bool {
        self.state.as_ref().is_some_and(|state| !state.store.is_empty())
    }

    /// Whether the waiter's update may still be spreading.
    pub(crate) fn awaits(&self, waiter: Waiter) -> bool {
        self.state.as_ref().is_some_and(|state| state.waiters.iter().any(|(_, awaited)| *awaited == waiter))
    }

    /// How many updates of a class wait for the next round.
    pub(crate) fn waiting(&self, class: Class) -> usize {
        self.state.as_ref().map_or(0, |state| state.waiting[class as usize].len())
    }

    /// Numbers of stored and of missing updates.
    pub(crate) fn holdings(&self) -> (usize, usize) {
        self.state.as_ref().map_or((0, 0), |state| (state.store.len(), state.missing.len()))
    }

    /// Whether an update is known or superseded.
    pub(crate) fn knows(&self, id: Id) -> bool {
        self.state.as_ref().is_some_and(|state| state.store.has(id))
    }

    /// Whether the content of an update is stored, so that other members can request it.
    pub(crate) fn has_content(&self, id: Id) -> bool {
        self.state.as_ref().is_some_and(|state| state.store.get(id).is_some())
    }

    /// Whether a limit may have kept a registry change from this node or its successors since the last call.
    pub(crate) fn take_overflow(&mut self) -> bool {
        self.state.as_mut().is_some_and(|state| {
            core::mem::take(&mut state.store.has_dropped_change)
                | core::mem::take(&mut state.missing.has_overflowed)
        })
    }

    /// Clears the ages of the previous packet.
    pub(crate) fn begin_packet(&mut self) {
        if let Some(state) = &mut self.state {
            state.ages.clear();
        }
    }

    /// The next message of a packet begins.
    pub(crate) fn begin_message(&mut self) {
        if let Some(state) = &mut self.state {
            state.age = state.ages.pop_front().unwrap_or_default();
        }
    }

    /// The age of the message being read.
    pub(crate) fn age(&self, cx: &Context) -> Duration {
        let state = self.state.as_ref().filter(|_| matches!(cx.cause, Cause::Packet(_)));
        state.map_or(Duration::ZERO, |state| state.age.time)
    }

    /// Queues an update, replacing an older one of the same topic. Returns how many a full queue has dropped.
    pub(crate) fn add(&mut self, cx: &mut Context, update: &GossipUpdate, waiter: Option<Waiter>) -> usize {
        let state = self.state(cx);
        if state.is_over(cx.now) {
            // As if the state had been freed meanwhile.
            state.schedule = RingSchedule::new(&cx.config.gossip);
        }
        // A refutation must also go to the accuser.
        let from =
            if let (Cause::Packet(from), false) = (&cx.cause, update.is_origin) { Some(*from) } else { None };
        let mut age = if from.is_some() { state.age } else { Age::default() };
        age.time = age.time.max(update.since.map_or(Duration::ZERO, |since| cx.now.since(since)));
        if from.is_some() {
            cx.metrics.news += 1;
            cx.metrics.news_millis += age.time.as_millis() as u64;
            cx.metrics.news_hops += u64::from(age.hops);
        }
        state.missing.settle(update.id);
        let unsent = state.store.add(cx.now, update, Origin { from, first: update.is_origin, age });
        let mut dropped = 0;
        if unsent && update.priority.is_gossiped() {
            let queue = &mut state.waiting[update.class as usize];
            queue.push_back(update.id);
            if queue.len() > update.depth_max {
                // Digests still advertise it.
                queue.pop_front();
                dropped = 1;
            }
        }
        state.waiters.extend(waiter.map(|waiter| (cx.now + cx.config.gossip.interval, waiter)));
        state.schedule.on_update(cx.now, update.priority);
        state.plan(cx);
        dropped
    }

    /// Stops sending the updates of a topic, as if a newer one had replaced them.
    pub(crate) fn withdraw(&mut self, topic: u64) {
        self.state.iter_mut().for_each(|state| state.store.withdraw(topic));
    }

    /// Includes a stored update in digests, although it did not come in a packet.
    pub(crate) fn advertise(&mut self, cx: &Context, id: Id) {
        self.state(cx).store.advertise(id);
    }

    /// Records an update as known, without sending it.
    #[inline]
    pub(crate) fn mark_seen(&mut self, cx: &mut Context, id: Id) {
        let state = self.state(cx);
        state.missing.settle(id);
        state.store.mark_seen(cx.now, id);
    }
}
