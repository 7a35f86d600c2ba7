//! Invariants about everyday accidents: replaced hosts, reused addresses, firewalls and seeds.

mod firewalls;
mod old_events;
mod seeds;
mod strangers;

use tidings_core::Decision;

use super::context::CheckContext;
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::{Observation, Violation};
use crate::world::World;

#[derive(Clone, Debug, Default)]
pub(super) struct Accidents {
    firewalls: firewalls::Firewalls,
    old_events: old_events::OldEvents,
    restarted: seeds::RestartedSeeds,
    searches: seeds::Searches,
    strangers: strangers::Strangers,
}

impl Accidents {
    pub(super) fn see<R: Rider>(
        &mut self,
        world: &World<R>,
        cx: CheckContext<'_>,
        observed: &Observation<'_>,
    ) -> Option<Violation> {
        self.firewalls
            .see(world, cx, observed)
            .or(self.old_events.see(world, cx, observed))
            .or(self.restarted.see(world, cx, observed))
            .or(self.searches.see(world, cx, observed))
            .or(self.strangers.see(world, cx, observed))
    }

    /// Handles a probe decision. These are not passed to [`see`](Self::see).
    #[inline]
    pub(super) fn on_probe<R: Rider>(&mut self, world: &World<R>, prober: HostId, decision: &Decision) {
        if let Decision::ProbeStarted { target, .. } = decision {
            self.restarted.on_probe(world, prober, target);
        }
    }
}
