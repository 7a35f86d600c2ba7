//! The driver's socket counters; the core has its own metrics.

use std::sync::atomic::{AtomicU64, Ordering};

/// Counts of socket errors and dropped datagrams since the node started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SocketMetrics {
    /// Number of datagrams that the operating system failed to send.
    pub send_errors: u64,
    /// Number of outgoing datagrams dropped because the send queue had reached
    /// [`Options::datagram_backlog_max`](crate::Options::datagram_backlog_max).
    pub datagrams_dropped: u64,
    /// Number of failed attempts to receive a datagram.
    pub receive_errors: u64,
    /// Number of failed attempts to accept a TCP connection.
    pub accept_errors: u64,
    /// Number of TCP connections that failed because too much data was queued for writing.
    pub streams_overflowed: u64,
}

/// The live counters behind [`SocketMetrics`].
#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub(crate) send_errors: Counter,
    pub(crate) datagrams_dropped: Counter,
    pub(crate) receive_errors: Counter,
    pub(crate) accept_errors: Counter,
    pub(crate) streams_overflowed: Counter,
}

impl Counters {
    pub(crate) fn snapshot(&self) -> SocketMetrics {
        SocketMetrics {
            send_errors: self.send_errors.get(),
            datagrams_dropped: self.datagrams_dropped.get(),
            receive_errors: self.receive_errors.get(),
            accept_errors: self.accept_errors.get(),
            streams_overflowed: self.streams_overflowed.get(),
        }
    }
}

/// A number that only grows, counted by the node and read by anyone.
#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn add(&self, n: u64) {
        self.0.fetch_add(n, Ordering::Relaxed);
    }

    fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}
