//! Gives up a store that should not have been created.
//!
//! A server with Consul's `bootstrap` and no join addresses creates a store at once. If it has merely lost its disk, the
//! other servers find it a little later, and two stores would make all requests fail.

use std::time::Duration;

use tokio::time::sleep;

use crate::lineage::Lineage;
use crate::member::Member;
use crate::status::Peer;

const INTERVAL: Duration = Duration::from_millis(500);

/// Returns the leader of the cluster's real store, once this replica's store has turned out to be superfluous.
pub(crate) async fn wait(member: &Member) -> String {
    let store = &member.machine.identity().store;
    // Several voters, so that two stores never yield to each other.
    let leads_real_store = |peer: &Peer| {
        let voters = peer.advert.quorum.iter().flat_map(|it| &it.members).filter(|it| it.is_voter);
        peer.is_alive
            && peer.advert.store.as_ref().is_some_and(|it| it.lineage(store) != Lineage::Same)
            && voters.count() > 1
    };
    while member.shared.settings.is_elastic && store.predecessors.is_empty() {
        sleep(INTERVAL).await;
        if !is_alone_and_empty(member) {
            continue;
        }
        let cluster = member.shared.host.cluster();
        // With another store in sight, the agent accepts no more writes.
        if let Some(leader) =
            cluster.peers.into_iter().find(leads_real_store).filter(|_| cluster.has_other_store)
        {
            return leader.node;
        }
    }
    std::future::pending().await
}

fn is_alone_and_empty(member: &Member) -> bool {
    let (metrics, contents) = (member.metrics(), member.machine.contents());
    // After a restart, the contents are empty until the log has been applied.
    metrics.last_applied >= member.log.last()
        && metrics.membership_config.nodes().map(|(id, _)| *id).eq([metrics.id])
        && contents.store().with_prefix(b"").next().is_none()
        && contents.store().sessions().next().is_none()
}
