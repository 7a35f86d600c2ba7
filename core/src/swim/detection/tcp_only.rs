//! Keeps the member list current on a node whose datagrams do not get through (`core/docs/gossip.md#members-without-udp`).
//!
//! Such a node hears neither confirmations nor refutations, so frequent push/pulls have to bring both.

use core::net::SocketAddr;
use core::time::Duration;

use crate::cluster::Cluster;
use crate::context::Context;
use crate::context::notice::Notice;
use crate::members::claim::Accusation;
use crate::members::member::State;
use crate::members::table::{Members, Name};
use crate::swim::Swim;
use crate::swim::joining::catch_up::Absence;
use crate::transport::Transport;
use crate::transport::streams::Purpose;

/// Number of member records per probe interval that such a node fetches while it suspects nobody.
const MEMBERS_PER_INTERVAL: usize = 64;
/// It fetches them this many times as fast while it has a suspect.
const SUSPICION_SPEEDUP: usize = 4;

impl Swim {
    pub(crate) fn tcp_only_push_pull_interval(&self, cx: &Context, members: &Members) -> Duration {
        let idle = members.known_len().div_ceil(MEMBERS_PER_INTERVAL).max(2);
        let intervals = if self.suspicions.len() > 0 { idle.div_ceil(SUSPICION_SPEEDUP) } else { idle };
        cx.config.probe.interval.saturating_mul(intervals as u32)
    }

    /// Neither a probe's target nor any helper has responded, so this node's own UDP may be blocked.
    pub(super) fn on_helpers_silent(&mut self, cx: &mut Context, cluster: &mut Cluster, target: SocketAddr) {
        doubt_udp(cx, &mut cluster.transport, None);
        if !cx.config.registry.enabled
            || cx.config.push_pull.interval.is_none()
            || !cluster.members.is_small_cluster()
        {
            return;
        }
        // The helpers may also be gone, if this node was suspended without noticing.
        self.on_absence(cx, &cluster.members, Absence::Suspected, "");
        // No ping can tell the target that it is suspected, and other push/pulls take too long to reach a slow member.
        if cluster.transport.has_spare_streams(cx) {
            let _ = cluster.transport.dial(cx, target, Purpose::Sync);
        }
    }

    /// Counts it as a confirmation that such a peer lists a suspect as suspect or dead.
    ///
    /// That may be an echo of this node's own suspicion, or come from a peer that reaches nobody. It counts once, which leaves
    /// about half of the longest timeout, and only in a cluster that is small enough for a refutation to get around in that time.
    pub(in crate::swim) fn confirm_from_state(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        accusation: &Accusation<'_>,
    ) {
        let is_current =
            cluster.members.known(accusation.node).is_some_and(|it| it.incarnation <= accusation.incarnation);
        let Some(suspicion) = self.suspicions.get_mut(accusation.node).filter(|_| is_current) else { return };
        suspicion.grace.on_peer_agrees();
        if cluster.members.is_small_cluster() && !suspicion.has_confirmation() {
            self.apply_suspect(cx, cluster, accusation);
        }
    }
}

/// Has the registry fall back to TCP until UDP works reliably. `peer` has answered over TCP.
pub(in crate::swim) fn doubt_udp(cx: &mut Context, transport: &mut Transport, peer: Option<Name>) {
    if cx.config.registry.enabled {
        transport.probe_history.tcp_acks = transport.probe_history.tcp_acks.max(1);
        cx.notices.push(Notice::UdpFailed(peer));
    }
}

/// The name of a push/pull's peer, if its state can confirm suspicions here. Scans all members.
pub(in crate::swim) fn confirming_peer(
    cx: &Context,
    members: &Members,
    transport: &Transport,
    addr: SocketAddr,
) -> Option<Name> {
    let mut all = transport.is_tcp_only(cx).then(|| members.trie().iter())?;
    all.find(|it| it.state == State::Alive && it.addr() == addr).map(|it| it.identity.name.clone())
}
