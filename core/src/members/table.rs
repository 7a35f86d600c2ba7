//! The member table: a persistent view, and side tables for departed members and successors.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use smallvec::SmallVec;

use crate::collections::trie::{Pool, Record as _, Trie};
use crate::context::release_if_empty;
use crate::interface::time::Time;
use crate::interface::view::View;
use crate::members::local::LocalMember;
use crate::members::member::{Identity, Member, State, Status};
use crate::members::ring_order::RingOrder;
use crate::members::successors::Successors;
use crate::rng::Rng;

/// Up to this many members, random selection shuffles all of them.
const FEW: usize = 32;
/// Beyond this many members, a full state is too large to exchange in every probe interval.
const SMALL_CLUSTER: usize = 128;

/// A member's name, shared by reference.
pub(crate) type Name = Arc<str>;

/// What is remembered of a member that is dead, left or forgotten by SWIM.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Departed {
    /// When this node learned of the departure.
    pub(crate) since: Time,
    /// How long ago the departure was at that time. It may predate the origin of this node's clock.
    earlier: Duration,
    /// Whether the application has received an event for the departure.
    is_reported: bool,
    /// When it was first missed, if only its process may have ended while its host still runs.
    pub(crate) crashed_at: Option<Time>,
    /// Its index among the recently dead, if it is one of them.
    dead_index: Option<usize>,
}

impl Departed {
    pub(crate) const fn age(&self, now: Time) -> Duration {
        now.since(self.since).saturating_add(self.earlier)
    }
}

/// All members this node knows, including itself.
#[derive(Clone, Debug)]
pub(crate) struct Members {
    pub(crate) local: LocalMember,
    view: View,
    /// Members SWIM knows: every state but forgotten.
    known: usize,
    /// Members by status.
    statuses: [u32; 5],
    departed: BTreeMap<Name, Departed>,
    /// Dead members that still get gossip.
    recently_dead: Vec<Name>,
    /// Cached ring successors: among all members, and among those with a registry.
    successors: [Option<Arc<Successors>>; 2],
    /// The last result of [`ring_neighbour`](Self::ring_neighbour): all that an idle node needs of its successors.
    neighbour: Option<Arc<Identity>>,
    /// Lent by the caller for the length of one input.
    pub(crate) lent: Option<Box<Lent>>,
}

/// What the nodes of a simulator share.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lent {
    /// So that equal views share their memory.
    pub(crate) pool: Pool<Member>,
    /// So that each node need not scan all members for its successors.
    order: RingOrder,
}

impl Members {
    pub(crate) fn new(hash_seed: u64, local: LocalMember) -> Self {
        Members {
            view: View::new(hash_seed, local.name.clone()),
            local,
            known: 0,
            statuses: [0; 5],
            departed: BTreeMap::new(),
            recently_dead: Vec::new(),
            successors: [None, None],
            neighbour: None,
            lent: None,
        }
    }

    pub(crate) fn release_memory(&mut self) {
        self.successors = [None, None];
        release_if_empty(&mut self.departed);
        self.recently_dead.shrink_to(0);
    }

    /// A table that starts from a view in which all members are alive.
    pub(crate) fn converged(view: &View, local: LocalMember) -> Self {
        let mut statuses = [0; 5];
        statuses[Status::Alive as usize] = view.len() as u32;
        Members { view: view.seen_by(local.name.clone()), known: view.len(), statuses, ..Self::new(0, local) }
    }

    pub(crate) const fn view(&self) -> &View {
        &self.view
    }

    pub(super) const fn set_duplicate(&mut self, is_duplicate: bool) {
        self.view.is_duplicate = is_duplicate;
    }

    /// Everything in the table.
    pub(crate) fn trie(&self) -> &Trie<Member> {
        self.view.all()
    }

    pub(crate) fn hash(&self, name: &str) -> u64 {
        self.view.hash_of(name)
    }

    /// A member of any state and status.
    pub(crate) fn get(&self, name: &str) -> Option<&Member> {
        self.view.find(name)
    }

    /// A member that is alive or suspect, and runs a registry.
    pub(crate) fn with_registry(&self, name: &str) -> Option<&Member> {
        self.get(name).filter(|member| member.marked())
    }

