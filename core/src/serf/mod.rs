//! Cluster features compatible with HashiCorp Serf: member status, user events, queries, network coordinates, and
//! snapshot files for restarts.
//!
//! These features are built on the [SWIM membership protocol](crate::swim), which reports membership changes to this
//! layer and gossips its messages.

// | source | contents |
// |---|---|
// | `events/` | user events; `delivery.rs` hands them to the application |
// | `queries/` | queries (`send.rs`, `respond.rs`), key rotation, event receipts, large messages |
// | `members/` | member status and member events, intents, tag updates, leaving, removal, reaping |
// | `restart/` | writing and reading the snapshot |
// | `coordinates/` | network coordinates (Vivaldi) |
// | `push_pull.rs` | Serf's part of a push/pull |
// | `usage.rs` | the size and limit of each table |

pub(crate) mod coordinates;
pub(crate) mod events;
pub(crate) mod members;
mod push_pull;
pub(crate) mod queries;
pub(crate) mod restart;
mod usage;

pub(crate) use self::members::departures;
pub use crate::released::serf::*;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use crate::cluster::Cluster;
use crate::config::Config;
pub(crate) use crate::context::reply;
use crate::context::timers::{Key, Tick};
use crate::context::{Context, release_if_empty};
use crate::gossip::broadcast::count_dropped;
use crate::gossip::random::{Class, Waiter};
use crate::interface::command::{CommandError, Reply, Token};
use crate::interface::event::QueryId;
use crate::interface::lamport::{LamportClock, LamportTime};
use crate::interface::time::Time;
use crate::members::table::Members;
use crate::serf::events::coalesce::MemberCoalescer;
use crate::serf::events::dedup::{EventBuffer, QueryBuffer};
use crate::serf::events::delivery::EventDelivery;
use crate::serf::members::non_members::NonMembers;
use crate::serf::queries::internal::KeyringWrites;
use crate::serf::queries::large_messages::LargeMessages;
#[cfg(feature = "testing")]
pub(crate) use crate::serf::queries::large_messages::{OFFER, Offer, REQUEST};
use crate::serf::queries::open_queries::{OpenQuery, PendingQuery};
use crate::serf::restart::restore::Restored;
use crate::serf::restart::snapshot::Snapshot;
use crate::swim::Swim;
use crate::wire::message::MessageType;

/// The three clocks of the cluster as this node has witnessed them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Clocks {
    pub(crate) member: LamportClock,
    pub(crate) event: LamportClock,
    pub(crate) query: LamportClock,
}

impl Clocks {
    /// Member, event and query time.
    pub(crate) const fn now(&self) -> [LamportTime; 3] {
        [self.member.now(), self.event.now(), self.query.now()]
    }
}

/// The stage of this node's leave.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Leaving {
    #[default]
    No,
    /// A peer may already list this node, and its reply to the join has not arrived yet.
    Joining(Token),
    /// The intent is being gossiped.
    Intent(Token),
    /// The intent is sent, and no peer has confirmed this node's records yet.
    HandingOver(Token),
    /// SWIM's dead message is being gossiped.
    Dead(Token),
    /// Both are sent, and get time to propagate.
    Settling(Token),
    /// New writes are rejected, and those made during the leave are being handed over.
    Closing(Token),
    Left(LeaveOutcome),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeaveOutcome {
    Done,
    Unconfirmed,
}

impl Leaving {
    /// Whether the node has announced its leave. Until then, it finishes its join like any other node.
    pub(crate) const fn is_leaving(self) -> bool {
        !matches!(self, Self::No | Self::Joining(_))
    }

    pub(crate) const fn is_in_progress(self) -> bool {
        !matches!(self, Self::No | Self::Left(_))
    }

    pub(crate) const fn has_left(self) -> bool {
        matches!(self, Self::Closing(_) | Self::Left(_))
    }
}

/// The Serf layer of a node.
#[derive(Clone, Debug)]
pub(crate) struct Serf {
    pub(crate) clocks: Clocks,
    pub(crate) leaving: Leaving,
    /// State about names outside the member table.
    non_members: Option<Box<NonMembers>>,
    events: EventBuffer,
    queries: QueryBuffer,
    /// When this node joined other members; zero if it was there from the start.
    joined: Time,
    /// Queries that this node sent.
    open: BTreeMap<QueryId, OpenQuery>,
    /// Queries this node may answer.
    pending: BTreeMap<QueryId, PendingQuery>,
    keyring_writes: Option<Box<KeyringWrites>>,
    member_events: Option<Box<MemberCoalescer>>,
    /// `None`: user events are delivered on arrival.
    delivery: Option<Box<EventDelivery>>,
    pub(crate) coordinates: Option<Box<vivaldi::Client>>,
    snapshot: Option<Box<Snapshot>>,
    /// Pending actions, by the broadcast that they wait for.
    waits: BTreeMap<Waiter, Wait>,
    next_waiter: Waiter,
    /// Messages that fit no datagram, while there are any.
    large: Option<Box<LargeMessages>>,
}

/// The action that follows when a broadcast is done or has timed out.
#[derive(Clone, Debug)]
enum Wait {
    /// Reply to a command.
    Command { token: Token, late: CommandError },
    /// Advance the leave.
    Leave,
    /// Query the receipts of an event.
    Receipts(Box<queries::event_receipts::ReceiptTally>),
}

