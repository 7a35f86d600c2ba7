//! The requests under way at a node, on both sides.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use core::time::Duration;

use bytes::{Bytes, BytesMut};

use super::frames::{Frame, FrameBody, PART};
use super::{
    REQUEST_MAX, REQUEST_TIME_MAX, RequestCommand, RequestError, RequestEvent, RequestId, SILENCE_MAX,
};
use crate::command::{CommandError, Reply, Token};
use crate::config::Config;
use crate::context::{Context, reply};
use crate::error::Refusal;
use crate::holdings::ResourceUsage;
use crate::input::StreamId;
use crate::output::{Output, StreamAction};
use crate::registry::service::Text;
use crate::swim::Swim;
use crate::swim::joining::streams::Purpose;
use crate::swim::packets::fresh_nonce;
use crate::swim::table::member::Status;
use crate::time::Time;
use crate::timers::Key;
use crate::wire::frame;
use crate::wire::message::malformed;

/// Parts of an answer that may be on their way before one of them was read.
const WINDOW: usize = 4;
/// Bytes that the requests of all others may have together, from their first byte to their answer.
const BYTES_MAX: usize = 64 << 20;
/// How often who was asked says that it is still there.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);

const UNEXPECTED: Refusal = Refusal::Other("a message about a request that does not belong here");

/// All requests under way.
#[derive(Clone, Debug, Default)]
pub(crate) struct Requests {
    open: BTreeMap<StreamId, Open>,
    /// Bytes of those that others have sent.
    bytes: usize,
}

/// A request under way.
#[derive(Clone, Debug)]
struct Open {
    /// The other member.
    peer: Text,
    stage: Stage,
    /// What the other side's messages have to show.
    receive_nonce: u64,
    /// What this side's messages have to show.
    send_nonce: u64,
    sent: u32,
    received: u32,
    until: Time,
    /// Its bytes, if it is another member's.
    size: usize,
}

#[derive(Clone, Debug)]
enum Stage {
    /// An own request, which the other member has not let in yet.
    Asking { body: Bytes },
    /// An own request that was sent. So many parts of its answer were not read yet.
    Asked { unread: usize },
    /// Another member's request arrives.
    Arriving { body: BytesMut },
    /// The application has it.
    Handed,
    /// The application has answered it, and so many parts may be sent now.
    Answering { rest: Bytes, credit: usize },
}

impl Requests {
    /// How many there are, and their bytes.
    pub(crate) fn holdings(&self, config: &Config) -> [ResourceUsage; 2] {
        // Own ones, and those of others.
        let most = 2 * usize::from(config.requests.open_max);
        [
            ResourceUsage::new("requests", self.open.len(), most),
            ResourceUsage::new("bytes of requests", self.bytes, BYTES_MAX),
        ]
    }

    /// A command of the application.
    pub(crate) fn on_command(
        &mut self,
        cx: &mut Context,
        swim: &mut Swim,
        token: Token,
        command: RequestCommand,
    ) {
        let done = match command {
            RequestCommand::Ask { member, body, within } => {
                self.ask(cx, swim, member, body, within).map(|id| Reply::Asked { id })
            }
            RequestCommand::Read(RequestId(id)) => {
                self.on_read(cx, swim, id);
                Ok(Reply::Done)
            }
            RequestCommand::Answer { id: RequestId(id), body } => {
                if let Some(open) = self.handed(id) {
                    open.stage = Stage::Answering { rest: body, credit: WINDOW };
                    self.send_answer(cx, swim, id);
                }
                Ok(Reply::Done)
            }
            RequestCommand::Refuse { id: RequestId(id), reason } => {
                if let Some(open) = self.handed(id) {
                    say(cx, swim, id, open, FrameBody::Refused(&reason));
                    self.end(cx, swim, id);
                }
                Ok(Reply::Done)
            }
            RequestCommand::Drop(RequestId(id)) => {
                self.end(cx, swim, id);
                Ok(Reply::Done)
            }
        };
        reply(cx, token, done.map_err(CommandError::Request));
    }

    fn handed(&mut self, id: StreamId) -> Option<&mut Open> {
        self.open.get_mut(&id).filter(|open| matches!(open.stage, Stage::Handed))
    }

