//! Tells other members who has failed, left or been pruned, whenever they joined (`core/docs/serf.md#former-members`).
//!
//! Such a member enters the table as one that SWIM has forgotten, so it is never probed or gossiped about.
//!
//! The receiver adds only members that it does not know. It keeps their age, so it reaps them when the others do. It
//! ignores a name that it knows as pruned, or that it has reaped since that departure. The last eighth of `members.max`
//! stays free for live members, and a full registry drops these members' records first.

use alloc::vec::Vec;
use core::net::SocketAddr;

use crate::cluster::Cluster;
use crate::collections::hash;
use crate::config::Config;
use crate::context::Context;
use crate::context::notice::Notice;
use crate::interface::time::Time;
use crate::members::claim::AliveClaim;
use crate::members::member::{Member, State, Status};
use crate::members::table::{Departed, Members};
use crate::rng::Rng;
use crate::serf::Serf;
use crate::serf::members::intent::IntentKind;
use crate::serf::members::non_members::{PRUNED_MAX, longest_retention};
use crate::serf::members::reap::retention;
use crate::swim::Swim;
use crate::swim::claims::admission::admits_departed;
use crate::wire::message::PushNode;
use crate::wire::serf_message::{Departure, Departures, Digests, Leave, Prune};

/// Maximum number of departed members in one push/pull. They take 3.5 MiB at most.
const LISTED_MAX: usize = 4096;

/// A node with neither ring gossip nor a registry sends exactly what a Serf agent does.
pub(crate) const fn shares_departures(config: &Config) -> bool {
    config.gossip.rings || config.registry.enabled
}

/// The members that this node tells others about. Those at incarnation 0 come from its snapshot, which may be so old
/// that the cluster has reaped them.
fn shared(members: &Members) -> impl Iterator<Item = (&Member, &Departed)> {
    let all = members.all_departed().filter_map(|(name, it)| Some((members.get(name)?, it)));
    all.filter(|(member, _)| member.has_departed() && member.incarnation > 0)
}

/// The digest omits statuses and their times, because Serf's own state reconciles them.
pub(crate) fn departed_digest(members: &Members) -> u64 {
    let digests =
        shared(members).map(|(member, _)| hash::bytes(member.identity.ring_hash, &member.identity.meta));
    digests.fold(0, u64::wrapping_add)
}

fn list_departed<'a>(members: &'a Members, now: Time, rng: &mut Rng) -> Vec<Departure<'a>> {
    let describe = |(member, departed): (&'a Member, &Departed)| Departure {
        node: PushNode::with_state(
            member,
            if member.status == Status::Left { State::Left } else { State::Dead },
        ),
        ltime: member.status_ltime,
        age: departed.age(now),
    };
    let mut list: Vec<_> = shared(members).map(describe).collect();
    if list.len() > LISTED_MAX {
        // Later push/pulls bring the rest.
        let start = rng.index(list.len());
        list.rotate_left(start);
        list.truncate(LISTED_MAX);
    }
    list
}

impl Serf {
    pub(crate) fn has_departures(&self, members: &Members) -> bool {
        members.all_departed().len() > 0 || self.non_members.as_ref().is_some_and(|it| !it.pruned.is_empty())
    }

    /// Encodes the extension of a push/pull. `theirs` are the digests in the push/pull that this node replies to.
    pub(crate) fn encode_departures(
        &self,
        cx: &mut Context,
        members: &Members,
        records: Option<u64>,
        theirs: Option<Digests>,
    ) -> Vec<u8> {
        let pruned =
            self.prunes(cx.now).map(|it| hash::bytes(0, it.name.as_bytes())).fold(0, u64::wrapping_add);
        let ours = Digests { departed: departed_digest(members), pruned, records };
        let theirs = theirs.filter(|_| !bug!(cx, HidesDepartures)).unwrap_or(ours);
        let (mut departed, mut pruned, mut out) = (Vec::new(), Vec::new(), Vec::new());
        if theirs.departed != ours.departed {
            departed = list_departed(members, cx.now, &mut cx.rng);
        }
        if theirs.pruned != ours.pruned {
            pruned.extend(self.prunes(cx.now));
        }
        Departures::encode(ours, &departed, &pruned, &mut out);
        out
    }

