//! Gossip targets: the member's successors on hash rings, whose order is the same at all members.

use alloc::sync::Arc;

use smallvec::SmallVec;

use crate::collections::hash;
use crate::members::member::{Identity, Member};

/// Rings whose successor gets updates; each member receives this many copies.
pub(crate) const FANOUT: usize = 3;
/// All rings: on those behind the first [`FANOUT`] the next member gets digests.
pub(crate) const RINGS: usize = 7;

/// The next member on a ring.
#[derive(Clone, Debug)]
struct Successor {
    /// How far ahead on the ring.
    ahead: u64,
    identity: Arc<Identity>,
}

/// The next member on each ring, all of them different; fewer in small clusters.
///
/// Found by one scan of the view, repeated only when one of them departs or a new member is closer.
#[derive(Clone, Debug)]
pub(crate) struct Successors {
    me: u64,
    found: SmallVec<[Successor; RINGS]>,
}

/// The position on a ring for an [`Identity::ring_hash`].
pub(crate) fn on_ring(ring_hash: u64, ring: usize) -> u64 {
    hash::mix(ring_hash, ring as u64 + 1)
}

/// How far `to` is ahead of `from` on a ring; both are ring hashes.
fn ahead(from: u64, to: u64, ring: usize) -> u64 {
    on_ring(to, ring).wrapping_sub(on_ring(from, ring))
}

