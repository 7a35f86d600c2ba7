//! Keeps the member list current on a node whose datagrams do not get through (`core/docs/gossip.md#members-without-udp`).
//!
//! Such a node hears neither confirmations nor refutations, so frequent push/pulls have to bring both.

use core::net::SocketAddr;
use core::time::Duration;

use crate::context::Context;
use crate::swim::table::claim::Accusation;
use crate::swim::table::member::State;
use crate::swim::table::members::Name;
use crate::swim::{Notice, Swim};

/// Number of member records per probe interval that such a node fetches while it suspects nobody.
const MEMBERS_PER_INTERVAL: usize = 64;
/// It fetches them this many times as fast while it has a suspect.
const SUSPICION_SPEEDUP: usize = 4;

impl Swim {
    /// Has the registry fall back to TCP until UDP works reliably. `peer` has answered over TCP.
    pub(super) fn doubt_udp(&mut self, cx: &Context, peer: Option<Name>) {
        if cx.config.registry.enabled {
            self.probing.history.tcp_acks = self.probing.history.tcp_acks.max(1);
            self.notices.push(Notice::UdpFailed(peer));
        }
    }

    pub(crate) fn tcp_only_push_pull_interval(&self, cx: &Context) -> Duration {
        let idle = self.members.known_len().div_ceil(MEMBERS_PER_INTERVAL).max(2);
        let intervals = if self.suspicions.len() > 0 { idle.div_ceil(SUSPICION_SPEEDUP) } else { idle };
        cx.config.probe.interval.saturating_mul(intervals as u32)
    }

    /// Whether this node depends on frequent push/pulls. The registry schedules them.
    pub(crate) fn is_tcp_only(&self, cx: &Context) -> bool {
        self.probing.history.is_tcp_only() && cx.config.registry.enabled
    }

    /// The name of a push/pull's peer, if its state can confirm suspicions here. Scans all members.
    pub(in crate::swim) fn confirming_peer(&self, cx: &Context, addr: SocketAddr) -> Option<Name> {
        let mut members = self.is_tcp_only(cx).then(|| self.members.trie().iter())?;
        members.find(|it| it.state == State::Alive && it.addr() == addr).map(|it| it.identity.name.clone())
    }

    /// Counts it as a confirmation that such a peer has a suspect in this state.
    ///
    /// A mere suspicion may be an echo of this node's own. It counts once, which leaves about half of the longest timeout,
    /// and only in a cluster that is small enough for a refutation to get around in that time.
    pub(in crate::swim) fn confirm_from_state(
        &mut self,
        cx: &mut Context,
        accusation: &Accusation<'_>,
        state: State,
    ) {
        let is_small = self.members.known_len() <= 2 * MEMBERS_PER_INTERVAL;
        let is_current =
            self.members.known(accusation.node).is_some_and(|it| it.incarnation <= accusation.incarnation);
        let Some(suspicion) = self.suspicions.get_mut(accusation.node).filter(|_| is_current) else { return };
        suspicion.grace.on_peer_agrees();
        if state == State::Dead || is_small && !suspicion.has_confirmation() {
            self.apply_suspect(cx, accusation);
        }
    }
}
