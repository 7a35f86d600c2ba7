//! Starts this node's requests.

use alloc::string::{String, ToString};
use core::time::Duration;

use bytes::Bytes;

use super::frames::FrameBody;
use super::open::{OpenRequest, Stage};
use super::state::Requests;
use super::{REQUEST_MAX, REQUEST_TIME_MAX, RequestError, RequestEvent, RequestId, SILENCE_MAX, emit};
use crate::context::timers::Key;
use crate::context::{Context, reply};
use crate::interface::command::{Reply, Token};
use crate::interface::input::StreamId;
use crate::members::member::{State, Status};
use crate::members::meta::has_room_for_marker;
use crate::members::table::Members;
use crate::registry::service::Text;
use crate::transport::Transport;

/// What the timeout of an outgoing request covers.
pub(super) enum Deadline {
    Admission(Duration),
    Total(Duration),
}

/// A request from [`RequestCommand::Send`](super::RequestCommand::Send) that has not started yet.
#[derive(Clone, Debug)]
pub(super) struct Unsent {
    pub(super) token: Token,
    pub(super) member: String,
    pub(super) body: Bytes,
}

impl Requests {
    pub(super) fn start(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        member: String,
        body: Bytes,
        deadline: Deadline,
    ) -> Result<RequestId, RequestError> {
        let (within, timeout, reuse) = match deadline {
            Deadline::Admission(within) => (within, REQUEST_TIME_MAX, false),
            Deadline::Total(timeout) => (timeout, timeout, true),
        };
        check_size(&body)?;
        let not_reached =
            |reason: &str| RequestError::NotReached { member: member.clone(), reason: reason.into() };
        if *member == *members.local.name {
            return Err(not_reached("it is this node"));
        }
        let known = members.get(&member).filter(|known| known.status != Status::None);
        let Some(known) = known else { return Err(not_reached("no such member is known")) };
        if known.status == Status::Left {
            return Err(not_reached("it has left"));
        }
        if !known.identity.takes_requests() {
            return Err(not_reached(if has_room_for_marker(&known.identity.meta) {
                "it does not support requests: set `requests.enabled` on that member"
            } else {
                "its tags leave no room to announce support for requests: shorten them to at most 509 bytes"
            }));
        }
        // A failed member may be back before gossip reports it.
        let (peer, addr) = (known.identity.name.clone(), known.addr());
        // If a suspect is down, a new stream tells the caller that a retry is safe.
        if (cx.config.requests.reuses_streams || reuse && known.state == State::Alive)
            && let Some(open) =
                self.take_idle(transport, &peer, addr).and_then(|stream| self.open.get_mut(&stream))
        {
            (open.stage, open.may_upgrade) = (Stage::Sent { unread: 0 }, false);
            open.limit(cx.now, timeout);
            open.await_frame(cx);
            let first =
                FrameBody::Open { size: body.len() as u32, to: &peer, from: &members.local.name, reuse };
            open.send(cx, transport, &mut self.rng, first);
            open.send_request(cx, transport, &mut self.rng, body);
            return Ok(open.id);
        }
        if reuse {
            let id = self.insert_outgoing(cx, transport, peer, Stage::Queued { body, addr }, timeout)?;
            self.open.entry(id.stream).and_modify(|open| open.reuse = true);
            cx.timers.set(Key::KeepAlive(id.stream), self.open[&id.stream].until);
            self.dial_next(cx, transport, &member);
            return Ok(id);
        }
        let id = self.insert_outgoing(cx, transport, peer, Stage::Opening { body }, timeout)?;
        transport.dial_request(cx, id.stream, addr, cx.now + within.min(SILENCE_MAX));
        Ok(id)
    }

    /// Starts a request with a total timeout, and replies. One to this node itself has the limits of all others.
    ///
    /// # Errors
    /// There was no reply. [`RequestError::Refused`] means that too many requests are in progress.
    pub(super) fn send(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        request: &Unsent,
        timeout: Duration,
    ) -> Result<(), RequestError> {
        let (token, member, body) = (request.token, &*request.member, request.body.clone());
        if *member != *members.local.name {
            let id = self.start(cx, members, transport, member.into(), body, Deadline::Total(timeout))?;
            reply(cx, token, Ok(Reply::Asked { id }));
            return Ok(());
        }
        check_size(&body)?;
        let id = self.insert_outgoing(cx, transport, members.local.name.clone(), Stage::Local, timeout)?;
        cx.timers.set(Key::KeepAlive(id.stream), self.open[&id.stream].until);
        reply(cx, token, Ok(Reply::Asked { id }));
        emit(cx, id, RequestEvent::Asked { from: members.local.name.clone(), body });
        Ok(())
    }

    fn insert_outgoing(
        &mut self,
        cx: &mut Context,
        transport: &mut Transport,
        peer: Text,
        stage: Stage,
        timeout: Duration,
    ) -> Result<RequestId, RequestError> {
        if let Err(full) = self.make_room(cx, transport, false, &peer) {
            return Err(RequestError::Refused { member: peer.to_string(), reason: full.into() });
        }
        let mut open = OpenRequest::new(StreamId::for_request(self.started), peer, stage, self.rng.u64());
        self.started += 1;
        open.limit(cx.now, timeout);
        let id = open.id;
        self.open.insert(id.stream, open);
        Ok(id)
    }
}

fn check_size(body: &Bytes) -> Result<(), RequestError> {
    let size = body.len();
    if size > REQUEST_MAX { Err(RequestError::TooLarge { size, max: REQUEST_MAX }) } else { Ok(()) }
}
