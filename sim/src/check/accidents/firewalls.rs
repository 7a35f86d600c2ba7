//! M21: a member that pauses behind a rejecting firewall is not mistaken for one that crashed.

use std::time::Duration;

use tidings_core::{Decision, Output, State, Time};

use crate::check::bounds;
use crate::check::context::CheckContext;
use crate::faults::{FaultKind, Pick};
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::{Observation, Violation, exercised};
use crate::world::World;

/// Number of probe intervals that a port test may take in addition to one push/pull interval.
const TEST_PROBES: u32 = 5;

#[derive(Clone, Debug, Default)]
pub(super) struct Firewalls {
    /// When a fault last began or ended, a process started or stopped, or a member's state changed.
    disturbed: Time,
    /// A paused host whose firewall the cluster has had time to detect, and when the pause began.
    paused: Option<(HostId, Time)>,
}

impl Firewalls {
    pub(super) fn see<R: Rider>(
        &mut self,
        world: &World<R>,
        cx: CheckContext<'_>,
        observed: &Observation<'_>,
    ) -> Option<Violation> {
        match observed {
            Observation::Fault {
                begins: true,
                what: FaultKind::Freeze { members: Pick::These(hosts) },
                ..
            } => {
                self.paused = match hosts[..] {
                    [host] if self.must_know_firewall(world, host) => Some((host, world.now())),
                    _ => None,
                };
                if self.paused.is_some() {
                    exercised!(cx, M21);
                }
            }
            Observation::Fault { begins: false, what: FaultKind::Freeze { .. }, .. } => {}
            // The receive buffer of the paused host may overflow.
            Observation::Lost { to, .. } if self.paused.is_some_and(|(host, _)| *to == Some(host)) => {}
            Observation::Fault { .. }
            | Observation::Lost { .. }
            | Observation::Started
            | Observation::Stopped => {
                cx.exercised.excuse(invariant!(M21), self.paused.take().iter().len());
            }
            Observation::Output(Output::Trace(trace)) => {
                let Decision::State { member, after, .. } = &trace.decision else { return None };
                if let (Some((host, since)), State::Dead) = (self.paused, after)
                    && world.host(host).name() == &**member
                    && world.now().since(since) < shortest_suspicion(world)
                {
                    let paused = world.now().since(since);
                    let what = format!(
                        "{member} had only been paused for {paused:?}, but the node marked it as failed without \
                         waiting for the suspicion timeout, because a firewall rejected TCP connections to {member}"
                    );
                    return cx.violation(invariant!(M21), member, what);
                }
            }
            _ => return None,
        }
        self.disturbed = world.now();
        None
    }

    /// Whether the firewall has rejected connections from every host to `victim`, in an otherwise healthy cluster, for
    /// long enough that a port test must have completed.
    fn must_know_firewall<R: Rider>(&self, world: &World<R>, victim: HostId) -> bool {
        let (living, calm) = (world.living(), world.now().since(self.disturbed));
        // The pause itself is already active, so exactly one fault other than `Reject` is expected.
        let others = world.significant_faults().filter(|fault| !matches!(fault, FaultKind::Reject { .. }));
        let has_tested = |host: &HostId| {
            let (machine, config) = (world.host(*host), world.host(*host).config());
            let test_time =
                config.push_pull.interval.map(|every| every + config.probe.interval * TEST_PROBES);
            (*host == victim || world.net().is_firewalled(*host, victim))
                && config.probe.stream_fallback
                && test_time.is_some_and(|time| calm >= time)
                && bounds::is_prompt(world.net(), config)
                && machine.node().is_some_and(|node| node.members().all().live() == living.len())
        };
        others.count() == 1 && living.contains(&victim) && living.iter().all(has_tested)
    }
}

/// The shortest suspicion timeout of any host, ignoring closed ports. An accusation's age may reduce it by a quarter.
fn shortest_suspicion<R: Rider>(world: &World<R>) -> Duration {
    let configs = world.hosts().iter().map(|host| host.config());
    let flat = configs.map(|it| it.suspicion.fixed.unwrap_or(it.probe.interval.mul_f64(it.suspicion.mult)));
    flat.min().unwrap_or_default() * 3 / 4
}
