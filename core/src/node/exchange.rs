//! Streams: dispatches each received message to its layer (`core/docs/gossip.md#streams`).
//!
//! The accepting side responds with an error message if it cannot decrypt or decompress a stream, or if the stream is
//! in plaintext when encryption is required. It encrypts and compresses that error according to its own settings. If
//! only the message inside is invalid, it closes the stream without sending an error.

mod push_pull;

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use crate::config::Config;
use crate::interface::error::Refusal;
use crate::interface::evidence::StreamTrial;
use crate::interface::input::{StreamEvent, StreamId};
use crate::interface::output::StreamAction;
use crate::interface::trace::Cause;
use crate::node::Node;
use crate::requests::is_request;
use crate::swim::claims::own_failures::stream_ack_payload;
use crate::swim::detection::ping_back::ping_back;
use crate::swim::joining::reconnect::is_own_cluster;
use crate::transport::streams::Purpose;
use crate::wire::frame::{self, Frame, Side, StreamMessage, StreamRefusal};
use crate::wire::message::{Ack, ErrorMessage, MessageType, Ping, Source};

impl Node {
    pub(crate) fn on_stream(&mut self, id: StreamId, event: StreamEvent<'_>) {
        if let StreamEvent::Accepted { from } = event {
            self.cx.cause = Cause::Stream(from);
            return self.cluster.transport.accept(&mut self.cx, id, from);
        }
        let Some(stream) = self.cluster.transport.streams.get_mut(id) else { return };
        self.cx.cause = Cause::Stream(stream.peer);
        match event {
            StreamEvent::Connected => self.on_connected(id),
            StreamEvent::Data(data) => self.on_stream_data(id, data),
            StreamEvent::Refused(reason) => {
                self.swim.end_failed_stream(&mut self.cx, &mut self.cluster, id, reason, true)
            }
            StreamEvent::Failed(reason) => {
                // Drivers that predate `Refused` report a closed port only in the text.
                let refused = reason.ends_with("refused") || reason.contains("Connection refused");
                self.swim.end_failed_stream(&mut self.cx, &mut self.cluster, id, reason, refused);
            }
            StreamEvent::Closed => self.on_stream_closed(id),
            StreamEvent::Accepted { .. } => {}
        }
    }

    /// Sends the first message on a stream that this node dialled.
    fn on_connected(&mut self, id: StreamId) {
        let Some(stream) = self.cluster.transport.streams.current(id) else { return };
        stream.is_connected = true;
        match &stream.purpose {
            Purpose::Accepted => {}
            purpose if self.cluster.members.local.is_leaving() && purpose.join().is_some() => {
                self.swim.stream_failed(&mut self.cx, &mut self.cluster, id, "this node has left");
            }
            Purpose::Ping { seq, node } => {
                let (seq, mut message) = (*seq, Vec::new());
                let me = self.cluster.members.local.name.clone();
                let source = Source::new(self.cluster.members.local.addr, &me);
                Ping { seq, node, source }.encode(&mut message);
                self.send_message(id, &message, Side::Dialled);
                self.swim.on_stream_trial(&mut self.cx, seq, StreamTrial::Unanswered);
            }
            Purpose::Registry => {
                let Node { cx, cluster, registry, .. } = self;
                if let Some(registry) = registry {
                    registry.on_connected(cx, &cluster.transport, id);
                }
            }
            Purpose::Request => {
                let Node { cx, cluster, requests, .. } = self;
                if let Some(requests) = requests {
                    requests.on_connected(cx, &cluster.members, &cluster.transport, id);
                }
            }
            Purpose::Transfer => {
                if let Some(message) = self.serf.transferred(id) {
                    self.send_message(id, &message, Side::Dialled);
                }
            }
            Purpose::PortCheck(name) => {
                let name = name.clone();
                self.swim.on_port_open(&name);
                self.cluster.transport.drop_stream(&mut self.cx, id);
            }
            Purpose::Identify(_) => {
                let mut message = Vec::new();
                frame::encode_push_pull(false, core::iter::empty(), &[], &mut message);
                self.send_message(id, &message, Side::Dialled);
            }
            Purpose::Sync => self.send_state(id, false, Side::Dialled, None),
            Purpose::Return => {
                let departed = self.swim.come_back(&mut self.cluster.members);
                let message = self.own_state(id, false, departed.as_ref(), &[]);
                self.send_message(id, &message, Side::Dialled);
            }
            Purpose::Join { .. } | Purpose::Reconnect => self.send_state(id, true, Side::Dialled, None),
        }
    }

    /// Whether the other side of a stream encrypts, as far as is known.
    fn is_encrypted(&mut self, id: StreamId) -> bool {
        let Some(stream) = self.cluster.transport.streams.get_mut(id) else { return false };
        stream.decoder.is_sealed() || self.cluster.transport.packets.is_encrypting(stream.peer)
    }

    fn send_message(&mut self, id: StreamId, message: &[u8], side: Side) {
        let sealed = self.is_encrypted(id);
        let bytes = self.cluster.transport.packets.close_frame(&mut self.cx, message, side, sealed);
        self.cx.stream(id, StreamAction::Send(bytes));
    }

