//! Received datagrams: unwraps and decodes them, and dispatches each message to its layer.

use core::net::SocketAddr;

use crate::gossip::random::Class;
use crate::interface::error::{Malformed, Refusal};
use crate::interface::trace::Cause;
use crate::members::claim::{Accusation, AliveClaim};
use crate::node::Node;
use crate::swim::claims::admission::allowed;
use crate::swim::claims::refutations::send_refutations;
use crate::swim::owned;
use crate::wire::digest::{self, Digest};
use crate::wire::message::{Alive, Dead, Flag, Message, Suspect, malformed};
use crate::wire::packet;
use crate::wire::serf_message::{Join, Leave, Query, QueryResponse, Relay, SerfType, UserEvent};

impl Node {
    pub(crate) fn on_datagram(&mut self, from: SocketAddr, payload: &[u8]) {
        self.cx.metrics.datagrams_in += 1;
        self.cx.metrics.datagram_bytes_in += payload.len() as u64;
        if payload.is_empty() {
            return;
        }
        self.cx.cause = Cause::Packet(from);
        self.swim.begin_packet();
        self.cluster.gossip.rings.begin_packet();
        let limits = self.cx.config.packet.clone();
        // Borrowed for the length of this packet, so that its messages may change the node.
        let scratch = self.cluster.transport.packets.scratch();
        let mut plain = core::mem::take(&mut scratch.plain);
        let mut opener = core::mem::take(&mut scratch.opener);
        match packet::unwrap(payload, &self.cx.config, self.cluster.transport.packets.keyring(), &mut plain) {
            Ok(message) => {
                // A decrypted message lies in another buffer.
                let sealed = !payload.as_ptr_range().contains(&message.as_ptr());
                self.cluster.transport.packets.record_encryption(from, sealed);
                opener.expand(message, &limits, |message| match message {
                    Ok(message) => self.on_message(from, message),
                    Err(refusal) => self.cx.refuse(from, refusal),
                });
            }
            Err(refusal) => self.cx.refuse(from, refusal),
        }
        plain.clear();
        plain.shrink_to(crate::wire::limits::SCRATCH_KEEP);
        let scratch = self.cluster.transport.packets.scratch();
        (scratch.plain, scratch.opener) = (plain, opener);
        send_refutations(&mut self.cx, &mut self.cluster.transport);
    }

    /// One message of a packet, its type byte first.
    fn on_message(&mut self, from: SocketAddr, bytes: &[u8]) {
        self.cluster.gossip.rings.begin_message();
        let message = match Message::decode(bytes) {
            Ok(message) => message,
            Err(refusal) => return self.cx.refuse(from, refusal),
        };
        let Node { cx, cluster, swim, serf, registry, .. } = self;
        match message {
            Message::Ping(ping) => {
                // If hosts advertise the same address, each receives its own pings to the others. After a move, the pings
                // that test the old address arrive too, if the host still has it.
                if *ping.node == *cluster.members.local.name
                    && !swim.has_own_claim_in_packet()
                    && let Some(registry) = registry
                {
                    registry.on_reached(cx.now, cluster.members.local.addr);
                }
                swim.on_ping(cx, cluster, from, &ping, serf.ack_payload().as_slice().as_flattened())
            }
            Message::IndirectPing(request) => swim.on_indirect_ping(cx, cluster, from, &request),
            Message::Ack(ack) => {
                if let Some(registry) = registry {
                    registry.on_reached(cx.now, cluster.members.local.addr);
                }
                if let Some(trip) = swim.on_ack(cx, cluster, from, ack.seq) {
                    serf.on_round_trip(cx, from, &trip, ack.payload);
                }
            }
            Message::Nack(nack) => swim.on_nack(from, nack.seq),
            Message::Alive(alive) => self.on_alive(from, &alive, Flag::of(bytes)),
            Message::Suspect(Suspect { node, from, incarnation }) => {
                swim.apply_suspect(
                    cx,
                    cluster,
                    &Accusation { node, from, incarnation, flag: Flag::of(bytes) },
                );
            }
            Message::Dead(Dead { node, from, incarnation }) => {
                swim.apply_dead(cx, cluster, &Accusation::new(node, from, incarnation), None);
            }
            Message::User(body) => self.on_user_message(from, body, bytes),
        }
        self.deliver_notices();
    }

