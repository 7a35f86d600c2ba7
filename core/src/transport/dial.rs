//! Opening, accepting and closing streams.

use alloc::boxed::Box;
use alloc::string::ToString;
use core::net::SocketAddr;

use crate::context::Context;
use crate::context::notice::Notice;
use crate::context::timers::Key;
use crate::interface::error::Refusal;
use crate::interface::input::StreamId;
use crate::interface::output::StreamAction;
use crate::interface::time::Time;
use crate::members::member::Identity;
use crate::transport::Transport;
use crate::transport::streams::{Purpose, Stream};
use crate::wire::frame::{FrameDecoder, Side};

impl Transport {
    /// Opens a stream, or returns why it cannot.
    pub(crate) fn dial(
        &mut self,
        cx: &mut Context,
        to: SocketAddr,
        purpose: Purpose,
    ) -> Result<StreamId, &'static str> {
        self.dial_until(cx, to, purpose, cx.now + cx.config.stream.timeout)
    }

    pub(crate) fn dial_until(
        &mut self,
        cx: &mut Context,
        to: SocketAddr,
        purpose: Purpose,
        until: Time,
    ) -> Result<StreamId, &'static str> {
        if self.streams.gossiping() >= cx.config.stream.open_max {
            return Err("too many open streams");
        }
        let id = StreamId::dialled(self.streams.next);
        self.streams.next += 1;
        self.open_stream(cx, id, to, purpose, until);
        Ok(id)
    }

    /// Whether an optional stream would leave plenty of room for those that are needed.
    pub(crate) fn has_spare_streams(&self, cx: &Context) -> bool {
        self.streams.gossiping() < cx.config.stream.open_max / 4
    }

    fn open_stream(&mut self, cx: &mut Context, id: StreamId, to: SocketAddr, purpose: Purpose, until: Time) {
        self.streams.open.insert(
            id,
            Stream {
                peer: to,
                purpose,
                is_connected: false,
                decoder: Box::new(FrameDecoder::new(Side::Dialled)),
            },
        );
        cx.timers.set(Key::Stream(id), until);
        cx.metrics.streams_dialled += 1;
        cx.stream(id, StreamAction::Connect { to });
    }

    /// Opens the stream of a request. The caller bounds their number.
    pub(crate) fn dial_request(&mut self, cx: &mut Context, id: StreamId, to: SocketAddr, until: Time) {
        self.streams.requests += 1;
        self.open_stream(cx, id, to, Purpose::Request, until);
    }

    /// Opens the stream of a probe whose ack is late.
    pub(crate) fn dial_ping(
        &mut self,
        cx: &mut Context,
        target: &Identity,
        seq: u32,
        until: Time,
    ) -> Option<StreamId> {
        let purpose = Purpose::Ping { seq, node: target.name.to_string() };
        self.dial_until(cx, target.addr, purpose, until).ok()
    }

    /// Accepts a peer's stream, or closes it if the table is full.
    pub(crate) fn accept(&mut self, cx: &mut Context, id: StreamId, from: SocketAddr) {
        cx.metrics.streams_accepted += 1;
        let full = self.streams.gossiping() >= cx.config.stream.open_max
            || self.streams.accepted >= cx.config.push_pull.concurrent_max
            || !id.is_request() && rare!(cx, StreamsRefused);
        if full {
            cx.refuse(from, Refusal::Full("the table of streams"));
            cx.stream(id, StreamAction::Close);
            return;
        }
        self.streams.accepted += 1;
        let decoder = Box::new(FrameDecoder::new(Side::Accepted));
        self.streams
            .open
            .insert(id, Stream { peer: from, purpose: Purpose::Accepted, is_connected: false, decoder });
        cx.timers.set(Key::Stream(id), cx.now + cx.config.stream.timeout);
    }

    /// Takes a stream out of the table and has it closed.
    pub(crate) fn close_stream(&mut self, cx: &mut Context, id: StreamId) -> Option<Stream> {
        let stream = self.streams.remove(id)?;
        cx.timers.cancel(&Key::Stream(id));
        // An idle node opens a stream now and then, and should not keep memory for it.
        cx.timers.release_if_empty();
        cx.stream(id, StreamAction::Close);
        Some(stream)
    }

    /// Closes a failed stream, and notifies the layer above SWIM that uses it. SWIM handles its own streams from the result.
    pub(crate) fn fail_stream(&mut self, cx: &mut Context, id: StreamId, reason: &str) -> Option<Stream> {
        let stream = self.close_stream(cx, id)?;
        match stream.purpose {
            Purpose::Registry => {
                cx.notices.push(Notice::SessionFailed { id, peer: stream.peer, reason: reason.into() });
            }
            Purpose::Request => cx.notices.push(Notice::RequestFailed { id, reason: reason.into() }),
            Purpose::Transfer => cx.notices.push(Notice::TransferFailed(id)),
            _ => {}
        }
        Some(stream)
    }

    /// Refuses the input on a stream that SWIM does not use, and fails the stream.
    pub(crate) fn refuse_stream(&mut self, cx: &mut Context, id: StreamId, refusal: Refusal) {
        let Some(stream) = self.streams.open.get(&id) else { return };
        let reason = refusal.to_string();
        cx.refuse(stream.peer, refusal);
        self.fail_stream(cx, id, &reason);
    }

    /// Closes a stream whose outcome no longer matters.
    pub(crate) fn drop_stream(&mut self, cx: &mut Context, id: StreamId) {
        self.close_stream(cx, id);
    }
}
