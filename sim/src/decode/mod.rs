//! Decodes packets for observers, the same way the receiving node does.

mod describe;
mod rings;

use std::fmt;

use bytes::Bytes;
use tidings_core::wire::Keyring;
use tidings_core::wire::digest::{self, Digest};
use tidings_core::wire::frame::{Frame, FrameDecoder, Side, StreamRefusal};
use tidings_core::wire::message::Message;
use tidings_core::wire::packet::Opener;
use tidings_core::wire::serf_message::SerfType;
use tidings_core::{Config, Incarnation, Refusal};

pub(crate) use self::describe::{frame_in_full, in_full};
pub(crate) use self::rings::{AgedUpdate, RingContent};

/// Decodes datagrams, reusing its buffers between calls.
#[derive(Clone, Debug, Default)]
pub(crate) struct Decoder {
    opener: Opener,
    /// Expanding the keys costs more than decrypting a packet. A cluster has only a few lists of keys at a time.
    keyrings: Vec<(Vec<Bytes>, Keyring)>,
}

const KEYRINGS_MAX: usize = 8;

impl Decoder {
    fn unwrap(&mut self, config: &Config, payload: &[u8], each: impl FnMut(Result<&[u8], Refusal>)) {
        let keys = &config.security.keys;
        let index = self.keyrings.iter().position(|(known, _)| known == keys).or_else(|| {
            self.keyrings.insert(0, (keys.clone(), Keyring::new(keys).ok()?));
            self.keyrings.truncate(KEYRINGS_MAX);
            Some(0)
        });
        if let Some(index) = index {
            self.opener.open(payload, config, &self.keyrings[index].1, each);
        }
    }

    /// Calls back with each message of a datagram, as a node with this configuration decodes it.
    pub(crate) fn read(
        &mut self,
        config: &Config,
        payload: &[u8],
        mut each: impl FnMut(Result<Message<'_>, Refusal>),
    ) {
        self.unwrap(config, payload, |message| each(message.and_then(Message::decode)));
    }

    /// Calls back with the bytes of each message that a node with this configuration can unwrap.
    pub(crate) fn open(&mut self, config: &Config, payload: &[u8], mut each: impl FnMut(&[u8])) {
        self.unwrap(config, payload, |message| message.into_iter().for_each(&mut each));
    }

    /// Decodes all messages in a datagram, except those that only carry update ages.
    pub(crate) fn decode(&mut self, config: &Config, payload: &[u8]) -> Vec<Decoded> {
        let mut all = Vec::new();
        self.read(config, payload, |message| match message {
            Ok(message) if is_ages(&message) => {}
            Ok(message) => all.push(Decoded::from(&message)),
            Err(_) => all.push(Decoded::Unreadable),
        });
        all
    }
}

/// Decodes what one end of a stream receives.
#[derive(Clone, Debug)]
pub(crate) struct StreamDecoder(FrameDecoder);

impl StreamDecoder {
    pub(crate) fn new(side: Side) -> Self {
        StreamDecoder(FrameDecoder::new(side))
    }

    /// Consumes bytes; returns the frame that they complete for a node with this configuration.
    pub(crate) fn feed(&mut self, config: &Config, bytes: &[u8]) -> Option<Result<Frame, StreamRefusal>> {
        let keyring = Keyring::new(&config.security.keys).ok()?;
        self.0.feed(bytes, config, &keyring).transpose()
    }
}

/// Names of the Serf-layer messages, indexed by type byte.
const SERF: [&str; 10] = [
    "leave-intent",
    "join-intent",
    "push-pull",
    "user-event",
    "query",
    "query-response",
    "conflict-response",
    "key-request",
    "key-response",
    "relay",
];
/// Kinds of digest messages on the rings.
const DIGESTS: [&str; 3] = ["have", "want", "given"];
/// The kind of all registry messages.
const REGISTRY: &str = "registry";
/// Names of the messages below the Serf layer, plus one for undecodable input.
const SWIM: [&str; 8] = ["ping", "indirect-ping", "ack", "nack", "suspect", "alive", "dead", "unreadable"];

/// A message from a datagram, reduced to the fields that traces need.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Decoded {
    Ping {
        seq: u32,
        target: String,
    },
    IndirectPing {
        seq: u32,
        target: String,
    },
    Ack {
        seq: u32,
    },
    Nack {
        seq: u32,
    },
    Suspect {
        member: String,
        incarnation: Incarnation,
        from: String,
    },
    Alive {
        member: String,
        incarnation: Incarnation,
    },
    Dead {
        member: String,
        incarnation: Incarnation,
        from: String,
    },
    Serf(&'static str),
    /// The sender advertises, requests or resends this many updates.
    Digest(&'static str, usize),
    Unreadable,
}

pub(crate) fn digest_in<'a>(message: &Message<'a>) -> Option<Digest<'a>> {
    match message {
        Message::User([digest::TYPE, body @ ..]) => Digest::decode(body).ok(),
        _ => None,
    }
}

