//! S8: a new node delivers no event from before its first push/pull.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use tidings_core::{Command, Event, Input, Node, Output, StreamAction, StreamEvent, StreamId, Time};

use crate::check::context::CheckContext;
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::{Observation, Violation, exercised};
use crate::world::World;

#[derive(Clone, Debug, Default)]
pub(super) struct OldEvents {
    /// Processes that started without state or replay and have not merged a peer's state yet.
    new: BTreeMap<HostId, NewNode>,
    /// For each new process that has merged a peer's state, that peer's event clock. Earlier events count as old.
    floors: BTreeMap<HostId, u64>,
}

#[derive(Clone, Debug, Default)]
struct NewNode {
    started: Time,
    streams: BTreeMap<StreamId, Peer>,
    /// The peer whose stream delivered the last input.
    last: Option<Peer>,
}

/// The peer on a stream, as of when the stream opened. The state it sends has at least this event clock.
#[derive(Clone, Copy, Debug)]
struct Peer {
    host: HostId,
    life: u32,
    event_clock: u64,
    /// The process may have seen the stream only after the peer had sent its state.
    is_late: bool,
}

impl OldEvents {
    pub(super) fn see<R: Rider>(
        &mut self,
        world: &World<R>,
        cx: CheckContext<'_>,
        observed: &Observation<'_>,
    ) -> Option<Violation> {
        let machine = world.host(cx.host);
        match observed {
            Observation::Started => {
                self.floors.remove(&cx.host);
                self.new.remove(&cx.host);
                if !machine.restored
                    && !machine.config().events.replay
                    && machine.node()?.members().len() == 1
                {
                    self.new.insert(cx.host, NewNode { started: world.now(), ..NewNode::default() });
                }
            }
            Observation::Input(_) | Observation::Output(_) if !self.new.is_empty() => {
                self.follow_new_node(world, cx.host, observed);
            }
            _ => {}
        }
        if !self.floors.is_empty() {
            exercised!(cx, S8);
        }
        let Observation::Output(Output::Event(Event::User(event))) = observed else { return None };
        let floor = self.floors.get(&cx.host).filter(|floor| event.ltime.0 < **floor)?;
        let what = format!(
            "the node delivered event {} (Lamport time {}), which was sent before the node joined at Lamport time \
             {floor}",
            event.name, event.ltime.0
        );
        cx.violation(invariant!(S8), "", what)
    }

    fn follow_new_node<R: Rider>(&mut self, world: &World<R>, host: HostId, observed: &Observation<'_>) {
        let machine = world.host(host);
        let (Some(new), Some(metrics)) = (self.new.get_mut(&host), machine.node().map(Node::metrics)) else {
            return;
        };
        if metrics.push_pulls > 0 {
            let is_reliable = |peer: &Peer| {
                world.host(peer.host).life() == peer.life
                    && !world.exercised.excuses(invariant!(S8), peer.is_late)
            };
            self.floors.extend(new.last.filter(is_reliable).map(|peer| (host, peer.event_clock)));
            self.new.remove(&host);
            return;
        }
        // An event that arrived by gossip may still be waiting for delivery.
        if metrics.events > 0 || wants_replay(observed) {
            self.new.remove(&host);
            return;
        }
        match observed {
            Observation::Input(Input::Stream { id, event: StreamEvent::Accepted { from } }) => {
                // A connection comes from an ephemeral port.
                let addr = SocketAddr::new(from.ip(), machine.addr().port());
                let is_late = machine.stalls.longest(new.started, world.now()) > world.net().latency.delay(0);
                new.streams.extend(peer_at(world, addr).map(|peer| (*id, Peer { is_late, ..peer })));
            }
            Observation::Output(Output::Stream { id, action: StreamAction::Connect { to } }) => {
                new.streams.extend(peer_at(world, *to).map(|peer| (*id, peer)));
            }
            Observation::Output(Output::Stream { id, action: StreamAction::Close }) => {
                _ = new.streams.remove(id)
            }
            Observation::Input(Input::Stream { id, .. }) => new.last = new.streams.get(id).copied(),
            _ => {}
        }
    }
}

fn wants_replay(observed: &Observation<'_>) -> bool {
    match observed {
        Observation::Input(Input::Command { command: Command::Join { replay, .. }, .. }) => *replay,
        Observation::Input(Input::Command { command: Command::Seek(seeds), .. }) => seeds.replay,
        _ => false,
    }
}

fn peer_at<R: Rider>(world: &World<R>, addr: SocketAddr) -> Option<Peer> {
    let host = *world.net().addresses.get(&addr)?;
    let machine = world.host(host);
    Some(Peer { host, life: machine.life(), event_clock: machine.node()?.clocks()[1], is_late: false })
}