    fn on_alive(&mut self, from: SocketAddr, alive: &Alive<'_>, flag: Option<Flag>) {
        if !allowed(&self.cx, from) {
            return self.cx.refuse(from, Refusal::NotAllowed(from.ip()));
        }
        let Some(versions) = alive.versions else {
            // A member without versions would make every push/pull of the cluster fail.
            return self.cx.refuse(from, Refusal::Version { node: alive.node.into() });
        };
        let port = if alive.port == 0 { self.cx.config.default_port() } else { alive.port };
        let claim = AliveClaim {
            name: alive.node,
            addr: SocketAddr::new(alive.addr, port),
            incarnation: alive.incarnation,
            meta: alive.meta,
            versions,
            is_restarting: flag == Some(Flag::Restart),
        };
        self.swim.note_own_claim(&self.cluster.members, &claim);
        self.swim.apply_alive(&mut self.cx, &mut self.cluster, from, &claim);
    }

    fn on_digest(&mut self, from: SocketAddr, body: &[u8]) {
        let Node { cx, cluster, swim, serf, .. } = self;
        if !cx.config.gossip.rings {
            return cx.refuse(from, Refusal::UnknownSerfType(digest::TYPE));
        }
        match Digest::decode(body) {
            // Before its first push/pull this node cannot recognize old events. Later digests repeat the IDs.
            Ok(Digest::Have { .. }) if swim.awaits_first_state(&cluster.members) => {}
            Ok(digest) => {
                cluster.gossip.on_digest(cx, &cluster.members, &mut cluster.transport, &digest, |name| {
                    serf.round_trip(name)
                })
            }
            Err(error) => cx.refuse(from, malformed("digest", error)),
        }
    }

    /// Handles a Serf message. `encoded` includes the type byte of user data, and is rebroadcast unchanged.
    pub(crate) fn on_user_message(&mut self, from: SocketAddr, body: &[u8], encoded: &[u8]) {
        let (&first, body) = match body.split_first() {
            Some(parts) => parts,
            None => return self.cx.refuse(from, malformed("user message", Malformed::Empty)),
        };
        if first == digest::TYPE {
            return self.on_digest(from, body);
        }
        let Some(kind) = SerfType::from_u8(first) else {
            return self.cx.refuse(from, Refusal::UnknownSerfType(first));
        };
        let Node { cx, cluster, swim, serf, registry, .. } = self;
        let handled = match kind {
            SerfType::Leave => {
                Leave::decode(body).map(|leave| (Class::Intent, serf.on_leave_intent(cx, cluster, &leave)))
            }
            SerfType::Join => Join::decode(body)
                .map(|join| (Class::Intent, serf.on_join_intent(cx, &mut cluster.members, &join))),
            // During a join, gossip may overtake the push/pull reply that separates old events from new ones. Events
            // are ignored until then; new ones are sent again.
            SerfType::UserEvent => UserEvent::decode(body).map(|event| {
                (Class::Event, !swim.awaits_first_state(&cluster.members) && serf.on_user_event(cx, &event))
            }),
            SerfType::Query => Query::decode(body)
                .map(|query| (Class::Query, serf.on_query(cx, cluster, swim, from, &query))),
            SerfType::QueryResponse => QueryResponse::decode(body).map(|response| {
                serf.on_response(cx, cluster, &response);
                (Class::Query, false)
            }),
            SerfType::Relay => Relay::decode(body).map(|relay| {
                serf.on_relay(cx, cluster, from, &relay);
                (Class::Query, false)
            }),
            SerfType::Registry => match registry {
                Some(registry) => return registry.on_gossip(cx, cluster, swim, from, body),
                None => return cx.refuse(from, Refusal::UnknownSerfType(first)),
            },
            // These travel inside others.
            SerfType::PushPull
            | SerfType::ConflictResponse
            | SerfType::KeyRequest
            | SerfType::KeyResponse => return cx.refuse(from, Refusal::UnknownSerfType(first)),
        };
        let (class, is_new) = match handled {
            Ok(handled) => handled,
            Err(error) => return cx.refuse(from, malformed(kind.as_str(), error)),
        };
        // A message too large for a packet came over a stream, and its sender distributes it.
        if is_new && encoded.len() <= cluster.transport.message_max(cx) {
            serf.broadcast(cx, cluster, class, owned(encoded), None);
        }
    }
}