    /// A member SWIM knows.
    pub(crate) fn known(&self, name: &str) -> Option<&Member> {
        self.get(name).filter(|member| member.state != State::Forgotten)
    }

    /// How many members SWIM knows.
    pub(crate) fn known_len(&self) -> usize {
        self.known
    }

    /// Whether push/pulls are cheap enough to be frequent.
    pub(crate) fn is_small_cluster(&self) -> bool {
        self.known <= SMALL_CLUSTER
    }

    /// How many members there are of a status.
    pub(crate) fn with_status(&self, status: Status) -> usize {
        self.statuses[status as usize] as usize
    }

    /// How many members the Serf layer knows.
    pub(crate) fn serf_len(&self) -> usize {
        self.view.len()
    }

    /// Records in the table, of whatever state and status.
    pub(crate) fn len(&self) -> usize {
        self.trie().len()
    }

    /// Inserts or replaces a member.
    pub(crate) fn put(&mut self, member: Member) {
        let old = self.view.stored(&member).cloned();
        self.replace(old.as_ref(), member);
    }

    /// Like [`put`](Self::put), for a caller that has already looked up the member and found `old`.
    pub(crate) fn replace(&mut self, old: Option<&Member>, member: Member) {
        self.known += usize::from(member.state != State::Forgotten);
        self.statuses[member.status as usize] += 1;
        self.neighbour = None;
        self.shift_successors(&member, old);
        self.view.replace(old, member, self.lent.as_mut().map(|lent| &mut lent.pool));
        if let Some(old) = old {
            self.uncount(old);
        }
    }

    pub(crate) fn remove(&mut self, name: &str) {
        if let Some(old) = self.view.remove(name, self.lent.as_mut().map(|lent| &mut lent.pool)) {
            self.neighbour = None;
            self.forget_successors(|known| known.has(&old));
            self.uncount(&old);
        }
        self.clear_departed(name);
    }

    fn uncount(&mut self, old: &Member) {
        self.known -= usize::from(old.state != State::Forgotten);
        self.statuses[old.status as usize] -= 1;
    }

    /// Records a member's departure. A dead member still gets gossip for a while.
    pub(crate) fn mark_departed(
        &mut self,
        name: &Name,
        now: Time,
        gossip_to: bool,
        crashed_at: Option<Time>,
    ) {
        self.clear_departed(name);
        let dead_index = gossip_to.then(|| {
            self.recently_dead.push(name.clone());
            self.recently_dead.len() - 1
        });
        let departed =
            Departed { since: now, earlier: Duration::ZERO, is_reported: true, crashed_at, dead_index };
        self.departed.insert(name.clone(), departed);
    }

    /// Records a departure that this node has not witnessed. It cannot rule out a crash on a host that still runs.
    pub(crate) fn mark_departed_earlier(&mut self, name: &Name, now: Time, earlier: Duration) {
        let departed =
            Departed { since: now, earlier, is_reported: false, crashed_at: Some(now), dead_index: None };
        self.departed.insert(name.clone(), departed);
    }

    /// Returns whether the member has departed without an event so far.
    pub(crate) fn mark_reported(&mut self, name: &str) -> bool {
        self.departed.get_mut(name).is_some_and(|it| !core::mem::replace(&mut it.is_reported, true))
    }

    pub(crate) fn clear_departed(&mut self, name: &str) {
        self.stop_gossip_to(name);
        self.departed.remove(name);
    }

    /// Removes a member from the recently dead.
    pub(crate) fn stop_gossip_to(&mut self, name: &str) {
        let Some(index) = self.departed.get_mut(name).and_then(|departed| departed.dead_index.take()) else {
            return;
        };
        self.recently_dead.swap_remove(index);
        let moved = self.recently_dead.get(index).and_then(|moved| self.departed.get_mut(moved));
        if let Some(departed) = moved {
            departed.dead_index = Some(index);
        }
        if self.recently_dead.is_empty() {
            self.recently_dead = Vec::new();
        }
    }

    /// When a member departed.
    pub(crate) fn departed(&self, name: &str) -> Option<Departed> {
        self.departed.get(name).copied()
    }

    /// All departed members, by name.
    pub(crate) fn all_departed(&self) -> impl ExactSizeIterator<Item = (&Name, &Departed)> {
        self.departed.iter()
    }

