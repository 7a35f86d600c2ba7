//! A member's attributes in messages: incarnation, state, status and versions.

use core::fmt;

/// The version number of a member's state. Only the member itself increases it, for example to refute a suspicion.
/// Messages with a higher incarnation override those with a lower one.
pub type Incarnation = u32;

/// A member's state in the SWIM failure detector (`core/docs/gossip.md#precedence`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum State {
    /// The member is not suspected of having failed.
    Alive = 0,
    /// The member did not respond to a ping, and will be declared dead unless it announces in time that it is alive.
    Suspect = 1,
    /// The member was suspected of having failed, and did not announce in time that it is alive.
    Dead = 2,
    /// The member left the cluster gracefully.
    Left = 3,
    /// The member died or left long enough ago that the failure detector no longer tracks it. Only its entry in the
    /// member list remains.
    Forgotten = 4,
}

/// A member's status as reported to the application (`core/docs/serf.md#status`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Status {
    /// The member is hidden from the application, because it was removed from the member list or its join has not been
    /// reported yet.
    None = 0,
    /// The member is considered to be running.
    Alive = 1,
    /// The member has announced that it is leaving, but has not finished.
    Leaving = 2,
    /// The member left the cluster gracefully.
    Left = 3,
    /// The member stopped responding and was declared failed.
    Failed = 4,
}

impl Status {
    /// Returns the status as a lowercase word, such as `alive`.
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

/// The versions of the gossip (memberlist) and Serf protocols that a member supports and uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Versions {
    /// Lowest gossip protocol version that the member supports.
    pub protocol_min: u8,
    /// Highest gossip protocol version that the member supports.
    pub protocol_max: u8,
    /// Gossip protocol version that the member uses.
    pub protocol_cur: u8,
    /// Lowest Serf protocol version that the member supports.
    pub delegate_min: u8,
    /// Highest Serf protocol version that the member supports.
    pub delegate_max: u8,
    /// Serf protocol version that the member uses.
    pub delegate_cur: u8,
}

impl Versions {
    /// Returns the protocol versions that a Tidings node advertises. `delegate_cur` is the Serf protocol version that
    /// the node uses. The other five values are fixed.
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

    /// Returns whether each protocol's current version is within its supported range, and `protocol_min` is not zero.
    ///
    /// Inconsistent versions indicate a corrupt or forged message. Accepting them could leave the cluster without a
    /// common version, so that nodes could no longer exchange member lists.
    #[must_use]
    pub const fn are_consistent(self) -> bool {
        self.protocol_min > 0
            && self.protocol_min <= self.protocol_cur
            && self.protocol_cur <= self.protocol_max
            && self.delegate_min <= self.delegate_cur
            && self.delegate_cur <= self.delegate_max
    }

    /// Returns the six version bytes in wire order, which is the order of the fields.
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

    /// Creates a `Versions` from six bytes in wire order, which is the order of the fields.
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
