//! Dissemination of updates (`core/docs/gossip.md#dissemination`).
//!
//! | source | contents |
//! |---|---|
//! | `broadcast.rs` | the entry point, which passes an update to one or both ways of gossip |
//! | `rings/` | ring gossip with digests, among Tidings members |
//! | `random/` | the broadcast queues of random gossip, as in memberlist |
//! | `retransmit_limit.rs` | how often random gossip sends a broadcast |

pub(crate) mod broadcast;
pub(crate) mod random;
pub(crate) mod retransmit_limit;
pub(crate) mod rings;

use alloc::vec::Vec;

use crate::context::Context;
use crate::gossip::random::BroadcastQueues;
use crate::gossip::rings::Rings;
use crate::interface::time::Time;

/// The updates that this node is spreading.
#[derive(Clone, Debug)]
pub(crate) struct Gossip {
    pub(crate) queues: BroadcastQueues,
    pub(crate) rings: Rings,
    /// Hashes of the members gossiped to last, oldest first.
    recent_targets: Vec<u64>,
}

impl Gossip {
    pub(crate) fn new(cx: &mut Context, hash_seed: u64) -> Self {
        Gossip { queues: BroadcastQueues::new(cx), rings: Rings::new(hash_seed), recent_targets: Vec::new() }
    }

    pub(crate) fn release_memory(&mut self, now: Time) {
        self.queues.release_memory();
        self.rings.release_memory(now);
        if self.queues.is_empty() {
            // The next round is long after the last one.
            self.recent_targets = Vec::new();
        }
    }
}