    /// The next members on the rings.
    pub(crate) fn successors(&mut self) -> Arc<Successors> {
        self.find_successors(false)
    }

    /// The same among the members that keep a registry.
    pub(crate) fn successors_with_registry(&mut self) -> Arc<Successors> {
        self.find_successors(true)
    }

    /// The successor on the first ring; while that is suspect, the one on the next ring.
    pub(crate) fn ring_neighbour(&mut self) -> Option<Member> {
        if self.neighbour.is_none() {
            let successors = self.successors();
            let is_alive = |name: &str| self.get(name).is_some_and(|member| member.state == State::Alive);
            self.neighbour = successors.targets().find(|next| is_alive(&next.name)).cloned();
        }
        self.get(&self.neighbour.as_ref()?.name).cloned()
    }

    /// The member that [`ring_neighbour`](Self::ring_neighbour) returned last, if it is still cached.
    pub(crate) fn cached_neighbor(&self) -> Option<&Identity> {
        self.neighbour.as_deref()
    }

    fn find_successors(&mut self, with_registry: bool) -> Arc<Successors> {
        let (view, lent) = (&self.view, &mut self.lent);
        let find = || {
            let ring_hash = view.find(view.local_name()).map_or(0, |me| me.identity.ring_hash);
            if let (Some(lent), false) = (lent, with_registry) {
                return Arc::new(lent.order.successors(ring_hash, view.all()));
            }
            let counts = |member: &&Member| member.is_on_rings() && (!with_registry || member.marked());
            Arc::new(Successors::find(ring_hash, view.all().iter().filter(counts)))
        };
        self.successors[usize::from(with_registry)].get_or_insert_with(find).clone()
    }

    /// Invalidates the cached successors if replacing `known` with `member` changes them.
    fn shift_successors(&mut self, member: &Member, known: Option<&Member>) {
        let same = |known: &Member| {
            known.is_on_rings() == member.is_on_rings() && Arc::ptr_eq(&known.identity, &member.identity)
        };
        if known.is_some_and(same) {
            return;
        }
        self.forget_successors(|known| {
            known.has(member) || member.is_on_rings() && known.change_with(member)
        });
    }

    fn forget_successors(&mut self, changed: impl Fn(&Successors) -> bool) {
        for successors in &mut self.successors {
            successors.take_if(|known| changed(known));
        }
    }

    /// Draws `count` gossip targets: live members, and at most one recently dead, with a probability equal to the share
    /// of the dead. Drawn like live ones, the dead of a mass failure would use up the survivors' copies.
    pub(crate) fn gossip_targets(
        &self,
        rng: &mut Rng,
        count: usize,
        accept: impl FnMut(&Member) -> bool,
    ) -> SmallVec<[Member; 4]> {
        let live = self.trie().live();
        let drawn = rng.index(live + self.recently_dead.len()).checked_sub(live);
        let few = live.saturating_sub(1) < count;
        let index = if few { Some(rng.index(self.recently_dead.len())) } else { drawn };
        let dead =
            index.and_then(|index| self.recently_dead.get(index)).and_then(|name| self.known(name)).cloned();
        let count = count - usize::from(dead.is_some() && !few);
        let mut targets = self.random(rng, count, accept);
        targets.extend(dead);
        targets
    }

    /// Draws recently dead members so that each gets as many copies as a live one at a fan-out of `count`. One that is
    /// in fact alive thus learns of its death.
    pub(crate) fn dead_targets(&self, rng: &mut Rng, count: usize) -> SmallVec<[Member; 2]> {
        let mut dead: SmallVec<[Member; 2]> = SmallVec::new();
        if self.recently_dead.is_empty() {
            return dead;
        }
        let live = self.trie().live();
        for _ in 0..count {
            let index = rng.index(live + self.recently_dead.len()).checked_sub(live);
            let drawn =
                index.and_then(|index| self.recently_dead.get(index)).and_then(|name| self.known(name));
            dead.extend(drawn.filter(|drawn| !dead.iter().any(|known| known.hash == drawn.hash)).cloned());
        }
        dead
    }