    fn ask(
        &mut self,
        cx: &mut Context,
        swim: &mut Swim,
        member: String,
        body: Bytes,
        within: Duration,
    ) -> Result<RequestId, RequestError> {
        if body.len() > REQUEST_MAX {
            return Err(RequestError::TooLarge { size: body.len(), max: REQUEST_MAX });
        }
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
            return Err(not_reached("it does not say that it takes requests, as older agents do not"));
        }
        // One that has failed may be back before anybody has heard of it.
        let (peer, addr) = (known.identity.name.clone(), known.addr());
        if let Some(full) = self.full(&cx.config, false, &peer) {
            return Err(RequestError::Refused { member, reason: full.into() });
        }
        let id = swim.dial_request(cx, addr, cx.now + within.min(SILENCE_MAX));
        let drawn = cx.rng.u64();
        let open = Open {
            peer,
            stage: Stage::Asking { body },
            receive_nonce: drawn,
            send_nonce: drawn,
            sent: 0,
            received: 0,
            until: cx.now + REQUEST_TIME_MAX,
            size: 0,
        };
        self.open.insert(id, open);
        Ok(RequestId(id))
    }

    /// Why there may be no more requests between this node and another one in this direction, if so.
    fn full(&self, config: &Config, accepted: bool, peer: &str) -> Option<&'static str> {
        let open = || self.open.iter().filter(|(id, _)| id.is_accepted() == accepted);
        if open().count() >= usize::from(config.requests.open_max) {
            return Some("too many requests are under way");
        }
        let of_peer = open().filter(|(_, open)| *open.peer == *peer).count();
        (of_peer >= usize::from(config.requests.per_member_max))
            .then_some("too many requests are under way between the two members")
    }

    /// The stream of an own request is connected.
    pub(crate) fn on_connected(&mut self, cx: &mut Context, swim: &Swim, id: StreamId) {
        let Some(open) = self.open.get_mut(&id) else { return };
        let Stage::Asking { body } = &open.stage else { return };
        let (size, to) = (body.len() as u32, open.peer.clone());
        say(cx, swim, id, open, FrameBody::Ask { size, to: &to, from: &swim.me });
    }

    /// Another member has opened a stream for a request. It is let in, or told why not.
    pub(crate) fn on_ask(&mut self, cx: &mut Context, swim: &mut Swim, id: StreamId, message: &[u8]) {
        let frame = match Frame::decode(message) {
            Ok(frame) => frame,
            Err(error) => return swim.refuse_stream(cx, id, malformed("request", error)),
        };
        let FrameBody::Ask { size, to, from } = frame.says else {
            return swim.refuse_stream(cx, id, UNEXPECTED);
        };
        let size = size as usize;
        let refusal = if *to != *swim.me {
            Some(swim.not_this_node(to))
        } else if size > REQUEST_MAX {
            Some(Refusal::TooLarge { what: "request", size: size as u64, limit: REQUEST_MAX as u64 })
        } else if self.bytes + size > BYTES_MAX {
            Some(Refusal::Full("the memory for requests"))
        } else {
            self.full(&cx.config, true, from).map(Refusal::Other)
        };
        let mut open = Open {
            peer: from.into(),
            stage: Stage::Arriving { body: BytesMut::new() },
            receive_nonce: cx.rng.u64(),
            send_nonce: frame.tag,
            sent: 0,
            received: 1,
            until: cx.now + REQUEST_TIME_MAX,
            size,
        };
        if let Some(refusal) = refusal {
            say(cx, swim, id, &mut open, FrameBody::Refused(&refusal.to_string()));
            if let Some(stream) = swim.streams.get_mut(id) {
                cx.refuse(stream.peer, refusal);
            }
            return swim.drop_stream(cx, id);
        }
        swim.streams.set_purpose(id, Purpose::Request);
        cx.timers.set(Key::Stream(id), cx.now + SILENCE_MAX);
        cx.timers.set(Key::KeepAlive(id), cx.now + KEEPALIVE_INTERVAL);
        let tag = open.receive_nonce;
        say(cx, swim, id, &mut open, FrameBody::GoOn { tag });
        self.bytes += size;
        self.open.insert(id, open);
    }

    /// A further message has arrived on the stream of a request.
    pub(crate) fn on_frame(&mut self, cx: &mut Context, swim: &mut Swim, id: StreamId, message: &[u8]) {
        let Some(open) = self.open.get_mut(&id) else { return };
        let frame = match Frame::decode(message) {
            Ok(frame) if frame.tag == open.receive_nonce && frame.count == open.received => frame,
            Ok(_) => {
                let refusal = Refusal::Other("a message about a request that belongs to another one");
                return swim.refuse_stream(cx, id, refusal);
            }
            Err(error) => return swim.refuse_stream(cx, id, malformed("request", error)),
        };
        open.received = open.received.wrapping_add(1);
        cx.timers.set(Key::Stream(id), (cx.now + SILENCE_MAX).min(open.until));
        match (frame.says, &mut open.stage) {
            (FrameBody::Alive, _) if id.is_accepted() => {}
            (FrameBody::Alive, _) => say(cx, swim, id, open, FrameBody::Alive),
            (FrameBody::GoOn { tag }, Stage::Asking { body }) => {
                let body = core::mem::take(body);
                (open.send_nonce, open.stage) = (tag, Stage::Asked { unread: 0 });
                send_request(cx, swim, id, open, body);
            }
            (FrameBody::Refused(why), Stage::Asking { .. } | Stage::Asked { unread: 0 }) => {
                let error = RequestError::Refused { member: open.peer.to_string(), reason: why.into() };
                self.end(cx, swim, id);
                tell(cx, id, RequestEvent::Failed(error));
            }
            (FrameBody::Part { bytes, last }, Stage::Asked { unread }) if *unread < WINDOW => {
                *unread += 1;
                if !bytes.is_empty() {
                    tell(cx, id, RequestEvent::Part(Bytes::copy_from_slice(bytes)));
                }
                if last {
                    self.end(cx, swim, id);
                    tell(cx, id, RequestEvent::Answered);
                }
            }
            (FrameBody::Part { bytes, last }, Stage::Arriving { body }) => {
                let size = body.len() + bytes.len();
                if size > open.size || last && size < open.size {
                    return swim.refuse_stream(cx, id, UNEXPECTED);
                }
                body.extend_from_slice(bytes);
                if last {
                    let (from, body) = (open.peer.clone(), core::mem::take(body).freeze());
                    open.stage = Stage::Handed;
                    tell(cx, id, RequestEvent::Asked { from, body });
                }
            }
            (FrameBody::Read, Stage::Answering { credit, .. }) => {
                *credit = (*credit + 1).min(WINDOW);
                self.send_answer(cx, swim, id);
            }
            _ => swim.refuse_stream(cx, id, UNEXPECTED),
        }
    }

    /// The application has read a part of an answer.
    fn on_read(&mut self, cx: &mut Context, swim: &Swim, id: StreamId) {
        let Some(open) = self.open.get_mut(&id) else { return };
        if let Stage::Asked { unread: unread @ 1.. } = &mut open.stage {
            *unread -= 1;
            say(cx, swim, id, open, FrameBody::Read);
        }
    }

    /// Sends as much of an answer as may be on its way.
    fn send_answer(&mut self, cx: &mut Context, swim: &mut Swim, id: StreamId) {
        let Some(open) = self.open.get_mut(&id) else { return };
        while let Stage::Answering { rest, credit: credit @ 1.. } = &mut open.stage {
            *credit -= 1;
            let part = rest.split_to(rest.len().min(PART));
            let last = rest.is_empty();
            say(cx, swim, id, open, FrameBody::Part { bytes: &part, last });
            if last {
                return self.end(cx, swim, id);
            }
        }
    }

    /// Who was asked says that it is still there.
    pub(crate) fn on_keepalive(&mut self, cx: &mut Context, swim: &Swim, id: StreamId) {
        if let Some(open) = self.open.get_mut(&id) {
            say(cx, swim, id, open, FrameBody::Alive);
            cx.timers.set(Key::KeepAlive(id), cx.now + KEEPALIVE_INTERVAL);
        }
    }

    /// The stream of a request is gone.
    pub(crate) fn on_failed(&mut self, cx: &mut Context, id: StreamId, reason: &str) {
        let Some(open) = self.forget(cx, id) else { return };
        let reason = if cx.now < open.until {
            reason.to_string()
        } else {
            format!("it took longer than {} minutes", REQUEST_TIME_MAX.as_secs() / 60)
        };
        let member = open.peer.to_string();
        let news = match open.stage {
            Stage::Asking { .. } => RequestEvent::Failed(RequestError::NotReached { member, reason }),
            Stage::Asked { .. } => RequestEvent::Failed(RequestError::AnswerLost { member, reason }),
            Stage::Handed => RequestEvent::Withdrawn,
            // The application knows nothing of it yet, or has done its part.
            Stage::Arriving { .. } | Stage::Answering { .. } => return,
        };
        tell(cx, id, news);
    }

    fn end(&mut self, cx: &mut Context, swim: &mut Swim, id: StreamId) {
        if self.forget(cx, id).is_some() {
            swim.drop_stream(cx, id);
        }
    }

    fn forget(&mut self, cx: &mut Context, id: StreamId) -> Option<Open> {
        let open = self.open.remove(&id)?;
        cx.timers.cancel(&Key::KeepAlive(id));
        self.bytes -= open.size;
        Some(open)
    }
}

/// Sends an own request, which has a bounded size, as a whole.
fn send_request(cx: &mut Context, swim: &Swim, id: StreamId, open: &mut Open, mut body: Bytes) {
    loop {
        let part = body.split_to(body.len().min(PART));
        let last = body.is_empty();
        say(cx, swim, id, open, FrameBody::Part { bytes: &part, last });
        if last {
            return;
        }
    }
}

fn say(cx: &mut Context, swim: &Swim, id: StreamId, open: &mut Open, says: FrameBody<'_>) {
    let message = Frame { tag: open.send_nonce, count: open.sent, says }.encode();
    // The first message of who dials carries the cluster's label.
    let first = open.sent == 0 && !id.is_accepted();
    open.sent = open.sent.wrapping_add(1);
    let mut out = BytesMut::new();
    let (config, keyring) = (cx.config.clone(), swim.packets.keyring());
    frame::close_request(&message, first, &config, keyring, || fresh_nonce(&mut cx.rng), &mut out);
    cx.stream(id, StreamAction::Send(out.freeze()));
}

fn tell(cx: &mut Context, id: StreamId, news: RequestEvent) {
    cx.outputs.push_back(Output::Request { id: RequestId(id), news });
}
