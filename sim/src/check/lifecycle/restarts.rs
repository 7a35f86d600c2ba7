//! R13: a member that knew another one's last run reports its next run once.

use std::collections::BTreeMap;

use tidings_core::registry::record::{Key, Kind, Record};
use tidings_core::{Decision, Event, Node, Output, Status};

use super::has_namesake;
use crate::check::context::CheckContext;
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::{Observation, Violation, exercised};
use crate::world::World;

/// For each observer and restarted host, the generations reported since the restart.
#[derive(Clone, Debug, Default)]
pub(super) struct Restarts(BTreeMap<(HostId, HostId), Vec<u64>>);

fn node_record(node: &Node, name: &str) -> Option<Record> {
    node.registry()
        .get(&Key { owner: name.into(), node: name.into(), kind: Kind::Node, id: "".into() })
        .cloned()
}

impl Restarts {
    pub(super) fn see<R: Rider>(
        &mut self,
        world: &World<R>,
        cx: CheckContext<'_>,
        observed: &Observation<'_>,
    ) -> Option<Violation> {
        let own = (cx.host, 0)..(cx.host + 1, 0);
        match observed {
            Observation::Started if world.host(cx.host).life() > 0 && !has_namesake(world, cx) => {
                let head = node_record(world.host(cx.host).node()?, cx.name)?;
                // Checks that are attached later also see a start, of a run that the peers already know.
                let knows_earlier_run = |peer: &HostId| {
                    world
                        .host(*peer)
                        .node()
                        .and_then(|it| node_record(it, cx.name))
                        .is_some_and(|it| it != head)
                };
                let peers = world.living().into_iter().filter(knows_earlier_run);
                self.0.extend(peers.map(|peer| ((peer, cx.host), Vec::new())));
            }
            _ if self.0.is_empty() => {}
            Observation::Stopped => self.0.retain(|(peer, host), _| ![*peer, *host].contains(&cx.host)),
            Observation::Output(Output::Trace(trace)) => {
                if let Decision::Status { member, after: Status::None, .. } = &trace.decision {
                    self.0
                        .retain(|(peer, host), _| *peer != cx.host || *world.host(*host).name() != **member);
                }
            }
            Observation::Output(Output::Event(Event::Restarted { member, generation, .. })) => {
                let mut awaited = self.0.range_mut(own);
                awaited.find(|((_, host), _)| *world.host(*host).name() == **member)?.1.push(*generation);
            }
            Observation::Input(_) => {
                let (host, head) = self.0.range(own).find_map(|(&(_, host), _)| {
                    let head_at = |at: HostId| node_record(world.host(at).node()?, world.host(host).name());
                    Some((host, head_at(host).filter(|head| head_at(cx.host).as_ref() == Some(head))?))
                })?;
                let (reported, generation) = (self.0.remove(&(cx.host, host))?, head.stamp().generation);
                let (name, count) =
                    (world.host(host).name(), reported.iter().filter(|it| **it == generation).count());
                exercised!(cx, R13);
                if count != 1 {
                    let what = format!(
                        "{name} has restarted in generation {generation}, which was reported {count} times"
                    );
                    return cx.violation(invariant!(R13), name, what);
                }
            }
            _ => {}
        }
        None
    }
}
