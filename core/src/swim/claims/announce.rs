//! Gossips a claim about a member, with an urgency that depends on its suspicion.

use core::time::Duration;

use bytes::Bytes;

use crate::cluster::Cluster;
use crate::context::Context;
use crate::gossip::Gossip;
use crate::gossip::broadcast::count_dropped;
use crate::gossip::random::{Class, Waiter};
use crate::gossip::rings::{GossipUpdate, MemberIds, Priority};
use crate::interface::trace::Cause;
use crate::members::claim::Accusation;
use crate::members::member::{Member, State};
use crate::members::table::Members;
use crate::swim::Swim;
use crate::swim::detection::restart::is_restarting;
use crate::swim::detection::suspicion::Suspicion;
use crate::transport::Transport;
use crate::wire::message::{Alive, Dead, Flag, Suspect};

/// A confirmation that ends a suspicion within this time is sent at once.
const SOON: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug)]
pub(super) enum Accuse {
    Suspect,
    Dead,
}

impl Swim {
    /// Gossips a member's alive message.
    pub(super) fn gossip_alive(
        &self,
        cx: &mut Context,
        cluster: &mut Cluster,
        member: &Member,
        waiter: Option<Waiter>,
    ) {
        let bytes = encode_alive(cx, &mut cluster.transport, member);
        self.broadcast_member(cx, cluster, member, member.name(), bytes, waiter);
    }

    pub(super) fn gossip_accusation(
        &self,
        cx: &mut Context,
        cluster: &mut Cluster,
        what: Accuse,
        accusation: &Accusation<'_>,
        waiter: Option<Waiter>,
    ) {
        let Accusation { node, from, incarnation, flag } = *accusation;
        let Some(member) = record_to_gossip(&cluster.members, node) else { return };
        let flag = if is_restarting(cx, &member.identity.name) {
            // Members that joined after the announcement learn of it here.
            Some(Flag::Restart)
        } else if self.suspicions.get(node).is_some_and(Suspicion::is_firewalled) {
            Some(Flag::Firewalled)
        } else {
            flag
        };
        let bytes = cluster.transport.packets.encode(|out| match what {
            Accuse::Suspect => {
                Suspect { node, from, incarnation }.encode(out);
                flag.into_iter().for_each(|flag| flag.append_to(out));
            }
            Accuse::Dead => Dead { node, from, incarnation }.encode(out),
        });
        self.broadcast_member(cx, cluster, &member, from, bytes, waiter);
    }

    /// Broadcasts the claim of `from` about a member, given as its updated record.
    fn broadcast_member(
        &self,
        cx: &mut Context,
        cluster: &mut Cluster,
        member: &Member,
        from: &str,
        bytes: Bytes,
        waiter: Option<Waiter>,
    ) {
        let Member { ref identity, state, incarnation, .. } = *member;
        let name = &identity.name;
        let queued = !cluster.gossip.retire_queue(cx, &cluster.members);
        if cx.config.gossip.rings {
            let ids = MemberIds::new(name);
            self.supersede(cx, &mut cluster.gossip, member, ids);
            let id = match state {
                State::Suspect => ids.suspicion(incarnation, from),
                _ => ids.update(state, incarnation),
            };
            let (topic, depth_max) = (Some(identity.ring_hash), cx.config.members.max);
            let since = self.suspicions.get(name).map(Suspicion::start);
            let (is_origin, priority) = (is_origin(cx, &cluster.members, member), self.priority(cx, member));
            let update = GossipUpdate {
                id,
                class: Class::Member,
                topic,
                bytes: bytes.clone(),
                is_origin,
                priority,
                since,
                depth_max,
            };
            let dropped = cluster.gossip.rings.add(cx, &update, waiter);
            count_dropped(cx, &cluster.members, dropped);
        }
        if queued {
            cluster.gossip.queues.push_member(cx, name.clone(), bytes, waiter);
        }
    }

    /// How long an update about a member may wait.
    fn priority(&self, cx: &Context, member: &Member) -> Priority {
        // For a member that has not heard of the firewall yet, the suspicion may end within a second.
        let ends_soon = |it: &Suspicion| it.deadline() < cx.now + SOON || it.is_firewalled();
        match member.state {
            // A suspicion times out at all members at once.
            State::Dead => Priority::DigestOnly,
            State::Left => Priority::Immediate,
            State::Suspect if self.suspicions.get(member.name()).is_some_and(ends_soon) => {
                Priority::Immediate
            }
            State::Alive | State::Suspect | State::Forgotten => Priority::Deferred,
        }
    }

    /// Marks superseded updates as seen, so that they are not requested: suspicions after a death or enough
    /// confirmations, accusations after their refutation.
    fn supersede(&self, cx: &mut Context, gossip: &mut Gossip, member: &Member, ids: MemberIds) {
        let (name, incarnation) = (member.name(), member.incarnation);
        let (states, incarnation) = match member.state {
            State::Alive => (&[State::Suspect, State::Dead][..], incarnation.saturating_sub(1)),
            State::Dead | State::Left => (&[State::Suspect][..], incarnation),
            State::Suspect if self.suspicions.get(name).is_some_and(Suspicion::is_confirmed) => {
                (&[State::Suspect][..], incarnation)
            }
            State::Suspect | State::Forgotten => return,
        };
        for state in states {
            gossip.rings.mark_seen(cx, ids.update(*state, incarnation));
        }
    }
}

/// Whether this node originates the update: about itself, or after a failed probe.
fn is_origin(cx: &Context, members: &Members, member: &Member) -> bool {
    *member.name() == *members.local.name || member.state == State::Suspect && cx.cause == Cause::Timer
}

/// The table's record of a member that is about to be gossiped.
fn record_to_gossip(members: &Members, name: &str) -> Option<Member> {
    let member = members.get(name).cloned();
    debug_assert!(member.is_some(), "{name} was put into the table before it is gossiped");
    member
}

/// The alive message of a member.
pub(crate) fn encode_alive(cx: &Context, transport: &mut Transport, member: &Member) -> Bytes {
    let identity = &member.identity;
    let message = Alive {
        node: &identity.name,
        addr: identity.addr.ip(),
        port: identity.addr.port(),
        incarnation: member.incarnation,
        meta: &identity.meta,
        versions: Some(identity.versions),
    };
    transport.packets.encode(|out| {
        message.encode(out);
        if is_restarting(cx, &identity.name) {
            Flag::Restart.append_to(out);
        }
    })
}