    fn on_stream_data(&mut self, id: StreamId, data: &[u8]) {
        self.cx.metrics.stream_bytes_in += data.len() as u64;
        if self.on_shared_state(id, data) {
            return;
        }
        let config = self.cx.config.clone();
        let mut data = data;
        while let Some(frame) = self.next_frame(id, data, &config) {
            self.on_frame(id, &frame);
            data = &[];
        }
    }

    /// The next message of a stream, if it is complete with this piece.
    fn next_frame(&mut self, id: StreamId, data: &[u8], config: &Config) -> Option<Frame> {
        let stream = self.cluster.transport.streams.get_mut(id)?;
        let before = stream.decoder.buffered();
        let result = stream.decoder.feed(data, config, self.cluster.transport.packets.keyring());
        let after = stream.decoder.buffered();
        let (peer, side, sealed) = (stream.peer, stream.decoder.side(), stream.decoder.is_sealed());
        self.cluster.transport.streams.account(before, after);
        match result {
            Ok(Some(frame)) => {
                // A dialled address is the peer's gossip address. If it refused plaintext, the next attempt is
                // encrypted.
                if side == Side::Dialled {
                    self.cluster.transport.packets.record_encryption(peer, sealed);
                }
                return Some(frame);
            }
            Ok(None) if self.cluster.transport.streams.buffered() > config.stream.buffered_max => {
                let refusal = Refusal::Full("the memory for streams");
                self.refuse_stream(id, StreamRefusal { refusal, reply: false });
            }
            Ok(None) => {}
            Err(refusal) => self.refuse_stream(id, refusal),
        }
        None
    }

    fn on_stream_closed(&mut self, id: StreamId) {
        let Some(stream) = self.cluster.transport.streams.current(id) else { return };
        if matches!(stream.purpose, Purpose::Transfer) {
            // The receiver closes the stream once it has the message.
            self.cluster.transport.drop_stream(&mut self.cx, id);
            return self.serf.on_transfer_over(
                &mut self.cx,
                &self.cluster.members,
                &mut self.cluster.transport,
                id,
                false,
            );
        }
        let accepted = matches!(stream.purpose, Purpose::Accepted);
        let registry = matches!(stream.purpose, Purpose::Registry);
        let request = matches!(stream.purpose, Purpose::Request);
        match stream.decoder.finish() {
            None if request => {
                self.swim.stream_failed(&mut self.cx, &mut self.cluster, id, "the stream was closed")
            }
            None if registry => {
                let Node { cx, cluster, registry, .. } = self;
                if let Some(registry) = registry {
                    registry.on_closed(cx, &mut cluster.members, &mut cluster.transport, id);
                }
            }
            Some(refusal) => self.refuse_stream(id, refusal),
            None if accepted => self.cluster.transport.drop_stream(&mut self.cx, id),
            None => self.swim.stream_failed(&mut self.cx, &mut self.cluster, id, NO_ANSWER),
        }
    }

    /// Refuses the input of a stream and fails the stream.
    pub(crate) fn refuse_stream(&mut self, id: StreamId, StreamRefusal { refusal, reply }: StreamRefusal) {
        let Some(stream) = self.cluster.transport.streams.get_mut(id) else { return };
        let (peer, accepted) = (stream.peer, matches!(stream.purpose, Purpose::Accepted));
        let text = error_text(&refusal);
        self.cx.refuse(peer, refusal);
        if accepted && reply {
            let mut message = Vec::new();
            ErrorMessage { error: &text }.encode(&mut message);
            self.send_message(id, &message, Side::Accepted);
        }
        self.swim.stream_failed(&mut self.cx, &mut self.cluster, id, &text);
    }