impl Successors {
    /// The successors of the ring hash `me` among `members`, which may include that member.
    pub(crate) fn find<'m>(me: u64, members: impl Iterator<Item = &'m Member>) -> Self {
        // Each earlier ring may have taken one of the nearest members.
        let mut nearest: [SmallVec<[(u64, &Member); RINGS]>; RINGS] = Default::default();
        for member in members.filter(|member| member.identity.ring_hash != me) {
            for (ring, nearest) in nearest.iter_mut().enumerate() {
                let ahead = ahead(me, member.identity.ring_hash, ring);
                if nearest.len() > ring && nearest.last().is_some_and(|(last, _)| *last <= ahead) {
                    continue;
                }
                nearest.truncate(ring);
                let index = nearest.partition_point(|(before, _)| *before <= ahead);
                nearest.insert(index, (ahead, member));
            }
        }
        Self::by(me, |ring, taken| {
            let (_, member) = nearest[ring].iter().find(|(_, member)| !taken(member.identity.ring_hash))?;
            Some(member.identity.clone())
        })
    }

    /// The successors of the ring hash `me`. `next` finds the nearest member on a ring that is not taken.
    pub(crate) fn by(me: u64, next: impl Fn(usize, &dyn Fn(u64) -> bool) -> Option<Arc<Identity>>) -> Self {
        let mut found: SmallVec<[Successor; RINGS]> = SmallVec::new();
        for ring in 0..RINGS {
            let taken = |ring_hash| {
                ring_hash == me || found.iter().any(|taken| taken.identity.ring_hash == ring_hash)
            };
            if let Some(identity) = next(ring, &taken) {
                found.push(Successor { ahead: ahead(me, identity.ring_hash, ring), identity });
            }
        }
        Successors { me, found }
    }

    /// Whether adding or updating this member changes the successors.
    pub(crate) fn change_with(&self, member: &Member) -> bool {
        let ring_hash = member.identity.ring_hash;
        let closer = |(ring, held): (usize, &Successor)| ahead(self.me, ring_hash, ring) <= held.ahead;
        ring_hash != self.me && (self.found.len() < RINGS || self.found.iter().enumerate().any(closer))
    }

    /// Whether this member is one of them.
    pub(crate) fn has(&self, member: &Member) -> bool {
        self.found.iter().any(|held| held.identity.ring_hash == member.identity.ring_hash)
    }

    /// The successors that get updates.
    pub(crate) fn targets(&self) -> impl Iterator<Item = &Arc<Identity>> {
        self.found.iter().take(FANOUT).map(|held| &held.identity)
    }

    /// The target of a digest, round robin. In a small cluster the gossip targets get digests too.
    pub(crate) fn digest_target(&self, cursor: usize) -> Option<&Arc<Identity>> {
        let (targets, others) = self.found.split_at(self.found.len().min(FANOUT));
        let candidates = self.found.len().clamp(1, RINGS - FANOUT);
        others.iter().chain(targets).nth(cursor % candidates).map(|held| &held.identity)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.found.is_empty()
    }

    /// Whether all of them have a registry, and so are the successors for registry changes too.
    pub(crate) fn have_registries(&self) -> bool {
        self.found.iter().all(|held| held.identity.keeps_registry())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::format;
    use std::string::{String, ToString};
    use std::vec::Vec;

    use bytes::Bytes;
    use quickcheck_macros::quickcheck;

    use super::*;
    use crate::config::Config;
    use crate::interface::lamport::LamportTime;
    use crate::members::local::LocalMember;
    use crate::members::member::{State, Status, Versions};
    use crate::members::ring_order::RingOrder;
    use crate::members::table::Members;

    fn local(name: &str) -> LocalMember {
        LocalMember::new(&Config::lan(name, ([10, 0, 0, 1], 7946).into()))
    }

    /// A member; without the marker it is on no ring.
    fn member(members: &Members, name: &str, state: State, marked: bool) -> Member {
        let meta = if marked { &b"\xff\x80\xc1E\x01"[..] } else { b"\xff\x80" };
        let addr = "127.0.0.1:1".parse().unwrap();
        Member {
            identity: Arc::new(Identity::new(name.into(), addr, Bytes::from_static(meta), Versions::ours(5))),
            hash: members.hash(name),
            status_ltime: LamportTime(0),
            incarnation: 1,
            state,
            status: Status::Alive,
        }
    }

    fn names(members: &mut Members) -> Vec<String> {
        members.successors().found.iter().map(|held| held.identity.name.to_string()).collect()
    }

    /// After any change of members, the cached successors equal those of a full scan.
    #[quickcheck]
    fn they_are_remembered_as_long_as_they_are_right(steps: Vec<(u8, u8, bool)>) {
        let mut members = Members::new(7, local("me"));
        members.put(member(&members, "me", State::Alive, true));
        for (name, state, marked) in steps {
            let state = [State::Alive, State::Alive, State::Suspect, State::Dead][usize::from(state % 4)];
            members.put(member(&members, &format!("n{}", name % 24), state, marked));
            let remembered = names(&mut members);
            members.release_memory();
            assert_eq!(remembered, names(&mut members));
        }
    }

    /// After any change of members, and after a rebuild.
    #[quickcheck]
    fn the_order_of_all_leads_to_the_same(steps: Vec<(u8, u8, bool)>) {
        let mut members = Members::new(7, local("me"));
        let mut order = RingOrder::default();
        for i in 0..100 {
            members.put(member(&members, &format!("n{i}"), State::Alive, true));
        }
        let found = |found: &Successors| -> Vec<_> {
            found.found.iter().map(|held| (held.ahead, held.identity.name.clone())).collect()
        };
        let mut check = |members: &Members| {
            for me in ["n1", "n50", "somebody else"] {
                let me = members.get(me).map_or(9, |me| me.identity.ring_hash);
                let all = members.trie().iter().filter(|member| member.is_on_rings());
                assert_eq!(found(&order.successors(me, members.trie())), found(&Successors::find(me, all)));
            }
        };
        for _ in 0..8 {
            check(&members);
        }
        for (name, state, marked) in steps {
            let state = [State::Alive, State::Alive, State::Suspect, State::Dead][usize::from(state % 4)];
            members.put(member(&members, &format!("n{name}"), state, marked));
            check(&members);
        }
    }

    #[test]
    fn each_member_is_the_target_of_about_three() {
        let mut all = Members::new(7, local(""));
        for i in 0..200 {
            all.put(member(&all, &format!("n{i}"), State::Alive, true));
        }
        let mut targets: BTreeMap<String, usize> = BTreeMap::new();
        for member in all.trie().iter() {
            let found = Successors::find(member.identity.ring_hash, all.trie().iter());
            assert_eq!((found.found.len(), found.targets().count()), (RINGS, FANOUT));
            found.targets().for_each(|to| *targets.entry(to.name.to_string()).or_default() += 1);
        }
        assert_eq!(targets.values().sum::<usize>(), 3 * 200);
        assert!(targets.len() == 200 && targets.values().all(|by| (2..=4).contains(by)), "{targets:?}");
    }
}
