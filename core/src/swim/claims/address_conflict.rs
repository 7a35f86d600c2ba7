//! Names that are claimed at two addresses (`core/docs/gossip.md#changed-addresses`).
//!
//! A crashed host may return at a new address before its failure is detected, or two hosts may share a name. Pings to
//! the old address decide. Without an ack the name moves, at a higher incarnation that the member issues after the same
//! test. With an ack the two are in conflict, as in memberlist.
//!
//! Both addresses may lead to one host, which now advertises the new one. So the claim precedes the ping in the packet,
//! and the claimant itself does not answer.

use alloc::collections::BTreeMap;
use core::net::SocketAddr;
use core::time::Duration;

use bytes::Bytes;

use crate::cluster::Cluster;
use crate::context::notice::Notice;
use crate::context::timers::Key;
use crate::context::{Context, release_if_empty};
use crate::interface::event::Event;
use crate::interface::time::Time;
use crate::interface::trace::Decision;
use crate::members::claim::AliveClaim;
use crate::members::member::{Identity, Incarnation, Member, Versions};
use crate::members::table::{Members, Name};
use crate::swim::Swim;
use crate::transport::Transport;
use crate::wire::message::{Alive, Ping, Source};

/// Limit of names checked at a time. Further claims count as conflicts.
pub(crate) const CONFLICTS_MAX: usize = 64;
/// Pings to the address that had the name. Most of them may be lost.
const PINGS: u32 = 6;
/// A stall starts the pings over, until this many have been sent in all.
const PINGS_MAX: u32 = 3 * PINGS;

/// Current and recent address conflicts, by name.
#[derive(Clone, Debug, Default)]
pub(crate) struct AddressConflicts(BTreeMap<Name, AddressConflict>);

#[derive(Clone, Debug)]
struct AddressConflict {
    /// The old address; for this node's name, the other address.
    pinged: SocketAddr,
    /// Sequence number of the pings.
    seq: u32,
    /// Number of pings since the last stall.
    pings: u32,
    /// Number of pings in all, except while the socket was blocked.
    sent: u32,
    /// When the next step is due.
    due: Time,
    /// All pings timed out.
    silent: bool,
    /// The name has moved to the other address.
    moved: bool,
    /// The latest claim of the other address.
    claim: Claim,
}

/// A claim that is merged again after the pings.
#[derive(Clone, Debug)]
pub(in crate::swim) struct Claim {
    addr: SocketAddr,
    incarnation: Incarnation,
    meta: Bytes,
    versions: Versions,
}

impl Claim {
    pub(super) fn of(claim: &AliveClaim<'_>) -> Self {
        let AliveClaim { addr, incarnation, meta, versions, .. } = *claim;
        Claim { addr, incarnation, meta: Bytes::copy_from_slice(meta), versions }
    }

    pub(super) fn about<'a>(&'a self, name: &'a str) -> AliveClaim<'a> {
        let Claim { addr, incarnation, ref meta, versions } = *self;
        AliveClaim { name, addr, incarnation, meta, versions, is_restarting: false }
    }

    fn held(member: &Member) -> Self {
        let Identity { addr, ref meta, versions, .. } = *member.identity;
        Claim { addr, incarnation: member.incarnation, meta: meta.clone(), versions }
    }
}

/// The state of a name's old address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Holder {
    /// It is being pinged; the claim is merged again afterwards.
    Pinged,
    /// It has not answered.
    Silent,
    /// It cannot be pinged now.
    Unknown,
}

impl AddressConflicts {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether the member's address is still undecided.
    pub(crate) fn is_open(&self, name: &str) -> bool {
        self.0.get(name).is_some_and(|conflict| !conflict.moved)
    }

    /// Whether pings for this name are running.
    pub(crate) fn is_pinged(&self, name: &str) -> bool {
        self.0.get(name).is_some_and(|conflict| !conflict.silent)
    }

    pub(crate) fn release_memory(&mut self) {
        release_if_empty(&mut self.0);
    }
}

/// Time between pings. The last one waits twice as long, so the total stays below two probe time-outs.
fn gap(cx: &Context) -> Duration {
    cx.config.probe.timeout / 4
}

impl Swim {
    /// Whether this node is checking if another live member has its name.
    pub(crate) fn is_name_contested(&self, members: &Members) -> bool {
        self.conflicts.is_pinged(&members.local.name)
    }

