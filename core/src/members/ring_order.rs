//! The order of all members on the rings, sorted once for all nodes of a simulator.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::successors::{RINGS, on_ring};
use crate::collections::trie::Trie;
use crate::members::member::{Identity, Member};
use crate::members::successors::Successors;

/// A view with more differences does without the order.
const CHANGES_MAX: usize = 64;
/// The order is rebuilt after this many such views: sorting costs some dozen scans of all members.
const MISSES_MAX: u32 = 16;

/// The members of one view in the order of each ring. It serves other views through their differences, since a hundred
/// thousand nodes cannot each scan all members.
#[derive(Clone, Debug, Default)]
pub(crate) struct RingOrder {
    members: Trie<Member>,
    identities: Vec<Arc<Identity>>,
    /// By ring: each member's position, and its index in `identities`.
    rings: [Vec<(u64, u32)>; RINGS],
    /// Views since then that had too many differences.
    misses: u32,
}

impl RingOrder {
    fn of(members: &Trie<Member>) -> Self {
        let all = members.iter().filter(|member| member.is_on_rings());
        let identities: Vec<_> = all.map(|member| member.identity.clone()).collect();
        let rings = core::array::from_fn(|ring| {
            let positions = identities.iter().map(|identity| on_ring(identity.ring_hash, ring));
            let mut order: Vec<(u64, u32)> = positions.zip(0..).collect();
            order.sort_unstable();
            order
        });
        RingOrder { members: members.clone(), identities, rings, misses: 0 }
    }

    /// The same as [`Successors::find`] finds among these members.
    pub(crate) fn successors(&mut self, me: u64, members: &Trie<Member>) -> Successors {
        let (mut removed, mut new) = self.changes(members);
        if removed.len() + new.len() > CHANGES_MAX {
            self.misses += 1;
            if self.misses < MISSES_MAX {
                return Successors::find(me, members.iter().filter(|member| member.is_on_rings()));
            }
            *self = Self::of(members);
            (removed, new) = Default::default();
        }
        Successors::by(me, |ring, taken| {
            let (order, at) = (&self.rings[ring], on_ring(me, ring));
            let (before, after) = order.split_at(order.partition_point(|(position, _)| *position <= at));
            let mut next = after.iter().chain(before).map(|(_, index)| &self.identities[*index as usize]);
            let known = next.find(|next| !taken(next.ring_hash) && !removed.contains(&next.ring_hash));
            let new = new.iter().filter(|new| !taken(new.ring_hash));
            new.chain(known).min_by_key(|next| on_ring(next.ring_hash, ring).wrapping_sub(at)).cloned()
        })
    }

    /// The identities that this view removes from the rings, and those that it adds.
    fn changes(&self, members: &Trie<Member>) -> (Vec<u64>, Vec<Arc<Identity>>) {
        let (mut removed, mut new) = (Vec::new(), Vec::new());
        self.members.diff(members, |old, now| {
            let identity = |member: Option<&Member>| {
                member.filter(|member| member.is_on_rings()).map(|member| member.identity.clone())
            };
            let (old, now) = (identity(old), identity(now));
            let same = matches!((&old, &now), (Some(old), Some(now)) if Arc::ptr_eq(old, now));
            if !same {
                removed.extend(old.map(|old| old.ring_hash));
                new.extend(now);
            }
        });
        (removed, new)
    }
}
