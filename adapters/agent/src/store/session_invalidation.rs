//! Invalidates a session when one of its checks turns critical, or when its node fails or leaves. Follows the catalog.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tidings_core::registry::catalog::Node;
use tidings_core::registry::check::Health;
use tidings_core::registry::service::Text;

use super::StoreBackend;
use super::local::Local;
use crate::catalog::LiveCatalog;
use crate::catalog::SERF_HEALTH;
use crate::log::Log;

/// How long sessions of unknown nodes survive after start-up, while the agent learns the members.
const STARTUP_GRACE: Duration = Duration::from_secs(60);
/// Pause before a failed invalidation is retried.
const PAUSE: Duration = Duration::from_secs(1);

/// A check's status; `None`: the node has no such check.
pub(crate) fn health(node: &Node, check: &str) -> Option<Health> {
    if check == SERF_HEALTH {
        return node.membership();
    }
    node.checks().find(|shown| **shown.id() == *check)?.record().check().map(|check| check.status)
}

/// Runs until it is aborted.
pub(crate) async fn run(catalog: LiveCatalog, backend: Arc<StoreBackend>, log: Log) {
    let local = match &*backend {
        StoreBackend::Local(local) => local,
        StoreBackend::Etcd(etcd) => return etcd.end_with_checks(&catalog).await,
    };
    let touched = catalog.touched();
    catalog.synced().await;
    let all_known = tokio::time::sleep(STARTUP_GRACE);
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
            if !end_on(&catalog, local, &node, &log).await {
                left_over.insert(node);
            }
        }
    }
}

/// Destroys a node's invalid sessions. Returns whether that succeeded.
async fn end_on(catalog: &LiveCatalog, local: &Local, node: &Text, log: &Log) -> bool {
    let invalid = local.invalid_sessions(&catalog.catalog(), node);
    for (id, reason) in invalid {
        if local.end(id).await.is_err() {
            return false;
        }
        log.info("store", format_args!("Invalidated session {id}: {reason}"));
    }
    true
}
