//! The requests under way at a node, on both sides.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::ToString;
use core::time::Duration;

use bytes::{Bytes, BytesMut};

use super::frames::{Frame, FrameBody, PART};
use super::open::{OpenRequest, Stage};
use super::outgoing::{Deadline, Unsent};
use super::waiting::WaitingRequests;
use super::{REQUEST_MAX, REQUEST_TIME_MAX, RequestCommand, RequestError, RequestEvent, emit};
use crate::config::Config;
use crate::context::timers::Key;
use crate::context::{Context, reply};
use crate::interface::command::{CommandError, Reply, Token};
use crate::interface::error::Refusal;
use crate::interface::holdings::ResourceUsage;
use crate::interface::input::StreamId;
use crate::members::table::Members;
use crate::registry::service::Text;
use crate::rng::{Rng, Substream};
use crate::transport::Transport;
use crate::transport::streams::Purpose;
use crate::wire::message::malformed;

/// Maximum unread parts of an answer in flight.
const WINDOW: usize = 4;
/// Maximum total bytes of incoming requests that are not answered yet.
const BYTES_MAX: usize = 64 << 20;
/// How often the server sends a keep-alive.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);

const UNEXPECTED: Refusal = Refusal::Other("unexpected message on a request stream");

#[derive(Clone, Debug)]
pub(crate) struct Requests {
    pub(super) open: BTreeMap<StreamId, OpenRequest>,
    /// Those of them that this node has dialled and may reuse, by member.
    pub(super) idle: BTreeSet<(Text, StreamId)>,
    /// Total bytes of incoming requests.
    pub(super) bytes: usize,
    pub(super) waiting: WaitingRequests,
    /// Outgoing requests so far.
    pub(super) started: u64,
    /// Separate from the node's, so that the protocol does the same with and without requests.
    pub(super) rng: Rng,
}

impl Requests {
    pub(crate) fn new(cx: &Context) -> Self {
        Requests {
            open: BTreeMap::new(),
            idle: BTreeSet::new(),
            bytes: 0,
            waiting: WaitingRequests::default(),
            started: 0,
            rng: cx.rng.substream(Substream::Requests),
        }
    }

    /// How many there are, and their bytes.
    pub(crate) fn holdings(&self, config: &Config) -> [ResourceUsage; 2] {
        // Outgoing and incoming.
        let most = 2 * usize::from(config.requests.open_max);
        [
            ResourceUsage::new("requests", self.open.len(), most),
            ResourceUsage::new("bytes of requests", self.bytes, BYTES_MAX),
        ]
    }

    pub(crate) fn is_responding(&self) -> bool {
        self.open.values().any(|open| matches!(open.stage, Stage::Answering { .. }))
    }

