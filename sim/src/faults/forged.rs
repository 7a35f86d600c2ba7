//! What hosts can lie about.

use serde::{Deserialize, Serialize};

/// What a hostile host says of others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ForgedMessage {
    /// A member is alive: at a higher incarnation, at another address, with other tags.
    Alive,
    /// Somebody is alive who never was.
    Phantom,
    /// A member is suspect.
    Suspect,
    /// A member is dead.
    Dead,
    /// A member has left, by its own word.
    Left,
    /// A member intends to join, or to leave.
    Intent,
    /// An event that nobody sent.
    Event,
    /// The ack of a ping that somebody else was sent.
    Ack,
    /// A whole state, in which everybody is what nobody is.
    State,
    /// A state that claims to have more members, or bytes, than there can be.
    Counts,
    /// That somebody is dead, under a key or a label that nobody has.
    Foreign,
    /// Bytes.
    Garbage,
}

#[doc(hidden)]
pub use self::ForgedMessage as Lie;

impl ForgedMessage {
    /// All there are.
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

/// All of them: what a script means that names none.
pub(super) fn all() -> Vec<ForgedMessage> {
    ForgedMessage::ALL.to_vec()
}

pub(super) fn is_all(lies: &[ForgedMessage]) -> bool {
    *lies == ForgedMessage::ALL
}
