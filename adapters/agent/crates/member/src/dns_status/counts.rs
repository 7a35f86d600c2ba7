//! DNS query counters, for the metrics.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use tidings_agent_runtime::util::mutex::lock;
use tokio::time::Instant;

use super::recursor_health::RecursorHealth;

/// Counts DNS queries by kind.
#[derive(Debug, Default)]
pub struct Counts {
    /// The bound addresses, which a reload can change.
    #[doc(hidden)]
    pub addrs: Mutex<Vec<SocketAddr>>,
    /// Indexed by `QueryKind`.
    by_kind: [AtomicU64; 4],
    /// The number of queries that failed because of ACLs, and the time of the last one.
    denied: Mutex<(u64, Option<Instant>)>,
    #[doc(hidden)]
    pub recursors: Arc<RecursorHealth>,
}

/// What a question is counted as.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueryKind {
    Name,
    /// A reverse look-up.
    Address,
    /// Forwarded to a recursor.
    Others,
    /// Malformed, or outside the zone with no recursor.
    Refused,
}

impl Counts {
    #[doc(hidden)]
    pub fn count(&self, kind: QueryKind) {
        self.by_kind[kind as usize].fetch_add(1, Ordering::Relaxed);
    }

    #[doc(hidden)]
    pub fn count_denied(&self) {
        let mut denied = lock(&self.denied);
        *denied = (denied.0 + 1, Some(Instant::now()));
    }

    #[doc(hidden)]
    pub fn last_denied(&self) -> Option<Instant> {
        lock(&self.denied).1
    }

    #[doc(hidden)]
    pub fn denied(&self) -> u64 {
        lock(&self.denied).0
    }

    /// The counts by name; the first two are Consul's.
    #[doc(hidden)]
    pub fn named(&self) -> [(&'static str, u64); 4] {
        let of = |kind: QueryKind| self.by_kind[kind as usize].load(Ordering::Relaxed);
        [
            ("dns.domain_query", of(QueryKind::Name)),
            ("dns.ptr_query", of(QueryKind::Address)),
            ("dns.recursor_query", of(QueryKind::Others)),
            ("dns.refused", of(QueryKind::Refused)),
        ]
    }
}