    pub(crate) fn on_command(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        token: Token,
        command: RequestCommand,
    ) {
        let done = match command {
            RequestCommand::Ask { member, .. }
            | RequestCommand::OpenChannel { member, .. }
            | RequestCommand::Send { member, .. }
                if members.local.has_lost_name() =>
            {
                let reason = format!(
                    "another live member is already named '{}', so this node cannot send requests",
                    members.local.name
                );
                Err(RequestError::NotReached { member, reason })
            }
            RequestCommand::Ask { member, body, within } => self
                .start(cx, members, transport, member, body, Deadline::Admission(within))
                .map(|id| Reply::Asked { id }),
            RequestCommand::OpenChannel { member, body, within } => {
                self.start(cx, members, transport, member, body, Deadline::Admission(within)).map(|id| {
                    self.open.entry(id.stream).and_modify(|open| open.may_upgrade = true);
                    Reply::Asked { id }
                })
            }
            RequestCommand::Send { member, body, timeout } => {
                return self.send_or_wait(cx, members, transport, Unsent { token, member, body }, timeout);
            }
            RequestCommand::Read(id)
            | RequestCommand::Drop(id)
            | RequestCommand::Upgrade(id)
            | RequestCommand::Write { id, .. }
            | RequestCommand::Answer { id, .. }
            | RequestCommand::Refuse { id, .. }
                if self.open.get(&id.stream).is_none_or(|open| open.id != id) =>
            {
                Ok(Reply::Done)
            }
            RequestCommand::Read(id) => {
                self.on_read(cx, transport, id.stream);
                Ok(Reply::Done)
            }
            RequestCommand::Answer { id, body } => {
                if let Some(open) = delivered(&mut self.open, id.stream) {
                    open.stage = Stage::Answering { rest: body, credit: WINDOW };
                    self.send_answer(cx, transport, id.stream);
                } else if self.end_local(cx, id.stream) {
                    emit(cx, id, RequestEvent::Part(body));
                    emit(cx, id, RequestEvent::Answered);
                }
                Ok(Reply::Done)
            }
            RequestCommand::Refuse { id, reason } => {
                if let Some(open) = delivered(&mut self.open, id.stream) {
                    open.send(cx, transport, &mut self.rng, FrameBody::Refused(&reason));
                    self.end(cx, transport, id.stream);
                } else if self.end_local(cx, id.stream) {
                    let member = members.local.name.to_string();
                    emit(cx, id, RequestEvent::Failed(RequestError::Refused { member, reason }));
                }
                Ok(Reply::Done)
            }
            RequestCommand::Upgrade(id) => {
                if let Some(open) = delivered(&mut self.open, id.stream) {
                    open.send(cx, transport, &mut self.rng, FrameBody::Upgrade);
                    open.become_channel(cx);
                }
                Ok(Reply::Done)
            }
            RequestCommand::Write { id, bytes } => {
                let open = self.open.get_mut(&id.stream);
                if let Some(Err(error)) = open.map(|open| open.write(cx, transport, &mut self.rng, &bytes)) {
                    self.end(cx, transport, id.stream);
                    emit(cx, id, RequestEvent::Failed(error));
                }
                Ok(Reply::Done)
            }
            RequestCommand::Drop(id) if self.is_local(id.stream) => {
                self.on_failed(cx, transport, id.stream, "the request was dropped");
                Ok(Reply::Done)
            }
            RequestCommand::Drop(id) => {
                self.end(cx, transport, id.stream);
                Ok(Reply::Done)
            }
        };
        reply(cx, token, done.map_err(CommandError::Request));
    }

    /// Ends a request to this node itself. Returns whether there was one.
    fn end_local(&mut self, cx: &mut Context, id: StreamId) -> bool {
        self.is_local(id) && self.forget(cx, id).is_some()
    }

    fn is_local(&self, id: StreamId) -> bool {
        self.open.get(&id).is_some_and(|open| matches!(open.stage, Stage::Local))
    }

    /// The stream of an own request is connected.
    pub(crate) fn on_connected(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &Transport,
        id: StreamId,
    ) {
        let Some(open) = self.open.get_mut(&id) else { return };
        let Stage::Opening { body } = &open.stage else { return };
        let (size, to) = (body.len() as u32, open.peer.clone());
        open.send(
            cx,
            transport,
            &mut self.rng,
            FrameBody::Open { size, to: &to, from: &members.local.name, reuse: open.reuse },
        );
    }

    /// Admits or refuses a request on a stream that another member opened.
    pub(crate) fn on_open(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        id: StreamId,
        message: &[u8],
    ) {
        let frame = match Frame::decode(message) {
            Ok(frame) => frame,
            Err(error) => return transport.refuse_stream(cx, id, malformed("request", error)),
        };
        let FrameBody::Open { size, to, from, reuse } = frame.content else {
            return transport.refuse_stream(cx, id, UNEXPECTED);
        };
        let size = size as usize;
        let refusal = admission(members, to, size, self.bytes)
            .or_else(|| self.make_room(cx, transport, true, from).err().map(Refusal::Other));
        let mut open =
            OpenRequest::new(id, from.into(), Stage::Arriving { body: BytesMut::new() }, self.rng.u64());
        (open.send_nonce, open.received, open.size) = (frame.tag, 1, size);
        open.limit(cx.now, REQUEST_TIME_MAX);
        if let Some(refusal) = refusal {
            open.refuse(cx, transport, &mut self.rng, refusal);
            return transport.drop_stream(cx, id);
        }
        transport.streams.set_purpose(id, Purpose::Request);
        open.await_frame(cx);
        cx.timers.set(Key::KeepAlive(id), cx.now + KEEPALIVE_INTERVAL);
        open.reuse = reuse && self.can_keep_stream(cx);
        let (tag, reuse) = (open.receive_nonce, open.reuse);
        open.send(cx, transport, &mut self.rng, FrameBody::Continue { tag, reuse });
        self.bytes += size;
        self.open.insert(id, open);
    }