/// Whether a message only carries the ages of the updates in the same datagram.
pub(crate) fn is_ages(message: &Message<'_>) -> bool {
    matches!(digest_in(message), Some(Digest::Ages(_)))
}

impl Decoded {
    pub(crate) fn kinds() -> impl Iterator<Item = &'static str> + Clone {
        SWIM.into_iter().chain(SERF).chain([REGISTRY]).chain(DIGESTS)
    }

    pub(crate) const fn kind(&self) -> &'static str {
        match self {
            Self::Ping { .. } => "ping",
            Self::IndirectPing { .. } => "indirect-ping",
            Self::Ack { .. } => "ack",
            Self::Nack { .. } => "nack",
            Self::Suspect { .. } => "suspect",
            Self::Alive { .. } => "alive",
            Self::Dead { .. } => "dead",
            Self::Serf(kind) | Self::Digest(kind, _) => kind,
            Self::Unreadable => "unreadable",
        }
    }

    /// The member that the message is about, if any.
    pub(crate) fn about(&self) -> Option<&str> {
        match self {
            Self::Ping { target, .. } | Self::IndirectPing { target, .. } => Some(target),
            Self::Suspect { member, .. } | Self::Alive { member, .. } | Self::Dead { member, .. } => {
                Some(member)
            }
            _ => None,
        }
    }
}

impl fmt::Display for Decoded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ping { seq, target } => write!(f, "ping {seq} to {target}"),
            Self::IndirectPing { seq, target } => write!(f, "indirect ping {seq} to {target}"),
            Self::Ack { seq } => write!(f, "ack {seq}"),
            Self::Nack { seq } => write!(f, "nack {seq}"),
            Self::Suspect { member, incarnation, from } => {
                write!(f, "suspect {member} at {incarnation} by {from}")
            }
            Self::Alive { member, incarnation } => write!(f, "alive {member} at {incarnation}"),
            Self::Dead { member, incarnation, from } => write!(f, "dead {member} at {incarnation} by {from}"),
            Self::Serf(kind) => f.write_str(kind),
            Self::Digest(kind, 1) => write!(f, "{kind} 1 update"),
            Self::Digest(kind, updates) => write!(f, "{kind} {updates} updates"),
            Self::Unreadable => f.write_str("something unreadable"),
        }
    }
}

impl From<&Message<'_>> for Decoded {
    fn from(message: &Message<'_>) -> Self {
        match message {
            Message::Ping(ping) => Self::Ping { seq: ping.seq, target: ping.node.to_owned() },
            Message::IndirectPing(ping) => Self::IndirectPing { seq: ping.seq, target: ping.node.to_owned() },
            Message::Ack(ack) => Self::Ack { seq: ack.seq },
            Message::Nack(nack) => Self::Nack { seq: nack.seq },
            Message::Suspect(suspect) => Self::Suspect {
                member: suspect.node.to_owned(),
                incarnation: suspect.incarnation,
                from: suspect.from.to_owned(),
            },
            Message::Alive(alive) => {
                Self::Alive { member: alive.node.to_owned(), incarnation: alive.incarnation }
            }
            Message::Dead(dead) => Self::Dead {
                member: dead.node.to_owned(),
                incarnation: dead.incarnation,
                from: dead.from.to_owned(),
            },
            Message::User([kind, ..]) if *kind == SerfType::Registry as u8 => Self::Serf(REGISTRY),
            Message::User([digest::TYPE, ..]) => match digest_in(message) {
                Some(Digest::Have { ids, .. }) => Self::Digest("have", ids.iter().len()),
                Some(Digest::Want { ids, .. }) => Self::Digest("want", ids.iter().len()),
                Some(Digest::Given(ids)) => Self::Digest("given", ids.iter().len()),
                Some(Digest::Ages(_)) => Self::Serf("ages"),
                None => Self::Unreadable,
            },
            Message::User(payload) => {
                let kind = payload.first().and_then(|kind| SERF.get(usize::from(*kind)));
                kind.map_or(Self::Unreadable, |kind| Self::Serf(kind))
            }
        }
    }
}
