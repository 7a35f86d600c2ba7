//! M18, M19 and L10: gossip on the rings, and the digests that repair losses.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use smallvec::SmallVec;
use tidings_core::{Member, State, Time, View};

use super::bounds;
use super::context::CheckContext;
use super::received::SentPacket;
use super::scene::Scene;
use super::support::expiring_map::ExpiringMap;
use crate::decode::{AgedUpdate, RingContent};
use crate::faults::Severity;
use crate::net::HostId;
use crate::rider::Rider;
use crate::util::hash::FastHasher;
use crate::watch::{Violation, exercised};
use crate::world::World;

/// Number of live members that an update is sent to, and the additional number that its originator sends it to.
const FAN_OUT: usize = 3;
const ORIGINATOR_EXTRA: usize = 4;
/// Minimum time before an update counts as new again.
const ONCE: Duration = Duration::from_secs(5);
/// Time within which a member must obtain an advertised update.
const REPAIR_TIME: Duration = Duration::from_secs(2);
/// Longest time that a packet may be in flight or queued.
const PROMPT: Duration = Duration::from_secs(1);
/// For this long after a fault, old packets may advertise expired updates.
const CALM: Duration = Duration::from_secs(5);
/// A process younger than this may still be waiting for its first full state.
const NEW: Duration = Duration::from_secs(10);

/// The members to which a host has sent an update.
#[derive(Clone, Debug, Default)]
struct Copies {
    since: Time,
    to: SmallVec<[SocketAddr; 8]>,
}

#[derive(Clone, Debug)]
pub(super) struct Rings {
    gossiped: ExpiringMap<(HostId, u64), Copies>,
    /// When the last fault began or ended. Delayed packets arrive at that time.
    fault: Option<Time>,
    /// When each host's process started.
    started: Vec<Time>,
    /// When a host last revived or forgot a member, by host and hash of the name.
    reset_at: ExpiringMap<(HostId, u64), Time>,
    /// Advertised updates that hosts lacked, by deadline.
    missed: BTreeMap<(Time, HostId, u64), HostId>,
}

impl Default for Rings {
    fn default() -> Self {
        Rings {
            gossiped: ExpiringMap::with_retention(ONCE),
            fault: None,
            started: Vec::new(),
            reset_at: ExpiringMap::with_retention(ONCE),
            missed: BTreeMap::new(),
        }
    }
}

impl Rings {
    pub(super) fn on_started(&mut self, now: Time, host: HostId) {
        self.started.resize(self.started.len().max(host + 1), now);
        self.started[host] = now;
        self.missed.retain(|(_, at, _), _| *at != host);
    }

    /// Lets a host resend its updates about a member that it has revived or forgotten. Once a free name has a new
    /// owner, an old dead message about that name counts as a new update.
    pub(super) fn reset_counts(&mut self, now: Time, host: HostId, member: &str) {
        *self.reset_at.put((host, FastHasher::of(member.as_bytes())), now) = now;
    }

    /// A fault or a lost packet cancels all obligations.
    pub(super) fn on_fault(&mut self, cx: CheckContext<'_>) {
        self.fault = Some(cx.world_time);
        cx.exercised.excuse(invariant!(L10), self.missed.len());
        self.missed.clear();
    }

    /// M18: no member is sent an update twice, and the fan-out does not exceed the number of rings.
    pub(super) fn on_round<R: Rider>(
        &mut self,
        scene: &Scene<'_, R>,
        before: &View,
        to: SocketAddr,
        round: &[AgedUpdate],
    ) -> Option<Violation> {
        let Scene { world, cx, .. } = *scene;
        if cx.exercised.excuses(invariant!(M18), scene.tainted.any()) {
            // With forgeries, two claims can both appear to be the member's own and keep replacing each other.
            return None;
        }
        // An owner resends its registry records after being suspected. A suspicion counts as new again once the
        // suspected member has refuted an older one.
        let started = self.started.get(cx.host).copied().unwrap_or_default();
        for gossiped in round
            .iter()
            .filter(|gossiped| !(gossiped.is_suspicion || gossiped.is_change && gossiped.hops == 0))
        {
            exercised!(cx, M18);
            let copies = self.gossiped.put((cx.host, gossiped.id), cx.world_time);
            let reset_at =
                gossiped.about.and_then(|member| self.reset_at.get_mut(&(cx.host, member)).copied());
            let counts_from = reset_at.map_or(started, |reset_at| reset_at.max(started));
            if cx.world_time.since(copies.since) >= ONCE || copies.since <= counts_from {
                *copies = Copies { since: cx.world_time, to: SmallVec::new() };
            }
            if copies.to.contains(&to) && !is_shared(world.host(cx.host).node()?.members(), to) {
                let after = cx.world_time.since(copies.since);
                let what = format!("the node sent the same update to the same member twice, {after:?} apart");
                return cx.violation(invariant!(M18), &world.name_at(to), what);
            }
            copies.to.push(to);
            let most = if gossiped.hops == 0 { FAN_OUT + ORIGINATOR_EXTRA } else { FAN_OUT };
            if copies.to.len() <= most {
                continue;
            }
            // Dead members get the update too, so that they can refute.
            let view = world.host(cx.host).node()?.members();
            let is_live = |to: &&SocketAddr| {
                let held =
                    |view: &View| view.get(&world.name_at(**to)).is_some_and(|held| is_live_at(held, **to));
                held(before) && held(view)
            };
            // Scan all names only when necessary.
            let lives = |to: &&SocketAddr| is_live_there(before, **to) && is_live_there(view, **to);
            let living: SmallVec<[&SocketAddr; 8]> = copies.to.iter().filter(is_live).collect();
            if living.len() <= most {
                continue;
            }
            let living = living.into_iter().filter(lives).count();
            if living > most {
                let what = format!(
                    "the node sent the same update to {living} members, but ring gossip allows at most {most}"
                );
                return cx.violation(invariant!(M18), "", what);
            }
        }
        None
    }

