//! M3 for the claims that a member with a registry verifies with pings before it applies them
//! (`core/docs/gossip.md#outdated-member-lists`): which claims may wait, and that the wait ends.

use std::net::SocketAddr;

use tidings_core::{Config, Member, State, Status, Time};

use super::bounds;
use super::context::CheckContext;
use super::support::claim::{Claim, Update};
use super::support::names::Names;
use crate::faults::Severity;
use crate::machine::host::Host;
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::{Observation, Violation};
use crate::world::World;

/// Seven rounds of pings and the delay before the first take four probe timeouts. The fifth is for the last response.
const WAIT_TIMEOUTS: u32 = 5;

/// Whether a claim that would change this entry may wait for pings. `is_confirmed`: the host suspects the member, and so
/// does another one.
pub(super) fn may_wait(
    config: &Config,
    held: &Member,
    claim: &Claim,
    from: SocketAddr,
    is_confirmed: bool,
) -> bool {
    config.registry.enabled
        && held.name() != config.name
        && match claim.update {
            Update::Alive(addr) => {
                held.state() == State::Forgotten && claim.incarnation <= held.incarnation() && from != addr
            }
            Update::Dead => !is_confirmed,
            Update::Suspect | Update::Left => false,
        }
}

/// The waits whose outcome is certain, because nothing disturbs the pings.
#[derive(Clone, Debug, Default)]
pub(super) struct Deferred {
    /// When a fault last began, ended or dropped a packet, or a process started or stopped.
    disturbed: Time,
    waiting: Vec<(HostId, Time, Claim)>,
}

impl Deferred {
    pub(super) fn see(&mut self, cx: CheckContext<'_>, observed: &Observation<'_>) {
        if !matches!(observed, Observation::Input(_) | Observation::Output(_)) {
            self.disturbed = cx.world_time;
            cx.exercised.excuse(invariant!(M3), self.waiting.len());
            self.waiting.clear();
        }
    }

    pub(super) fn add<R: Rider>(&mut self, world: &World<R>, cx: CheckContext<'_>, claim: Claim) {
        let config = world.host(cx.host).config();
        let wait = config.probe.timeout * WAIT_TIMEOUTS;
        // The claim may share the pings of an earlier one.
        let is_calm = world.now().since(self.disturbed) >= wait
            && (world.net().is_calm() || world.severity() == Severity::Negligible);
        if !cx.exercised.excuses(invariant!(M3), !is_calm) && bounds::is_prompt(world.net(), config) {
            self.waiting.push((cx.host, world.now() + wait, claim));
        }
    }

    /// Reports a claim that is true, but has still not been applied.
    pub(super) fn overdue<R: Rider>(
        &mut self,
        world: &World<R>,
        cx: CheckContext<'_>,
        names: &Names,
    ) -> Option<Violation> {
        let index = self.waiting.iter().position(|(host, due, _)| *host == cx.host && *due <= world.now())?;
        let (_, _, claim) = self.waiting.swap_remove(index);
        let (host, name) = (world.host(cx.host), names.text(claim.member));
        let held = host.member(name)?;
        let wait = host.config().probe.timeout * WAIT_TIMEOUTS;
        // The deadline is in world time.
        let has_slow_clock = |it: &Host<R>| {
            it.had_wrong_clock_since(cx.start_of(it, 2 * wait))
                && it.stalls.clock_error(world.now()) > wait / 10
        };
        let is_serving = |it: &Host<R>| {
            it.member(it.name()).is_some_and(|own| own.status() == Status::Alive)
                && !cx.exercised.excuses(invariant!(M3), !cx.has_kept_up(it, 2 * wait) || has_slow_clock(it))
        };
        let mut processes = world.hosts().iter().filter(|it| it.name() == name && it.node().is_some());
        let is_ignored = match claim.update {
            Update::Alive(addr) => {
                held.state() == State::Forgotten && processes.any(|it| it.addr() == addr && is_serving(it))
            }
            _ => {
                matches!(held.state(), State::Alive | State::Suspect)
                    && held.incarnation() <= claim.incarnation
                    && processes.next().is_none()
                    && world.living().len() > 1
            }
        };
        if !is_ignored || !is_serving(host) {
            return None;
        }
        let what = format!(
            "the node received `{}` about {name} {wait:?} ago, and pings would confirm it, but its member list still has \
             the state {:?}",
            claim.update,
            held.state()
        );
        cx.violation(invariant!(M3), name, what)
    }
}
