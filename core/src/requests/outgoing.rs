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
use crate::registry::service::Text;
use crate::swim::Swim;
use crate::swim::table::member::{State, Status};
use crate::swim::table::meta::has_room_for_marker;

/// What the timeout of an outgoing request covers.
pub(super) enum Deadline {
    Admission(Duration),
    Total(Duration),
}

impl Requests {
    pub(super) fn start(
        &mut self,
        cx: &mut Context,
        swim: &mut Swim,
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
        if *member == *swim.me {
            return Err(not_reached("it is this node"));
        }
        let known = swim.members.get(&member).filter(|known| known.status != Status::None);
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
                self.take_idle(swim, &peer, addr).and_then(|stream| self.open.get_mut(&stream))
        {
            (open.stage, open.may_upgrade) = (Stage::Sent { unread: 0 }, false);
            open.limit(cx.now, timeout);
            open.await_frame(cx);
            let first = FrameBody::Open { size: body.len() as u32, to: &peer, from: &swim.me, reuse };
            open.send(cx, swim, &mut self.rng, first);
            open.send_request(cx, swim, &mut self.rng, body);
            return Ok(open.id);
        }
        if reuse {
            let id = self.insert_outgoing(cx, swim, peer, Stage::Queued { body, addr }, timeout)?;
            self.open.entry(id.stream).and_modify(|open| open.reuse = true);
            cx.timers.set(Key::KeepAlive(id.stream), self.open[&id.stream].until);
            self.dial_next(cx, swim, &member);
            return Ok(id);
        }
        let id = self.insert_outgoing(cx, swim, peer, Stage::Opening { body }, timeout)?;
        swim.dial_request(cx, id.stream, addr, cx.now + within.min(SILENCE_MAX));
        Ok(id)
    }

    /// Starts a request with a total timeout, and replies. One to this node itself has the limits of all others.
    ///
    /// # Errors
    /// There was no reply. [`RequestError::Refused`] means that too many requests are in progress.
    pub(super) fn send(
        &mut self,
        cx: &mut Context,
        swim: &mut Swim,
        token: Token,
        member: &str,
        body: Bytes,
        timeout: Duration,
    ) -> Result<(), RequestError> {
        if *member != *swim.me {
            let id = self.start(cx, swim, member.into(), body, Deadline::Total(timeout))?;
            reply(cx, token, Ok(Reply::Asked { id }));
            return Ok(());
        }
        check_size(&body)?;
        let id = self.insert_outgoing(cx, swim, swim.me.clone(), Stage::Local, timeout)?;
        cx.timers.set(Key::KeepAlive(id.stream), self.open[&id.stream].until);
        reply(cx, token, Ok(Reply::Asked { id }));
        emit(cx, id, RequestEvent::Asked { from: swim.me.clone(), body });
        Ok(())
    }

    fn insert_outgoing(
        &mut self,
        cx: &mut Context,
        swim: &mut Swim,
        peer: Text,
        stage: Stage,
        timeout: Duration,
    ) -> Result<RequestId, RequestError> {
        if let Err(full) = self.make_room(cx, swim, false, &peer) {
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
