//! M2, M10, M11 and M13: the content of packets.

use std::cell::LazyCell;
use std::hash::Hasher;
use std::net::SocketAddr;
use std::sync::Arc;

use smallvec::SmallVec;
use tidings_core::wire::message::{Message, MessageType, Ping};
use tidings_core::{State, View};

use super::PerHost;
use super::context::CheckContext;
use super::membership::Membership;
use super::nacks::{Nacks, PendingNacks};
use super::received::{Content, SentPackets};
use super::rings::Rings;
use super::scene::Scene;
use super::support::claim::{Claim, Update};
use super::support::names::Names;
use super::updates::Updates;
use crate::decode::{AgedUpdate, Decoder, RingContent};
use crate::machine::host::Host;
use crate::rider::Rider;
use crate::util::hash::FastHasher;
use crate::watch::{Violation, exercised};

#[derive(Clone, Debug, Default)]
pub(super) struct Packets {
    decoder: Decoder,
    pub(super) nacks: Nacks,
    pub(super) sent: SentPackets,
    pub(super) rings: Rings,
}

#[derive(Clone, Debug, Default)]
pub(super) struct HostState {
    /// The claims received in the current step.
    pub(super) received: Option<Arc<[Claim]>>,
    /// The source of those claims, if they came in a datagram.
    pub(super) received_from: Option<SocketAddr>,
    /// The indirect probe requests that the host must answer.
    pub(super) pending_nacks: PendingNacks,
    pub(super) updates: Updates,
    /// Hash of the last packet sent, if it contained only claims. The next target of a gossip round usually gets the
    /// same packet.
    last_hash: Option<u64>,
    /// The ring updates in that packet.
    round: SmallVec<[AgedUpdate; 4]>,
}

/// The part of a message that the checkers need.
enum Statement {
    Update(Claim),
    IndirectPing(u32),
    Ack(u32),
    Nack(u32),
}

impl Packets {
    pub(super) fn on_datagram<R: Rider>(
        &mut self,
        scene: &mut Scene<'_, R>,
        state: &mut PerHost,
        membership: &mut Membership,
        to: SocketAddr,
        payload: &[u8],
    ) -> Option<Violation> {
        let Scene { world, cx, .. } = *scene;
        let host = world.host(cx.host);
        let config = host.config();
        let (seen, held, buddy) = (&mut state.packets, &state.membership, state.probes.buddy.take());
        let (size, limit) = (payload.len(), config.packet.size);
        exercised!(cx, M11);
        if size > limit {
            let what = format!("the node sent a datagram of {size} bytes; the limit is {limit}");
            return cx.violation(invariant!(M11), "", what);
        }
        let hash = LazyCell::new(|| hash(payload));
        if scene.tainted.watch() {
            scene.tainted.on_sent(cx, *hash);
        }
        let plain_ping = payload.first() == Some(&(MessageType::Ping as u8));
        // Only the helper of an indirect probe forwards acks.
        let plain_ack = payload.first() == Some(&(MessageType::Ack as u8)) && seen.pending_nacks.is_empty();
        if plain_ping && config.suspicion.buddy && held.suspects_any() {
            let found = check_buddy(cx, host, &held.view, to, payload);
            if found.is_some() {
                return found;
            }
        }
        if (plain_ping || plain_ack) && buddy.is_none() {
            return None;
        }
        let hash = *hash;
        if seen.last_hash == Some(hash) && buddy.is_none() {
            return self.rings.on_round(scene, &held.view, to, &seen.round);
        }
        let (mut statements, mut updates) = (SmallVec::<[Statement; 16]>::new(), RingContent::default());
        self.decoder.open(config, payload, |bytes| {
            let Ok(message) = Message::decode(bytes) else { return };
            updates.listen(cx.name, bytes, &message);
            if let Message::Ping(ping) = &message {
                // A claim that precedes a ping to its member is an identity check, not an update.
                let pinged = scene.names.id(ping.node);
                statements
                    .retain(|word: &mut Statement| word.claim().is_none_or(|claim| claim.member != pinged));
            }
            statements.extend(listen(scene.names, host, &message));
        });
        let claims = || statements.iter().filter_map(Statement::claim);
        if let Some(target) = buddy
            && !claims().any(|claim| claim.member == target && matches!(claim.update, Update::Suspect))
        {
            let what =
                "the node pinged a member that it suspects, but left out the suspect message that lets the \
                member refute the suspicion"
                    .into();
            return cx.violation(invariant!(M13), scene.names.text(target), what);
        }
        let claim_count = claims().count();
        seen.last_hash = (claim_count == statements.len()).then_some(hash);
        seen.round = if updates.given { SmallVec::new() } else { std::mem::take(&mut updates.aged) };
        let found = self.rings.check_digests(scene, to, &updates);
        let found = found.or_else(|| self.rings.on_round(scene, &held.view, to, &seen.round));
        if found.is_some() {
            return found;
        }
        let has_request = statements.iter().any(|word| matches!(word, Statement::IndirectPing(_)));
        if claim_count > 0 || has_request || !updates.named.is_empty() {
            let (claims, named) = (claims().copied().collect(), updates.named.into());
            self.sent.on_sent(cx, hash, Content { claims, has_request, named });
        }
        statements.iter().find_map(|statement| match *statement {
            // This only tells the sender of a ping that it is unknown here.
            Statement::Update(Claim { incarnation: 0, update: Update::Dead, .. })
                if config.registry.enabled =>
            {
                None
            }
            Statement::Update(claim) => membership
                .check_claim(scene, &claim)
                .or_else(|| seen.updates.on_sent_claim(cx, scene.names, &claim)),
            Statement::IndirectPing(seq) => {
                self.nacks.on_request(cx, host, seq);
                None
            }
            Statement::Ack(seq) => {
                self.nacks.on_ack(cx, to, seq);
                None
            }
            Statement::Nack(seq) => self.nacks.on_nack(cx, host, to, seq),
        })
    }