    /// Returns the state of the name's old address, and starts to ping it if that is unknown.
    pub(crate) fn ping_holder(
        &mut self,
        cx: &mut Context,
        members: &mut Members,
        transport: &mut Transport,
        member: &Member,
        claim: &AliveClaim<'_>,
    ) -> Holder {
        let about_us = *claim.name == *members.local.name;
        let pinged = if about_us { claim.addr } else { member.addr() };
        if let Some(conflict) =
            self.conflicts.0.get_mut(claim.name).filter(|conflict| conflict.pinged == pinged)
        {
            if !conflict.silent && claim.incarnation > conflict.claim.incarnation {
                conflict.claim = Claim::of(claim);
            }
            return if conflict.silent { Holder::Silent } else { Holder::Pinged };
        }
        if about_us {
            self.on_rival(cx, members, Claim::of(claim));
        }
        if self.conflicts.len() >= CONFLICTS_MAX || members.local.is_leaving() {
            return Holder::Unknown;
        }
        let name = member.identity.name.clone();
        self.end_conflict(cx, &name);
        let seq = self.probing.seq();
        let conflict = AddressConflict {
            pinged,
            seq,
            pings: 0,
            sent: 0,
            due: cx.now,
            silent: false,
            moved: false,
            claim: Claim::of(claim),
        };
        self.conflicts.0.insert(name.clone(), conflict);
        self.send_conflict_ping(cx, members, transport, &name);
        Holder::Pinged
    }

    /// Pings the address that had the name.
    fn send_conflict_ping(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        name: &Name,
    ) {
        let Some(conflict) = self.conflicts.0.get_mut(name) else { return };
        conflict.pings += 1;
        conflict.sent += u32::from(!transport.stall.is_stalled());
        conflict.due = cx.now + if conflict.pings < PINGS { gap(cx) } else { 2 * gap(cx) };
        cx.timers.set(Key::AddressConflict(name.clone()), conflict.due);
        let claim = if **name == *members.local.name {
            members.get(name).map(Claim::held)
        } else {
            Some(conflict.claim.clone())
        };
        let Some(Claim { addr, incarnation, meta, versions }) = claim else { return };
        let (addr, port, versions) = (addr.ip(), addr.port(), Some(versions));
        let claim = Alive { node: name, addr, port, incarnation, meta: &meta, versions };
        let ping = Ping {
            node: name,
            seq: conflict.seq,
            source: Source::new(members.local.addr, &members.local.name),
        };
        let parts = transport.packets.begin();
        parts.push_with(|out| claim.encode(out));
        parts.push_with(|out| ping.encode(out));
        transport.packets.finish(cx, conflict.pinged, false);
    }

    /// Takes the next step of an address conflict.
    pub(crate) fn on_address_conflict_due(&mut self, cx: &mut Context, cluster: &mut Cluster, name: &Name) {
        let Some(conflict) = self.conflicts.0.get_mut(name) else { return };
        if conflict.silent {
            self.conflicts.0.remove(name);
            cx.notices.push(Notice::ConflictResolved(name.clone()));
            return;
        }
        if cluster.transport.stall.is_stalled() || cx.now.since(conflict.due) > gap(cx) {
            // This node was paused or could not send, so its pings do not count.
            conflict.pings = 0;
        }
        if conflict.pings < PINGS && conflict.sent < PINGS_MAX {
            return self.send_conflict_ping(cx, &cluster.members, &mut cluster.transport, name);
        }
        conflict.silent = true;
        // For as long as other members may repeat the old address.
        cx.timers.set(Key::AddressConflict(name.clone()), cx.now + cx.config.gossip.to_the_dead);
        let (addr, claim) = (conflict.pinged, conflict.claim.clone());
        cx.trace(|| Decision::Silent { member: name.clone(), addr });
        self.merge_alive(cx, cluster, claim.addr, &claim.about(name));
        if *name == cluster.members.local.name {
            cluster.members.confirm_own_name(cx);
            // Peers now offer the previous run's instances at this address, until this node corrects them.
            self.name_moved(cx, name);
        }
    }

    /// Records that a name has moved to another address.
    pub(crate) fn name_moved(&mut self, cx: &mut Context, name: &Name) {
        if let Some(conflict) = self.conflicts.0.get_mut(name) {
            conflict.moved = true;
            cx.notices.push(Notice::ConflictResolved(name.clone()));
        }
    }

    /// Reports a conflict if the ack is from a name's old address: both nodes are alive.
    pub(crate) fn on_holder_ack(&mut self, cx: &mut Context, members: &Members, seq: u32) {
        let pinged = |(_, conflict): &(&Name, &AddressConflict)| conflict.seq == seq && !conflict.silent;
        let Some(name) = self.conflicts.0.iter().find(pinged).map(|(name, _)| name.clone()) else { return };
        let Some(conflict) = self.end_conflict(cx, &name) else { return };
        let Some(existing) = members.known(&name).cloned() else { return };
        cx.event(Event::Conflict { existing, addr: conflict.claim.addr });
        if *name == *members.local.name {
            cx.notices.push(Notice::OwnNameClaimed);
        } else {
            cx.notices.push(Notice::DuplicateFound(name.clone()));
        }
        cx.notices.push(Notice::ConflictResolved(name));
    }

    fn end_conflict(&mut self, cx: &mut Context, name: &Name) -> Option<AddressConflict> {
        let conflict = self.conflicts.0.remove(name)?;
        cx.timers.cancel(&Key::AddressConflict(name.clone()));
        Some(conflict)
    }
}
