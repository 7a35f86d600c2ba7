//! The kinds of forged messages.
//!
//! A forged incarnation number or Lamport time is the real value, a slightly or much higher one, or one at or near the
//! limit of what a node accepts or the integer type holds. A forged accusation may name any member as its source. A
//! forged state gives each member a random status, and gives half of them an outdated incarnation number. A forged
//! intent may also prune a member.

use serde::{Deserialize, Serialize};

/// A kind of forged message that a [`FaultKind::Hostile`](crate::FaultKind::Hostile) fault sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ForgedMessage {
    /// A claim that a member is alive, possibly with a false address, false tags or a false incarnation number (the
    /// version number of the member's state).
    Alive,
    /// A claim that a nonexistent member is alive.
    Phantom,
    /// A claim that a member is suspected of having failed.
    Suspect,
    /// A claim that a member is dead.
    Dead,
    /// A claim that a member has left the cluster.
    Left,
    /// A forged announcement that a member is about to join or leave. Serf calls this message an *intent*.
    Intent,
    /// A user event that no member sent.
    Event,
    /// A ping acknowledgment with a random sequence number.
    Ack,
    /// A push/pull (full state exchange) with false member entries.
    State,
    /// A push/pull (full state exchange) whose header claims an impossible number of members or bytes.
    Counts,
    /// A claim that a member is dead, sent as if from another cluster: with the wrong encryption key or the wrong label
    /// (the packet prefix that identifies a cluster).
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
