//! Invariants about how a run or a property ends: leaves, restarts and TTLs.

mod expiry;
mod leaves;
mod restarts;

use super::context::CheckContext;
use crate::rider::Rider;
use crate::watch::{Observation, Violation};
use crate::world::World;

#[derive(Clone, Debug, Default)]
pub(super) struct Lifecycle {
    leaves: leaves::Leaves,
    restarts: restarts::Restarts,
    expiry: expiry::Expiry,
}

impl Lifecycle {
    pub(super) fn see<R: Rider>(
        &mut self,
        world: &World<R>,
        cx: CheckContext<'_>,
        observed: &Observation<'_>,
        is_healing: impl Fn() -> bool,
    ) -> Option<Violation> {
        self.leaves
            .see(world, cx, observed, is_healing)
            .or(self.restarts.see(world, cx, observed))
            .or(self.expiry.see(world, cx, observed))
    }
}

/// Whether another host has this host's name.
fn has_namesake<R: Rider>(world: &World<R>, cx: CheckContext<'_>) -> bool {
    world.hosts().iter().filter(|host| host.name() == cx.name).count() > 1
}