    /// A further message has arrived on the stream of a request.
    pub(crate) fn on_frame(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        id: StreamId,
        message: &[u8],
    ) {
        let Some(open) = self.open.get_mut(&id) else { return };
        let frame = match Frame::decode(message) {
            Ok(frame) if frame.tag == open.receive_nonce && frame.count == open.received => frame,
            Ok(_) => {
                let refusal = Refusal::Other("the message belongs to a different request");
                return transport.refuse_stream(cx, id, refusal);
            }
            Err(error) => return transport.refuse_stream(cx, id, malformed("request", error)),
        };
        open.received = open.received.wrapping_add(1);
        open.await_frame(cx);
        let request = open.id;
        match (frame.content, &mut open.stage) {
            (content, Stage::Channel(_)) => {
                if !open.on_channel_frame(cx, transport, &mut self.rng, content) {
                    transport.refuse_stream(cx, id, UNEXPECTED);
                }
            }
            (FrameBody::Upgrade, Stage::Sent { unread: 0 }) if open.may_upgrade => open.become_channel(cx),
            (FrameBody::Alive, _) if id.is_accepted() => {}
            (FrameBody::Alive, _) => open.send(cx, transport, &mut self.rng, FrameBody::Alive),
            (FrameBody::Continue { tag, reuse }, Stage::Opening { body }) => {
                open.reuse &= reuse;
                let body = core::mem::take(body);
                (open.send_nonce, open.stage) = (tag, Stage::Sent { unread: 0 });
                open.send_request(cx, transport, &mut self.rng, body);
                let peer = open.peer.clone();
                self.dial_next(cx, transport, &peer);
            }
            (FrameBody::Refused(why), Stage::Opening { .. } | Stage::Sent { unread: 0 }) => {
                let error = RequestError::Refused { member: open.peer.to_string(), reason: why.into() };
                self.end(cx, transport, id);
                emit(cx, request, RequestEvent::Failed(error));
            }
            (FrameBody::Part { bytes, last }, Stage::Sent { unread }) if *unread < WINDOW => {
                *unread += 1;
                if !bytes.is_empty() {
                    emit(cx, request, RequestEvent::Part(Bytes::copy_from_slice(bytes)));
                }
                if last {
                    self.on_answered(cx, transport, id);
                    emit(cx, request, RequestEvent::Answered);
                }
            }
            (FrameBody::Part { bytes, last }, Stage::Arriving { body }) => {
                let size = body.len() + bytes.len();
                if size > open.size || last && size < open.size {
                    return transport.refuse_stream(cx, id, UNEXPECTED);
                }
                body.extend_from_slice(bytes);
                if last {
                    let (from, body) = (open.peer.clone(), core::mem::take(body).freeze());
                    open.stage = Stage::Delivered;
                    emit(cx, request, RequestEvent::Asked { from, body });
                }
            }
            (FrameBody::Read, Stage::Answering { credit, .. }) => {
                *credit = (*credit + 1).min(WINDOW);
                self.send_answer(cx, transport, id);
            }
            // The client was still reading when the last part was sent.
            (FrameBody::Read, Stage::Idle) if id.is_accepted() => {}
            (FrameBody::Open { size, to, .. }, Stage::Idle) if id.is_accepted() => {
                if let Some(refusal) = admission(members, to, size as usize, self.bytes) {
                    open.refuse(cx, transport, &mut self.rng, refusal);
                    return self.end(cx, transport, id);
                }
                (open.stage, open.size) = (Stage::Arriving { body: BytesMut::new() }, size as usize);
                open.limit(cx.now, REQUEST_TIME_MAX);
                self.bytes += open.size;
                cx.timers.set(Key::KeepAlive(id), cx.now + KEEPALIVE_INTERVAL);
            }
            _ => transport.refuse_stream(cx, id, UNEXPECTED),
        }
    }

