//! Delivery of user events: a received event is put in Lamport order, coalesced, and recorded in the snapshot before
//! the application gets it, each as configured (`core/docs/serf.md#ordered-delivery-at-most-once`).

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use crate::config::Config;
use crate::context::Context;
use crate::context::timers::{Key, Tick};
use crate::interface::event::{Event, UserEvent};
use crate::interface::input::WriteId;
use crate::interface::lamport::LamportTime;
use crate::interface::output::{Output, Persist};
use crate::interface::time::Time;
use crate::members::table::Members;
use crate::serf::Serf;
use crate::serf::events::coalesce::UserCoalescer;
use crate::serf::events::delivered::{DeliveredEvents, EventId, fingerprint};
use crate::serf::events::reorder::{self, ReorderBuffer};
use crate::swim::joining::push_pull::{exchange_interval, start_push_pull};
use crate::transport::Transport;

/// Limit for events that wait for the disk; beyond it the oldest are delivered without waiting.
const WAITING_BYTES_MAX: usize = 1 << 20;
/// Limit of events coalesced in one window.
const COALESCED_MAX: usize = 4096;
/// Divides the push/pull interval to give the minimum time between push/pulls for a missing event: half a second in a
/// small cluster.
const EXCHANGE_SHARE: u32 = 64;
/// A node counts as new for this long, since it may join through several addresses.
const NEW: Duration = Duration::from_secs(10);

/// Events that are delivered once their record is on disk.
#[derive(Clone, Debug)]
struct UnpersistedEvents {
    /// Sequence number of the write.
    number: u64,
    events: Vec<UserEvent>,
}

/// Whether this node has been in a cluster. If so, it catches up on the events of its absence, but not on those from
/// before it first joined.
#[derive(Clone, Copy, Debug)]
enum Participation {
    None,
    /// Since this time.
    Since(Time),
    /// Since an earlier run.
    Old,
}

/// Events that are received, but not yet delivered.
#[derive(Clone, Debug)]
pub(crate) struct EventDelivery {
    /// `None`: events are not reordered.
    order: Option<ReorderBuffer>,
    coalescer: Option<UserCoalescer>,
    /// The events that entered the coalescer since it was last empty.
    coalesced: Vec<EventId>,
    waiting: VecDeque<UnpersistedEvents>,
    waiting_bytes: usize,
    next_write: u64,
    participation: Participation,
}

impl EventDelivery {
    /// `None`: user events are delivered on arrival.
    pub(crate) fn new(config: &Config) -> Option<Box<Self>> {
        let gap_timeout = config.events.order_within;
        // Even a burst of updates reaches each member within one interval.
        let settle = (config.gossip.interval * 3 / 2).min(gap_timeout);
        let order = (!gap_timeout.is_zero()).then(|| ReorderBuffer::new(settle, gap_timeout, LamportTime(1)));
        let coalescer = config.events.coalesce.map(UserCoalescer::new);
        (order.is_some() || coalescer.is_some()).then(|| {
            Box::new(EventDelivery {
                order,
                coalescer,
                coalesced: Vec::new(),
                waiting: VecDeque::new(),
                waiting_bytes: 0,
                next_write: 0,
                participation: Participation::None,
            })
        })
    }

    /// Adapts the settle time to the membership: ring gossip reaches all members within milliseconds, random gossip
    /// within one and a half intervals.
    fn settle(&mut self, config: &Config, on_rings: bool) {
        let interval = config.gossip.interval;
        if let Some(order) = &mut self.order {
            order.set_settle(if on_rings { interval / 16 } else { interval * 3 / 2 });
        }
    }

    /// Bytes of undelivered events, excluding those in the coalescer.
    pub(crate) fn bytes(&self) -> usize {
        self.waiting_bytes + self.order.as_ref().map_or(0, ReorderBuffer::bytes)
    }

    /// Upper bound of [`bytes`](Self::bytes).
    pub(crate) const BYTES_MAX: usize = reorder::BYTES_MAX + WAITING_BYTES_MAX;

    /// Whether delivery is ordered and at most once.
    pub(crate) const fn is_ordered(&self) -> bool {
        self.order.is_some()
    }