impl Serf {
    pub(crate) fn new(cx: &mut Context, hash_seed: u64, restored: &Restored) -> Self {
        let config = cx.config.clone();
        let (members_max, peers_max) = (config.members.max, config.coordinate_peers_max);
        let snapshot = || Snapshot::new(restored, config.rejoin_after_leave, members_max, cx.now);
        let mut serf = Serf {
            clocks: Clocks::default(),
            leaving: Leaving::default(),
            non_members: None,
            events: EventBuffer::new(config.events.buffer, config.events.buffer_bytes_max),
            queries: QueryBuffer::new(config.queries.buffer, config.queries.per_time_max),
            joined: Time::ZERO,
            open: BTreeMap::new(),
            pending: BTreeMap::new(),
            keyring_writes: None,
            member_events: config
                .members
                .coalesce
                .map(|rule| Box::new(MemberCoalescer::new(rule, members_max))),
            delivery: EventDelivery::new(&config),
            coordinates: config.coordinates.then(|| Box::new(vivaldi::Client::new(peers_max, hash_seed))),
            snapshot: config.snapshot.then(|| Box::new(snapshot())),
            waits: BTreeMap::new(),
            next_waiter: 0,
            large: None,
        };
        // The first message of a new node carries time 1.
        serf.clocks.member.increment();
        serf.clocks.event.increment();
        serf.clocks.query.increment();
        serf.resume_from(&config, restored);
        for (tick, interval) in [
            (Tick::Reap, config.members.reap_interval),
            (Tick::Reconnect, config.members.reconnect_interval),
            (Tick::QueueCheck, config.queues.check_interval),
        ] {
            cx.timers.set_tick(tick, cx.now + interval);
        }
        serf
    }

    pub(crate) fn release_memory(&mut self, cx: &Context) {
        if bug!(cx, ForgetsEvents) {
            self.events = EventBuffer::new(cx.config.events.buffer, cx.config.events.buffer_bytes_max);
        }
        release_if_empty(&mut self.open);
        release_if_empty(&mut self.pending);
        self.keyring_writes.iter_mut().for_each(|writes| release_if_empty(&mut writes.waiting));
        release_if_empty(&mut self.waits);
        self.release_large();
    }

    /// Queues a Serf message. One that fits no packet would never leave the queue: it is offered for transfer over
    /// streams, and its waiter times out.
    pub(crate) fn broadcast(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        class: Class,
        bytes: Bytes,
        waiter: Option<Waiter>,
    ) {
        if bytes.len() > cluster.transport.message_max(cx) {
            return self.offer(cx, cluster, &bytes);
        }
        let mut depth_max = depth_max(&cx.config, &cluster.members);
        if bug!(cx, DoublesLimits) {
            depth_max *= 2;
        }
        cluster.gossip.broadcast(cx, &cluster.members, class, bytes, waiter, depth_max);
    }

    /// Begins to wait for a broadcast, for the configured time at most.
    fn wait(&mut self, cx: &mut Context, wait: Wait) -> Waiter {
        self.wait_for(cx, wait, cx.config.leave.broadcast_timeout)
    }

    fn wait_for(&mut self, cx: &mut Context, wait: Wait, time: Duration) -> Waiter {
        let waiter = self.next_waiter;
        self.next_waiter += 1;
        self.waits.insert(waiter, wait);
        cx.timers.set(Key::Wait(waiter), cx.now + time);
        waiter
    }

    /// A broadcast has reached its retransmit limit, or timed out.
    pub(crate) fn on_broadcast_done(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        swim: &mut Swim,
        waiter: Waiter,
        in_time: bool,
    ) {
        cx.timers.cancel(&Key::Wait(waiter));
        match self.waits.remove(&waiter) {
            Some(Wait::Command { token, late }) => {
                reply(cx, token, if in_time { Ok(Reply::Done) } else { Err(late) })
            }
            Some(Wait::Leave) => self.leave_on(cx, cluster, swim),
            Some(Wait::Receipts(tally)) => self.request_receipts(cx, cluster, waiter, tally),
            None => {}
        }
    }

    /// Trims the queues, and warns of deep ones (`core/docs/serf.md#queues`).
    pub(crate) fn on_queue_check(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        cx.timers.set_tick(Tick::QueueCheck, cx.now + cx.config.queues.check_interval);
        let depth_max = depth_max(&cx.config, &cluster.members);
        for (class, queue) in [(Class::Intent, "Intent"), (Class::Event, "Event"), (Class::Query, "Query")] {
            let depth = cluster.gossip.waiting(class);
            let dropped = cluster.gossip.queues.prune(cx, class, depth_max);
            count_dropped(cx, &cluster.members, dropped);
            if depth >= cx.config.queues.depth_warning {
                cx.event(crate::interface::event::Event::QueueWarning { queue, depth, dropped });
            }
        }
    }
}

/// Messages a queue of the Serf layer may hold.
fn depth_max(config: &Config, members: &Members) -> usize {
    match config.queues.depth_min {
        0 => config.queues.depth_max,
        least => (2 * members.serf_len()).max(least),
    }
}

/// A Serf message as it travels in a datagram: behind the type byte of user data.
fn user_message(encode: impl FnOnce(&mut Vec<u8>)) -> Bytes {
    let mut bytes = Vec::with_capacity(64);
    bytes.push(MessageType::User as u8);
    encode(&mut bytes);
    bytes.into()
}
