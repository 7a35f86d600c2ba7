//! Tracks which recursors are failing, for the log and for `doctor`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::util::mutex::lock;
use tokio::time::Instant;

/// Minimum time between two log lines about one recursor.
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// How long a failure is reported if the recursor gets no further query.
const MEMORY: Duration = Duration::from_secs(180);
/// A recursor that responds with errors is reported after this many in a row. A single one usually means a broken domain.
const ERRORS_MIN: u32 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecursorError {
    #[error("it is unreachable or does not respond")]
    NoResponse,
    #[error("it responds with an error such as SERVFAIL or REFUSED")]
    ErrorResponse,
}

/// Has at most one entry for each configured recursor.
#[derive(Debug, Default)]
pub struct RecursorHealth(Mutex<BTreeMap<SocketAddr, Entry>>);

#[derive(Debug, Default)]
struct Entry {
    /// Number of failures since the last success.
    failures: u32,
    reported: Option<(RecursorError, Instant)>,
    logged: Option<Instant>,
}

impl RecursorHealth {
    pub fn record(&self, addr: SocketAddr, result: Result<(), RecursorError>, log: &Log) {
        let mut all = lock(&self.0);
        let entry = all.entry(addr).or_default();
        let Err(error) = result else {
            (entry.failures, entry.reported) = (0, None);
            return;
        };
        entry.failures = entry.failures.saturating_add(1);
        if error == RecursorError::NoResponse || entry.failures >= ERRORS_MIN {
            entry.reported = Some((error, Instant::now()));
        }
        if entry.logged.is_none_or(|at| at.elapsed() >= LOG_INTERVAL) {
            entry.logged = Some(Instant::now());
            log.warn("dns", format_args!("A query to the DNS recursor {addr} failed: {error}"));
        }
    }

    /// Forgets the recursors that a reload has removed.
    pub fn retain(&self, configured: &[SocketAddr]) {
        lock(&self.0).retain(|addr, _| configured.contains(addr));
    }

    pub fn failing(&self) -> Vec<(SocketAddr, RecursorError)> {
        let recent = |entry: &Entry| entry.reported.filter(|(_, at)| at.elapsed() < MEMORY);
        lock(&self.0).iter().filter_map(|(addr, entry)| Some((*addr, recent(entry)?.0))).collect()
    }
}
