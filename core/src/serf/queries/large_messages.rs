//! Events and queries that fit no datagram (`core/docs/serf.md#large-messages`).
//!
//! The originator gossips an offer, a small query that only Tidings members answer. A member that receives the offer
//! requests the message from the member that forwarded it, and gets it over a stream once that member has it. So each
//! member serves only a few. Receivers respond to the originator, which [pushes](super::direct_push) the message to all
//! others.

use alloc::collections::BTreeMap;
use alloc::collections::btree_map::Entry;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use bytes::Bytes;

use crate::cluster::Cluster;
use crate::collections::hash;
use crate::context::Context;
use crate::context::timers::Key;
use crate::interface::error::{Malformed, Refusal};
use crate::interface::event::QueryId;
use crate::interface::holdings::ResourceUsage;
use crate::interface::lamport::LamportTime;
use crate::interface::time::Time;
use crate::members::member::Status;
use crate::members::table::{Members, Name};
use crate::serf::queries::open_queries::{INTERNAL_PREFIX, QueryPurpose, ReturnAddress};
use crate::serf::queries::tidings_only;
use crate::serf::queries::transfer::{TRANSFERS_MAX, Transfer, Transfers};
use crate::serf::{Serf, user_message};
use crate::swim::Swim;
use crate::transport::Transport;
use crate::wire::frame;
use crate::wire::limits::LARGE_MAX;
use crate::wire::message::malformed;
use crate::wire::serf_message::{self as serf, Filters, SerfType, encode_filters};

/// Announces a message.
pub(crate) const OFFER: &str = "_serf_tidings-offer";
/// Requests a message from one member. This query is never forwarded.
pub(crate) const REQUEST: &str = "_serf_tidings-want";

/// Limit of cached and awaited messages.
const MESSAGES_MAX: usize = 256;
/// Limit of cached bytes; the oldest messages are evicted.
const BYTES_MAX: usize = 8 << 20;
/// How long a message is cached.
const RETENTION: Duration = Duration::from_secs(60);
/// Limit of members that one node sends a message to. Others retry elsewhere.
const REQUESTERS_MAX: usize = 128;
/// How often one member gets it: a stream may break.
const TIMES_MAX: u8 = 3;
/// Limit of requests for a message, with exponential back-off.
const REQUESTS_MAX: u32 = 6;
/// About this many members direct their retry to the originator.
const RETRIES_AT_ORIGIN: usize = 16;

/// Identifies a message, in offers and requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Offer {
    /// Of the message as a datagram would carry it.
    pub(crate) hash: u64,
    pub(crate) size: u32,
}

impl Offer {
    /// `message`: with the type byte of user data.
    pub(crate) fn of(message: &[u8]) -> Self {
        Offer { hash: hash::bytes(0, message), size: message.len() as u32 }
    }

    pub(crate) fn encode(self) -> Vec<u8> {
        [&self.hash.to_be_bytes()[..], &self.size.to_be_bytes()].concat()
    }

    fn decode(bytes: &[u8]) -> Result<Self, Refusal> {
        let read = || {
            let (hash, rest) = bytes.split_first_chunk()?;
            let (size, _) = rest.split_first_chunk()?;
            Some(Offer { hash: u64::from_be_bytes(*hash), size: u32::from_be_bytes(*size) })
        };
        let offer = read().ok_or_else(|| malformed("offer", Malformed::Truncated))?;
        // The type byte of user data does not count towards the limit.
        let limit = LARGE_MAX as u64 + 1;
        let size = u64::from(offer.size);
        if size > limit { Err(Refusal::TooLarge { what: "offer", size, limit }) } else { Ok(offer) }
    }
}

/// The large messages that this node caches, awaits or sends.
#[derive(Clone, Debug, Default)]
pub(crate) struct LargeMessages {
    messages: BTreeMap<u64, Message>,
    /// Bytes of the cached ones.
    bytes: usize,
    pub(crate) transfers: Transfers,
}

#[derive(Clone, Debug)]
struct Message {
    size: u32,
    since: Time,
    stage: Stage,
    /// Number of requests, by member.
    requesters: BTreeMap<Name, u8>,
}

