//! Claims about members in packets.

use std::fmt;
use std::net::SocketAddr;

use tidings_core::Incarnation;

use super::names::NameId;

#[derive(Clone, Copy, Debug)]
pub(super) struct Claim {
    pub(super) member: NameId,
    pub(super) incarnation: Incarnation,
    pub(super) update: Update,
}

/// The part of a claim that decides its precedence.
#[derive(Clone, Copy, Debug)]
pub(super) enum Update {
    Alive(SocketAddr),
    Suspect,
    Dead,
}

impl fmt::Display for Update {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Alive(_) => "alive",
            Self::Suspect => "suspect",
            Self::Dead => "dead",
        })
    }
}
