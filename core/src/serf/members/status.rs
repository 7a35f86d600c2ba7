//! Member status as the application sees it, derived from SWIM's state and the intents (`core/docs/serf.md#status`).

use alloc::sync::Arc;
use core::time::Duration;

use smallvec::smallvec;

use crate::cluster::Cluster;
use crate::context::Context;
use crate::context::notice::Notice;
use crate::context::timers::Tick;
use crate::gossip::random::Class;
use crate::interface::event::{Event, MemberEvent, MemberEventKind};
use crate::interface::lamport::LamportTime;
use crate::interface::time::Time;
use crate::interface::trace::Decision;
use crate::members::member::{Member, State, Status};
use crate::members::table::Members;
use crate::serf::members::intent::{Intent, IntentKind};
use crate::serf::{Serf, user_message};
use crate::wire::serf_message::{Join, Leave};

/// A member that returns within this time after a failure counts as flapping.
const FLAP_TIMEOUT: Duration = Duration::from_secs(60);

impl Serf {
    /// SWIM reports a new or returning member.
    pub(crate) fn on_alive(
        &mut self,
        cx: &mut Context,
        members: &mut Members,
        name: &str,
        departed_for: Option<Duration>,
    ) {
        let Some(member) = noticed(members, name) else { return };
        let (mut status, mut ltime) = (Status::Alive, member.status_ltime);
        let pruned = self.pruned(name);
        if let Some(pruned) = pruned {
            ltime = ltime.max(pruned);
        } else if member.status == Status::None {
            match self.early_intent(name) {
                Some(Intent { kind: IntentKind::Join, ltime: at, .. }) => ltime = at,
                Some(Intent { kind: IntentKind::Leave, ltime: at, .. }) => {
                    (status, ltime) = (Status::Leaving, at)
                }
                None => {}
            }
        }
        if member.status == Status::Failed && departed_for.is_some_and(|time| time < FLAP_TIMEOUT) {
            cx.metrics.members_flapped += 1;
        }
        cx.metrics.members_joined += 1;
        let member = self.set_status(cx, members, &member, status, ltime);
        // A pruned member is back, or a peer has missed its departure.
        if status == Status::Leaving || pruned.is_some() {
            self.schedule_leave_check(cx, &member);
        }
        if departed_for.is_some() && bug!(cx, HidesReturns) {
            return;
        }
        self.emit_member_event(cx, members, MemberEventKind::Join, member);
    }

    /// SWIM reports that a member is dead or has left.
    pub(crate) fn on_departed(&mut self, cx: &mut Context, cluster: &mut Cluster, name: &str) {
        let Some(member) = noticed(&cluster.members, name) else { return };
        let pruned = self.pruned(name).is_some();
        let (status, kind) = match member.status {
            Status::Leaving => (Status::Left, MemberEventKind::Leave),
            Status::Alive if pruned => (Status::Left, MemberEventKind::Leave),
            Status::Alive => (Status::Failed, MemberEventKind::Failed),
            Status::None | Status::Left | Status::Failed => return,
        };
        match kind {
            MemberEventKind::Leave => cx.metrics.members_left += 1,
            _ => cx.metrics.members_failed += 1,
        }
        let member = self.set_status(cx, &mut cluster.members, &member, status, member.status_ltime);
        self.emit_member_event(cx, &cluster.members, kind, member.clone());
        self.stop_expecting(cx, cluster, name);
        if pruned {
            self.erase(cx, &mut cluster.members, &member);
        }
    }

    /// A member's tags or address changed.
    pub(crate) fn on_updated(&mut self, cx: &mut Context, members: &Members, name: &str) {
        let Some(member) = known(members, name) else { return };
        cx.metrics.members_updated += 1;
        self.emit_member_event(cx, members, MemberEventKind::Update, member);
    }

    /// Handles a leave intent. Returns whether to forward it.
    pub(crate) fn on_leave_intent(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        leave: &Leave<'_>,
    ) -> bool {
        if !cx.witness(&mut self.clocks.member, leave.ltime) {
            return false;
        }
        let Some(member) = known(&cluster.members, leave.node) else {
            if leave.prune || self.pruned(leave.node).is_some() {
                return self.record_prune(cx, leave.node, leave.ltime);
            }
            return self.buffer_intent(cx, leave.node, IntentKind::Leave, leave.ltime);
        };
        if *leave.node == *cluster.members.local.name && !self.leaving.is_leaving() {
            // Unlike Serf, also refute at the same time as this node's last intent: a member that missed that intent
            // accepts the leave, and a prune makes it erase a live node.
            if leave.ltime >= member.status_ltime {
                self.announce_join(cx, cluster);
                if leave.prune {
                    self.reassert_membership(cx, &cluster.members);
                }
            }
            return false;
        }
        if leave.ltime <= member.status_ltime {
            return false;
        }
        if leave.prune {
            self.record_prune(cx, leave.node, leave.ltime);
        }
        match member.status {
            Status::Alive => {
                let member = self.set_status(cx, &mut cluster.members, &member, Status::Leaving, leave.ltime);
                self.schedule_leave_check(cx, &member);
            }
            Status::Failed => {
                cx.metrics.members_left += 1;
                let member = self.set_status(cx, &mut cluster.members, &member, Status::Left, leave.ltime);
                self.emit_member_event(cx, &cluster.members, MemberEventKind::Leave, member.clone());
                if leave.prune {
                    self.erase(cx, &mut cluster.members, &member);
                }
            }
            Status::None | Status::Leaving | Status::Left => {
                let member = self.set_status(cx, &mut cluster.members, &member, member.status, leave.ltime);
                // A member that may be alive is erased only after it departs: it may be leaving, or refute.
                if leave.prune && member.status == Status::Left {
                    self.erase(cx, &mut cluster.members, &member);
                }
            }
        }
        true
    }

