//! Immutable snapshots of the member list.

use alloc::collections::BinaryHeap;
use alloc::sync::Arc;
use core::cmp::Ordering;
use core::iter::FusedIterator;

use crate::collections::hash::{self, name_hash};
use crate::collections::trie::{self, Pool, Trie};
use crate::members::member::{Member, Status};
use crate::members::version_counts::VersionCounts;

/// An immutable snapshot of a node's member list. Cloning takes constant time.
///
/// The node also keeps hidden entries, for example for members that were removed from the list. These entries have
/// [`Status::None`], and only [`View::all`] includes them.
#[derive(Clone, Debug, Default)]
pub struct View {
    members: Trie<Member>,
    /// How many members have a status other than `None`.
    known: usize,
    /// How many members are alive or suspect and take part in ring gossip.
    on_rings: u32,
    /// How many of those take part in fast failure detection.
    with_fast_detection: u32,
    /// The versions spoken.
    census: VersionCounts,
    hash_seed: u64,
    local: Arc<str>,
    /// Another live member holds the local name.
    pub(crate) is_duplicate: bool,
}

impl View {
    /// An empty view, without even the local node.
    pub(crate) fn new(hash_seed: u64, local: Arc<str>) -> Self {
        View {
            members: Trie::new(),
            known: 0,
            on_rings: 0,
            with_fast_detection: 0,
            census: VersionCounts::default(),
            hash_seed,
            local,
            is_duplicate: false,
        }
    }

