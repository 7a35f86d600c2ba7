//! Requests to other members.

/// Settings for requests that the application sends directly to the application on another member. The TCP connections
/// that carry requests do not count toward the general limit, [`Stream::open_max`](super::Stream::open_max).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Requests {
    /// Whether to send and accept requests, default off. Enabling requests also enables the [service
    /// registry](super::Registry::enabled).
    pub enabled: bool,
    /// Maximum number of requests in progress, default 1024. Incoming and outgoing requests are counted separately.
    /// Above this limit or `per_member_max`, a request with a [total timeout](crate::RequestCommand::Send) waits for its
    /// turn, and any other is rejected. At most four times `open_max` requests wait, with 64 MiB in all.
    pub open_max: u16,
    /// Maximum number of open requests to or from a single member, default 256.
    pub per_member_max: u16,
    /// Lets a node without a registry send requests. Other members send it none.
    #[doc(hidden)]
    pub send_only: bool,
    /// Reuse streams for all kinds of requests, without asking the peer. All members must agree on this, so only the WAN
    /// pool has it.
    pub(crate) reuses_streams: bool,
}

impl Default for Requests {
    fn default() -> Self {
        Requests {
            enabled: false,
            open_max: 1024,
            per_member_max: 256,
            send_only: false,
            reuses_streams: false,
        }
    }
}
