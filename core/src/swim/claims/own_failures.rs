//! How a member learns that it was declared failed: [`Event::DeclaredFailed`] (`core/docs/actor-reference.md#owners`).
//!
//! No probe of a node can fail until one probe interval after the node first learns of another member, so any earlier
//! report dates from before its restart.

use alloc::vec::Vec;

use crate::cluster::Cluster;
use crate::context::Context;
use crate::interface::event::Event;
use crate::interface::time::Time;
use crate::interface::trace::Cause;
use crate::members::claim::{Accusation, AliveClaim};
use crate::members::member::{Incarnation, Member, State, Status};
use crate::members::table::Members;
use crate::swim::Swim;
use crate::swim::detection::probe::suspect_info;
use crate::swim::detection::tcp_only::doubt_udp;
use crate::swim::joining::catch_up::Absence;
use crate::swim::joining::reconnect::is_established;
use crate::transport::Transport;
use crate::wire::member::CRC_SINCE;
use crate::wire::message::{Dead, Message, PushNode, Suspect};

/// Separates new failures of this node from repetitions, and from those of its earlier runs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OwnFailures {
    /// Failures up to this incarnation were reported, or belong to an earlier run.
    settled: Incarnation,
    /// No probe of this run can have failed before this time.
    accusable_from: Time,
}

impl Default for OwnFailures {
    fn default() -> Self {
        OwnFailures { settled: 0, accusable_from: Time::MAX }
    }
}

impl OwnFailures {
    /// This node knows another member, and so may be probed from now on.
    pub(crate) fn on_other_member(&mut self, cx: &Context) {
        self.accusable_from = self.accusable_from.min(cx.now + cx.config.probe.interval);
    }

    /// An earlier run had this incarnation.
    pub(crate) fn on_earlier_run(&mut self, incarnation: Incarnation) {
        self.settled = self.settled.max(incarnation);
    }
}

impl Swim {
    /// Reports an accusation if it declares this run of this node dead, even one that is refuted already.
    pub(crate) fn on_accusation(
        &mut self,
        cx: &mut Context,
        members: &Members,
        accusation: &Accusation<'_>,
        state: State,
    ) {
        if *accusation.node != *members.local.name || members.local.is_leaving() {
            return;
        }
        let (failures, incarnation) = (&mut self.own_failures, accusation.incarnation);
        if cx.now < failures.accusable_from || incarnation > self.incarnation {
            failures.on_earlier_run(incarnation);
        } else if state == State::Dead && accusation.from != accusation.node && incarnation > failures.settled
        {
            failures.settled = incarnation;
            cx.event(Event::DeclaredFailed {});
            self.on_absence(cx, members, Absence::Failed, accusation.from);
        } else if incarnation == 0 {
            self.on_absence(cx, members, Absence::Unknown, accusation.from);
        } else if incarnation == self.incarnation {
            self.on_absence(cx, members, Absence::Suspected, accusation.from);
        }
    }

    /// Applies the [payload](stream_ack_payload) of an ack that came over TCP.
    pub(crate) fn on_stream_ack_payload(&mut self, cx: &mut Context, cluster: &mut Cluster, payload: &[u8]) {
        if payload.is_empty() || !cx.config.registry.enabled || cluster.members.local.is_leaving() {
            return;
        }
        // The refutation must take the same route.
        doubt_udp(cx, &mut cluster.transport, None);
        let me = cluster.members.local.name.clone();
        match Message::decode(payload) {
            Ok(Message::Dead(Dead { node, from, incarnation })) if *node == *me => {
                self.apply_dead(cx, cluster, &Accusation::new(node, from, incarnation), None);
            }
            Ok(Message::Suspect(Suspect { node, from, incarnation })) if *node == *me => {
                self.apply_suspect(cx, cluster, &Accusation::new(node, from, incarnation));
            }
            _ => {}
        }
    }

