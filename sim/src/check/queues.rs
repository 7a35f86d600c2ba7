//! L25: a host without an active fault works off its queue.
//!
//! This checks the simulator itself. A host that it has stalled by mistake would look like a bug in the protocol or in an
//! actor, or would hide one.

use std::time::Duration;

use tidings_core::Time;

use crate::rider::Rider;
use crate::watch::{Observation, Violation, exercised};
use crate::world::World;

/// The time from the end of a fault to the check, and between checks while a host is still busy.
const DELAY: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Default)]
pub(super) struct Queues {
    due: Option<Time>,
}

impl Queues {
    #[inline]
    pub(super) fn see<R: Rider>(
        &mut self,
        world: &World<R>,
        observed: &Observation<'_>,
    ) -> Option<Violation> {
        if let Observation::Fault { begins: false, .. } = observed {
            self.due = Some(world.now() + DELAY);
        }
        self.due.take_if(|due| *due <= world.now())?;
        self.check(world)
    }

    #[cold]
    fn check<R: Rider>(&mut self, world: &World<R>) -> Option<Violation> {
        for host in world.hosts().iter().filter(|it| it.node().is_some() && !it.is_hampered()) {
            exercised!(world, L25);
            // A host whose pause has just ended may be in the middle of its queue.
            if host.busy_until >= world.now() || host.was_hampered_since(world.now()) {
                self.due = Some(world.now() + DELAY);
            } else if host.backlog() > 0 {
                return Some(Violation {
                    invariant: invariant!(L25).into(),
                    at: world.now(),
                    members: vec![host.name().to_owned()],
                    what: format!(
                        "no fault affects the host, but {} inputs wait in its queue",
                        host.backlog()
                    ),
                });
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::Checks;
    use crate::machine::host::HostInput;
    use crate::{Cluster, FaultKind, Pick};

    #[test]
    fn an_input_that_stays_queued_after_a_fault_is_a_violation() {
        for is_stuck in [false, true] {
            let mut cluster = Cluster::lan(3).traced().start();
            cluster.watch_from_now(Checks::new());
            let slow =
                FaultKind::SlowCpu { members: Pick::These(vec![1]), service: DELAY / 20, queue_bytes: None };
            cluster.trouble(DELAY, slow).run(3 * DELAY / 2);
            if is_stuck {
                // As if the simulator had scheduled no event for the host to look at its queue.
                cluster.world.host_mut(1).wait(HostInput::Clock(Duration::ZERO));
            }
            let found = cluster.try_run(5 * DELAY).err().map(|it| (it.invariant, it.members));
            assert_eq!(found, is_stuck.then(|| (invariant!(L25).to_owned(), vec!["n1".to_owned()])));
        }
    }
}
