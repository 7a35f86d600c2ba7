//! Events and queries that fit no datagram (`core/docs/serf.md#large-messages`).
//!
//! Who sends one spreads an offer of it: a small query to nodes of this kind. Who hears the offer asks whom it came
//! from for the message, and gets it on a stream as soon as it is there. So the message follows its offer from node to
//! node, and each gives it to few. Who has it tells its sender, which looks after all others itself
//! ([`direct`](super::direct_push)).

use alloc::collections::BTreeMap;
use alloc::collections::btree_map::Entry;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use bytes::Bytes;

use crate::context::Context;
use crate::error::{Malformed, Refusal};
use crate::event::QueryId;
use crate::hash;
use crate::holdings::ResourceUsage;
use crate::lamport::LamportTime;
use crate::serf::queries::open_queries::{INTERNAL_PREFIX, QueryPurpose, ReturnAddress};
use crate::serf::queries::tidings_only;
use crate::serf::queries::transfer::{TRANSFERS_MAX, Transfer, Transfers};
use crate::serf::{Serf, user_message};
use crate::swim::Swim;
use crate::swim::table::member::Status;
use crate::swim::table::members::Name;
use crate::time::Time;
use crate::timers::Key;
use crate::wire::frame;
use crate::wire::limits::LARGE_MAX;
use crate::wire::message::malformed;
use crate::wire::serf_message::{self as serf, Filters, SerfType, encode_filters};

/// Somebody has a message.
pub(crate) const OFFER: &str = "_serf_tidings-offer";
/// Somebody asks for it. Such a query is for one node alone, and no other passes it on.
pub(crate) const WANT: &str = "_serf_tidings-want";

/// Messages that are kept for others or awaited, at most.
const MESSAGES_MAX: usize = 256;
/// Bytes of those that are kept; the oldest go first.
const BYTES_MAX: usize = 8 << 20;
/// A message is kept for so long.
const KEEP: Duration = Duration::from_secs(60);
/// Members that one node gives a message to. Others ask somebody else next.
const ASKERS_MAX: usize = 128;
/// How often one member gets it: a stream may break.
const TIMES_MAX: u8 = 3;
/// How often a message is asked for, each time after twice as long.
const ASKS_MAX: u32 = 6;
/// Of those who ask again, about so many ask the message's sender.
const ASK_SENDER: usize = 16;

/// What offers say, and what is said to ask for a message: which one it is.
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
        // The type byte of user data is not the message's own.
        let limit = LARGE_MAX as u64 + 1;
        let size = u64::from(offer.size);
        if size > limit { Err(Refusal::TooLarge { what: "offer", size, limit }) } else { Ok(offer) }
    }
}

/// The large messages that this node has to do with.
#[derive(Clone, Debug, Default)]
pub(crate) struct LargeMessages {
    messages: BTreeMap<u64, Message>,
    /// Bytes of those that are here.
    bytes: usize,
    pub(crate) transfers: Transfers,
}

#[derive(Clone, Debug)]
struct Message {
    size: u32,
    since: Time,
    stage: Stage,
    /// Who has asked for it, and how often.
    askers: BTreeMap<Name, u8>,
}

