//! S9: hearing of an earlier departure does not revive the member, undo its removal or postpone its reaping.
//!
//! M16 checks that it causes no member event.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tidings_core::{
    Cause, Decision, Event, Input, LamportTime, MemberEventKind, Output, State, Status, Time, Trace,
};

use super::bounds;
use super::context::CheckContext;
use super::former_members::shares_departures;
use crate::machine::host::Host;
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::{Observation, Violation, exercised};
use crate::world::World;

const NAME: &str = invariant!(S9);

#[derive(Clone, Debug, Default)]
pub(super) struct OldNews {
    /// The last time that any host saw each member depart.
    witnessed: BTreeMap<Arc<str>, Time>,
    hosts: BTreeMap<HostId, HostState>,
}

#[derive(Clone, Debug, Default)]
struct HostState {
    /// When the host pruned or reaped each member, and the Lamport time of the member's last status.
    erased: BTreeMap<Arc<str>, (Time, LamportTime)>,
    /// When the host must have reaped each member that it knows only from a peer, and how much later faults allow.
    reap_by: BTreeMap<Arc<str>, (Time, Duration)>,
}

/// Whether a host has learned from a push/pull that a member that it does not know has failed or left.
pub(super) fn is_old_news<R>(host: &Host<R>, trace: &Trace) -> bool {
    matches!(
        trace.decision,
        Decision::Status { before: Status::None, after: Status::Failed | Status::Left, .. }
    ) && matches!(trace.cause, Cause::Stream(_))
        && host.node().is_some_and(|node| shares_departures(node.config()))
}

impl OldNews {
    pub(super) fn see<R: Rider>(
        &mut self,
        world: &World<R>,
        cx: CheckContext<'_>,
        observed: &Observation<'_>,
    ) -> Option<Violation> {
        match observed {
            Observation::Stopped => drop(self.hosts.remove(&cx.host)),
            Observation::Input(Input::Timeout) => return self.check_reaped(world, cx),
            Observation::Output(Output::Trace(trace)) => {
                return self.on_trace(world.host(cx.host), cx, trace);
            }
            Observation::Output(Output::Event(Event::Members(event)))
                if event.kind == MemberEventKind::Reap =>
            {
                let erased =
                    event.members.iter().map(|it| (it.name().into(), (cx.world_time, it.status_ltime())));
                self.hosts.entry(cx.host).or_default().erased.extend(erased);
            }
            _ => {}
        }
        None
    }

    fn on_trace<R>(&mut self, host: &Host<R>, cx: CheckContext<'_>, trace: &Trace) -> Option<Violation> {
        let Decision::Status { member, before, after, ltime } = &trace.decision else { return None };
        if !is_old_news(host, trace) {
            if matches!((before, after), (Status::Alive | Status::Leaving, Status::Failed | Status::Left)) {
                self.witnessed.insert(member.clone(), cx.world_time);
            }
            self.hosts.get_mut(&cx.host)?.reap_by.remove(member);
            return None;
        }
        if host
            .member(member)
            .is_some_and(|it| it.state() != State::Forgotten || it.status() == Status::Alive)
        {
            return cx.violation(
                NAME,
                member,
                format!("the node revived {member} when it heard of its departure"),
            );
        }
        exercised!(cx, S9);
        let (witnessed, seen) = (*self.witnessed.get(member)?, self.hosts.entry(cx.host).or_default());
        // A later departure or a newer intent is not old news.
        if let Some((at, _)) = seen.erased.get(member).filter(|(at, last)| witnessed <= *at && ltime <= last)
        {
            let what = format!("the node pruned or reaped {member} at {at}, but a push/pull brought it back");
            return cx.violation(NAME, member, what);
        }
        let (members, in_transit) = (&host.config().members, host.config().stream.timeout);
        let retention =
            if *after == Status::Left { members.tombstone_timeout } else { members.reconnect_timeout };
        seen.reap_by.insert(
            member.clone(),
            (witnessed + retention + members.reap_interval + in_transit, Duration::ZERO),
        );
        None
    }

    fn check_reaped<R: Rider>(&mut self, world: &World<R>, cx: CheckContext<'_>) -> Option<Violation> {
        let reap_by = &mut self.hosts.get_mut(&cx.host)?.reap_by;
        let member = reap_by.iter().find(|(_, (due, extra))| *due + *extra < cx.world_time)?.0.clone();
        let (due, _) = reap_by.remove(&member)?;
        // Any host may have measured a part of the departure's age.
        let extra = bounds::time_lost_by_all(world);
        if cx.exercised.excuses(NAME, cx.world_time <= due + extra) {
            reap_by.insert(member, (due, extra));
            return None;
        }
        cx.violation(
            NAME,
            &member,
            format!("the node should have reaped {member} by {due}, but still lists it"),
        )
    }
}