    /// Resumes after the events that earlier runs delivered.
    pub(crate) fn resume_after(&mut self, delivered: &DeliveredEvents) {
        if delivered.from().0 > 0 {
            self.participation = Participation::Old;
        }
        self.skip_to(delivered.next());
    }

    /// Stops waiting for events before this time.
    pub(crate) fn skip_to(&mut self, from: LamportTime) {
        if let Some(order) = &mut self.order {
            order.skip_to(from);
        }
    }

    fn due(&self) -> Time {
        let order = self.order.as_ref().and_then(ReorderBuffer::due);
        let window = self.coalescer.as_ref().and_then(UserCoalescer::poll_timeout);
        order.into_iter().chain(window).min().unwrap_or(Time::MAX)
    }

    /// Coalesces an event, or returns it for delivery.
    fn coalesce(&mut self, cx: &Context, event: UserEvent) -> Option<UserEvent> {
        let singly = cx.config.events.told_singly.iter().any(|name| **name == *event.name);
        let Some(coalescer) = self.coalescer.as_mut().filter(|_| !singly) else { return Some(event) };
        if self.order.is_some() && event.coalesce {
            self.coalesced.push(id_of(&event));
        }
        coalescer.handle(cx.now, event)
    }

    /// The events to deliver now, and the IDs to record, including those of superseded events.
    fn take(&mut self, cx: &Context, all: bool) -> (Vec<UserEvent>, Vec<EventId>) {
        let (mut events, mut notes) = (Vec::new(), Vec::new());
        if let Some(coalescer) = &mut self.coalescer {
            events = if self.coalesced.len() >= COALESCED_MAX {
                coalescer.flush()
            } else {
                coalescer.handle_timeout(cx.now)
            };
            if !events.is_empty() {
                notes = core::mem::take(&mut self.coalesced);
            }
        }
        let ready = self.order.as_mut().map(|order| order.pop(cx.now, all)).unwrap_or_default();
        for event in ready {
            let event = self.coalesce(cx, event);
            notes.extend(event.as_ref().map(id_of));
            events.extend(event);
        }
        (events, notes)
    }

    /// Pops the oldest batch if write `number` covers it or, without a number, if the queue is over its limit.
    fn pop_persisted(&mut self, number: Option<u64>) -> Option<Vec<UserEvent>> {
        let first = self.waiting.front()?;
        let is_over = match number {
            Some(number) => first.number <= number,
            None => self.waiting_bytes > WAITING_BYTES_MAX,
        };
        if !is_over {
            return None;
        }
        let UnpersistedEvents { events, .. } = self.waiting.pop_front()?;
        self.waiting_bytes -= events.iter().map(reorder::cost).sum::<usize>();
        Some(events)
    }
}

fn id_of(event: &UserEvent) -> EventId {
    (event.ltime, fingerprint(&event.name, &event.payload))
}

impl Serf {
    /// Members joined, departed or changed.
    pub(crate) fn on_membership_change(&mut self, cx: &Context, members: &Members) {
        if let Some(delivery) = &mut self.delivery {
            delivery.settle(&cx.config, members.all_on_rings(cx));
        }
    }

    /// Whether delivery is ordered and at most once.
    pub(crate) fn is_ordered(&self) -> bool {
        self.delivery.as_ref().is_some_and(|delivery| delivery.is_ordered())
    }

    /// Whether this node was a member before. It then accepts all buffered events, however it rejoins.
    pub(crate) fn has_participated(&self, cx: &Context) -> bool {
        match self.delivery.as_ref().filter(|it| it.is_ordered()).map(|it| it.participation) {
            None => self.snapshot.as_ref().is_some_and(|it| it.was_member),
            Some(Participation::None) => false,
            Some(Participation::Since(since)) => cx.now >= since + NEW,
            Some(Participation::Old) => true,
        }
    }