    /// The application has read a part of an answer.
    fn on_read(&mut self, cx: &mut Context, transport: &Transport, id: StreamId) {
        let Some(open) = self.open.get_mut(&id) else { return };
        if let Stage::Sent { unread: unread @ 1.. } = &mut open.stage {
            *unread -= 1;
            open.send(cx, transport, &mut self.rng, FrameBody::Read);
        } else {
            open.on_channel_read(cx, transport, &mut self.rng);
        }
    }

    /// Sends as much of an answer as the window allows.
    fn send_answer(&mut self, cx: &mut Context, transport: &mut Transport, id: StreamId) {
        let Some(open) = self.open.get_mut(&id) else { return };
        while let Stage::Answering { rest, credit: credit @ 1.. } = &mut open.stage {
            *credit -= 1;
            let part = rest.split_to(rest.len().min(PART));
            let last = rest.is_empty();
            open.send(cx, transport, &mut self.rng, FrameBody::Part { bytes: &part, last });
            if last {
                return self.on_answered(cx, transport, id);
            }
        }
    }

    /// Sends a keep-alive. For a request without a stream, the timer is its timeout.
    pub(crate) fn on_keepalive(&mut self, cx: &mut Context, transport: &mut Transport, id: StreamId) {
        if self.open.get(&id).is_some_and(|open| matches!(open.stage, Stage::Local | Stage::Queued { .. })) {
            self.on_failed(cx, transport, id, "it timed out");
        } else if let Some(open) = self.open.get_mut(&id) {
            open.send(cx, transport, &mut self.rng, FrameBody::Alive);
            cx.timers.set(Key::KeepAlive(id), cx.now + KEEPALIVE_INTERVAL);
        }
    }

    /// The stream of a request has failed.
    pub(crate) fn on_failed(
        &mut self,
        cx: &mut Context,
        transport: &mut Transport,
        id: StreamId,
        reason: &str,
    ) {
        let Some(open) = self.forget(cx, id) else { return };
        let reason = match open.timeout {
            _ if cx.now < open.until => reason.to_string(),
            REQUEST_TIME_MAX => format!("it took longer than {} minutes", REQUEST_TIME_MAX.as_secs() / 60),
            timeout => format!("it took longer than {timeout:?}"),
        };
        let member = open.peer.to_string();
        let event = match open.stage {
            Stage::Opening { .. } | Stage::Queued { .. } => {
                self.dial_next(cx, transport, &member);
                RequestEvent::Failed(RequestError::NotReached { member, reason })
            }
            Stage::Sent { .. } | Stage::Local | Stage::Channel(_) => {
                RequestEvent::Failed(RequestError::AnswerLost { member, reason })
            }
            Stage::Delivered => RequestEvent::Withdrawn,
            // The application knows nothing of it yet, or has done its part.
            Stage::Arriving { .. } | Stage::Answering { .. } | Stage::Idle => return,
        };
        emit(cx, open.id, event);
    }

    pub(super) fn end(&mut self, cx: &mut Context, transport: &mut Transport, id: StreamId) {
        let Some(open) = self.forget(cx, id) else { return };
        transport.drop_stream(cx, id);
        if matches!(open.stage, Stage::Opening { .. }) {
            self.dial_next(cx, transport, &open.peer);
        }
    }

    fn forget(&mut self, cx: &mut Context, id: StreamId) -> Option<OpenRequest> {
        let open = self.open.remove(&id)?;
        cx.timers.cancel(&Key::KeepAlive(id));
        self.bytes -= open.size;
        self.waiting.may_have_room |= !id.is_accepted();
        self.idle.remove(&(open.peer.clone(), id));
        Some(open)
    }
}

fn delivered(open: &mut BTreeMap<StreamId, OpenRequest>, id: StreamId) -> Option<&mut OpenRequest> {
    open.get_mut(&id).filter(|open| matches!(open.stage, Stage::Delivered))
}

/// Why another member's request cannot be taken, if so. `held`: the bytes of those that are under way.
fn admission(members: &Members, to: &str, size: usize, held: usize) -> Option<Refusal> {
    if *to != *members.local.name {
        Some(members.not_this_node(to))
    } else if size > REQUEST_MAX {
        Some(Refusal::TooLarge { what: "request", size: size as u64, limit: REQUEST_MAX as u64 })
    } else {
        (held + size > BYTES_MAX).then_some(Refusal::Full("the memory for requests"))
    }
}