#[derive(Clone, Debug)]
enum Stage {
    /// Offered, and requested this many times.
    Awaited { sender: ReturnAddress, requests: u32 },
    /// Cached as a stream frame.
    Here {
        frame: Bytes,
        /// This node's offer, until the direct push is done.
        offer: Option<QueryId>,
    },
}

impl LargeMessages {
    pub(crate) fn holdings(&self) -> [ResourceUsage; 4] {
        [
            ResourceUsage::new("large messages", self.messages.len(), MESSAGES_MAX),
            ResourceUsage::new("bytes of large messages", self.bytes, BYTES_MAX),
            ResourceUsage::new("messages for streams", self.transfers.len(), TRANSFERS_MAX),
            self.transfers.answers(),
        ]
    }

    /// Whether there is nothing in it.
    pub(crate) fn is_empty(&self) -> bool {
        self.messages.is_empty() && self.transfers.len() == 0
    }

    /// Caches a message, evicting the oldest ones to make room.
    fn cache(&mut self, cx: &mut Context, hash: u64, message: Message) {
        self.forget(cx, hash);
        let Stage::Here { frame, .. } = &message.stage else { return };
        self.bytes += frame.len();
        self.messages.insert(hash, message);
        while self.bytes > BYTES_MAX || self.messages.len() > MESSAGES_MAX {
            let others = self.messages.iter().filter(|(it, _)| **it != hash);
            let rank = |(it, message): (&u64, &Message)| (!message.is_here(), message.since, *it);
            let Some((.., oldest)) = others.map(rank).min() else { return };
            self.forget(cx, oldest);
        }
    }

    fn forget(&mut self, cx: &mut Context, hash: u64) {
        cx.timers.cancel(&Key::Large(hash));
        if let Some(Message { stage: Stage::Here { frame, .. }, .. }) = self.messages.remove(&hash) {
            self.bytes -= frame.len();
        }
    }
}

impl Message {
    const fn is_here(&self) -> bool {
        matches!(self.stage, Stage::Here { .. })
    }
}

/// Encodes a Serf message as a stream frame. `message` begins with the type byte of user data.
pub(super) fn frame_of(message: &[u8]) -> Bytes {
    let mut frame = Vec::with_capacity(message.len() + 16);
    frame::encode_user(&message[1..], &mut frame);
    frame.into()
}

impl Serf {
    /// Disseminates a message of this node that fits no datagram.
    pub(crate) fn offer(&mut self, cx: &mut Context, cluster: &mut Cluster, message: &Bytes) {
        let default = self.default_timeout(cx, &cluster.members);
        // How long it is of use.
        let lasts = match (message.get(1).copied().and_then(SerfType::from_u8), &message[2..]) {
            (Some(SerfType::UserEvent), _) => Some(default),
            // Not internal queries: with tiny packets the offer itself would be offered.
            (Some(SerfType::Query), body) => serf::Query::decode(body)
                .ok()
                .filter(|query| !query.name.starts_with(INTERNAL_PREFIX))
                .map(|query| default.min(Duration::from_nanos(u64::try_from(query.timeout).unwrap_or(0)))),
            _ => None,
        };
        let Some(lasts) = lasts.filter(|_| !tidings_only::emulates_serf(&cx.config)) else {
            cx.metrics.broadcasts_dropped += 1;
            return;
        };
        let offer = Offer::of(message);
        let stage = Stage::Here { frame: frame_of(message), offer: None };
        let cached = Message { size: offer.size, since: cx.now, stage, requesters: BTreeMap::new() };
        self.large.get_or_insert_default().cache(cx, offer.hash, cached);
        let params = tidings_only::params(OFFER, offer.encode().into());
        let sent = self.send_query(cx, cluster, &params, QueryPurpose::OneWay, None);
        if sent.is_err() {
            cx.metrics.broadcasts_dropped += 1;
        }
        if let Some(Message { stage: Stage::Here { offer, .. }, .. }) = self.large_message(offer.hash) {
            *offer = sent.ok();
        }
        cx.timers.set(Key::Large(offer.hash), cx.now + lasts / 4);
    }