    /// Records that this node is in a cluster, and delivers events from this time on.
    pub(crate) fn start_participating(&mut self, cx: &mut Context, from: LamportTime) {
        let Some(delivery) = self.delivery.as_mut().filter(|delivery| delivery.is_ordered()) else {
            if from > self.events.min() || self.snapshot.as_ref().is_some_and(|it| !it.is_participating) {
                // The next run catches up on the events that it has missed, but not on those that this one skips.
                self.update_snapshot(cx, |snapshot, now| snapshot.note_participation(now, from));
            }
            return;
        };
        match delivery.participation {
            Participation::None => delivery.participation = Participation::Since(cx.now),
            _ if from <= self.events.min() => return,
            _ => {}
        }
        delivery.skip_to(from);
        self.events.raise_min(from);
        self.update_snapshot(cx, |snapshot, now| snapshot.start_participating(now, from));
    }

    /// Delivers a new event, or queues it until it is due.
    pub(crate) fn deliver(&mut self, cx: &mut Context, event: UserEvent) {
        let Some(delivery) = &mut self.delivery else { return cx.event(Event::User(event)) };
        if let Some(order) = &mut delivery.order {
            // Events older than the deduplication window can no longer arrive.
            order.skip_to(self.events.oldest(self.clocks.event.now()));
            order.push(cx.now, event);
        } else if let Some(event) = delivery.coalesce(cx, event) {
            cx.event(Event::User(event));
        }
        cx.timers.set_tick(Tick::UserEvents, delivery.due());
    }

    /// Delivers all held events. For a node that is alone, where no earlier event can arrive.
    pub(crate) fn flush_events(&mut self, cx: &mut Context) {
        if self.is_ordered() {
            self.deliver_events(cx, true);
        }
    }

    /// Delivers due events, and starts a push/pull if one is missing.
    pub(crate) fn on_user_events_tick(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
    ) {
        if members.others_alive() {
            self.start_participating(cx, LamportTime(1));
        }
        self.deliver_events(cx, false);
        let Some(delivery) = &mut self.delivery else { return };
        let interval = exchange_interval(cx, members);
        let pause = interval.map_or(Duration::MAX, |interval| interval / EXCHANGE_SHARE);
        if delivery.order.as_mut().is_some_and(|order| order.needs_sync(cx.now, pause)) && interval.is_some()
        {
            start_push_pull(cx, members, transport);
        }
        cx.timers.set_tick(Tick::UserEvents, delivery.due());
    }

    /// Delivers the due events. They are first recorded in the snapshot, if there is one, so that a crash in between
    /// does not repeat them.
    fn deliver_events(&mut self, cx: &mut Context, all: bool) {
        let Some(delivery) = &mut self.delivery else { return };
        let (events, notes) = delivery.take(cx, all);
        cx.timers.set_tick(Tick::UserEvents, delivery.due());
        if events.is_empty() {
            return;
        }
        let oldest = self.events.oldest(self.clocks.event.now());
        let Some(lines) =
            self.snapshot.as_mut().and_then(|snapshot| snapshot.record_delivery(oldest, &notes))
        else {
            return events.into_iter().for_each(|event| cx.event(Event::User(event)));
        };
        // Pending snapshot lines come first.
        self.snapshot_out(cx);
        let Some(delivery) = &mut self.delivery else { return };
        let number = delivery.next_write;
        delivery.next_write += 1;
        delivery.waiting_bytes += events.iter().map(reorder::cost).sum::<usize>();
        delivery.waiting.push_back(UnpersistedEvents { number, events });
        let id = WriteId::Events(number).into();
        cx.outputs.push_back(Output::Persist(Persist::Events { id, lines }));
        cx.timers.set(Key::Persist(id), cx.now + cx.config.leave.broadcast_timeout);
        while let Some(events) = delivery.pop_persisted(None) {
            events.into_iter().for_each(|event| cx.event(Event::User(event)));
        }
    }

    /// A write of event records has ended. The events are delivered even if it failed: a full disk must not hide them.
    pub(crate) fn on_events_noted(&mut self, cx: &mut Context, number: u64) {
        cx.timers.cancel(&Key::Persist(WriteId::Events(number).into()));
        let Some(delivery) = &mut self.delivery else { return };
        while let Some(events) = delivery.pop_persisted(Some(number)) {
            events.into_iter().for_each(|event| cx.event(Event::User(event)));
        }
    }
}