    /// Up to `count` different members, uniformly among those alive or suspect that `accept` takes.
    pub(crate) fn random(
        &self,
        rng: &mut Rng,
        count: usize,
        accept: impl FnMut(&Member) -> bool,
    ) -> SmallVec<[Member; 4]> {
        self.draw(rng, count, self.trie().live(), |rank| self.trie().nth_live(rank), accept)
    }

    /// As [`random`](Self::random), of the members that keep a registry.
    pub(crate) fn random_marked(
        &self,
        rng: &mut Rng,
        count: usize,
        accept: impl FnMut(&Member) -> bool,
    ) -> SmallVec<[Member; 4]> {
        self.draw(rng, count, self.trie().marked(), |rank| self.trie().nth_marked(rank), accept)
    }

    /// Up to `count` different members of the `total` that `nth` numbers.
    fn draw<'m>(
        &self,
        rng: &mut Rng,
        count: usize,
        total: usize,
        nth: impl Fn(usize) -> Option<&'m Member>,
        mut accept: impl FnMut(&Member) -> bool,
    ) -> SmallVec<[Member; 4]> {
        let mut chosen: SmallVec<[Member; 4]> = SmallVec::new();
        // Few members: shuffle all, so that none is missed by chance. Gossip may reject a dozen as recent targets.
        let mut ranks: SmallVec<[usize; FEW]> = SmallVec::new();
        let few = total <= FEW;
        if few {
            ranks.extend(0..total);
            rng.shuffle(&mut ranks);
        }
        // Many: draw; what is drawn twice or not accepted costs a draw.
        for draw in 0..if few { total } else { 3 * count + 16 } {
            if chosen.len() == count {
                break;
            }
            let rank = if few { ranks[draw] } else { rng.index(total) };
            let member = nth(rank);
            debug_assert!(member.is_some(), "there is no number {rank} of {total}");
            let Some(member) = member else { continue };
            if accept(member)
                && !chosen.iter().any(|known| known.hash == member.hash && known.name() == member.name())
            {
                chosen.push(member.clone());
            }
        }
        chosen
    }
}

/// The order in which members are probed: a walk through the view in the order of `hash XOR mask`.
///
/// Each pass draws a mask and starts at a uniformly random member. Every member present throughout a pass is visited
/// exactly once, despite joins and leaves; two visits are at most `2n - 1` steps apart. Only the cursor is stored.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProbeOrder {
    pass: Option<Pass>,
}

#[derive(Clone, Debug)]
struct Pass {
    mask: u64,
    /// Where the pass began: it ends before coming here again.
    start: (u64, Name),
    at: (u64, Name),
    wrapped: bool,
}

impl ProbeOrder {
    /// The next live member that is not `me`; `None` when there is no other.
    pub(crate) fn next(&mut self, members: &Members, rng: &mut Rng, me: &str) -> Option<Member> {
        // This node takes one step; a pass has another if any other member is alive.
        for _ in 0..4 {
            let member = match self.step(members) {
                Some(member) => member,
                None => self.begin(members, rng)?,
            };
            if member.name() != me {
                return Some(member);
            }
        }
        None
    }

    fn begin(&mut self, members: &Members, rng: &mut Rng) -> Option<Member> {
        let mask = rng.u64();
        let rank = rng.index(members.trie().live());
        let first = members.trie().walk_first(mask, rank)?.clone();
        let start = (first.hash ^ mask, first.identity.name.clone());
        let at = (first.hash, first.identity.name.clone());
        self.pass = Some(Pass { mask, start, at, wrapped: false });
        Some(first)
    }

    fn step(&mut self, members: &Members) -> Option<Member> {
        let pass = self.pass.as_mut()?;
        let mut next = members.trie().walk_next_live(pass.mask, pass.at.0, &pass.at.1);
        if next.is_none() && !pass.wrapped {
            pass.wrapped = true;
            next = members.trie().walk_first(pass.mask, 0);
        }
        let over = |member: &&Member| {
            pass.wrapped && (member.hash ^ pass.mask, member.name()) >= (pass.start.0, &*pass.start.1)
        };
        let Some(next) = next.filter(|member| !over(member)) else {
            self.pass = None;
            return None;
        };
        pass.at = (next.hash, next.identity.name.clone());
        Some(next.clone())
    }
}
