//! Tracks the members affected by forged or corrupted packets. Invariants that assume genuine messages are
//! checked only for the others.
//!
//! A corrupted packet may contain a claim that no node made, which its receiver then gossips. So the members that the
//! packet names are exempt from then on, as is anything that a corrupted Serf message can change. A hostile host taints
//! all members. A truncated packet loses messages, but contains nothing false.
//!
//! `exemptions.md` lists the affected invariants. Two conflicting updates that appear to come from the same member can replace
//! each other, and a corrupted ping may be attributed to the wrong sender. A false update can also have the same incarnation
//! number as a genuine one, and members then cannot tell which is newer.

use tidings_core::Config;
use tidings_core::wire::message::Message;

use super::context::CheckContext;
use super::support::expiring_map::ExpiringMap;
use super::support::names::{ByName, NameId, Names};
use crate::decode::Decoder;
use crate::faults::FaultKind;
use crate::rider::Rider;
use crate::world::World;

/// What has been forged or corrupted so far.
#[derive(Clone, Debug, Default)]
pub(super) struct TaintedMembers {
    /// A `hostile` fault has begun.
    forged: bool,
    /// A `corrupt` fault has begun.
    damaged: bool,
    /// A corrupted packet has arrived.
    has_arrived: bool,
    /// A `truncate` fault has begun.
    cut: bool,
    decoder: Decoder,
    /// Hashes of the packets sent since the first `corrupt` fault began. Any other packet that arrives is corrupted.
    sent: ExpiringMap<u64>,
    named: ByName<()>,
    /// A corrupted packet contained a Serf-layer message.
    serf: bool,
}

impl TaintedMembers {
    /// Called when a fault begins or ends.
    pub(super) fn on_fault<R: Rider>(&mut self, world: &World<R>) {
        for fault_kind in world.faults_under_way() {
            self.forged |= matches!(fault_kind, FaultKind::Hostile { .. });
            self.damaged |= matches!(fault_kind, FaultKind::Corrupt { .. });
            self.cut |= matches!(fault_kind, FaultKind::Truncate { .. });
        }
    }

    /// Whether any packet may have been forged or corrupted.
    pub(super) const fn any(&self) -> bool {
        self.forged || self.has_arrived
    }

    pub(super) const fn watch(&self) -> bool {
        self.damaged
    }

    /// Whether packets may be corrupted or truncated in transit.
    pub(super) const fn may_alter(&self) -> bool {
        self.damaged || self.cut
    }

    pub(super) fn on_sent(&mut self, cx: CheckContext<'_>, hash: u64) {
        self.sent.put(hash, cx.world_time);
    }

    /// Called before a host handles a packet. If the packet is corrupted, taints the members it names.
    pub(super) fn on_arrival(&mut self, names: &mut Names, config: &Config, payload: &[u8], hash: u64) {
        if self.sent.contains(&hash) {
            return;
        }
        self.has_arrived = true;
        let TaintedMembers { decoder, named, serf, .. } = self;
        decoder.read(config, payload, |message| {
            let member = match message {
                Ok(Message::Alive(alive)) => alive.node,
                Ok(Message::Suspect(suspect)) => suspect.node,
                Ok(Message::Dead(dead)) => dead.node,
                Ok(Message::User(_)) => return *serf = true,
                _ => return,
            };
            named.insert(names.id(member), ());
        });
    }

    /// Whether there may be false claims about a member.
    pub(super) fn concern(&self, member: NameId) -> bool {
        self.forged || self.named.contains_key(&member)
    }

    /// Whether there may be events and records that no member issued.
    pub(super) const fn concern_serf(&self) -> bool {
        self.forged || self.serf
    }

    /// Whether queries may have been corrupted in transit. Hostile hosts do not forge queries.
    pub(super) const fn concern_queries(&self) -> bool {
        self.serf
    }
}