    /// Handles a join intent. Returns whether to forward it.
    pub(crate) fn on_join_intent(
        &mut self,
        cx: &mut Context,
        members: &mut Members,
        join: &Join<'_>,
    ) -> bool {
        if !cx.witness(&mut self.clocks.member, join.ltime) {
            return false;
        }
        let Some(member) = members.get(join.node).filter(|it| it.status != Status::None) else {
            if self.pruned(join.node).is_some_and(|pruned| join.ltime <= pruned) {
                return false;
            }
            self.on_objection(cx, join.node);
            self.forget_prune(join.node, join.ltime);
            return self.buffer_intent(cx, join.node, IntentKind::Join, join.ltime);
        };
        if join.ltime <= member.status_ltime && !bug!(cx, BelievesOldJoins) {
            return false;
        }
        self.forget_prune(join.node, join.ltime);
        self.on_objection(cx, join.node);
        let status = if member.status == Status::Leaving { Status::Alive } else { member.status };
        let member = member.clone();
        self.set_status(cx, members, &member, status, join.ltime);
        true
    }

    fn buffer_intent(&mut self, cx: &mut Context, node: &str, kind: IntentKind, ltime: LamportTime) -> bool {
        let intent = Intent { kind, ltime, received: cx.now };
        self.non_members().intents.record(cx.config.members.recent_intents_max, node, intent)
    }

    /// Gossips this node's join intent: after a join, and to refute a leave intent.
    pub(crate) fn announce_join(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        let me = cluster.members.local.name.clone();
        let join = Join { ltime: self.clocks.member.now(), node: &me };
        self.on_join_intent(cx, &mut cluster.members, &join);
        self.broadcast(cx, cluster, Class::Intent, user_message(|out| join.encode(out)), None);
    }

    /// Forgets a member for good.
    pub(crate) fn erase(&mut self, cx: &mut Context, members: &mut Members, member: &Member) {
        let name = member.identity.name.clone();
        if *name == *members.local.name {
            return;
        }
        cx.metrics.members_reaped += 1;
        if member.status != Status::Left {
            cx.notices.push(Notice::Left(name.clone()));
        }
        cx.notices.push(Notice::Erased(name.clone()));
        if member.state == State::Forgotten {
            self.trace_status(cx, member, Status::None, member.status_ltime);
            members.remove(&name);
            cx.trace(|| Decision::Forgotten { member: name.clone() });
        } else {
            self.set_status(cx, members, member, Status::None, LamportTime(0));
        }
        if let Some(coordinates) = &mut self.coordinates {
            coordinates.forget(&name);
        }
        self.emit_member_event(cx, members, MemberEventKind::Reap, member.clone());
    }

    /// Writes a member's status; the only place where it changes.
    pub(crate) fn set_status(
        &mut self,
        cx: &mut Context,
        members: &mut Members,
        member: &Member,
        status: Status,
        ltime: LamportTime,
    ) -> Member {
        self.trace_status(cx, member, status, ltime);
        if status == Status::Left && member.status != Status::Left {
            cx.notices.push(Notice::Left(member.identity.name.clone()));
        }
        let member = Member { status, status_ltime: ltime, ..member.clone() };
        members.put(member.clone());
        member
    }

    fn trace_status(&self, cx: &mut Context, member: &Member, after: Status, ltime: LamportTime) {
        let (name, before): (Arc<str>, _) = (member.identity.name.clone(), member.status);
        if before != after {
            cx.trace(|| Decision::Status { member: name, before, after, ltime });
        }
    }

    /// Records a member event in the snapshot, and delivers it.
    fn emit_member_event(
        &mut self,
        cx: &mut Context,
        members: &Members,
        kind: MemberEventKind,
        member: Member,
    ) {
        self.snapshot_member(cx, members, kind, &member);
        self.deliver_member_event(cx, kind, member);
    }

    /// Delivers an event to the application, without a record in the snapshot.
    pub(crate) fn deliver_member_event(&mut self, cx: &mut Context, kind: MemberEventKind, member: Member) {
        let event = MemberEvent { kind, members: smallvec![member] };
        let Some(coalescer) = &mut self.member_events else { return cx.event(Event::Members(event)) };
        coalescer.handle(cx.now, event);
        cx.timers.set_tick(Tick::MemberEvents, coalescer.poll_timeout().unwrap_or(Time::MAX));
    }

    /// Delivers the coalesced member events when their window closes.
    pub(crate) fn flush_member_events(&mut self, cx: &mut Context) {
        debug_assert!(self.member_events.is_some(), "only a coalescer sets this deadline");
        let Some(coalescer) = &mut self.member_events else { return };
        for event in coalescer.flush() {
            cx.event(Event::Members(event));
        }
    }
}

/// The member that a notice of SWIM is about.
fn noticed(members: &Members, name: &str) -> Option<Member> {
    let member = members.get(name).cloned();
    debug_assert!(member.is_some(), "{name} was forgotten before its notice was delivered");
    member
}

/// A member the Serf layer knows.
fn known(members: &Members, name: &str) -> Option<Member> {
    members.get(name).filter(|member| member.status != Status::None).cloned()
}
