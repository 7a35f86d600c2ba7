//! M6 for accusations over streams: in a push/pull, a member reads that its peer sees it as suspect, dead or left.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use tidings_core::wire::frame::{Side, StreamMessage};
use tidings_core::{State, StreamEvent, StreamId};

use super::context::CheckContext;
use super::support::claim::{Claim, Update};
use super::support::names::Names;
use crate::decode::StreamDecoder;
use crate::machine::host::Host;
use crate::net::HostId;
use crate::rider::Rider;
use crate::world::World;

/// The streams whose peer considers this host suspect, dead or left. The full states sent on other streams are not
/// decoded, because they are large and any errors in merging them show up in later packets.
#[derive(Clone, Debug, Default)]
pub(super) struct Exchanges {
    streams: BTreeMap<(HostId, StreamId), StreamDecoder>,
}

impl Exchanges {
    /// Records a stream that a host dials or accepts.
    pub(super) fn opened<R: Rider>(
        &mut self,
        world: &World<R>,
        cx: CheckContext<'_>,
        id: StreamId,
        side: Side,
        peer: SocketAddr,
    ) {
        // An inbound stream comes from an ephemeral port, so the peer is looked up by IP address.
        let own = world.host(cx.host).addr();
        let there = world.net().addresses.get(&SocketAddr::new(peer.ip(), own.port()));
        let held = there.and_then(|host| world.host(*host).member(cx.name));
        if held.is_some_and(|held| held.state() != State::Alive && held.addr() == own) {
            self.streams.insert((cx.host, id), StreamDecoder::new(side));
        }
    }

    /// Returns the accusation against the host, if any, in the peer state that it is about to read.
    pub(super) fn on_event<R>(
        &mut self,
        cx: CheckContext<'_>,
        host: &Host<R>,
        names: &mut Names,
        id: StreamId,
        event: &StreamEvent<'_>,
    ) -> Option<Arc<[Claim]>> {
        let stream = (cx.host, id);
        let StreamEvent::Data(bytes) = event else {
            if matches!(event, StreamEvent::Closed | StreamEvent::Failed(_)) {
                self.streams.remove(&stream);
            }
            return None;
        };
        let decoder = self.streams.get_mut(&stream)?;
        let frame = decoder.feed(host.config(), bytes)?;
        self.streams.remove(&stream);
        let frame = frame.ok().filter(|_| !cx.has_timers_due(host))?;
        let Ok(StreamMessage::PushPull(state)) = frame.message() else { return None };
        let own = state.nodes.flatten().find(|node| node.name == cx.name)?;
        let update = match own.state {
            State::Alive => return None,
            State::Left => Update::Left,
            State::Suspect | State::Dead | State::Forgotten => Update::Suspect,
        };
        Some([Claim { member: names.id(own.name), incarnation: own.incarnation, update }].into())
    }
}