    /// Returns the number of members, including those that have failed or left.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.known
    }

    /// Returns whether the view has no members.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.known == 0
    }

    /// Returns the name of the node that this view was taken from.
    #[must_use]
    pub fn local_name(&self) -> &str {
        &self.local
    }

    /// Returns the local node's own entry, or `None` if the view does not list it.
    #[must_use]
    pub fn local(&self) -> Option<&Member> {
        self.get(&self.local)
    }

    /// Returns the member with this name, or `None` if there is none.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Member> {
        self.find(name).filter(|member| known(member))
    }

    /// Iterates over all members, including those that have failed or left. The order differs from node to node; use
    /// [`ranked`](Self::ranked) for an order that all nodes share.
    #[must_use]
    pub fn iter(&self) -> Members<'_> {
        Members { all: self.members.iter(), left: self.known }
    }

    /// Iterates over all members, including those that have failed or left, in rendezvous hashing order for `key`. The
    /// order depends only on `key` and the member names. When a member is added or removed, the others keep their
    /// order. To find the member that owns a key, use [`owner`](Self::owner), which skips members that have left.
    ///
    /// Member lists on different nodes can disagree for more than a minute, so two nodes may each rank themselves first
    /// for the same key. Each call computes one hash per member.
    ///
    /// ```
    /// # use tidings_core::{Config, Node, Time};
    /// # let config = Config::lan("a", "10.0.0.1:7946".parse()?);
    /// # let node = Node::new(config, [1; 32], Time::ZERO)?;
    /// let first = node.view().ranked(b"orders/17").next().map(|member| member.name().to_string());
    /// assert_eq!(first.as_deref(), Some("a"));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn ranked(&self, key: &[u8]) -> impl Iterator<Item = &Member> {
        let mut members: BinaryHeap<Ranked<'_>> = self.ranks(key).collect();
        core::iter::from_fn(move || members.pop().map(|ranked| ranked.member))
    }

    /// Picks the member responsible for `key`, an application-defined value such as a shard name. This *owner* is the
    /// first member in [`ranked`](Self::ranked) that has not left and that `filter` accepts. Members that can reach
    /// each other eventually agree on the owner, regardless of when they joined.
    ///
    /// A failed member remains the owner, because it may still be running behind a network partition. To reassign its
    /// keys, [remove](crate::Command::Remove) the member. Tidings does not move any data when a key gets a new owner.
    ///
    /// A node whose name belongs to another live member owns nothing. It gets `None` for that member's keys.
    ///
    /// ```
    /// # use tidings_core::{Config, Node, Time};
    /// let mut config = Config::lan("a", "10.0.0.1:7946".parse()?);
    /// config.tags.insert("role", "cache");
    /// let view = Node::new(config, [1; 32], Time::ZERO)?.view();
    ///
    /// let owner = view.owner(b"orders/17", |member| member.tags().get("role") == Some("cache"));
    /// assert_eq!(owner.map(|member| member.name()), Some("a"));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn owner(&self, key: &[u8], mut filter: impl FnMut(&Member) -> bool) -> Option<&Member> {
        let mut best = None;
        for ranked in self.ranks(key).filter(|ranked| ranked.member.status != Status::Left) {
            // The filter comes last, because it usually decodes tags.
            if best.as_ref() < Some(&ranked) && filter(ranked.member) {
                best = Some(ranked);
            }
        }
        best.map(|ranked| ranked.member)
            .filter(|owner| !(self.is_duplicate && owner.name() == self.local_name()))
    }

    fn ranks(&self, key: &[u8]) -> impl Iterator<Item = Ranked<'_>> + use<'_> {
        // Not the seed of this view, which differs between members.
        let seed = hash::bytes(0, key);
        self.iter().map(move |member| Ranked { rank: hash::bytes(seed, member.name().as_bytes()), member })
    }

    /// Returns the [`Trie`] that stores the members, for looking them up by position or comparing two views. The trie
    /// includes entries that the other methods hide ([`Status::None`]), such as removed members.
    #[must_use]
    pub const fn all(&self) -> &Trie<Member> {
        &self.members
    }

    /// Returns whether both views point to the same member list in memory, as a cheap check that nothing has changed.
    /// Views with equal members can still return `false`.
    #[must_use]
    pub fn same(&self, other: &View) -> bool {
        self.members.same(&other.members) && self.is_duplicate == other.is_duplicate
    }

    /// Whether another live member holds the local name.
    #[doc(hidden)]
    #[must_use]
    pub const fn is_duplicate(&self) -> bool {
        self.is_duplicate
    }

    /// How many members are alive or suspect and take part in ring gossip.
    pub(crate) const fn on_rings(&self) -> usize {
        self.on_rings as usize
    }

    /// Returns whether [fast failure detection](crate::config::Suspicion::fast) is in effect. That is the case only if
    /// every alive or suspect member in this view has the feature enabled.
    #[must_use]
    pub fn has_fast_detection(&self) -> bool {
        self.with_fast_detection as usize == self.members.live()
    }

    /// The versions spoken by the members SWIM knows.
    pub(crate) const fn census(&self) -> &VersionCounts {
        &self.census
    }

    /// The key of the hash that orders it.
    pub(crate) const fn hash_seed(&self) -> u64 {
        self.hash_seed
    }

    /// The same members as `local` sees them; shares their memory.
    pub(crate) fn seen_by(&self, local: Arc<str>) -> View {
        View { local, is_duplicate: false, ..self.clone() }
    }

    /// The hash that a [`Member`] of this name must have in this view.
    pub(crate) fn hash_of(&self, name: &str) -> u64 {
        name_hash(self.hash_seed, name)
    }

    /// A member by name, whatever its status.
    pub(crate) fn find(&self, name: &str) -> Option<&Member> {
        self.members.get(self.hash_of(name), name)
    }

    /// Inserts a member, and returns the one that it replaces. An equal member changes nothing.
    pub(crate) fn upsert(&mut self, member: Member, pool: Option<&mut Pool<Member>>) -> Option<Member> {
        let old = self.stored(&member).cloned();
        self.replace(old.as_ref(), member, pool);
        old
    }

    /// The stored version of a member. Unlike [`find`](Self::find), it does not hash the name.
    pub(crate) fn stored(&self, member: &Member) -> Option<&Member> {
        self.members.get(member.hash, member.name())
    }

    /// Inserts a member whose stored version is `old`.
    pub(crate) fn replace(&mut self, old: Option<&Member>, member: Member, pool: Option<&mut Pool<Member>>) {
        debug_assert_eq!(member.hash, self.hash_of(member.name()), "the hash of another seed");
        self.known += usize::from(known(&member));
        self.on_rings += u32::from(member.is_on_rings());
        self.with_fast_detection += u32::from(member.has_fast_detection());
        self.census.add(&member);
        self.members.replace(old, member, pool);
        self.uncount(old);
    }

    pub(crate) fn remove(&mut self, name: &str, pool: Option<&mut Pool<Member>>) -> Option<Member> {
        let old = self.members.remove(self.hash_of(name), name, pool);
        self.uncount(old.as_ref());
        old
    }

    fn uncount(&mut self, old: Option<&Member>) {
        if let Some(old) = old {
            self.known -= usize::from(known(old));
            self.on_rings -= u32::from(old.is_on_rings());
            self.with_fast_detection -= u32::from(old.has_fast_detection());
            self.census.remove(old);
        }
    }
}

