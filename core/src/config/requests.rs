//! Requests to other members.

/// Requests between the applications of two members. Each has a stream of its own,
/// which [`Stream::open_max`](super::Stream::open_max) does not count.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Requests {
    /// Send and accept requests, default off. Support is announced in the registry's marker, so this needs
    /// [`registry.enabled`](super::Registry::enabled).
    pub enabled: bool,
    /// Maximum open requests in each direction, default 1024; more are refused.
    pub open_max: u16,
    /// Those among them that go to one member, or come from one, default 256.
    pub per_member_max: u16,
    /// A request that follows an answer at once takes over its stream, and so saves two round trips. If it fails, it
    /// may have been executed. All members must agree on this, so only the WAN pool has it.
    pub(crate) reuses_streams: bool,
}

impl Default for Requests {
    fn default() -> Self {
        Requests { enabled: false, open_max: 1024, per_member_max: 256, reuses_streams: false }
    }
}
