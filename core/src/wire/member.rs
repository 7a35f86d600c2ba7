//! A member's attributes in messages: incarnation, state, status and versions.

use core::fmt;

/// The version of a member's state. Only the member raises it; the higher one wins.
pub type Incarnation = u32;

/// A member's state in SWIM (`core/docs/gossip.md#precedence`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum State {
    /// It answers, or no member has accused it.
    Alive = 0,
    /// A member could not reach it; it has time to refute.
    Suspect = 1,
    /// The suspicion timed out without a refutation.
    Dead = 2,
    /// It announced that it left.
    Left = 3,
    /// SWIM has forgotten it; the Serf layer still remembers.
    Forgotten = 4,
}

/// A member's status for the application (`core/docs/serf.md#status`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Status {
    /// Not a member for the Serf layer (pruned, or not yet announced).
    None = 0,
    /// Normal.
    Alive = 1,
    /// It announced its leave and has not completed it.
    Leaving = 2,
    /// It left gracefully.
    Left = 3,
    /// It failed.
    Failed = 4,
}

impl Status {
    /// The word used in listings.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Alive => "alive",
            Self::Leaving => "leaving",
            Self::Left => "left",
            Self::Failed => "failed",
        }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Lowest [`Versions::protocol_max`] at which a member understands a ping over TCP, a nack, a checksum.
pub(crate) const STREAM_PING_SINCE: u8 = 3;
pub(crate) const NACK_SINCE: u8 = 4;
pub(crate) const CRC_SINCE: u8 = 5;

/// The six version bytes of an alive message: ranges and current versions of both layers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Versions {
    /// Lowest gossip protocol understood.
    pub protocol_min: u8,
    /// Highest gossip protocol understood.
    pub protocol_max: u8,
    /// Gossip protocol spoken.
    pub protocol_cur: u8,
    /// Lowest Serf protocol understood.
    pub delegate_min: u8,
    /// Highest Serf protocol understood.
    pub delegate_max: u8,
    /// Serf protocol spoken.
    pub delegate_cur: u8,
}

impl Versions {
    /// The versions that Tidings advertises with Serf protocol `delegate_cur`.
    #[must_use]
    pub const fn ours(delegate_cur: u8) -> Self {
        Versions {
            protocol_min: 1,
            protocol_max: 5,
            protocol_cur: 2,
            delegate_min: 2,
            delegate_max: 5,
            delegate_cur,
        }
    }

    /// Whether they can be true: each layer speaks a version within the range that it understands.
    ///
    /// Others are damaged or forged. If accepted, one flipped bit would leave the cluster no version that
    /// all understand, and no push/pull would pass.
    #[must_use]
    pub const fn are_consistent(self) -> bool {
        self.protocol_min > 0
            && self.protocol_min <= self.protocol_cur
            && self.protocol_cur <= self.protocol_max
            && self.delegate_min <= self.delegate_cur
            && self.delegate_cur <= self.delegate_max
    }

    /// In wire order.
    #[must_use]
    pub const fn to_bytes(self) -> [u8; 6] {
        [
            self.protocol_min,
            self.protocol_max,
            self.protocol_cur,
            self.delegate_min,
            self.delegate_max,
            self.delegate_cur,
        ]
    }

    /// From wire order.
    #[must_use]
    pub const fn from_bytes(b: [u8; 6]) -> Self {
        Versions {
            protocol_min: b[0],
            protocol_max: b[1],
            protocol_cur: b[2],
            delegate_min: b[3],
            delegate_max: b[4],
            delegate_cur: b[5],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Versions;

    #[test]
    fn versions_lie_within_their_ranges() {
        for (bytes, consistent) in [
            ([1, 5, 2, 2, 5, 5], true),
            ([1, 5, 2, 2, 5, 2], true),
            ([1, 2, 2, 0, 0, 0], true),
            ([0, 5, 2, 2, 5, 5], false),
            ([3, 5, 2, 2, 5, 5], false),
            ([1, 1, 2, 2, 5, 5], false),
            ([5, 1, 2, 2, 5, 5], false),
            ([1, 5, 2, 2, 4, 5], false),
            ([1, 5, 2, 6, 5, 5], false),
        ] {
            assert_eq!(Versions::from_bytes(bytes).are_consistent(), consistent, "{bytes:?}");
        }
    }

    /// What leaves a layer's common range without the version spoken is refused.
    #[test]
    fn no_flipped_bit_parts_a_member_from_the_others() {
        let ours = Versions::ours(5).to_bytes();
        for bit in 0..48 {
            let mut bytes = ours;
            bytes[bit / 8] ^= 1 << (bit % 8);
            let [a, b, c, d, e, f] = bytes;
            let fits = |min: u8, max: u8, own: u8, theirs: [u8; 3]| {
                let common = min.max(theirs[0])..=max.min(theirs[1]);
                common.contains(&own) && common.contains(&theirs[2])
            };
            let speaks = fits(1, 5, 2, [a, b, c]) && fits(2, 5, 5, [d, e, f]);
            assert!(speaks || !Versions::from_bytes(bytes).are_consistent(), "bit {bit}: {bytes:?}");
        }
    }
}
