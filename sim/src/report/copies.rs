//! Counts redundant copies of ring updates, and the hops to the last member.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use tidings_core::Time;
use tidings_core::wire::message::{Message, MessageType};

use super::alarm::entry;
use crate::decode::{AgedUpdate, Decoder, RingContent};
use crate::net::HostId;
use crate::rider::Rider;
use crate::util::hash::FastMap;
use crate::world::World;

/// How long an update is tracked: no member stores it longer.
const FOLLOWED: Duration = Duration::from_secs(9);

/// Statistics on gossiped updates: how many duplicate copies members received, and how many hops the updates took.
/// Covers only [ring gossip](tidings_core::config::Gossip::rings), in which each member forwards updates to a few fixed
/// neighbors.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Copies {
    /// Number of times that a member received an update that it did not have yet.
    pub news: u64,
    /// Number of times that a member received an update that it already had.
    pub surplus: u64,
    /// A histogram: `hops[n]` is the number of updates that took `n` hops to reach their last receiver.
    pub hops: Vec<u64>,
}

impl Copies {
    /// Returns the mean number of redundant copies that a member received of each update.
    #[must_use]
    pub fn surplus_each(&self) -> f64 {
        self.surplus as f64 / self.news.max(1) as f64
    }

    /// Returns the median number of hops that an update took to reach its last receiver, or `None` if there were no
    /// updates.
    #[must_use]
    pub fn hops_median(&self) -> Option<usize> {
        let all: u64 = self.hops.iter().sum();
        let mut sum = 0;
        self.hops.iter().position(|count| {
            sum += count;
            all > 0 && 2 * sum >= all
        })
    }
}

/// Follows updates from member to member.
#[derive(Debug, Default)]
pub(super) struct Following {
    decoder: Decoder,
    done: Copies,
    updates: FastMap<u64, Update>,
    /// Time of first receipt and ID of each tracked update, oldest first.
    order: VecDeque<(Time, u64)>,
}

#[derive(Debug, Default)]
struct Update {
    /// Bit set of the hosts that have the update.
    known: Vec<u64>,
    /// Number of hops to the most recent new receiver.
    hops: usize,
}

impl Update {
    /// Marks the update as received by a host. Returns whether it was new to that host.
    fn reach(&mut self, host: HostId) -> bool {
        let (word, bit) = (entry(&mut self.known, host / 64), 1 << (host % 64));
        let new = *word & bit == 0;
        *word |= bit;
        new
    }
}

impl Following {
    /// Called just before a host handles a datagram.
    pub(super) fn on_arrival<R: Rider>(
        &mut self,
        world: &World<R>,
        host: HostId,
        from: SocketAddr,
        payload: &[u8],
    ) {
        let first = payload.first().copied().and_then(MessageType::from_u8);
        if matches!(first, Some(MessageType::Ping | MessageType::Ack)) {
            // A bare ping or ack has no piggybacked updates.
            return;
        }
        let (config, sender) = (world.hosts()[host].config(), world.name_at(from));
        let mut content = RingContent::default();
        self.decoder.open(config, payload, |bytes| {
            if let Ok(message) = Message::decode(bytes) {
                content.listen(&sender, bytes, &message);
            }
        });
        // Registry changes may be resent, and are not tracked.
        content.aged.retain(|aged_update| !aged_update.is_change);
        if content.aged.is_empty() {
            return;
        }
        let now = world.now();
        while self.order.front().is_some_and(|(first, _)| now.since(*first) >= FOLLOWED) {
            self.end_first();
        }
        for AgedUpdate { id, hops, .. } in content.aged {
            let update = self.updates.entry(id).or_insert_with(|| {
                self.order.push_back((now, id));
                Update::default()
            });
            if let Some(sender) = world.net().addresses.get(&from) {
                update.reach(*sender);
            }
            if update.reach(host) {
                self.done.news += 1;
                update.hops = usize::from(hops) + 1;
            } else {
                self.done.surplus += 1;
            }
        }
    }

    fn end_first(&mut self) {
        let Some((_, id)) = self.order.pop_front() else { return };
        let hops = self.updates.remove(&id).map_or(0, |update| update.hops);
        *entry(&mut self.done.hops, hops) += 1;
    }

    pub(super) fn finish(mut self) -> Copies {
        while !self.order.is_empty() {
            self.end_first();
        }
        self.done
    }
}
