//! Invalidates sessions in etcd whose checks fail in the catalog.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidings_agent_catalog::LiveCatalog;
use tidings_agent_runtime::task;
use tidings_net::etcd::EtcdError;

use super::Etcd;
use crate::crash_grace::{Liveness, liveness};

/// Pause before a failed or postponed invalidation is retried.
const PAUSE: Duration = Duration::from_secs(1);

impl Etcd {
    /// Runs until it is dropped.
    pub(crate) async fn end_with_checks(&self, catalog: &LiveCatalog) {
        let touched = catalog.touched();
        catalog.synced().await;
        // Nodes to retry, and whether their catalog entry has changed.
        let mut left_over: BTreeMap<String, bool> = BTreeMap::new();
        loop {
            let (nodes, has_changed): (BTreeSet<String>, bool) = task::select! {
                nodes = touched.next() => (nodes.iter().map(|node| node.to_string()).collect(), true),
                nodes = self.backend.cache.unchecked() => (nodes, false),
                () = tokio::time::sleep(PAUSE), if !left_over.is_empty() => (BTreeSet::new(), false),
            };
            let mut all = std::mem::take(&mut left_over);
            for node in nodes {
                *all.entry(node).or_default() |= has_changed;
            }
            for (node, has_changed) in all {
                let liveness = liveness(catalog, &node).await;
                if liveness == Liveness::InGrace {
                    left_over.insert(node.clone(), has_changed);
                }
                if let Err(error) = self.end_on(catalog, &node, has_changed, liveness).await {
                    let log = &self.backend.log;
                    log.debug(
                        "store",
                        format_args!("Failed to invalidate sessions of node {node}, will retry: {error}"),
                    );
                    left_over.insert(node, has_changed);
                }
            }
        }
    }

    async fn end_on(
        &self,
        catalog: &LiveCatalog,
        node: &str,
        has_changed: bool,
        liveness: Liveness,
    ) -> Result<(), EtcdError> {
        let ends = match catalog.snapshot() {
            // This agent has never seen the node, but its catalog may be incomplete.
            catalog if !has_changed && catalog.node(node).is_none() => Vec::new(),
            catalog => self.backend.cache.invalid_sessions(&catalog, &self.backend.node, node, liveness),
        };
        let mut done = Ok(());
        for (id, reason) in ends {
            match self.backend.end(id).await {
                Ok(()) => {
                    self.backend.log.info("store", format_args!("Invalidated session {id}: {reason}"));
                }
                Err(error) => done = done.and(Err(error)),
            }
        }
        done
    }
}
