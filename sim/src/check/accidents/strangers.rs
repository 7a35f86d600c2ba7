//! M20: the cluster does not merge with a node that has taken over a former member's address.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use tidings_core::{Cause, Command, Decision, Input, Output, State, Status, Time};

use crate::check::bounds;
use crate::check::context::CheckContext;
use crate::faults::{FaultKind, is_stranger};
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::{Observation, Violation, exercised};
use crate::world::World;

/// How long after the command a join may still reach an address.
const JOIN_TIME: Duration = Duration::from_secs(60);
/// How long gossip sent to a live member may be in flight on a healthy network.
const GOSSIP_TIME: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Default)]
pub(super) struct Strangers {
    /// Hosts running a stranger (a node of another cluster) that nobody has asked to join this cluster, keyed by name.
    apart: BTreeMap<String, HostId>,
    /// For each address, the time until which an application may be joining it.
    joined_until: BTreeMap<SocketAddr, Time>,
    /// When a host last declared a member dead, a host stopped, or a fault ended. Earlier gossip may still arrive.
    disturbed: Time,
}

impl Strangers {
    pub(super) fn see<R: Rider>(
        &mut self,
        world: &World<R>,
        cx: CheckContext<'_>,
        observed: &Observation<'_>,
    ) -> Option<Violation> {
        if !self.apart.is_empty() {
            exercised!(cx, M20);
        }
        match observed {
            Observation::Started if is_stranger(world.host(cx.host)) => {
                self.apart.insert(cx.name.clone(), cx.host);
            }
            Observation::Stopped => {
                self.apart.remove(cx.name);
                self.disturbed = world.now();
            }
            Observation::Fault { begins: false, what, .. } if !only_ends_processes(what) => {
                self.disturbed = world.now();
            }
            Observation::Input(Input::Command { command, .. }) => {
                let (addresses, until) = match command {
                    Command::Join { addresses, .. } => (addresses, world.now() + JOIN_TIME),
                    Command::Seek(seeds) if !seeds.former_members => (&seeds.addresses, Time::MAX),
                    _ => return None,
                };
                self.apart.remove(cx.name);
                for addr in addresses.iter().filter_map(|text| text.rsplit('/').next()?.parse().ok()) {
                    let known = self.joined_until.entry(addr).or_insert(until);
                    *known = until.max(*known);
                }
            }
            Observation::Output(Output::Trace(trace)) => match &trace.decision {
                Decision::State { member, before: None, .. } if !self.apart.is_empty() => {
                    let stranger = self.apart.remove(cx.name).or_else(|| self.apart.remove(&**member))?;
                    let addr = world.host(stranger).addr();
                    if self.joined_until.get(&addr).is_some_and(|until| *until >= world.now()) {
                        return None;
                    }
                    let how = match trace.cause {
                        Cause::Stream(_) => "a push/pull exchange",
                        Cause::Packet(_) if !self.may_gossip_to(world, stranger) => "gossip",
                        _ => return None,
                    };
                    let what = format!(
                        "two separate clusters merged through {how}, because a node of one cluster reused the address \
                         of a former member of the other"
                    );
                    return cx.violation(invariant!(M20), member, what);
                }
                Decision::State { after: State::Dead | State::Left, .. } => self.disturbed = world.now(),
                _ => {}
            },
            _ => {}
        }
        None
    }

    /// Whether gossip may still reach a stranger: some host considers the former member alive, did so a moment ago, or
    /// is not on the rings. A slow network, or a fault that does more than end processes, also counts.
    fn may_gossip_to<R: Rider>(&self, world: &World<R>, stranger: HostId) -> bool {
        let addr = world.host(stranger).addr();
        let mut others = world.hosts().iter().filter(|host| host.addr() != addr);
        world.now().since(self.disturbed) < GOSSIP_TIME
            || world.exercised.excuses(invariant!(M20), !world.significant_faults().all(only_ends_processes))
            || others.any(|host| {
                let mut members = host.node().into_iter().flat_map(|node| node.members().iter());
                !host.config().gossip.rings
                    || !bounds::is_prompt(world.net(), host.config())
                    || members
                        .any(|it| it.addr() == addr && matches!(it.status(), Status::Alive | Status::Leaving))
            })
    }
}

/// Whether a fault only stops processes, without slowing the network or the running hosts.
const fn only_ends_processes(fault: &FaultKind) -> bool {
    matches!(fault, FaultKind::ReuseAddress { .. } | FaultKind::Crash { .. } | FaultKind::Replace { .. })
}
