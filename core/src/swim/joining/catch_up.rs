//! Corrects the member list of a node that was suspended or cut off (`core/docs/gossip.md#outdated-member-lists`).
//!
//! Such a node still lists the members that departed while it was away. Nobody gossips about them anymore, and nobody
//! confirms its suspicions, so its own probes would take half a minute to find out. It therefore asks a peer for its
//! state, and [verifies](crate::swim::claims::verification) the members that the peer does not list as alive.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use crate::cluster::Cluster;
use crate::collections::shared_code::InsertAll as _;
use crate::collections::trie::Record as _;
use crate::context::Context;
use crate::context::timers::Key;
use crate::interface::input::StreamId;
use crate::members::member::{Member, State};
use crate::members::table::{Members, Name};
use crate::swim::Swim;
use crate::swim::detection::suspicion::bounds;
use crate::swim::joining::push_pull::start_push_pull;
use crate::swim::joining::reconnect::is_established;
use crate::transport::streams::Purpose;
use crate::wire::message::PushNode;

/// Peers that are asked, one per probe timeout, until one responds.
const ATTEMPTS: u8 = 6;
/// After this many attempts, TCP may be blocked, so the node pings all members instead.
const ATTEMPTS_BEFORE_PINGS: u8 = 2;
/// It does so only up to this cluster size.
const PINGED_MAX: usize = 1024;
/// Signs that can repeat without end start at most one catch-up in this many probe intervals.
const PAUSE_PROBES: u32 = 10;

/// Why a node thinks that it has missed changes to the member list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::swim) enum Absence {
    /// A peer suspects it, or none of its helpers has responded.
    Suspected,
    /// A peer has declared it dead, or its own clock shows a pause that long.
    Failed,
    /// A peer does not know it, and so has probably reaped it.
    Unknown,
}

#[derive(Clone, Debug)]
pub(in crate::swim) struct CatchUp {
    /// The member to ask next, because it has just shown that it is running.
    peer: Option<Name>,
    attempts: u8,
    is_long: bool,
    /// The stream of the first attempt. An earlier stream may lead to a peer that was away too.
    first_stream: Option<StreamId>,
    has_response: bool,
}

impl Swim {
    /// Starts a catch-up. `peer` is the member that has noticed the absence.
    pub(in crate::swim) fn on_absence(
        &mut self,
        cx: &mut Context,
        members: &Members,
        absence: Absence,
        peer: &str,
    ) {
        let is_enabled = cx.config.registry.enabled && cx.config.push_pull.interval.is_some();
        // A suspended clock does not end a pause, so a mere suspicion must not hide a long absence.
        let is_long = absence != Absence::Suspected;
        let is_paused = absence != Absence::Failed && cx.timers.is_set(&Key::CatchUpPause(is_long));
        if !is_enabled || is_paused || !members.others_alive() || members.local.is_leaving() {
            return;
        }
        cx.timers
            .set(Key::CatchUpPause(is_long), cx.now + cx.config.probe.interval.saturating_mul(PAUSE_PROBES));
        // A peer that this node does not consider alive was on the other side of a partition, and its list is no better.
        let peer =
            members.known(peer).filter(|it| it.state == State::Alive && *it.name() != *members.local.name);
        let all = self.verifications.get_or_insert_default();
        let is_long = is_long || all.catch_up.as_ref().is_some_and(|it| it.is_long);
        all.catch_up = Some(CatchUp {
            peer: peer.map(|it| it.identity.name.clone()),
            attempts: 0,
            is_long,
            first_stream: None,
            has_response: false,
        });
        cx.timers.set(Key::CatchUp, cx.now);
    }

    /// This node's timers have run `late`.
    pub(crate) fn on_pause(&mut self, cx: &mut Context, members: &Members, late: Duration) {
        if late >= bounds(&cx.config, 1).0 {
            self.on_absence(cx, members, Absence::Failed, "");
        }
    }

    pub(crate) fn is_catching_up(&self) -> bool {
        self.verifications.as_ref().is_some_and(|it| it.catch_up.is_some())
    }

    /// Whether [`is_certain_of`](Self::is_certain_of) may exclude a member.
    pub(crate) fn has_uncertain_members(&self) -> bool {
        self.verifications.as_ref().is_some_and(|it| !it.is_idle())
    }