    /// Called before a host handles a datagram. Records the claims that must take effect and the requests that must be
    /// answered.
    pub(super) fn on_arrival<R: Rider>(
        &mut self,
        scene: &mut Scene<'_, R>,
        seen: &mut HostState,
        from: SocketAddr,
        payload: &[u8],
    ) {
        let Scene { world, cx, .. } = *scene;
        let host = world.host(cx.host);
        let hash = LazyCell::new(|| hash(payload));
        if scene.tainted.watch() {
            scene.tainted.on_arrival(scene.names, host.config(), payload, *hash);
        }
        let first = payload.first().copied().and_then(MessageType::from_u8);
        let plain = matches!(first, Some(MessageType::Ping | MessageType::Ack));
        if plain || self.sent.is_empty() {
            return;
        }
        let packet = self.sent.on_arrival(cx, host, payload, *hash);
        // A corrupted or truncated packet may still contain a request.
        if scene.tainted.may_alter() || packet.as_ref().is_some_and(|packet| packet.content.has_request) {
            self.nacks.on_arrival(cx, host, &mut seen.pending_nacks, from, payload);
        }
        if let Some(packet) = &packet {
            self.rings.on_advertised(world, cx, from, packet);
        }
        (seen.received, seen.received_from) = (packet.map(|packet| packet.content.claims), Some(from));
    }
}

/// M13: no ping goes to a suspect without the suspicion, in direct or indirect probes.
fn check_buddy<R>(
    cx: CheckContext<'_>,
    host: &Host<R>,
    before: &View,
    to: SocketAddr,
    payload: &[u8],
) -> Option<Violation> {
    let ping = Ping::decode(payload.get(1..)?).ok()?;
    let suspect = |view: &View| {
        view.get(ping.node).is_some_and(|held| held.state() == State::Suspect && held.addr() == to)
    };
    if !suspect(before) || !suspect(host.node()?.members()) {
        return None;
    }
    cx.violation(
        invariant!(M13),
        ping.node,
        "the node pinged a member that it suspects, but left out the suspect message that lets the member refute the \
         suspicion".into(),
    )
}

/// Hashes in four independent lanes for speed, since packets are long and are hashed both on sending and on arrival.
fn hash(payload: &[u8]) -> u64 {
    let mut parts = [FastHasher::default(); 4];
    let mut chunks = payload.chunks_exact(32);
    for chunk in &mut chunks {
        for (part, word) in parts.iter_mut().zip(chunk.as_chunks().0) {
            part.write_u64(u64::from_le_bytes(*word));
        }
    }
    let mut combined = FastHasher::default();
    combined.write(chunks.remainder());
    parts.iter().for_each(|part| combined.write_u64(part.finish()));
    combined.write_usize(payload.len());
    combined.finish()
}

impl Statement {
    const fn claim(&self) -> Option<&Claim> {
        match self {
            Self::Update(claim) => Some(claim),
            _ => None,
        }
    }
}

fn listen<R>(names: &mut Names, host: &Host<R>, message: &Message<'_>) -> Option<Statement> {
    let (member, incarnation, update) = match message {
        Message::Alive(alive) => {
            let port = if alive.port == 0 { host.addr().port() } else { alive.port };
            (alive.node, alive.incarnation, Update::Alive(SocketAddr::new(alive.addr, port)))
        }
        Message::Dead(dead) if dead.from == dead.node => (dead.node, dead.incarnation, Update::Left),
        Message::Dead(dead) => (dead.node, dead.incarnation, Update::Dead),
        Message::Suspect(suspect) => (suspect.node, suspect.incarnation, Update::Suspect),
        Message::IndirectPing(request) => return Some(Statement::IndirectPing(request.seq)),
        // A host's own ack carries a coordinate; a forwarded ack does not.
        Message::Ack(ack) if ack.payload.is_empty() && host.config().coordinates => {
            return Some(Statement::Ack(ack.seq));
        }
        Message::Nack(nack) => return Some(Statement::Nack(nack.seq)),
        Message::Ping(_) | Message::Ack(_) | Message::User(_) => return None,
    };
    Some(Statement::Update(Claim { member: names.id(member), incarnation, update }))
}
