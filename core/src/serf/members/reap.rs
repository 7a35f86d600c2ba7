//! Reconnects to failed members, and reaps those that failed or left long ago (`core/docs/serf.md#failed-members`).

use alloc::vec::Vec;
use core::cmp::Reverse;
use core::time::Duration;

use crate::collections::shared_code::sort_by_key;
use crate::config::Config;
use crate::context::Context;
use crate::context::timers::Tick;
use crate::interface::event::Event;
use crate::members::member::{Member, Status};
use crate::members::table::{Departed, Members};
use crate::serf::Serf;
use crate::swim::joining::reconnect::dial_reconnect;
use crate::transport::Transport;

/// Failed members that are contacted at once when the host has an address again.
const RECONNECTS_MAX: usize = 3;

/// How long a member with this status stays listed. `None` if it has not departed.
pub(super) const fn retention(config: &Config, status: Status) -> Option<Duration> {
    match status {
        Status::Failed => Some(config.members.reconnect_timeout),
        Status::Left => Some(config.members.tombstone_timeout),
        Status::None | Status::Alive | Status::Leaving => None,
    }
}

impl Serf {
    /// Reaps expired members and intents.
    pub(crate) fn on_reap(&mut self, cx: &mut Context, members: &mut Members) {
        cx.timers.set_tick(Tick::Reap, cx.now + cx.config.members.reap_interval);
        let config = cx.config.clone();
        self.expire_non_members(cx.now, &config);
        self.prune_snapshot(cx, members);
        let over: Vec<Member> = members
            .all_departed()
            .filter_map(|(name, departed)| {
                let member = members.get(name)?;
                (departed.age(cx.now) > retention(&config, member.status)?).then(|| member.clone())
            })
            .collect();
        for member in over {
            self.record_reap(cx.now, member.name());
            self.erase(cx, members, &member);
        }
    }

    /// Reconnects to the most recently failed members. While the host had no address, it declared live members failed.
    pub(crate) fn reconnect_now(&self, cx: &mut Context, members: &Members, transport: &mut Transport) {
        if self.leaving.is_leaving() {
            return;
        }
        let mut failed: Vec<_> = failed_members(members)
            .map(|(departed, member)| (departed.age(cx.now), member.clone()))
            .collect();
        sort_by_key(&mut failed, |(age, _)| Reverse(*age));
        for (_, member) in failed.into_iter().rev().take(RECONNECTS_MAX) {
            dial_reconnect(cx, transport, &member);
            cx.event(Event::Reconnecting { member });
        }
    }

    /// Reconnects to a failed member, with a probability that grows with their number.
    pub(crate) fn on_reconnect(&mut self, cx: &mut Context, members: &Members, transport: &mut Transport) {
        cx.timers.set_tick(Tick::Reconnect, cx.now + cx.config.members.reconnect_interval);
        let failed = members.with_status(Status::Failed);
        if failed == 0 || self.leaving.is_leaving() || bug!(cx, GivesUpTheLost) {
            return;
        }
        let others = members.serf_len() - failed - members.with_status(Status::Left);
        if cx.rng.unit() > failed as f64 / others.max(1) as f64 {
            return;
        }
        let rank = cx.rng.index(failed);
        let chosen = failed_members(members).nth(rank).map(|(_, member)| member.clone());
        if let Some(member) = chosen {
            dial_reconnect(cx, transport, &member);
            cx.event(Event::Reconnecting { member });
        }
    }
}

/// The failed members that may come back.
fn failed_members(members: &Members) -> impl Iterator<Item = (&Departed, &Member)> {
    let departed = members.all_departed();
    let departed = departed.filter_map(|(name, departed)| Some((departed, members.get(name)?)));
    // A member at this node's address is its predecessor.
    departed.filter(|(_, member)| member.status == Status::Failed && member.addr() != members.local.addr)
}