    /// M19: a digest's receiver supports rings, and its sender has the advertised updates.
    pub(super) fn check_digests<R: Rider>(
        &self,
        scene: &Scene<'_, R>,
        to: SocketAddr,
        digests: &RingContent,
    ) -> Option<Violation> {
        // The receiver of a corrupted ping may mistake its sender for another member.
        if !digests.any || scene.cx.exercised.excuses(invariant!(M19), scene.tainted.any()) {
            return None;
        }
        let Scene { world, cx, .. } = *scene;
        exercised!(cx, M19);
        let (node, name) = (world.host(cx.host).node()?, world.name_at(to));
        let held = node.members().get(&name).filter(|held| held.addr() == to);
        if held.is_some_and(|held| !held.identity().on_rings()) && !is_shared(node.members(), to) {
            return cx.violation(
                invariant!(M19),
                &name,
                format!(
                    "the node sent a digest (a list of its recent updates) to {name}, which does not use ring gossip"
                ),
            );
        }
        if digests.named.iter().any(|id| !node.knows_update(*id)) {
            return cx.violation(
                invariant!(M19),
                &name,
                "the node sent a digest (a list of its recent updates) that includes an update that the node does not \
                 have".into(),
            );
        }
        None
    }

    /// Records the updates that a packet advertises to a host.
    pub(super) fn on_advertised<R: Rider>(
        &mut self,
        world: &World<R>,
        cx: CheckContext<'_>,
        from: SocketAddr,
        packet: &SentPacket,
    ) {
        let named = &packet.content.named;
        if named.is_empty() {
            return;
        }
        let host = world.host(cx.host);
        let Some(sender) = world.net().addresses.get(&from) else { return };
        let Some(node) = host.node() else { return };
        let is_new = self.started.get(cx.host).is_none_or(|start| cx.world_time.since(*start) < NEW);
        let mut missed = named.iter().filter(|id| !node.knows_update(**id)).peekable();
        if is_new || missed.peek().is_none() || !know_each_other(world, cx.host, *sender) {
            return;
        }
        // A delayed packet may advertise expired updates.
        let is_disturbed = self.fault.is_some_and(|fault| cx.world_time.since(fault) < CALM)
            || cx.world_time.since(packet.sent) > PROMPT
            || !cx.has_kept_up(host, NEW);
        if cx.exercised.excuses(invariant!(L10), is_disturbed)
            || !bounds::apply(world, host.config(), invariant!(L10), Severity::Negligible)
        {
            return;
        }
        for id in missed {
            self.missed.insert((cx.world_time + REPAIR_TIME, cx.host, *id), *sender);
        }
    }

    /// Cancels the obligations between a host and a member that it now considers dead or left, since the two no longer
    /// exchange updates.
    pub(super) fn on_departed<R: Rider>(&mut self, world: &World<R>, at: HostId, member: &str) {
        let is_member = |host: HostId| world.host(host).name() == member;
        self.missed.retain(|(_, host, _), from| {
            !(*from == at && is_member(*host) || *host == at && is_member(*from))
        });
    }

    /// L10: checks the missed updates whose deadline has passed.
    pub(super) fn overdue<R: Rider>(&mut self, world: &World<R>) -> Option<Violation> {
        while let Some(first) = self.missed.first_entry()
            && first.key().0 <= world.now()
        {
            let ((_, host, id), from) = first.remove_entry();
            exercised!(world, L10);
            let knows = |host: HostId| world.host(host).node().is_some_and(|node| node.knows_update(id));
            if !knows(host) && knows(from) && know_each_other(world, host, from) {
                let (at, what) = (
                    world.now(),
                    format!(
                        "the node learned from another member's digest that it had missed an update, and still does \
                         not have that update {REPAIR_TIME:?} later"
                    ),
                );
                let members = [host, from].map(|host| world.host(host).name().to_owned()).into();
                return Some(Violation { invariant: invariant!(L10).into(), at, members, what });
            }
        }
        None
    }
}

/// Whether two hosts consider each other alive and on the rings, in which case they respond to each other. If several
/// hosts share a name, only one of them is known.
fn know_each_other<R: Rider>(world: &World<R>, one: HostId, other: HostId) -> bool {
    let knows = |at: HostId, of: HostId| {
        world
            .host(at)
            .member(world.host(of).name())
            .is_some_and(|held| is_live_at(held, world.host(of).addr()) && held.identity().on_rings())
    };
    knows(one, other) && knows(other, one)
}

fn is_live(held: &Member) -> bool {
    matches!(held.state(), State::Alive | State::Suspect)
}

fn is_live_at(held: &Member, addr: SocketAddr) -> bool {
    is_live(held) && held.addr() == addr
}

/// Whether the view has a live member at this address, and no dead member of another name at the same address.
fn is_live_there(view: &View, addr: SocketAddr) -> bool {
    let mut held = view.all().iter().filter(|held| held.addr() == addr).map(is_live);
    held.next() == Some(true) && held.all(|live| live)
}

/// Whether the view has several names at this address, as happens when a host restarts under a new name.
fn is_shared(view: &View, addr: SocketAddr) -> bool {
    view.all().iter().filter(|held| held.addr() == addr).count() > 1
}
