//! Ends sessions with their checks and their nodes, as these change in the catalog.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tidings_core::registry::catalog::Node;
use tidings_core::registry::check::Health;
use tidings_core::registry::service::Text;

use super::StoreBackend;
use super::local::Local;
use crate::catalog::LiveCatalog;
use crate::log::Log;

/// The check that every member has.
pub(crate) const SERF_HEALTH: &str = "serfHealth";
/// An agent that has just started does not know all members: sessions on those that it does not know live on for so
/// long.
const PATIENCE: Duration = Duration::from_secs(60);
/// Time between attempts to end a session that cannot be ended now.
const PAUSE: Duration = Duration::from_secs(1);

/// How a check fares; `None`: the node has no such check.
pub(crate) fn health(node: &Node, check: &str) -> Option<Health> {
    if check == SERF_HEALTH {
        return node.membership();
    }
    node.checks().find(|shown| **shown.id() == *check)?.record().check().map(|check| check.status)
}

/// Ends sessions until it is aborted.
pub(crate) async fn run(directory: LiveCatalog, keeper: Arc<StoreBackend>, log: Log) {
    let local = match &*keeper {
        StoreBackend::Local(local) => local,
        StoreBackend::Etcd(etcd) => return etcd.end_with_checks(&directory).await,
    };
    let touched = directory.touched();
    directory.settled().await;
    let all_known = tokio::time::sleep(PATIENCE);
    tokio::pin!(all_known);
    let mut left_over = BTreeSet::new();
    let mut is_complete = false;
    loop {
        let again = async {
            match left_over.is_empty() {
                true => std::future::pending().await,
                false => tokio::time::sleep(PAUSE).await,
            }
        };
        let mut nodes = tokio::select! {
            nodes = touched.next() => nodes,
            () = again => BTreeSet::new(),
            () = &mut all_known, if !is_complete => {
                is_complete = true;
                local.nodes().iter().map(|node| Text::from(node.as_str())).collect()
            }
        };
        nodes.append(&mut left_over);
        for node in nodes {
            if !end_on(&directory, local, &node, &log).await {
                left_over.insert(node);
            }
        }
    }
}

/// Ends the sessions on a node that must end. Returns whether that was possible.
async fn end_on(directory: &LiveCatalog, local: &Local, node: &Text, log: &Log) -> bool {
    let invalid = local.invalid_sessions(&directory.catalog(), node);
    for (id, reason) in invalid {
        if local.end(id).await.is_err() {
            return false;
        }
        log.info("store", format_args!("Session {id} ends: {reason}"));
    }
    true
}
