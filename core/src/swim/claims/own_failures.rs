//! How a member learns that it was declared failed: [`Event::DeclaredFailed`] (`core/docs/actor-reference.md#owners`).
//!
//! No probe of a node can fail until one probe interval after the node first learns of another member, so any earlier
//! report dates from before its restart.

use crate::context::Context;
use crate::interface::event::Event;
use crate::interface::time::Time;
use crate::interface::trace::Cause;
use crate::members::claim::{Accusation, AliveClaim};
use crate::members::member::{Incarnation, Member, State, Status};
use crate::members::table::Members;
use crate::swim::Swim;
use crate::transport::Transport;
use crate::wire::member::CRC_SINCE;
use crate::wire::message::Dead;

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
        }
    }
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
