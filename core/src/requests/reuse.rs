//! Keeps the stream of an answered request for the next one, which then takes a single round trip.
//!
//! A request on a kept stream is sent before the server has admitted it. If it fails, it may have been executed. So only
//! [`Send`](super::RequestCommand::Send) and the WAN pool reuse streams. The store needs to know for certain that a dead
//! host has not received a write.

use core::net::SocketAddr;
use core::time::Duration;

use super::REQUEST_TIME_MAX;
use super::open::Stage;
use super::state::Requests;
use crate::context::Context;
use crate::context::timers::Key;
use crate::interface::input::StreamId;
use crate::registry::service::Text;
use crate::transport::Transport;

/// How long a client keeps an idle stream. The server keeps it twice as long, so that no request meets a closed stream.
const LINGER: Duration = Duration::from_secs(3);
/// The same in the WAN pool, which forwards writes and only needs reuse for the renewal of a watch.
const WAN_LINGER: Duration = Duration::from_millis(250);

impl Requests {
    /// Takes an idle stream to a member at its current address.
    pub(super) fn take_idle(
        &mut self,
        transport: &Transport,
        peer: &Text,
        addr: SocketAddr,
    ) -> Option<StreamId> {
        let idle = self.idle.range((peer.clone(), StreamId::for_request(0))..);
        let is_current = |id| transport.streams.open.get(id).is_some_and(|stream| stream.peer == addr);
        let key = idle.take_while(|(member, _)| member == peer).find(|(_, id)| is_current(id))?.clone();
        self.idle.take(&key).map(|(_, stream)| stream)
    }

    /// Whether a server should agree to keep another stream. It cannot close idle streams to make room, because a
    /// request may be in flight, so they get half of its limit at most.
    pub(super) fn can_keep_stream(&self, cx: &Context) -> bool {
        self.open.len() < usize::from(cx.config.requests.open_max) / 2
    }

    /// The last part of an answer was sent or received.
    pub(super) fn on_answered(&mut self, cx: &mut Context, transport: &mut Transport, id: StreamId) {
        let is_wan = cx.config.requests.reuses_streams;
        let Some(open) = self.open.get_mut(&id).filter(|open| is_wan || open.reuse) else {
            return self.end(cx, transport, id);
        };
        (open.id.turn, open.stage) = (open.id.turn.wrapping_add(1), Stage::Idle);
        self.bytes -= core::mem::take(&mut open.size);
        cx.timers.cancel(&Key::KeepAlive(id));
        if id.is_accepted() {
            open.limit(cx.now, REQUEST_TIME_MAX);
        } else {
            open.limit(cx.now, if is_wan { WAN_LINGER } else { LINGER });
            self.idle.insert((open.peer.clone(), id));
            self.waiting.may_have_room = true;
        }
        open.await_frame(cx);
    }

    /// Checks the limits for one more stream in this direction. A client closes an idle stream if that makes room.
    pub(super) fn make_room(
        &mut self,
        cx: &mut Context,
        transport: &mut Transport,
        accepted: bool,
        peer: &str,
    ) -> Result<(), &'static str> {
        let limits = &cx.config.requests;
        for (max, only, error) in [
            (limits.per_member_max, Some(peer), "too many requests are in progress between the two members"),
            (limits.open_max, None, "too many requests are in progress"),
        ] {
            let mut counted = self.open.values().filter(|open| {
                open.id.stream.is_accepted() == accepted && only.is_none_or(|peer| *open.peer == *peer)
            });
            if counted.clone().count() >= usize::from(max) {
                if accepted {
                    return Err(error);
                }
                let idle =
                    counted.find(|open| open.reuse && matches!(open.stage, Stage::Idle)).ok_or(error)?;
                self.end(cx, transport, idle.id.stream);
            }
        }
        Ok(())
    }
}
