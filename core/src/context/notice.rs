//! How a layer tells the layers above it what has happened, without calling them. The node delivers notices in order.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use crate::interface::command::{JoinFailure, Token};
use crate::interface::input::StreamId;

type Name = Arc<str>;

/// A change that one layer reports to the layers above.
#[derive(Clone, Debug)]
pub(crate) enum Notice {
    /// A member is new, or has come back.
    Alive {
        name: Name,
        /// How long it was gone.
        departed_for: Option<Duration>,
    },
    /// A member is dead or has left.
    Departed(Name),
    /// A member's meta changed.
    Updated(Name),
    /// SWIM forgets a member that departed long ago; the Serf layer may retain it.
    Forgotten(Name),
    /// A peer has described a member that departed before this node knew it.
    Learned(Name),
    /// A member has left, or is about to be erased without having left.
    Left(Name),
    /// A member is forgotten for good.
    Erased(Name),
    /// This node has refuted an accusation.
    Refuted,
    /// A live node at another address claims this node's name.
    OwnNameClaimed,
    /// This node's name is no longer in doubt.
    OwnNameConfirmed,
    /// Another address claims the name of a member that is still running.
    DuplicateFound(Name),
    /// An address conflict is decided.
    ConflictResolved(Name),
    /// A join has succeeded or failed.
    JoinEnded(JoinOutcome),
    /// A probe got no response over UDP. Has the target's name if it answered over TCP.
    UdpFailed(Option<Name>),
    /// Repeated requests for a message that this member has advertised got no response.
    RepairFailed(Name),
    /// A stream of the registry has failed.
    SessionFailed { id: StreamId, peer: SocketAddr, reason: String },
    /// The stream of a request has failed.
    RequestFailed { id: StreamId, reason: String },
    /// The stream of a message of the Serf layer has failed.
    TransferFailed(StreamId),
}

#[derive(Clone, Debug)]
pub(crate) struct JoinOutcome {
    pub(crate) token: Token,
    pub(crate) announce: bool,
    pub(crate) seeds: bool,
    pub(crate) former_members: bool,
    pub(crate) contacted: usize,
    pub(crate) itself: bool,
    pub(crate) failures: Vec<JoinFailure>,
    pub(crate) resolved: ResolvedSeeds,
}

/// The addresses that a round of the seed search has found, other than this node's. Empty for other joins.
#[derive(Clone, Debug, Default)]
pub(crate) struct ResolvedSeeds {
    pub(crate) endpoints: Vec<SocketAddr>,
    /// At least one belonged to a live member.
    pub(crate) has_member: bool,
}
