//! M20: no push/pull merges the cluster with a node that has taken over a former member's address.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use tidings_core::{Cause, Command, Decision, Input, Output, Time};

use crate::check::context::CheckContext;
use crate::faults::is_stranger;
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::{Observation, Violation};
use crate::world::World;

/// How long after its command a join may still reach an address.
const JOIN_TIME: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, Default)]
pub(super) struct Strangers {
    /// The hosts of strangers that nobody has asked to join the cluster, by name.
    apart: BTreeMap<String, HostId>,
    /// Until when an application may be joining each address.
    joined_until: BTreeMap<SocketAddr, Time>,
}

impl Strangers {
    pub(super) fn see<R: Rider>(
        &mut self,
        world: &World<R>,
        cx: CheckContext<'_>,
        observed: &Observation<'_>,
    ) -> Option<Violation> {
        match observed {
            Observation::Started if is_stranger(world.host(cx.host)) => {
                self.apart.insert(cx.name.clone(), cx.host);
            }
            Observation::Stopped => _ = self.apart.remove(cx.name),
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
            Observation::Output(Output::Trace(trace)) if !self.apart.is_empty() => {
                let Decision::State { member, before: None, .. } = &trace.decision else { return None };
                let stranger = self.apart.remove(cx.name).or_else(|| self.apart.remove(&**member))?;
                let until = self.joined_until.get(&world.host(stranger).addr());
                // Gossip reaches the address for as long as the cluster considers its former member alive.
                if matches!(trace.cause, Cause::Stream(_)) && until.is_none_or(|until| *until < world.now()) {
                    let what = "a push/pull merged two clusters that share only a reused address".into();
                    return cx.violation("M20 clusters stay apart", member, what);
                }
            }
            _ => {}
        }
        None
    }
}
