//! The age of an update, as packets report it.

use core::time::Duration;

/// Time since an update originated, excluding network latency, and its number of hops.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Age {
    pub(crate) time: Duration,
    pub(crate) hops: u8,
}

impl Age {
    /// Milliseconds and hops, as in a packet.
    pub(super) fn to_wire(self) -> (u16, u8) {
        (u16::try_from(self.time.as_millis()).unwrap_or(u16::MAX), self.hops)
    }

    /// The age in a received packet, plus one hop.
    pub(super) fn from_wire(millis: u16, hops: u8) -> Self {
        Age { time: Duration::from_millis(millis.into()), hops: hops.saturating_add(1) }
    }

    /// After some time at this node.
    pub(super) fn after(self, time: Duration) -> Self {
        Age { time: self.time.saturating_add(time), ..self }
    }
}
