//! The table of streams: peer, purpose, deadline and buffered bytes of each.

use alloc::boxed::Box;
use alloc::string::String;
use core::net::SocketAddr;

use crate::collections::id_map::IdMap;
use crate::interface::error::Misuse;
use crate::interface::input::StreamId;
use crate::members::table::Name;
use crate::wire::frame::FrameDecoder;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct JoinId(pub(crate) u64);

/// The member that this node expects at an address.
#[derive(Clone, Debug)]
pub(crate) struct FormerMember {
    pub(crate) name: Name,
    /// The join that waits for the outcome, if any.
    pub(crate) join: Option<JoinId>,
}

/// What a stream is for.
#[derive(Clone, Debug)]
pub(crate) enum Purpose {
    /// A peer opened it; its first message shows the purpose.
    Accepted,
    /// Push/pull to enter a cluster.
    Join { id: JoinId },
    /// The periodic push/pull.
    Sync,
    /// Asks for the state at a former member's address without revealing this node's, to learn who is there now.
    Identify(FormerMember),
    /// Push/pull with a peer that was just identified.
    Reconnect,
    /// Push/pull with a member that hides this one.
    Return,
    /// A session of the registry, or a catalog write for another agent.
    Registry,
    /// A request of one member's application to that of the other.
    Request,
    /// A message of the Serf layer that fits no datagram.
    Transfer,
    /// The running probe's fallback.
    Ping { seq: u32, node: String },
    /// Tests whether a firewall rejects connections to this member. Nothing is sent.
    PortCheck(Name),
}

impl Purpose {
    /// The join that waits for this stream.
    pub(crate) const fn join(&self) -> Option<JoinId> {
        match self {
            Purpose::Join { id } => Some(*id),
            Purpose::Identify(member) => member.join,
            _ => None,
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Stream {
    pub(crate) peer: SocketAddr,
    pub(crate) purpose: Purpose,
    /// This node has dialed the stream, and the peer has accepted it.
    pub(crate) is_connected: bool,
    /// What has arrived of the peer's message.
    pub(crate) decoder: Box<FrameDecoder>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Streams {
    pub(crate) open: IdMap<StreamId, Stream>,
    pub(crate) next: u64,
    /// How many of them peers opened, without those for requests.
    pub(crate) accepted: usize,
    /// How many of them are for requests, which have bounds of their own.
    pub(crate) requests: usize,
    /// Bytes held by all decoders together.
    buffered: usize,
}

impl Streams {
    pub(crate) fn get_mut(&mut self, id: StreamId) -> Option<&mut Stream> {
        self.open.get_mut(&id)
    }

    /// Sets a stream's purpose after its first message.
    pub(crate) fn set_purpose(&mut self, id: StreamId, purpose: Purpose) {
        let stream = self.open.get_mut(&id);
        debug_assert!(stream.is_some(), "a message is handled before anything can close its stream");
        if let Some(stream) = stream {
            if matches!(purpose, Purpose::Request) {
                self.accepted -= 1;
                self.requests += 1;
            }
            stream.purpose = purpose;
        }
    }

    /// A stream whose event is being handled: it is open until that is done.
    pub(crate) fn current(&mut self, id: StreamId) -> Option<&mut Stream> {
        let stream = self.open.get_mut(&id);
        debug_assert!(stream.is_some(), "{id:?} is closed, and yet something on it is handled");
        stream
    }

    /// Whether a stream may be accepted under this number.
    pub(crate) fn check_new(&self, id: StreamId) -> Result<(), Misuse> {
        match id.is_accepted() {
            false => Err(Misuse::StreamNotAccepted),
            true if self.open.contains_key(&id) => Err(Misuse::StreamExists),
            true => Ok(()),
        }
    }

    /// Accounts for a decoder whose buffer changed from `before` to `after` bytes.
    pub(crate) fn account(&mut self, before: usize, after: usize) {
        self.buffered = (self.buffered + after).saturating_sub(before);
    }

    /// How many streams are open for other things than requests.
    pub(crate) fn gossiping(&self) -> usize {
        self.open.len() - self.requests
    }

    /// How many streams are open, how many of them peers opened, both without requests, and the bytes that all hold.
    pub(crate) fn holdings(&self) -> (usize, usize, usize) {
        (self.gossiping(), self.accepted, self.buffered)
    }

    pub(crate) fn buffered(&self) -> usize {
        self.buffered
    }

    pub(crate) fn remove(&mut self, id: StreamId) -> Option<Stream> {
        let stream = self.open.remove(&id)?;
        self.buffered = self.buffered.saturating_sub(stream.decoder.buffered());
        match stream.purpose {
            Purpose::Request => self.requests -= 1,
            _ => self.accepted -= usize::from(id.is_accepted()),
        }
        if self.open.is_empty() {
            self.open.shrink_to(0);
        }
        Some(stream)
    }
}
