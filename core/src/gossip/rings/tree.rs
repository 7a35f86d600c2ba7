//! A spanning tree of the members with a registry, which gives each of them one copy of a batch of catalog changes
//! (`core/docs/registry.md#batches`).
//!
//! The members form a heap in the order of their ring hashes, so all that have the same member list find the same tree.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::{GossipUpdate, Id, Priority, narrow_update_max};
use crate::collections::trie::Record as _;
use crate::context::Context;
use crate::gossip::Gossip;
use crate::gossip::random::Class;
use crate::interface::trace::Cause;
use crate::interface::view::View;
use crate::members::member::{Identity, State};
use crate::members::table::Members;
use crate::transport::Transport;
use crate::wire::digest;

/// Children of a member. Most members are leaves, and 10,000 are at most four hops from the root.
const FANOUT: usize = 16;
/// A smaller cluster would save too little to be worth any delay.
const MEMBERS_MIN: usize = 10;
/// Bytes that a batch leaves free in a packet for an ID and an age, apart from the sender's name.
const BATCH_OVERHEAD: usize = 32;
/// With more stored updates, piggybacked digests alone would advertise batches too slowly.
const FEW_STORED: usize = 512;

/// This node's part of the tree.
#[derive(Clone, Debug)]
pub(crate) struct Tree {
    /// `None` if this node is the root.
    pub(crate) root: Option<Arc<Identity>>,
    children: Vec<Arc<Identity>>,
    /// The last batch. The next one advertises it, so that a child notices a lost packet at once.
    previous: Option<Id>,
}

impl Tree {
    /// `None` unless every member with a registry is unsuspected and forwards batches. Scans all members.
    pub(crate) fn of(view: &View) -> Option<Tree> {
        let me =
            view.find(view.local_name()).filter(|me| me.marked() && view.all().marked() >= MEMBERS_MIN)?;
        let mut members = Vec::with_capacity(view.all().marked());
        for member in view.all().iter().filter(|member| member.marked()) {
            if member.state != State::Alive || !member.identity.batches {
                return None;
            }
            members.push((member.identity.ring_hash, &member.identity));
        }
        let rank = members.iter().filter(|(hash, _)| *hash < me.identity.ring_hash).count();
        let root =
            members.iter().min_by_key(|(hash, _)| *hash).filter(|_| rank > 0).map(|(_, it)| Arc::clone(it));
        let first_child = rank * FANOUT + 1;
        if first_child < members.len() {
            members.sort_unstable_by_key(|(hash, _)| *hash);
        }
        let children = members.iter().skip(first_child).take(FANOUT).map(|(_, it)| Arc::clone(it)).collect();
        Some(Tree { root, children, previous: None })
    }
}

impl Gossip {
    /// Stores a batch, so that members that miss it can request it by its ID.
    pub(crate) fn store_batch(&mut self, cx: &mut Context, id: Id, stored: Bytes) {
        let update = GossipUpdate {
            id,
            class: Class::Registry,
            topic: None,
            bytes: stored,
            is_origin: !matches!(cx.cause, Cause::Packet(_)),
            priority: if self.rings.holdings().0 <= FEW_STORED {
                Priority::Batch
            } else {
                Priority::DigestOnly
            },
            since: None,
            depth_max: cx.config.queues.depth_max,
        };
        self.rings.add(cx, &update, None);
    }

    /// Sends a stored batch to this node's children.
    pub(crate) fn send_down(
        &self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        tree: &mut Tree,
        id: Id,
        message: &[u8],
    ) {
        if tree.children.is_empty() {
            return;
        }
        let has_room = message.len() <= batch_max(cx, members, transport);
        let previous = tree.previous.replace(id).filter(|id| has_room && self.rings.has_content(*id));
        let parts = transport.packets.begin();
        parts.push(message);
        if previous.is_some() {
            parts.push_with(|out| digest::encode_have(&members.local.name, previous.into_iter(), out));
        }
        for child in &tree.children {
            cx.metrics.gossip_packets += 1;
            transport.finish_ring_packet(cx, child);
        }
    }
}

/// Maximum size of a batch. A member cannot request a part of it, so it must pass a narrow path as a whole.
pub(crate) fn batch_max(cx: &Context, members: &Members, transport: &Transport) -> usize {
    narrow_update_max(cx, transport).saturating_sub(BATCH_OVERHEAD + members.local.name.len())
}