/// A member in the order for a key.
struct Ranked<'a> {
    rank: u64,
    member: &'a Member,
}

impl Ord for Ranked<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.rank, self.member.name()).cmp(&(other.rank, other.member.name()))
    }
}

impl PartialOrd for Ranked<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Ranked<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Ranked<'_> {}

/// Whether the application knows of a member.
fn known(member: &Member) -> bool {
    member.status != Status::None
}

/// An iterator over the members of a [`View`], returned by [`View::iter`].
#[derive(Clone)]
pub struct Members<'a> {
    all: trie::Iter<'a, Member>,
    left: usize,
}

impl<'a> Iterator for Members<'a> {
    type Item = &'a Member;

    fn next(&mut self) -> Option<&'a Member> {
        let member = self.all.find(|member| known(member))?;
        self.left -= 1;
        Some(member)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left, Some(self.left))
    }
}

impl ExactSizeIterator for Members<'_> {}
impl FusedIterator for Members<'_> {}

impl<'a> IntoIterator for &'a View {
    type Item = &'a Member;
    type IntoIter = Members<'a>;

    fn into_iter(self) -> Members<'a> {
        self.iter()
    }
}

#[cfg(test)]
mod tests {
    use alloc::sync::Arc;
    use core::net::SocketAddr;
    use std::format;
    use std::string::String;
    use std::vec::Vec;

    use bytes::Bytes;

    use super::View;
    use crate::collections::trie::Record as _;
    use crate::interface::lamport::LamportTime;
    use crate::members::member::{Identity, Member, State, Status, Versions};

    fn identity(name: &str) -> Identity {
        let addr = SocketAddr::from(([10, 0, 0, 1], 7946));
        Identity::new(name.into(), addr, Bytes::from_static(b"\xff\x80"), Versions::ours(5))
    }

    fn member(view: &View, name: &str, state: State, status: Status) -> Member {
        Member {
            identity: Arc::new(identity(name)),
            hash: view.hash_of(name),
            status_ltime: LamportTime(3),
            incarnation: 7,
            state,
            status,
        }
    }

    #[test]
    fn a_member_takes_32_bytes() {
        assert!(size_of::<Member>() <= 32);
    }

    #[test]
    fn members_without_a_status_are_held_and_hidden() {
        let mut view = View::new(1, "a".into());
        assert!(view.is_empty());
        let seen = member(&view, "a", State::Alive, Status::Alive);
        let hidden = member(&view, "b", State::Suspect, Status::None);
        assert_eq!(view.upsert(seen.clone(), None), None);
        assert_eq!(view.upsert(hidden.clone(), None), None);
        assert_eq!((view.len(), view.all().len(), view.all().live()), (1, 2, 2));
        assert_eq!((view.local_name(), view.local()), ("a", Some(&seen)));
        assert_eq!((view.get("b"), view.find("b")), (None, Some(&hidden)));
        assert!(view.iter().eq([&seen]));

        let failed = member(&view, "b", State::Dead, Status::Failed);
        assert_eq!(view.upsert(failed.clone(), None), Some(hidden));
        assert_eq!((view.len(), view.all().live()), (2, 1));
        assert_eq!((view.iter().len(), view.iter().count()), (2, 2));
        assert_eq!(view.upsert(failed.clone(), None), Some(failed.clone()));
        assert_eq!(view.len(), 2);

        assert_eq!(view.remove("b", None), Some(failed));
        assert_eq!(view.remove("b", None), None);
        assert_eq!((view.len(), view.all().len()), (1, 1));
    }