#[derive(Clone, Debug)]
enum Stage {
    /// It was offered, and asked for so many times.
    Awaited { sender: ReturnAddress, asks: u32 },
    /// It is here, as a stream carries it.
    Here {
        frame: Bytes,
        /// The own offer, as long as others may have to be looked after.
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

    /// Puts in a message that is here; those that were here longest make room for it.
    fn keep(&mut self, cx: &mut Context, hash: u64, message: Message) {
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

/// A message of the Serf layer as a stream carries it; `message` has the type byte of user data before it.
fn frame_of(message: &[u8]) -> Bytes {
    let mut frame = Vec::with_capacity(message.len() + 16);
    frame::encode_user(&message[1..], &mut frame);
    frame.into()
}

impl Serf {
    /// Sees to it that all get a message of this node that fits no datagram.
    pub(crate) fn offer(&mut self, cx: &mut Context, swim: &mut Swim, message: &Bytes) {
        let default = self.default_timeout(cx, swim);
        // How long it is of use.
        let lasts = match (message.get(1).copied().and_then(SerfType::from_u8), &message[2..]) {
            (Some(SerfType::UserEvent), _) => Some(default),
            // The offer itself is one that is not, where packets are that small.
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
        let kept = Message { size: offer.size, since: cx.now, stage, askers: BTreeMap::new() };
        self.large.get_or_insert_default().keep(cx, offer.hash, kept);
        let params = tidings_only::params(OFFER, offer.encode().into());
        let asked = self.ask(cx, swim, &params, QueryPurpose::OneWay, None);
        if asked.is_err() {
            cx.metrics.broadcasts_dropped += 1;
        }
        if let Some(Message { stage: Stage::Here { offer, .. }, .. }) = self.large_message(offer.hash) {
            *offer = asked.ok();
        }
        cx.timers.set(Key::Large(offer.hash), cx.now + lasts / 4);
    }

    fn large_message(&mut self, hash: u64) -> Option<&mut Message> {
        self.large.as_mut()?.messages.get_mut(&hash)
    }

    /// Somebody has a message that fits no datagram; `from` passed that on.
    pub(crate) fn on_offer(
        &mut self,
        cx: &mut Context,
        swim: &mut Swim,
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
        let stage = Stage::Awaited { sender: back.clone(), asks: 0 };
        let message = Message { size: offer.size, since: cx.now, stage, askers: BTreeMap::new() };
        large.messages.insert(offer.hash, message);
        if swim.awaits_first_state() {
            // Events are not taken yet.
            let wait = cx.config.gossip.interval;
            return cx.timers.set(Key::Large(offer.hash), cx.now + wait);
        }
        self.request_message(cx, swim, offer.hash, Some(from));
    }

    /// Asks for a message: whom its offer came from, later somebody else.
    fn request_message(&mut self, cx: &mut Context, swim: &mut Swim, hash: u64, from: Option<SocketAddr>) {
        let ltime = self.clocks.query.now();
        let Some(Message { size, stage: Stage::Awaited { sender, asks }, .. }) = self.large_message(hash)
        else {
            return;
        };
        if *asks == ASKS_MAX {
            cx.metrics.broadcasts_dropped += 1;
            return self.forget_large(cx, hash);
        }
        // Twice as long each time, and never all at once.
        let wait = cx.config.gossip.interval.saturating_mul(2 << *asks);
        *asks += 1;
        cx.timers.set(Key::Large(hash), cx.now + wait + cx.rng.part_of(wait));
        let again = *asks as usize;
        let Some(to) = from.or_else(|| pick_source(cx, swim, &sender.node, again)) else { return };
        // It concerns one node, and moves nobody's clock.
        let id = QueryId { ltime: LamportTime(ltime.0.saturating_sub(1)), id: cx.rng.u32() & 0x7fff_ffff };
        let offer = Offer { hash, size: *size };
        let bytes = Self::encode_large_query(WANT, offer, id, swim.addr, &swim.me);
        swim.packets.send_direct(cx, to, &bytes);
    }

    /// A query about a large message, for nodes of this kind.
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

    /// A member asks for a message. It gets it now, or when it is here.
    pub(crate) fn on_message_request(
        &mut self,
        cx: &mut Context,
        swim: &mut Swim,
        from: SocketAddr,
        query: &serf::Query<'_>,
    ) {
        let offer = match Offer::decode(query.payload) {
            Ok(offer) => offer,
            Err(refusal) => return cx.refuse(from, refusal),
        };
        // Where it goes does not depend on what the datagram says.
        let member = swim.members.get(query.source_node).filter(|member| member.status == Status::Alive);
        let Some(member) = member.filter(|member| *member.name() != *swim.me) else {
            return cx
                .refuse(from, Refusal::Other("a large message is wanted by nobody who is a living member"));
        };
        let to = member.identity.name.clone();
        let Some(message) = self.large_message(offer.hash) else { return };
        let is_full = message.askers.len() >= ASKERS_MAX;
        let times = match message.askers.entry(to.clone()) {
            Entry::Vacant(_) if is_full => return,
            entry => entry.or_default(),
        };
        if *times >= TIMES_MAX {
            return;
        }
        *times += 1;
        if let Stage::Here { frame, .. } = &message.stage {
            let transfer = Transfer::new(to, frame.clone(), cx.now + KEEP);
            self.transfer(cx, swim, transfer);
        }
    }

    /// A message has arrived on a stream and was handled; `good`: nothing about it was refused. If it was offered,
    /// it is kept for others.
    pub(crate) fn on_arrived(&mut self, cx: &mut Context, swim: &mut Swim, message: &[u8], good: bool) {
        if self.large.as_ref().is_none_or(|large| large.messages.is_empty()) {
            return;
        }
        let offer = Offer::of(message);
        let Some(Message { size, stage: Stage::Awaited { sender, .. }, askers, .. }) =
            self.large_message(offer.hash)
        else {
            return;
        };
        if !good || *size != offer.size {
            return self.forget_large(cx, offer.hash);
        }
        let (sender, askers) = (sender.clone(), core::mem::take(askers));
        let frame = frame_of(message);
        let stage = Stage::Here { frame: frame.clone(), offer: None };
        let kept = Message { size: offer.size, since: cx.now, stage, askers: askers.clone() };
        self.large.get_or_insert_default().keep(cx, offer.hash, kept);
        cx.timers.set(Key::Large(offer.hash), cx.now + KEEP);
        // Its sender need not look after this node.
        let _ = self.send_response(cx, swim, &sender, Some(&[]));
        for to in askers.into_keys() {
            self.transfer(cx, swim, Transfer::new(to, frame.clone(), cx.now + KEEP));
        }
    }

    /// The time of a message has come: to ask for it again, to look after others, or to forget it.
    pub(crate) fn on_large_due(&mut self, cx: &mut Context, swim: &mut Swim, hash: u64) {
        let Some(message) = self.large_message(hash) else { return };
        match &mut message.stage {
            Stage::Awaited { .. } => self.request_message(cx, swim, hash, None),
            Stage::Here { frame, offer } => match offer.take() {
                Some(offer) => {
                    // What follows the head of the frame is the message without the type byte of user data.
                    let body = frame.slice(frame.len() + 1 - message.size as usize..);
                    cx.timers.set(Key::Large(hash), cx.now + KEEP);
                    self.push_to_unreached(cx, swim, offer, &body);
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

    /// Gives back the memory for large messages if there are none.
    pub(crate) fn release_large(&mut self) {
        self.large.take_if(|large| large.is_empty());
    }
}

/// Whom to ask for a message that has not come: its sender has it, but not all of a large cluster may ask that.
fn pick_source(cx: &mut Context, swim: &Swim, sender: &str, asks: usize) -> Option<SocketAddr> {
    let alive = swim.members.with_status(Status::Alive);
    let sender = swim.members.get(sender).filter(|member| member.status == Status::Alive);
    if let Some(sender) = sender
        && cx.rng.index(alive) < ASK_SENDER * asks
    {
        return Some(sender.addr());
    }
    // Members with a registry are certainly of this kind.
    let mut chosen = swim.members.random_marked(&mut cx.rng, 1, |member| *member.name() != *swim.me);
    if chosen.is_empty() {
        chosen = swim.members.random(&mut cx.rng, 1, |member| *member.name() != *swim.me);
    }
    chosen.first().map(|member| member.addr())
}
