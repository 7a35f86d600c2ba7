//! The kinds of forged messages.

use serde::{Deserialize, Serialize};

/// What a hostile host claims.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ForgedMessage {
    /// A member is alive: at a higher incarnation, at another address, with other tags.
    Alive,
    /// A member that never existed is alive.
    Phantom,
    /// A member is suspect.
    Suspect,
    /// A member is dead.
    Dead,
    /// A member has announced that it left.
    Left,
    /// A member intends to join, or to leave.
    Intent,
    /// An event that no member sent.
    Event,
    /// An ack of a ping sent to another member.
    Ack,
    /// A full state with false entries.
    State,
    /// A full state whose header claims an impossible number of members or bytes.
    Counts,
    /// A member is dead. The packet uses an unknown gossip key or label.
    Foreign,
    /// Random bytes.
    Garbage,
}

#[doc(hidden)]
pub use self::ForgedMessage as Lie;

impl ForgedMessage {
    /// All variants.
    pub const ALL: [ForgedMessage; 12] = [
        Self::Alive,
        Self::Phantom,
        Self::Suspect,
        Self::Dead,
        Self::Left,
        Self::Intent,
        Self::Event,
        Self::Ack,
        Self::State,
        Self::Counts,
        Self::Foreign,
        Self::Garbage,
    ];
}

/// The default in scripts.
pub(super) fn all() -> Vec<ForgedMessage> {
    ForgedMessage::ALL.to_vec()
}

pub(super) fn is_all(lies: &[ForgedMessage]) -> bool {
    *lies == ForgedMessage::ALL
}
