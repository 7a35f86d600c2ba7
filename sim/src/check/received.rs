//! M3 and M6: received claims take effect. Claims about a member supersede each other by incarnation and state,
//! regardless of arrival order. So after a packet is handled, none of the receiver's entries is older than the packet's
//! claims, and a receiver that was accused has raised its incarnation.

use std::sync::Arc;

use tidings_core::config::Security;
use tidings_core::{Incarnation, Member, State, Time, View};

use super::context::CheckContext;
use super::support::claim::{Claim, Update};
use super::support::expiring_map::ExpiringMap;
use super::support::names::Names;
use super::transition::Transitions;
use crate::decode::Decoder;
use crate::machine::host::Host;
use crate::watch::Violation;

/// A node does not accept an incarnation above this as is, since the member could not outbid it.
const CREDIBLE_MAX: Incarnation = 1 << 31;

/// Caches the content of recently sent packets, to avoid decoding them again on arrival. Forged and corrupted
/// ones are not included.
#[derive(Clone, Debug, Default)]
pub(super) struct SentPackets {
    decoder: Decoder,
    /// Keyed by packet hash.
    packets: ExpiringMap<u64, SentPacket>,
    /// The distinct combinations of gossip keys and label in use. `of_host` has each host's index into this list.
    securities: Vec<Security>,
    of_host: Vec<usize>,
}

/// The parts of a packet that are checked on arrival.
#[derive(Clone, Debug, Default)]
pub(super) struct Content {
    pub(super) claims: Arc<[Claim]>,
    /// The packet contains an indirect probe request.
    pub(super) has_request: bool,
    /// IDs of updates that the sender has.
    pub(super) named: Arc<[u64]>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct SentPacket {
    pub(super) content: Content,
    pub(super) sent: Time,
    /// Index of the sender's keys and label in [`SentPackets::securities`].
    security: usize,
}

impl SentPackets {
    pub(super) fn started<R>(&mut self, cx: CheckContext<'_>, host: &Host<R>) {
        let security = &host.config().security;
        let known = self.securities.iter().position(|known| known == security);
        let security = known.unwrap_or_else(|| {
            self.securities.push(security.clone());
            self.securities.len() - 1
        });
        self.of_host.resize(self.of_host.len().max(cx.host + 1), 0);
        self.of_host[cx.host] = security;
    }

    pub(super) fn on_sent(&mut self, cx: CheckContext<'_>, hash: u64, content: Content) {
        let security = self.of_host.get(cx.host).copied().unwrap_or_default();
        *self.packets.put(hash, cx.world_time) = SentPacket { content, sent: cx.world_time, security };
    }

    pub(super) fn is_empty(&self) -> bool {
        self.packets.is_empty()
    }

    /// The content of a datagram that a host is about to handle; `None` if irrelevant or undecodable.
    pub(super) fn on_arrival<R>(
        &mut self,
        cx: CheckContext<'_>,
        host: &Host<R>,
        payload: &[u8],
        hash: u64,
    ) -> Option<SentPacket> {
        let packet = self.packets.get_mut(&hash)?.clone();
        if self.of_host.get(cx.host) == Some(&packet.security) {
            return Some(packet);
        }
        let mut understood = false;
        self.decoder.read(host.config(), payload, |message| understood |= message.is_ok());
        understood.then_some(packet)
    }
}

/// M3 and M6: reports the first claim from the last step that should have changed the view but did not. `defer`
/// takes the claims that may wait.
pub(super) fn ignored<R>(
    cx: CheckContext<'_>,
    host: &Host<R>,
    names: &Names,
    transitions: &Transitions,
    claims: &[Claim],
    mut defer: impl FnMut(&Member, &Claim) -> bool,
) -> Option<Violation> {
    let view = host.node()?.members();
    let Claim { member, incarnation, update } = *claims.iter().find(|claim| {
        let name = names.text(claim.member);
        let counts = match view.get(name) {
            Some(held) => is_newer(held, claim) || defer(held, claim),
            None => !matches!(claim.update, Update::Alive(_)) || is_hidden(host, view, name),
        };
        // The incarnation starts over if the member was forgotten or gave up its name in this step.
        !counts && claim.incarnation <= CREDIBLE_MAX && !transitions.starts_over(name)
    })?;
    let name = names.text(member);
    let held = view.get(name).map(|held| (held.state(), held.incarnation()));
    if name == cx.name {
        let own = held.map_or(0, |(_, own)| own);
        let what = format!(
            "the node received `{update}` about itself at incarnation {incarnation}, but did not refute the message: \
             its own incarnation is still {own}"
        );
        return cx.violation(invariant!(M6), "", what);
    }
    let held = held.map_or("no entry for that member".into(), |(state, at)| {
        format!("the state {state:?} at incarnation {at}")
    });
    let what = format!(
        "the node received `{update}` about {name} at incarnation {incarnation}, but did not apply the message: \
             its member list still has {held}"
    );
    cx.violation(invariant!(M3), name, what)
}

/// Whether a member's entry reflects this claim or a newer one.
fn is_newer(held: &Member, claim: &Claim) -> bool {
    let Claim { incarnation, update, .. } = *claim;
    match (held.state(), update) {
        // Another address means an address conflict.
        (State::Alive | State::Suspect | State::Dead | State::Left, Update::Alive(addr)) => {
            held.addr() != addr || held.incarnation() >= incarnation
        }
        (State::Forgotten, Update::Alive(_)) => false,
        (State::Alive, _) | (State::Suspect, Update::Dead | Update::Left) => held.incarnation() > incarnation,
        _ => true,
    }
}

/// Whether a member unknown to the application may still be in the table, or the table is full.
fn is_hidden<R>(host: &Host<R>, view: &View, name: &str) -> bool {
    view.all().len() >= host.config().members.max || view.all().iter().any(|member| member.name() == name)
}