    /// Refutes this node's own entry in a peer's list of former members. After 30 s, no push/pull lists it otherwise.
    pub(crate) fn on_listed_as_departed(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        node: &PushNode<'_>,
    ) {
        if cx.config.registry.enabled
            && !cluster.members.local.is_leaving()
            && !cluster.members.local.is_name_in_doubt()
        {
            let from = if node.state == State::Left { node.name } else { "" };
            self.apply_dead(cx, cluster, &Accusation::new(node.name, from, node.incarnation), None);
        }
    }
}

/// The dead message that this node, `me`, has on record for a member that has departed.
pub(super) fn departure_notice<'a>(me: &'a str, member: &'a Member) -> Dead<'a> {
    let has_left =
        member.state == State::Left || member.state == State::Forgotten && member.status == Status::Left;
    Dead {
        node: member.name(),
        from: if has_left { member.name() } else { me },
        incarnation: member.incarnation,
    }
}

/// Tells a member that this node does not know it. No member ever has incarnation 0, so Serf agents and earlier releases
/// treat this as an outdated message.
pub(super) const fn unknown_notice<'a>(me: &'a str, name: &'a str) -> Dead<'a> {
    Dead { node: name, from: me, incarnation: 0 }
}

/// The dead message for the sender of a ping, if that is not a live member here, and whether it understands checksums.
///
/// The sender can then refute at once. A member that restarted without state needs that: nodes with a higher incarnation
/// ignore its claims, and members that left get no gossip. (In memberlist it takes a push/pull.) For a member whose clock
/// stood still while it was suspended, it is the only sign that it was away.
pub(in crate::swim) fn notice_for_sender<'a>(
    cx: &Context,
    members: &'a Members,
    sender: &'a str,
) -> Option<(Dead<'a>, bool)> {
    let (me, has_registry) = (&*members.local.name, cx.config.registry.enabled);
    if !cx.config.suspicion.buddy || !has_registry && members.departed(sender).is_none() {
        return None;
    }
    let Some(member) = members.get(sender) else {
        return (is_established(cx, members) && !sender.is_empty())
            .then_some((unknown_notice(me, sender), false));
    };
    let is_due =
        matches!(member.state, State::Dead | State::Left) || member.state == State::Forgotten && has_registry;
    is_due.then(|| (departure_notice(me, member), member.identity.versions.protocol_max >= CRC_SINCE))
}

/// The [notice](notice_for_sender) or the suspicion for a member without UDP, which no ping can bring it. A stream has room
/// for only one message, so this is the ack's payload, which Serf agents and earlier releases ignore.
pub(crate) fn stream_ack_payload(cx: &Context, members: &Members, sender: &str) -> Vec<u8> {
    let mut payload = Vec::new();
    if !cx.config.registry.enabled {
        return payload;
    }
    if let Some((dead, _)) = notice_for_sender(cx, members, sender) {
        dead.encode(&mut payload);
    } else if let Some((incarnation, _)) = suspect_info(cx, members, sender) {
        Suspect { node: sender, from: &members.local.name, incarnation }.encode(&mut payload);
    }
    payload
}

/// Sends a failed member that is back the dead message that it may never have received.
pub(super) fn notify_of_failure(
    cx: &mut Context,
    members: &Members,
    transport: &mut Transport,
    before: &Member,
    claim: &AliveClaim<'_>,
) {
    let is_forgotten = before.state == State::Forgotten && before.status == Status::Failed;
    let is_due = match cx.cause {
        // It may have refuted a mere suspicion, which ends the gossip of its failure. Serf ignores the answer.
        Cause::Packet(from) => {
            (before.state == State::Dead || is_forgotten)
                && from == claim.addr
                && claim.incarnation > before.incarnation
        }
        // After a long partition no state lists it as dead. It may have to refute this, which Serf members are spared.
        Cause::Stream(_) => {
            is_forgotten
                && claim.incarnation >= before.incarnation
                && claim.matches(&before.identity)
                && (before.identity.on_rings() || before.identity.keeps_registry())
        }
        _ => false,
    };
    if is_due {
        let dead = Dead { node: claim.name, from: &members.local.name, incarnation: before.incarnation };
        transport.packets.begin().push_with(|out| dead.encode(out));
        transport.packets.finish(cx, claim.addr, claim.versions.protocol_max >= CRC_SINCE);
    }
}
