//! DNS query counters, for the metrics.

use std::sync::atomic::{AtomicU64, Ordering};

/// Counts DNS queries by kind.
#[derive(Debug, Default)]
pub struct Counts {
    domain: AtomicU64,
    reverse: AtomicU64,
    others: AtomicU64,
    refused: AtomicU64,
}

/// What a question is counted as.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum QueryKind {
    Name,
    /// A reverse look-up.
    Address,
    /// Forwarded to a recursor.
    Others,
    /// Malformed, or outside the zone with no recursor.
    Refused,
}

impl Counts {
    pub(super) fn count(&self, kind: QueryKind) {
        let count = match kind {
            QueryKind::Name => &self.domain,
            QueryKind::Address => &self.reverse,
            QueryKind::Others => &self.others,
            QueryKind::Refused => &self.refused,
        };
        count.fetch_add(1, Ordering::Relaxed);
    }

    /// The counts by name; the first two are Consul's.
    pub(crate) fn named(&self) -> [(&'static str, u64); 4] {
        let of = |count: &AtomicU64| count.load(Ordering::Relaxed);
        [
            ("dns.domain_query", of(&self.domain)),
            ("dns.ptr_query", of(&self.reverse)),
            ("dns.recursor_query", of(&self.others)),
            ("dns.refused", of(&self.refused)),
        ]
    }
}
