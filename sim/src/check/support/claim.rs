//! Claims about members in packets.

use std::fmt;
use std::net::SocketAddr;

use tidings_core::Incarnation;

use super::names::NameId;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Claim {
    pub(crate) member: NameId,
    pub(crate) incarnation: Incarnation,
    pub(crate) update: Update,
}

/// The part of a claim that decides its precedence.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Update {
    Alive(SocketAddr),
    Suspect,
    Dead,
    /// A dead message from the member itself.
    Left,
}

impl fmt::Display for Update {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Alive(_) => "alive",
            Self::Suspect => "suspect",
            Self::Dead | Self::Left => "dead",
        })
    }
}