    /// Whether this node's state may list a member. A receiver that has reaped the member would add it again.
    ///
    /// `dialed` is the receiver's address if this node has opened the stream. That receiver needs to find itself in
    /// the state, or it could not tell whether the state was meant for an earlier user of its address.
    pub(crate) fn is_certain_of(
        &self,
        members: &Members,
        member: &Member,
        dialed: Option<SocketAddr>,
    ) -> bool {
        let Some(all) = &self.verifications else { return true };
        let is_pending = all.catch_up.is_some() && dialed.is_some() || all.contains(member.name());
        !is_pending || *member.name() == *members.local.name || Some(member.addr()) == dialed
    }

    /// Asks the next peer for its state.
    pub(crate) fn on_catch_up_due(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        let Cluster { members, transport, .. } = cluster;
        let Some(all) = self.verifications.as_mut() else { return };
        let Some(catch_up) = all.catch_up.as_mut().filter(|it| it.attempts < ATTEMPTS) else {
            all.catch_up = None;
            return;
        };
        cx.timers.set(Key::CatchUp, cx.now + cx.config.probe.timeout);
        catch_up.first_stream.get_or_insert(StreamId::dialled(transport.streams.next));
        match catch_up.peer.take().and_then(|name| members.known(&name)) {
            // If the stream table is full, the next attempt makes up for it.
            Some(peer) => _ = transport.dial(cx, peer.addr(), Purpose::Sync),
            None => start_push_pull(cx, members, transport),
        }
        catch_up.attempts += 1;
        let is_blocked = !catch_up.has_response && catch_up.attempts == ATTEMPTS_BEFORE_PINGS + 1;
        if catch_up.is_long && is_blocked && members.len() <= PINGED_MAX {
            all.has_contact = false;
            live_peers(members).iter().for_each(|member| self.verify_departure(cx, member, None));
        }
    }

    /// A push/pull has failed, so a catch-up need not wait for it.
    pub(super) fn on_push_pull_failed(&self, cx: &mut Context) {
        if self.is_catching_up() {
            cx.timers.set_unless_earlier(Key::CatchUp, cx.now + cx.config.probe.timeout / 10);
        }
    }

    /// Ends the catch-up, unless it needs a second opinion: hosts are often suspended and resumed together.
    fn on_catch_up_response(&mut self, cx: &mut Context, stream: StreamId) {
        let Some(all) = self.verifications.as_mut() else { return };
        let Some(catch_up) =
            all.catch_up.as_mut().filter(|it| it.first_stream.is_some_and(|first| first <= stream))
        else {
            return;
        };
        if catch_up.is_long && !core::mem::replace(&mut catch_up.has_response, true) {
            cx.timers.set(Key::CatchUp, cx.now);
        } else {
            all.catch_up = None;
            cx.timers.cancel(&Key::CatchUp);
        }
    }

    /// Verifies the members that the response to a periodic push/pull does not list, if this node has been away. The peer
    /// has forgotten or reaped them. `was_catching_up` is the state before the response was merged.
    pub(crate) fn on_periodic_response<'a>(
        &mut self,
        cx: &mut Context,
        members: &Members,
        stream: StreamId,
        nodes: impl Iterator<Item = PushNode<'a>> + Clone,
        was_catching_up: bool,
    ) {
        if was_catching_up {
            self.on_catch_up_response(cx, stream);
        } else if cx.config.registry.enabled
            && is_established(cx, members)
            && nodes.clone().all(|it| *it.name != *members.local.name)
        {
            // Without UDP, this may be the first sign of being reaped. Peers accept this node from the short state of a
            // catch-up, even if they cannot reach it.
            self.on_absence(cx, members, Absence::Unknown, "");
            if !self.is_catching_up() {
                return;
            }
        } else {
            return;
        }
        let listed: BTreeSet<&str> =
            nodes.map(|it| it.name).filter(|it| members.known(it).is_some()).insert_all();
        for member in live_peers(members).iter().filter(|it| !listed.contains(it.name())) {
            self.verify_departure(cx, member, Some(member.incarnation));
        }
    }
}

fn live_peers(members: &Members) -> Vec<Member> {
    members.trie().iter().filter(|it| it.live() && *it.name() != *members.local.name).cloned().collect()
}
