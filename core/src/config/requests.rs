//! Requests to other members.

/// Settings for direct requests between applications on different members. Their streams do not count
/// toward [`Stream::open_max`](super::Stream::open_max).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Requests {
    /// Whether to send and accept requests, default off. This also turns on
    /// [`registry.enabled`](super::Registry::enabled).
    pub enabled: bool,
    /// Maximum number of open requests in each direction, default 1024. Further requests are rejected.
    pub open_max: u16,
    /// Maximum number of open requests to or from a single member, default 256.
    pub per_member_max: u16,
    /// Reuse streams for all kinds of requests, without asking the peer. All members must agree on this, so only the WAN
    /// pool has it.
    pub(crate) reuses_streams: bool,
}

impl Default for Requests {
    fn default() -> Self {
        Requests { enabled: false, open_max: 1024, per_member_max: 256, reuses_streams: false }
    }
}