    #[test]
    fn all_members_rank_alike_and_a_new_one_takes_only_its_own_keys() {
        let view_of = |seed, count: usize| {
            let mut view = View::new(seed, "n0".into());
            for i in 0..count {
                let member = member(&view, &format!("n{i}"), State::Alive, Status::Alive);
                view.upsert(member, None);
            }
            view
        };
        let order = |view: &View, key: u32| -> Vec<_> {
            view.ranked(&key.to_be_bytes()).map(|member| String::from(member.name())).collect()
        };
        let (view, other, larger) = (view_of(1, 10), view_of(2, 10), view_of(3, 11));
        let mut owned = [0; 11];
        for key in 0..1100 {
            let ranked = order(&view, key);
            assert_eq!(ranked, order(&other, key));
            let with_new = order(&larger, key);
            owned[with_new[0][1..].parse::<usize>().unwrap()] += 1;
            assert!(with_new.iter().filter(|name| *name != "n10").eq(&ranked), "the others keep their order");
        }
        // Each of 11 members owns about 100 of 1,100 keys; five standard deviations are 48.
        assert!(owned.iter().all(|keys| (52..=148).contains(keys)), "{owned:?}");
    }

    #[test]
    fn views_go_to_other_threads() {
        fn goes<T: Send + Sync + 'static>() {}
        goes::<View>();
    }

    #[test]
    fn a_published_view_never_changes() {
        let mut view = View::new(1, "node-0".into());
        for i in 0..100 {
            let member = member(&view, &format!("node-{i}"), State::Alive, Status::Alive);
            view.upsert(member, None);
        }
        let published = view.clone();
        assert!(published.same(&view));
        for i in 0..50 {
            view.remove(&format!("node-{i}"), None);
        }
        assert!(!published.same(&view));
        assert_eq!((published.len(), view.len()), (100, 50));
        assert_eq!(published.iter().count(), 100);
        let mut removed = 0;
        published.all().diff(view.all(), |old, new| removed += u32::from(old.is_some() && new.is_none()));
        assert_eq!(removed, 50);
    }

    #[test]
    fn members_that_differ_have_different_digests() {
        let view = View::new(1, "a".into());
        let base = member(&view, "a", State::Alive, Status::Alive);
        let who = |change: &dyn Fn(&mut Identity)| {
            let mut parts = identity("a");
            change(&mut parts);
            let Identity { name, addr, meta, versions, .. } = parts;
            Member { identity: Arc::new(Identity::new(name, addr, meta, versions)), ..base.clone() }
        };
        let variants = [
            base.clone(),
            Member { hash: base.hash + 1, ..base.clone() },
            Member { status_ltime: LamportTime(4), ..base.clone() },
            Member { incarnation: 8, ..base.clone() },
            Member { state: State::Suspect, ..base.clone() },
            Member { status: Status::Leaving, ..base.clone() },
            who(&|identity| identity.name = "b".into()),
            who(&|identity| identity.meta = Bytes::from_static(b"\xff")),
            who(&|identity| identity.meta = Bytes::new()),
            who(&|identity| identity.versions.protocol_max = 4),
            who(&|identity| identity.versions.delegate_cur = 4),
            who(&|identity| identity.addr.set_port(7947)),
            who(&|identity| identity.addr = "10.0.0.2:7946".parse().unwrap()),
            who(&|identity| identity.addr = "[::ffff:10.0.0.1]:7946".parse().unwrap()),
            who(&|identity| identity.addr = "[::a00:1]:7946".parse().unwrap()),
            who(&|identity| identity.addr = "[fe80::1%1]:7946".parse().unwrap()),
            who(&|identity| identity.addr = "[fe80::1%2]:7946".parse().unwrap()),
        ];
        let digests: Vec<u64> = variants.iter().map(Member::digest).collect();
        for (i, digest) in digests.iter().enumerate() {
            assert!(!digests[..i].contains(digest), "{:?}", variants[i]);
        }
        assert_eq!(who(&|_| {}), base);
        assert_eq!(who(&|_| {}).digest(), base.digest());
    }
}
