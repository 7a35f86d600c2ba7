//! How old an update is, as far as its packets say.

use core::time::Duration;

/// Time since an update was first said, without the time on the way, and the members that passed it on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Age {
    pub(crate) time: Duration,
    pub(crate) hops: u8,
}

impl Age {
    /// As a packet says it.
    pub(super) fn said(self) -> (u16, u8) {
        (u16::try_from(self.time.as_millis()).unwrap_or(u16::MAX), self.hops)
    }

    /// As it was said in a packet, one member later.
    pub(super) fn heard(millis: u16, hops: u8) -> Self {
        Age { time: Duration::from_millis(millis.into()), hops: hops.saturating_add(1) }
    }

    /// After some time at this node.
    pub(super) fn after(self, time: Duration) -> Self {
        Age { time: self.time.saturating_add(time), ..self }
    }
}
