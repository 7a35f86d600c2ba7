//! Requests to other members.

/// Requests between the applications of two members. Each has a stream of its own,
/// which [`Stream::open_max`](super::Stream::open_max) does not count.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Requests {
    /// Ask others and be asked, default off. The others are told so beside that there is a registry, so that one is
    /// needed ([`registry.enabled`](super::Registry::enabled)).
    pub enabled: bool,
    /// Own requests that may be under way, and as many of others, default 1024; more are refused.
    pub open_max: u16,
    /// Those among them that go to one member, or come from one, default 256.
    pub per_member_max: u16,
}

impl Default for Requests {
    fn default() -> Self {
        Requests { enabled: false, open_max: 1024, per_member_max: 256 }
    }
}
