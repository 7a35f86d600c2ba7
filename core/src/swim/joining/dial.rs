//! Opening, accepting and closing streams.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::ToString;
use core::net::SocketAddr;

use crate::context::Context;
use crate::context::timers::Key;
use crate::interface::error::Refusal;
use crate::interface::event::Event;
use crate::interface::evidence::StreamTrial;
use crate::interface::input::StreamId;
use crate::interface::output::StreamAction;
use crate::interface::time::Time;
use crate::swim::joining::reconnect::FormerMember;
use crate::swim::joining::streams::{Purpose, Stream};
use crate::swim::table::member::{Identity, Member, State};
use crate::swim::{Notice, Swim};
use crate::wire::frame::{FrameDecoder, Side};

impl Swim {
    /// Opens a stream, or returns why it cannot.
    pub(crate) fn dial(
        &mut self,
        cx: &mut Context,
        to: SocketAddr,
        purpose: Purpose,
    ) -> Result<StreamId, &'static str> {
        self.dial_until(cx, to, purpose, cx.now + cx.config.stream.timeout)
    }

    pub(in crate::swim) fn dial_until(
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

    /// Closes a stream whose outcome no longer matters.
    pub(crate) fn drop_stream(&mut self, cx: &mut Context, id: StreamId) {
        self.close_stream(cx, id);
    }

    /// A stream has completed. `itself`: this node was at both ends.
    pub(crate) fn stream_done(&mut self, cx: &mut Context, id: StreamId, itself: bool) {
        match self.close_stream(cx, id).and_then(|stream| stream.purpose.join()) {
            Some(join) if itself => self.joined_itself(cx, join),
            Some(join) => self.join_worked(cx, join),
            None => {}
        }
    }

    /// A stream failed, for this reason.
    pub(crate) fn stream_failed(&mut self, cx: &mut Context, id: StreamId, reason: &str) {
        self.end_failed_stream(cx, id, reason, false);
    }

    /// Closes a failed stream, and reports the failure to its user. `refused`: the peer's port is closed.
    pub(crate) fn end_failed_stream(&mut self, cx: &mut Context, id: StreamId, reason: &str, refused: bool) {
        let Some(stream) = self.close_stream(cx, id) else { return };
        match stream.purpose {
            Purpose::Join { id } | Purpose::Identify(FormerMember { join: Some(id), .. }) => {
                self.join_failed(cx, id, stream.peer.to_string(), reason.into());
            }
            Purpose::Sync | Purpose::Identify(_) | Purpose::Reconnect | Purpose::Return => {
                if refused && matches!(stream.purpose, Purpose::Sync) {
                    self.on_sync_refused(cx, stream.peer);
                }
                cx.event(Event::SyncFailed { peer: stream.peer, reason: reason.into() });
            }
            Purpose::PortCheck(name) if refused => self.on_port_refused(cx, &name),
            Purpose::Registry => {
                self.notices.push(Notice::SessionFailed { id, peer: stream.peer, reason: reason.into() });
            }
            Purpose::Request => self.notices.push(Notice::RequestFailed { id, reason: reason.into() }),
            Purpose::Transfer => self.notices.push(Notice::TransferFailed(id)),
            Purpose::Ping { seq, .. } => {
                if refused {
                    self.on_ping_refused(cx, seq);
                }
                let outcome = if refused { StreamTrial::Refused } else { StreamTrial::Silent };
                self.on_stream_trial(cx, seq, outcome);
            }
            Purpose::Accepted | Purpose::PortCheck(_) => {}
        }
    }

    /// Refuses the input on a registry stream, and fails the stream.
    pub(crate) fn refuse_stream(&mut self, cx: &mut Context, id: StreamId, refusal: Refusal) {
        let Some(stream) = self.streams.open.get(&id) else { return };
        let reason = refusal.to_string();
        cx.refuse(stream.peer, refusal);
        self.stream_failed(cx, id, &reason);
    }

    /// A stream has timed out.
    pub(crate) fn on_stream_over(&mut self, cx: &mut Context, id: StreamId) {
        let stream = self.streams.open.get(&id);
        debug_assert!(stream.is_some(), "the deadline of a stream is cancelled when it closes");
        let Some(stream) = stream else { return };
        if matches!(stream.purpose, Purpose::Request) {
            return self.stream_failed(cx, id, "no keep-alive was received");
        }
        let (peer, accepted) = (stream.peer, id.is_accepted());
        if accepted {
            cx.refuse(peer, Refusal::StreamTimedOut);
        }
        let mut reason = format!("dial tcp {peer}: i/o timeout");
        let there = |member: &&Member| member.state == State::Alive && member.addr() == peer;
        if matches!(stream.purpose, Purpose::Sync) && self.members.trie().iter().any(|member| there(&member))
        {
            reason.push_str(", although it responds over UDP: a firewall may be blocking TCP on that port");
        }
        self.stream_failed(cx, id, &reason);
    }
}
