//! How many requests an agent forwards at a time (`adapters/agent/docs/sizing.md#blocking-queries`).

use tidings_core::config::Requests;
use tokio::sync::Semaphore;

use crate::request::Kind;

/// Agents that can have a channel to the store host at the same time.
pub const CHANNELS_MAX: u16 = 4096;
/// Reads, writes and renewals that an agent has in flight, of each kind. Further ones wait.
pub(crate) const IN_FLIGHT_MAX: usize = 256;

/// The share of `requests_max` for blocking queries that need a dedicated stream.
pub(crate) fn waiting_max(requests_max: u16) -> usize {
    (usize::from(requests_max) * 3 / 4).max(1)
}

/// The limit of watches on channels. A watch costs far less than the stream that `requests_max` counts.
pub(crate) fn watches_max(requests_max: u16) -> usize {
    usize::from(requests_max) * 100
}

/// How many watches a request counts as, so that long keys cannot multiply the memory that the limit allows.
pub(crate) fn watch_weight(request: &[u8]) -> u32 {
    1 + (request.len() >> 10) as u32
}

/// How many writes a request counts as. Together they stay below the size at which the store host stops reading the
/// channel, which would also hold up renewals.
pub(super) fn write_weight(request: &[u8]) -> u32 {
    (1 + (request.len() >> 16)).min(IN_FLIGHT_MAX) as u32
}

/// Each kind of request has its own permits, so that writes and renewals never queue behind readers.
pub(super) struct Permits {
    pub(super) waiting_max: usize,
    waiting: Semaphore,
    reads: Semaphore,
    writes: Semaphore,
    renewals: Semaphore,
}

impl Permits {
    /// For all requests, however they travel.
    pub(super) fn overall(bounds: &Requests) -> Permits {
        Permits::new(watches_max(bounds.per_member_max.min(bounds.open_max)), [IN_FLIGHT_MAX; 3])
    }

    /// For the requests that need a dedicated stream.
    pub(super) fn streams(bounds: &Requests) -> Permits {
        let requests_max = bounds.per_member_max.min(bounds.open_max);
        let waiting_max = waiting_max(requests_max);
        // The channel takes one request.
        let others = usize::from(requests_max).saturating_sub(waiting_max + 1);
        Permits::new(waiting_max, [others * 3 / 8, others / 2, others / 8])
    }

    fn new(waiting_max: usize, others: [usize; 3]) -> Permits {
        let [reads, writes, renewals] = others.map(|max| Semaphore::new(max.max(1)));
        Permits { waiting_max, waiting: Semaphore::new(waiting_max), reads, writes, renewals }
    }

    pub(super) const fn of(&self, kind: Kind) -> &Semaphore {
        match kind {
            Kind::Watch => &self.waiting,
            Kind::Read => &self.reads,
            Kind::Write => &self.writes,
            Kind::Renewal => &self.renewals,
        }
    }
}
