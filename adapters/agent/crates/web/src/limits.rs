//! Limits for HTTP clients.

use std::time::Duration;

/// Limits for HTTP clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Maximum bytes of a request body.
    pub body_max: usize,
    /// Maximum blocking queries per client address. Twice as many connections are allowed.
    pub connections_per_client: usize,
    /// Read time-out for the head of the first request, once begun, and for every body.
    pub read_time: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Limits { body_max: 512 << 10, connections_per_client: 200, read_time: Duration::from_secs(10) }
    }
}
