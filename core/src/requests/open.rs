//! One request under way: its stage, its deadline, and the frames that it sends.

use alloc::string::ToString;
use core::net::SocketAddr;
use core::time::Duration;

use bytes::{Bytes, BytesMut};

use super::channel::Windows;
use super::frames::{Frame, FrameBody, PART};
use super::{REQUEST_TIME_MAX, RequestId, SILENCE_MAX};
use crate::context::Context;
use crate::context::timers::Key;
use crate::interface::error::Refusal;
use crate::interface::input::StreamId;
use crate::interface::output::StreamAction;
use crate::interface::time::Time;
use crate::registry::service::Text;
use crate::rng::Rng;
use crate::transport::Transport;
use crate::transport::packets::new_nonce;
use crate::wire::frame;

#[derive(Clone, Debug)]
pub(super) struct OpenRequest {
    pub(super) id: RequestId,
    /// The other member.
    pub(super) peer: Text,
    pub(super) stage: Stage,
    /// The nonce that received messages must carry.
    pub(super) receive_nonce: u64,
    /// The nonce that sent messages carry.
    pub(super) send_nonce: u64,
    sent: u32,
    pub(super) received: u32,
    pub(super) timeout: Duration,
    pub(super) until: Time,
    /// Its bytes, if it is another member's.
    pub(super) size: usize,
    /// The application has sent it to open a channel.
    pub(super) may_upgrade: bool,
    /// Both sides have agreed to keep the stream. While it is opening: this node asks for that.
    pub(super) reuse: bool,
}

#[derive(Clone, Debug)]
pub(super) enum Stage {
    /// An outgoing request that waits for its turn to dial. It has no stream yet.
    Queued { body: Bytes, addr: SocketAddr },
    /// An outgoing request that the server has not admitted yet.
    Opening { body: Bytes },
    /// An outgoing request that was sent, with the number of unread parts of its answer.
    Sent { unread: usize },
    /// Another member's request arrives.
    Arriving { body: BytesMut },
    /// The application has it.
    Delivered,
    /// The application has answered it, and so many parts may be sent now.
    Answering { rest: Bytes, credit: usize },
    /// A request to this node itself, which the application has. It has no stream.
    Local,
    /// The answer is complete, and the stream is kept for the next request.
    Idle,
    /// Both applications send and receive parts.
    Channel(Windows),
}

impl OpenRequest {
    /// `nonce` is this node's. It is also sent, until that of the peer is known.
    pub(super) const fn new(stream: StreamId, peer: Text, stage: Stage, nonce: u64) -> Self {
        OpenRequest {
            id: RequestId { stream, turn: 0 },
            peer,
            stage,
            receive_nonce: nonce,
            send_nonce: nonce,
            sent: 0,
            received: 0,
            timeout: REQUEST_TIME_MAX,
            until: Time::MAX,
            size: 0,
            may_upgrade: false,
            reuse: false,
        }
    }

    /// Sets the time that it may take from now.
    pub(super) fn limit(&mut self, now: Time, timeout: Duration) {
        self.timeout = timeout.min(REQUEST_TIME_MAX);
        self.until = now + self.timeout;
    }

    /// Sets the time by which the peer's next frame must arrive.
    pub(super) fn await_frame(&self, cx: &mut Context) {
        cx.timers.set(Key::Stream(self.id.stream), (cx.now + SILENCE_MAX).min(self.until));
    }

    /// Sends an outgoing request without flow control: its size is bounded.
    pub(super) fn send_request(
        &mut self,
        cx: &mut Context,
        transport: &Transport,
        rng: &mut Rng,
        mut body: Bytes,
    ) {
        loop {
            let part = body.split_to(body.len().min(PART));
            let last = body.is_empty();
            self.send(cx, transport, rng, FrameBody::Part { bytes: &part, last });
            if last {
                return;
            }
        }
    }

    /// Sends the client the reason why its request is not admitted, and counts the refusal.
    pub(super) fn refuse(
        &mut self,
        cx: &mut Context,
        transport: &mut Transport,
        rng: &mut Rng,
        refusal: Refusal,
    ) {
        self.send(cx, transport, rng, FrameBody::Refused(&refusal.to_string()));
        if let Some(stream) = transport.streams.get_mut(self.id.stream) {
            cx.refuse(stream.peer, refusal);
        }
    }

    pub(super) fn send(
        &mut self,
        cx: &mut Context,
        transport: &Transport,
        rng: &mut Rng,
        content: FrameBody<'_>,
    ) {
        let message = Frame { tag: self.send_nonce, count: self.sent, content }.encode();
        // The client's first message carries the cluster's label.
        let first = self.sent == 0 && !self.id.stream.is_accepted();
        self.sent = self.sent.wrapping_add(1);
        let mut out = BytesMut::new();
        let (config, keyring) = (cx.config.clone(), transport.packets.keyring());
        frame::close_request(&message, first, &config, keyring, || new_nonce(rng), &mut out);
        cx.stream(self.id.stream, StreamAction::Send(out.freeze()));
    }
}