    fn large_message(&mut self, hash: u64) -> Option<&mut Message> {
        self.large.as_mut()?.messages.get_mut(&hash)
    }

    /// Handles an offer that `from` forwarded.
    pub(crate) fn on_offer(
        &mut self,
        cx: &mut Context,
        Cluster { members, transport, .. }: &mut Cluster,
        swim: &Swim,
        from: SocketAddr,
        back: &ReturnAddress,
        payload: &[u8],
    ) {
        let offer = match Offer::decode(payload) {
            Ok(offer) => offer,
            Err(refusal) => return cx.refuse(from, refusal),
        };
        let large = self.large.get_or_insert_default();
        if large.messages.contains_key(&offer.hash) {
            return;
        }
        if large.messages.len() >= MESSAGES_MAX {
            return cx.refuse(from, Refusal::Full("the table of large messages"));
        }
        let stage = Stage::Awaited { sender: back.clone(), requests: 0 };
        let message = Message { size: offer.size, since: cx.now, stage, requesters: BTreeMap::new() };
        large.messages.insert(offer.hash, message);
        if swim.awaits_first_state(members) {
            // This node does not accept events yet.
            let wait = cx.config.gossip.interval;
            return cx.timers.set(Key::Large(offer.hash), cx.now + wait);
        }
        self.request_message(cx, members, transport, offer.hash, Some(from));
    }

    /// Requests a message: first from the forwarder of its offer, then from other members.
    fn request_message(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        hash: u64,
        from: Option<SocketAddr>,
    ) {
        let ltime = self.clocks.query.now();
        let Some(Message { size, stage: Stage::Awaited { sender, requests }, .. }) = self.large_message(hash)
        else {
            return;
        };
        if *requests == REQUESTS_MAX {
            cx.metrics.broadcasts_dropped += 1;
            return self.forget_large(cx, hash);
        }
        // Exponential back-off with jitter.
        let wait = cx.config.gossip.interval.saturating_mul(2 << *requests);
        *requests += 1;
        cx.timers.set(Key::Large(hash), cx.now + wait + cx.rng.part_of(wait));
        let again = *requests as usize;
        let Some(to) = from.or_else(|| pick_source(cx, members, &sender.node, again)) else { return };
        // The request is for one node, and must not advance its clock.
        let id = QueryId { ltime: LamportTime(ltime.0.saturating_sub(1)), id: cx.rng.u32() & 0x7fff_ffff };
        let offer = Offer { hash, size: *size };
        let bytes = Self::encode_large_query(REQUEST, offer, id, members.local.addr, &members.local.name);
        transport.packets.send_direct(cx, to, &bytes);
    }

    /// Encodes an offer or a request, for Tidings members only.
    pub(crate) fn encode_large_query(
        name: &str,
        offer: Offer,
        id: QueryId,
        at: SocketAddr,
        by: &str,
    ) -> Bytes {
        let mut filters = Vec::new();
        encode_filters::<&str, _, _>(&[], &[tidings_only::filter()], &mut filters);
        let query = serf::Query {
            ltime: id.ltime,
            id: id.id,
            addr: at.ip(),
            port: at.port(),
            filters: Filters::from_encoded(&filters).unwrap_or_default(),
            flags: serf::Query::NO_BROADCAST,
            relay_factor: 0,
            timeout: 0,
            name,
            payload: &offer.encode(),
            source_node: by,
        };
        user_message(|out| query.encode(out))
    }