    /// Must run before Serf's own state is merged, which would take these members for ones that are about to join.
    pub(crate) fn merge_departures(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        swim: &mut Swim,
        theirs: &Departures<'_>,
    ) {
        for prune in theirs.pruned().take(PRUNED_MAX) {
            self.merge_prune(cx, cluster, &prune);
        }
        for departure in theirs.departed().take(LISTED_MAX) {
            if *departure.node.name == *cluster.members.local.name {
                swim.on_listed_as_departed(cx, cluster, &departure.node);
            } else {
                self.merge_departure(cx, &mut cluster.members, &departure);
            }
        }
    }

    fn merge_prune(&mut self, cx: &mut Context, cluster: &mut Cluster, prune: &Prune<'_>) {
        let Prune { name, ltime, remaining } = *prune;
        let is_outdated = match cluster.members.view().get(name) {
            Some(member) => !member.has_departed() || member.status_ltime >= ltime,
            None => self.early_intent(name).is_some_and(|it| it.kind == IntentKind::Join && it.ltime > ltime),
        };
        if is_outdated
            || remaining.is_zero()
            || self.pruned(name).is_some()
            || *name == *cluster.members.local.name
        {
            return;
        }
        if cx.witness(&mut self.clocks.member, ltime) {
            self.record_prune_until(cx.now + remaining.min(longest_retention(&cx.config)), name, ltime);
            self.on_leave_intent(cx, cluster, &Leave { ltime, node: name, prune: true });
        }
    }

    fn merge_departure(&mut self, cx: &mut Context, members: &mut Members, departure: &Departure<'_>) {
        let Departure { node: PushNode { name, addr, port, meta, incarnation, state, versions }, ltime, age } =
            *departure;
        let (Some(versions), State::Dead | State::Left) = (versions, state) else { return };
        let addr = SocketAddr::new(addr, port);
        let claim = AliveClaim { name, addr, incarnation, meta, versions, is_restarting: false };
        if !admits_departed(cx, members, &claim) {
            return;
        }
        if let Some(known) = members.get(name) {
            return update_tags(cx, members, known.clone(), &claim, departure);
        }
        // An intent may have overtaken the push/pull.
        let intent = self.early_intent(name).filter(|intent| intent.ltime > ltime);
        let has_left = state == State::Left || intent.is_some_and(|it| it.kind == IntentKind::Leave);
        let status = if has_left { Status::Left } else { Status::Failed };
        let is_over = retention(&cx.config, status).is_none_or(|retention| age >= retention)
            || self.pruned(name).is_some()
            || self.reaped_at(name).is_some_and(|reaped| cx.now.since(reaped) < age);
        if is_over || !cx.witness(&mut self.clocks.member, ltime) {
            return;
        }
        let member = Member {
            hash: members.hash(name),
            identity: claim.identity(None),
            status: Status::None,
            status_ltime: ltime,
            incarnation,
            state: State::Forgotten,
        };
        self.set_status(cx, members, &member, status, intent.map_or(ltime, |it| it.ltime));
        members.mark_departed_earlier(&member.identity.name, cx.now, age);
        cx.notices.push(Notice::Learned(member.identity.name.clone()));
    }
}

/// Adopts a departed member's last tags, which may not have reached this node before the member failed.
fn update_tags(
    cx: &mut Context,
    members: &mut Members,
    known: Member,
    claim: &AliveClaim<'_>,
    departure: &Departure<'_>,
) {
    let is_newer = (claim.incarnation, claim.meta) > (known.incarnation, &*known.identity.meta);
    if known.state != State::Forgotten || !is_newer {
        return;
    }
    let name = known.identity.name.clone();
    if known.incarnation == 0 {
        members.mark_departed_earlier(&name, cx.now, departure.age);
        members.mark_reported(&name);
        cx.notices.push(Notice::Learned(name));
    }
    // Incarnations do not tell which of two addresses is newer, so each node keeps dialing the one that it knows.
    let identity = AliveClaim { addr: known.addr(), ..*claim }.identity(Some(&known));
    members.put(Member { identity, incarnation: claim.incarnation, ..known });
}
