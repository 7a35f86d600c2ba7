//! Loads the host of the next event into the CPU cache while the current event is handled.
//!
//! In a large cluster, each event finds its host outside the cache, and would otherwise wait for some twenty cache
//! lines, one after the other. Prefetching has no effect on the run.

use super::World;
use crate::net::HostId;
use crate::rider::Rider;

/// Smaller clusters stay in the cache anyway.
const HOSTS_MIN: usize = 200;
/// Bytes in a cache line.
const LINE: usize = 64;

impl<R: Rider> World<R> {
    /// Prefetches the host that the next event is likely to run on, and returns the host.
    pub(super) fn prefetch_next_host(&self) -> Option<HostId> {
        if self.hosts.len() < HOSTS_MIN {
            return None;
        }
        let host = self.schedule.likely_next_host()?;
        let machine = &self.hosts[host];
        prefetch(std::ptr::from_ref(machine).cast(), machine.hot_bytes());
        prefetch(std::ptr::from_ref(&self.slots[host]).cast(), 1);
        Some(host)
    }

    /// Prefetches what a host's node points to. The host itself must be in the cache by now.
    pub(super) fn prefetch_allocations(&self, host: HostId) {
        if let Some(node) = &self.hosts[host].node {
            node.hot_allocations(prefetch);
        }
    }
}

/// Most sizes are constants, so inlining turns the loop into one instruction per line.
#[inline(always)]
fn prefetch(start: *const u8, bytes: usize) {
    // The range may start anywhere within a line.
    for line in 0..(bytes + LINE - 1).div_ceil(LINE) {
        branches::prefetch_read_data::<u8, 0>(start.wrapping_add(line * LINE));
    }
}