    /// Dispatches a complete stream message.
    fn on_frame(&mut self, id: StreamId, frame: &Frame) {
        let message = match frame.message() {
            Ok(message) => message,
            Err(refusal) => return self.refuse_stream(id, StreamRefusal { refusal, reply: false }),
        };
        let Some(stream) = self.cluster.transport.streams.current(id) else { return };
        let peer = stream.peer;
        match (stream.purpose.clone(), message) {
            (Purpose::Accepted, StreamMessage::PushPull(state)) => self.answer_push_pull(id, &state),
            (Purpose::Accepted, StreamMessage::Ping(ping)) => self.answer_ping(id, &ping),
            (Purpose::Accepted, StreamMessage::User(body)) => {
                let mut encoded = Vec::with_capacity(body.len() + 1);
                encoded.push(MessageType::User as u8);
                encoded.extend_from_slice(body);
                if !body.is_empty() {
                    let refused = self.cx.metrics.refused;
                    self.on_user_message(peer, body, &encoded);
                    let good = self.cx.metrics.refused == refused;
                    self.serf.on_arrived(&mut self.cx, &mut self.cluster, &encoded, good);
                }
                self.cluster.transport.drop_stream(&mut self.cx, id);
            }
            (Purpose::Accepted, StreamMessage::Registry(message)) => {
                let Node { cx, cluster, swim, registry, requests, .. } = self;
                if let Some(requests) = requests.as_mut().filter(|_| is_request(message)) {
                    return requests.on_open(cx, &cluster.members, &mut cluster.transport, id, message);
                }
                match registry {
                    Some(registry) => registry.on_hello(cx, cluster, swim, id, message),
                    None => cluster.transport.refuse_stream(
                        cx,
                        id,
                        Refusal::UnknownType(MessageType::Registry as u8),
                    ),
                }
            }
            (Purpose::Registry, StreamMessage::Registry(message)) => {
                let Node { cx, cluster, swim, registry, .. } = self;
                if let Some(registry) = registry {
                    if !id.is_accepted() {
                        registry.on_called(cx);
                    }
                    registry.on_frame(cx, cluster, swim, id, message);
                }
            }
            (Purpose::Request, StreamMessage::Registry(message)) => {
                let Node { cx, cluster, requests, .. } = self;
                if let Some(requests) = requests {
                    requests.on_frame(cx, &cluster.members, &mut cluster.transport, id, message);
                }
            }
            (Purpose::Ping { seq, .. }, StreamMessage::Ack(ack)) => {
                if ack.seq == seq {
                    if let Some(registry) = &mut self.registry {
                        registry.on_called(&mut self.cx);
                    }
                    self.swim.on_stream_ack(&mut self.cx, &mut self.cluster, seq);
                    self.swim.on_stream_ack_payload(&mut self.cx, &mut self.cluster, ack.payload);
                }
                self.cluster.transport.drop_stream(&mut self.cx, id);
            }
            (
                Purpose::Sync
                | Purpose::Join { .. }
                | Purpose::Identify(_)
                | Purpose::Reconnect
                | Purpose::Return,
                StreamMessage::PushPull(state),
            ) => self.on_push_pull_reply(id, &state),
            (Purpose::Transfer, StreamMessage::PushPull(state)) => {
                // A push/pull is always answered with the full state, although ours held only an event.
                let is_member =
                    is_own_cluster(&self.cluster.members, state.nodes.clone().filter_map(Result::ok), |_| {
                        None
                    });
                if is_member && let Err(refusal) = self.merge(id, &state, None) {
                    self.cx.refuse(peer, refusal);
                }
                self.cluster.transport.drop_stream(&mut self.cx, id);
                self.serf.on_transfer_over(
                    &mut self.cx,
                    &self.cluster.members,
                    &mut self.cluster.transport,
                    id,
                    false,
                );
            }
            (_, StreamMessage::Error(error)) => {
                let refusal = Refusal::Remote(error.error.into());
                self.refuse_stream(id, StreamRefusal { refusal, reply: false });
            }
            _ => {
                let refusal = Refusal::Other("unexpected message type on this stream");
                self.refuse_stream(id, StreamRefusal { refusal, reply: false });
            }
        }
    }

    fn answer_ping(&mut self, id: StreamId, ping: &Ping<'_>) {
        if !ping.node.is_empty() && *ping.node != *self.cluster.members.local.name {
            let refusal = self.cluster.members.not_this_node(ping.node);
            return self.refuse_stream(id, StreamRefusal { refusal, reply: false });
        }
        if let Some(registry) = &mut self.registry {
            registry.on_reached(self.cx.now, self.cluster.members.local.addr);
        }
        ping_back(&mut self.cx, &self.cluster.members, &mut self.cluster.transport, ping);
        self.cx.trouble_log.on_stream_ping(ping.source.node);
        self.swim.on_stream_ping(&mut self.cx, &mut self.cluster, ping.source.node);
        let (payload, mut message) =
            (stream_ack_payload(&self.cx, &self.cluster.members, ping.source.node), Vec::new());
        Ack { seq: ping.seq, payload: &payload }.encode(&mut message);
        self.send_message(id, &message, Side::Accepted);
        self.cluster.transport.drop_stream(&mut self.cx, id);
    }
}

/// The error for a peer that accepts a connection and closes it.
const NO_ANSWER: &str = "the peer closed the connection without responding. Use its gossip port (-bind), not its RPC \
                         port, and check that both nodes have the same label (cluster_name)";

/// Recognises common servers by the first byte of their reply.
const fn server(first: u8) -> Option<&'static str> {
    match first {
        // `HTTP/1.1 400`, or a page.
        b'H' | b'<' => Some("an HTTP server"),
        b'S' => Some("an SSH server"),
        // An alert.
        0x15 => Some("a TLS server"),
        _ => None,
    }
}

/// The text of a refusal for the peer and for join errors, in memberlist's wording where it has one.
fn error_text(refusal: &Refusal) -> String {
    match refusal {
        Refusal::Encrypted => "Remote state is encrypted and encryption is not configured".into(),
        Refusal::Plaintext => "Encryption is configured but remote state is not encrypted".into(),
        Refusal::UnknownType(first) if server(*first).is_some() => {
            let server = server(*first).unwrap_or_default();
            format!(
                "this address belongs to {server}, not to a cluster member: use a member's gossip port (-bind)"
            )
        }
        other => other.to_string(),
    }
}