    /// Sends a requested message now, or as soon as it arrives.
    pub(crate) fn on_message_request(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        from: SocketAddr,
        query: &serf::Query<'_>,
    ) {
        let offer = match Offer::decode(query.payload) {
            Ok(offer) => offer,
            Err(refusal) => return cx.refuse(from, refusal),
        };
        // The destination comes from the member table, not from the datagram.
        let member = members.get(query.source_node).filter(|member| member.status == Status::Alive);
        let Some(member) = member.filter(|member| *member.name() != *members.local.name) else {
            return cx.refuse(
                from,
                Refusal::Other("a large message is requested by a node that is not an alive member"),
            );
        };
        let to = member.identity.name.clone();
        let Some(message) = self.large_message(offer.hash) else { return };
        let is_full = message.requesters.len() >= REQUESTERS_MAX;
        let times = match message.requesters.entry(to.clone()) {
            Entry::Vacant(_) if is_full => return,
            entry => entry.or_default(),
        };
        if *times >= TIMES_MAX {
            return;
        }
        *times += 1;
        if let Stage::Here { frame, .. } = &message.stage {
            let transfer = Transfer::new(to, frame.clone(), cx.now + RETENTION);
            self.transfer(cx, members, transport, transfer);
        }
    }

    /// Caches an offered message after it has arrived on a stream and was handled. `good`: no part of it was refused.
    pub(crate) fn on_arrived(&mut self, cx: &mut Context, cluster: &mut Cluster, message: &[u8], good: bool) {
        if self.large.as_ref().is_none_or(|large| large.messages.is_empty()) {
            return;
        }
        let offer = Offer::of(message);
        let Some(Message { size, stage: Stage::Awaited { sender, .. }, requesters, .. }) =
            self.large_message(offer.hash)
        else {
            return;
        };
        if !good || *size != offer.size {
            return self.forget_large(cx, offer.hash);
        }
        let (sender, requesters) = (sender.clone(), core::mem::take(requesters));
        let frame = frame_of(message);
        let stage = Stage::Here { frame: frame.clone(), offer: None };
        let cached = Message { size: offer.size, since: cx.now, stage, requesters: requesters.clone() };
        self.large.get_or_insert_default().cache(cx, offer.hash, cached);
        cx.timers.set(Key::Large(offer.hash), cx.now + RETENTION);
        // Spares the originator a direct push to this node.
        let _ = self.send_response(cx, cluster, &sender, Some(&[]));
        for to in requesters.into_keys() {
            self.transfer(
                cx,
                &cluster.members,
                &mut cluster.transport,
                Transfer::new(to, frame.clone(), cx.now + RETENTION),
            );
        }
    }

    /// Handles a message's timer: repeats the request, starts the direct push, or evicts the message.
    pub(crate) fn on_large_due(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        hash: u64,
    ) {
        let Some(message) = self.large_message(hash) else { return };
        match &mut message.stage {
            Stage::Awaited { .. } => self.request_message(cx, members, transport, hash, None),
            Stage::Here { frame, offer } => match offer.take() {
                Some(offer) => {
                    // What follows the head of the frame is the message without the type byte of user data.
                    let body = frame.slice(frame.len() + 1 - message.size as usize..);
                    cx.timers.set(Key::Large(hash), cx.now + RETENTION);
                    self.push_to_unreached(cx, members, transport, offer, &body);
                }
                None => self.forget_large(cx, hash),
            },
        }
    }

    fn forget_large(&mut self, cx: &mut Context, hash: u64) {
        if let Some(large) = &mut self.large {
            large.forget(cx, hash);
        }
        self.release_large();
    }

    /// Frees the table if it is empty.
    pub(crate) fn release_large(&mut self) {
        self.large.take_if(|large| large.is_empty());
    }
}

/// Picks the target of a retry. The originator has the message, but cannot serve all of a large cluster.
fn pick_source(cx: &mut Context, members: &Members, sender: &str, requests: usize) -> Option<SocketAddr> {
    let alive = members.with_status(Status::Alive);
    let sender = members.get(sender).filter(|member| member.status == Status::Alive);
    if let Some(sender) = sender
        && cx.rng.index(alive) < RETRIES_AT_ORIGIN * requests
    {
        return Some(sender.addr());
    }
    // Members with a registry are certainly Tidings members.
    let mut chosen = members.random_marked(&mut cx.rng, 1, |member| *member.name() != *members.local.name);
    if chosen.is_empty() {
        chosen = members.random(&mut cx.rng, 1, |member| *member.name() != *members.local.name);
    }
    chosen.first().map(|member| member.addr())
}
