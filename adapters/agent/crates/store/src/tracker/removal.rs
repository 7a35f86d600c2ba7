//! Applies `force-leave` to the store (`adapters/agent/docs/store.md#replace-the-store`).
//!
//! A host that has just crashed still counts as alive. Its store must stay until the host has either refuted the
//! removal or left.

use std::time::Duration;

use tidings_agent_runtime::util::mutex::lock;
use tidings_core::Status;
use tokio::time::Instant;

use super::StoreTracker;
use super::context::Context;
use super::locate::Tracking;

/// Time for this agent's node to mark a member as leaving after a `force-leave`.
const INTENT_TIME: Duration = Duration::from_secs(1);

impl StoreTracker {
    /// Applies a `force-leave` of `host` to the store. Unlike the removal of a member, this also works if the host was
    /// reaped, or is alive without the store. Returns whether a store was removed at once.
    pub fn force_leave(&self, host: &str) -> bool {
        let Some(context) = self.0.context.get() else { return false };
        let mut tracking = lock(&self.0.tracking);
        let is_removed = tracking.remove_stores_on(context, host);
        // An agent that has just joined may not know yet whether the member has a store.
        let status = context.catalog.node().view().get(host).map(|member| member.status());
        if !is_removed && matches!(status, Some(Status::Alive | Status::Leaving)) {
            tracking.forced_leaves.insert(host.to_owned(), Instant::now());
        }
        self.0.outdated.notify_one();
        is_removed
    }

    /// The ID of the store that a member announces, alone or as a replica.
    pub fn store_on(&self, host: &str) -> Option<String> {
        let mut stores = self.0.context.get()?.cluster().stores.into_iter();
        stores.find(|store| store.hosts().iter().any(|it| it == host)).map(|store| store.id)
    }

    /// Applies the `force-leave`s of hosts that have left by now. Returns whether the store with this ID has been removed, by
    /// this agent or another one.
    pub fn settle_removal(&self, id: &str) -> bool {
        let Some(context) = self.0.context.get() else { return false };
        let mut tracking = lock(&self.0.tracking);
        tracking.settle_forced_leaves(context);
        self.0.outdated.notify_one();
        tracking.saved.memory.is_removed(id, &context.cluster())
    }
}

impl Tracking {
    fn remove_stores_on(&mut self, context: &Context, host: &str) -> bool {
        let is_removed = self.saved.memory.remove_stores_on(host, &context.cluster());
        if is_removed {
            context.log.warn("store", format_args!("The store on {host:?} was removed by force-leave"));
        }
        is_removed
    }

    /// Whether the last update depends on a member that may still refute a `force-leave`, which causes no event.
    pub(super) fn awaits_refutation(&self, context: &Context) -> bool {
        let view = context.catalog.node().view();
        let status = |name: &str| view.get(name).map(|member| member.status());
        let mut absent = self.peers.iter().filter(|peer| !peer.is_alive);
        !self.forced_leaves.is_empty()
            || self.host().and_then(status) == Some(Status::Leaving)
            || absent.any(|peer| matches!(status(&peer.node), Some(Status::Leaving | Status::Alive)))
    }

    /// Removes the stores of the hosts that have left since their `force-leave`, and forgets those that have refuted it.
    pub(super) fn settle_forced_leaves(&mut self, context: &Context) {
        let (view, mut is_waiting) = (context.catalog.node().view(), false);
        for (host, since) in std::mem::take(&mut self.forced_leaves) {
            match view.get(&host).map(|member| member.status()) {
                None | Some(Status::Left) => _ = self.remove_stores_on(context, &host),
                Some(status) if status == Status::Leaving || since.elapsed() < INTENT_TIME => {
                    is_waiting = true
                }
                Some(_) => continue,
            }
            // Memories name only one of the replicas, which may not be the last one to leave.
            self.forced_leaves.insert(host, since);
        }
        if !is_waiting {
            self.forced_leaves.clear();
        }
    }
}
