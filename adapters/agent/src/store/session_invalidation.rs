//! Invalidates a session when one of its checks turns critical, or when its node fails or leaves. Follows the catalog.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tidings_core::registry::catalog::Node;
use tidings_core::registry::check::Health;
use tidings_core::registry::service::Text;

use super::StoreBackend;
use super::crash_grace::{Liveness, liveness};
use super::indexes::Indexes;
use crate::catalog::LiveCatalog;
use crate::catalog::{SERF_HEALTH, Touched};
use crate::log::Log;
use crate::util::task;

/// How long sessions of unknown nodes survive after start-up or a change of leader, while the agent learns the members.
const STARTUP_GRACE: Duration = Duration::from_secs(60);
/// Pause before a failed or postponed invalidation is retried.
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
    match &*backend {
        StoreBackend::Local(_) => follow(&catalog, &catalog.touched(), &backend, &log).await,
        StoreBackend::Etcd(etcd) => etcd.end_with_checks(&catalog).await,
        StoreBackend::Replicated(replica) => {
            let touched = catalog.touched();
            loop {
                // Earlier changes do not count: a follower that was cut off has seen every node fail.
                tokio::select! {
                    biased;
                    _ = touched.next() => continue,
                    _ = replica.leadership() => {}
                }
                task::select! {
                    () = replica.deposed() => {}
                    () = follow(&catalog, &touched, &backend, &log) => {}
                }
            }
        }
    }
}

async fn follow(catalog: &LiveCatalog, touched: &Touched, backend: &StoreBackend, log: &Log) {
    catalog.synced().await;
    let all_known = tokio::time::sleep(STARTUP_GRACE);
    tokio::pin!(all_known);
    let mut left_over = BTreeSet::new();
    // The previous leader may have been waiting for these nodes.
    for node in with_indexes(backend, Indexes::nodes) {
        if liveness(catalog, &node).await == Liveness::InGrace {
            left_over.insert(node.into());
        }
    }
    let mut is_complete = false;
    loop {
        let again = async {
            match left_over.is_empty() {
                true => std::future::pending().await,
                false => tokio::time::sleep(PAUSE).await,
            }
        };
        let mut nodes = task::select! {
            nodes = touched.next() => nodes,
            () = again => BTreeSet::new(),
            () = &mut all_known, if !is_complete => {
                is_complete = true;
                with_indexes(backend, Indexes::nodes).iter().map(|node| Text::from(node.as_str())).collect()
            }
        };
        nodes.append(&mut left_over);
        for node in nodes {
            if !end_on(catalog, backend, &node, log).await {
                left_over.insert(node);
            }
        }
    }
}

/// Destroys a node's invalid sessions. Returns `false` if the node must be checked again.
async fn end_on(catalog: &LiveCatalog, backend: &StoreBackend, node: &Text, log: &Log) -> bool {
    if !with_indexes(backend, |it| it.has_sessions_on(node)) {
        return true;
    }
    let liveness = liveness(catalog, node).await;
    let invalid = with_indexes(backend, |it| it.invalid_sessions(&catalog.catalog(), node, liveness));
    for (id, reason) in invalid {
        if backend.destroy_session(id).await.is_err() {
            return false;
        }
        log.info("store", format_args!("Invalidated session {id}: {reason}"));
    }
    liveness != Liveness::InGrace
}

fn with_indexes<T: Default>(backend: &StoreBackend, read: impl FnOnce(&Indexes) -> T) -> T {
    match backend {
        StoreBackend::Local(it) => it.with_indexes(read),
        StoreBackend::Replicated(it) => it.with_indexes(read),
        StoreBackend::Etcd(_) => T::default(),
    }
}
