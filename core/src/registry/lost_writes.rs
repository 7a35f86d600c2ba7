//! Asks a peer for the changes that the previous run could not save. `own/lost_writes.rs` applies them.

use super::state::Registry;
use super::sync_session::SyncSession;
use crate::cluster::Cluster;
use crate::context::Context;
use crate::transport::streams::Purpose;

impl Registry {
    /// Called while this node has peers. A fetch needs one round trip less than a comparison, so the peer of the first
    /// comparison responds before it gets this node's new versions.
    pub(super) fn fetch_lost_writes(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        let queries = self.own.take_lost_write_queries(cx, &self.table);
        if queries.is_empty() {
            return;
        }
        let Cluster { members, transport, .. } = cluster;
        let comparing = self.sync.current.and_then(|id| transport.streams.get_mut(id)).map(|it| it.peer);
        let peer = comparing.or_else(|| {
            Some(members.random_marked(&mut cx.rng, 1, |it| *it.name() != *self.own.me).first()?.addr())
        });
        if let Some(id) = peer.and_then(|peer| transport.dial(cx, peer, Purpose::Registry).ok()) {
            self.sync.sessions.insert(id, SyncSession::fetch(&queries));
        }
    }
}
