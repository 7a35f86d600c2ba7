//! The Serf layer's calls to the snapshot.

use alloc::vec::Vec;
use core::net::SocketAddr;

use crate::config::Config;
use crate::context::Context;
use crate::context::timers::Tick;
use crate::interface::event::MemberEventKind;
use crate::interface::output::Output;
use crate::interface::time::Time;
use crate::members::member::{Member, Status};
use crate::members::table::Members;
use crate::serf::Serf;
use crate::serf::restart::restore::Restored;
use crate::serf::restart::snapshot::Snapshot;

impl Serf {
    /// Advances the clocks past the snapshot's times, and treats earlier messages as old
    /// (`core/docs/serf.md#snapshot`).
    pub(crate) fn resume_from(&mut self, config: &Config, restored: &Restored) {
        self.clocks.member.resume(restored.clock);
        self.clocks.event.resume(restored.event_clock);
        self.clocks.query.resume(restored.query_clock);
        let Some(snapshot) = &mut self.snapshot else { return };
        self.queries.raise_min(restored.query_clock.next());
        let Some(delivery) = self.delivery.as_mut().filter(|delivery| delivery.is_ordered()) else {
            return self.events.raise_min(restored.event_clock.next());
        };
        let mut delivered = config.events.told.as_deref().cloned().unwrap_or_default();
        if delivered.last_received() < restored.event_clock {
            // The adapter has not read the delivery records.
            delivered.advance_to(restored.event_clock.next());
        }
        self.clocks.event.resume(delivered.last_received());
        self.events.raise_min(delivered.from());
        delivery.resume_after(&delivered);
        snapshot.note_events(delivered);
    }

    /// Returns whether the snapshot shows that an earlier run of this node was in a cluster, and remembers that.
    pub(crate) fn resume_membership(&mut self, cx: &Context, restored: &Restored) -> bool {
        let had_peers = restored.alive.iter().any(|(name, _)| *name != cx.config.name);
        if self.is_ordered() {
            return self.has_participated(cx) || had_peers;
        }
        // Serf and releases up to 0.6.0 did not record which events they had skipped, so their peers alone are no reason to catch
        // up. Peers are the only evidence if the adapter has not read the delivery records.
        let is_recorded = cx.config.events.told.as_ref().map_or(had_peers, |told| told.from().0 > 0);
        let was_member = is_recorded || restored.event_clock.0 > 0;
        if let Some(snapshot) = &mut self.snapshot {
            (snapshot.was_member, snapshot.is_participating) = (was_member, was_member);
        }
        was_member || had_peers
    }

    /// The address that the snapshot has for a member.
    pub(crate) fn remembered_addr(&self, name: &str) -> Option<SocketAddr> {
        self.snapshot.as_ref()?.members().get(name).copied()
    }

    pub(crate) fn snapshot_member(
        &mut self,
        cx: &mut Context,
        members: &Members,
        kind: MemberEventKind,
        member: &Member,
    ) {
        let (now, clock) = (cx.now, self.clocks.member.now());
        let Some(snapshot) = &mut self.snapshot else { return };
        let recorded = snapshot.members().get(member.name()).copied();
        match kind {
            MemberEventKind::Join if *member.name() != *members.local.name => {
                snapshot.joined(now, clock, &member.identity.name, member.addr());
            }
            MemberEventKind::Join => snapshot.joined(now, clock, &members.local.name, members.local.addr),
            MemberEventKind::Failed if cx.config.members.remember_failed => {
                snapshot.keep_failed(now, clock, &member.identity.name);
            }
            MemberEventKind::Leave | MemberEventKind::Failed => snapshot.gone(now, clock, member.name()),
            MemberEventKind::Update if recorded.is_some_and(|addr| addr != member.addr()) => {
                snapshot.joined(now, clock, &member.identity.name, member.addr());
            }
            // A node that is still cut off has no other addresses.
            MemberEventKind::Reap if cx.config.members.remember_failed && !members.others_alive() => {}
            // It was missing since the start, or was kept after it had failed.
            MemberEventKind::Reap if recorded.is_some() => snapshot.gone(now, clock, member.name()),
            MemberEventKind::Update | MemberEventKind::Reap => {}
        }
        self.snapshot_out(cx);
    }

    /// Once this run has found its cluster, removes the saved members that departed while the node was down. No event reports them.
    pub(crate) fn prune_snapshot(&mut self, cx: &mut Context, members: &Members) {
        let config = &cx.config.members;
        let is_due = |at: Time| cx.now.since(at) >= config.reconnect_timeout;
        let Some(snapshot) = self
            .snapshot
            .as_mut()
            .filter(|it| config.remember_failed && members.others_alive() && it.pruned_at.is_none_or(is_due))
        else {
            return;
        };
        let (now, clock) = (cx.now, self.clocks.member.now());
        let is_first = snapshot.pruned_at.replace(now).is_none();
        for name in Vec::from_iter(snapshot.members().keys().cloned()) {
            match members.get(&name).map(Member::status) {
                Some(Status::Failed) => snapshot.keep_failed(now, clock, &name),
                // An unknown member may have yet to start after a full stop.
                None if is_first => snapshot.keep_failed(now, clock, &name),
                None | Some(Status::Left) => snapshot.gone(now, clock, &name),
                Some(Status::None | Status::Alive | Status::Leaving) => {}
            }
        }
        self.snapshot_out(cx);
    }

    /// Applies a change to the snapshot, if there is one, and hands out the resulting writes.
    pub(crate) fn update_snapshot(&mut self, cx: &mut Context, change: impl FnOnce(&mut Snapshot, Time)) {
        if let Some(snapshot) = &mut self.snapshot {
            change(snapshot, cx.now);
            self.snapshot_out(cx);
        }
    }

    /// Writes the member clock if that is due.
    pub(crate) fn on_snapshot_clock(&mut self, cx: &mut Context) {
        let clock = self.clocks.member.now();
        self.update_snapshot(cx, |snapshot, now| snapshot.handle_timeout(now, clock));
    }

    /// Hands out what the snapshot has to write, and sets its next deadline.
    pub(crate) fn snapshot_out(&mut self, cx: &mut Context) {
        let Some(snapshot) = &mut self.snapshot else { return };
        snapshot.observe_clock(cx.now, self.clocks.member.now());
        while let Some(persist) = snapshot.poll() {
            cx.outputs.push_back(Output::Persist(persist));
        }
        cx.timers.set_tick(Tick::SnapshotClock, snapshot.poll_timeout().unwrap_or(Time::MAX));
    }
}
