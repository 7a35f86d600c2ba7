//! Invalidates a session when one of its checks turns critical, or when its node fails or leaves. Follows the catalog.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidings_agent_catalog::{LiveCatalog, Touched};
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::task::{self, BoxFuture};
use tidings_core::registry::service::Text;
use tidings_core::store::SessionId;
use tidings_core::{CommandError, RequestError, Status};
use tidings_tokio::Error;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::StoreBackend;
use super::crash_grace::{Liveness, liveness};
use super::indexes::Indexes;

/// After this time, gossip has brought the catalog up to date by itself. It covers two push/pull intervals.
const CATCH_UP_TIME: Duration = Duration::from_secs(60);
/// Time for the records to arrive after a push/pull, and for a member to respond.
const SYNC_TIME: Duration = Duration::from_secs(2);
/// Maximum number of nodes that a review contacts at a time.
const CONTACTS_MAX: usize = 32;
/// Pause before a failed or postponed invalidation is retried.
const PAUSE: Duration = Duration::from_secs(1);
/// Maximum number of invalidations that share a write to the disk.
const BATCH_MAX: usize = 1024;
/// Finding a node's invalid sessions looks at each of their checks. A pause this many times as long bounds its share of
/// the CPU while a client registers thousands of checks.
const PAUSE_FACTOR: u32 = 20;

/// Runs until it is aborted.
pub fn run(catalog: LiveCatalog, backend: Arc<StoreBackend>, log: Log) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let started = Instant::now();
        match &*backend {
            StoreBackend::Local(_) => follow(&catalog, &catalog.touched(), &backend, started, &log).await,
            StoreBackend::Etcd(etcd) => etcd.end_with_checks(&catalog).await,
            StoreBackend::Replicated(replica) => {
                let touched = catalog.touched();
                loop {
                    // Earlier changes are left to the review: a follower that was cut off has seen every node fail.
                    tokio::select! {
                        biased;
                        _ = touched.next() => continue,
                        _ = replica.leadership() => {}
                    }
                    task::select! {
                        () = replica.deposed() => {}
                        () = follow(&catalog, &touched, &backend, started, &log) => {}
                    }
                }
            }
        }
    })
}

/// `started`: when this agent has started.
async fn follow(
    catalog: &LiveCatalog,
    touched: &Touched,
    backend: &Arc<StoreBackend>,
    started: Instant,
    log: &Log,
) {
    catalog.synced().await;
    let reviews = async {
        let _ = tokio::join!(timeout(CATCH_UP_TIME, review(catalog, backend, started)), sleep(CATCH_UP_TIME));
        backend.with_indexes(Indexes::nodes).iter().for_each(|node| catalog.touch(node));
    };
    let changes = async {
        let mut left_over = BTreeSet::new();
        loop {
            let mut nodes = task::select! {
                nodes = touched.next() => nodes,
                () = sleep(PAUSE), if !left_over.is_empty() => BTreeSet::new(),
            };
            nodes.append(&mut left_over);
            left_over = invalidate(catalog, backend, nodes, log).await;
        }
    };
    tokio::join!(reviews, changes);
}

/// Finds the sessions that became invalid before this agent served the store, and marks their nodes as changed.
async fn review(catalog: &LiveCatalog, backend: &StoreBackend, started: Instant) {
    let (mut nodes, mut contacts) = (VecDeque::from(backend.with_indexes(Indexes::nodes)), JoinSet::new());
    loop {
        while contacts.len() < CONTACTS_MAX
            && let Some(node) = nodes.pop_front()
        {
            let liveness = liveness(catalog, &node).await;
            if liveness == Liveness::InGrace {
                // The previous leader may have been waiting for this node.
                catalog.touch(&node);
            } else if !invalid_sessions(catalog, backend, &node, liveness).is_empty() {
                let catalog = catalog.clone();
                contacts
                    .spawn(task::boxed(async move { (is_current(&catalog, &node, started).await, node) }));
            }
        }
        match contacts.join_next().await {
            Some(Ok((true, node))) => catalog.touch(&node),
            Some(Ok((false, node))) => nodes.push_back(node),
            _ => return,
        }
    }
}

/// Checks what the catalog says about a node against its source, because this agent may have been down or cut off.
/// Takes at least [`SYNC_TIME`].
async fn is_current(catalog: &LiveCatalog, name: &str, started: Instant) -> bool {
    let (node, view) = (catalog.node(), catalog.node().view());
    let owner = catalog.snapshot().node(name).map_or_else(|| name.into(), |it| it.owner().clone());
    let source = match view.get(&owner).map(|member| (member.status(), member.addr())) {
        Some((Status::Failed, _)) => {
            sleep(SYNC_TIME).await;
            // A running agent refuses this request.
            let response =
                async { node.ask_member(&*owner, Bytes::new(), SYNC_TIME).await?.whole().await }.await;
            return matches!(
                response,
                Err(Error::Command(CommandError::Request(RequestError::NotReached { .. })))
            );
        }
        Some(_) if *owner == *view.local_name() => None,
        Some((Status::Alive, addr)) => Some(addr),
        // After a restart of the whole cluster, no member may know the node yet.
        None if started.elapsed() < CATCH_UP_TIME => {
            sleep(SYNC_TIME).await;
            return false;
        }
        _ => view
            .iter()
            .find(|it| it.status() == Status::Alive && it.name() != view.local_name())
            .map(|it| it.addr()),
    };
    // A join is a push/pull, which also compares the records.
    let is_synced = match source {
        Some(addr) => node.join(vec![addr.to_string()], false).await.is_ok(),
        None => true,
    };
    sleep(SYNC_TIME).await;
    is_synced
}

/// Destroys the invalid sessions of these nodes. Returns the nodes that must be checked again.
async fn invalidate(
    catalog: &LiveCatalog,
    backend: &Arc<StoreBackend>,
    nodes: BTreeSet<Text>,
    log: &Log,
) -> BTreeSet<Text> {
    let (mut again, mut invalid, mut busy) = (BTreeSet::new(), Vec::new(), Duration::ZERO);
    for node in nodes.iter().filter(|node| backend.with_indexes(|it| it.has_sessions_on(node))) {
        let (liveness, begun) = (liveness(catalog, node).await, Instant::now());
        invalid.extend(invalid_sessions(catalog, backend, node, liveness));
        busy += begun.elapsed();
        again.extend((liveness == Liveness::InGrace).then(|| node.clone()));
    }
    for batch in invalid.chunks(BATCH_MAX) {
        let destroy = |(id, reason): (SessionId, String)| {
            let (backend, log) = (Arc::clone(backend), log.clone());
            task::boxed(async move {
                let result = backend.destroy_session(id).await;
                result.inspect(|()| log.info("store", format_args!("Invalidated session {id}: {reason}")))
            })
        };
        if batch
            .iter()
            .cloned()
            .map(destroy)
            .collect::<JoinSet<_>>()
            .join_all()
            .await
            .iter()
            .any(Result::is_err)
        {
            return nodes;
        }
    }
    if !busy.is_zero() {
        sleep(PAUSE.min(busy * PAUSE_FACTOR)).await;
    }
    again
}

fn invalid_sessions(
    catalog: &LiveCatalog,
    backend: &StoreBackend,
    node: &str,
    liveness: Liveness,
) -> Vec<(SessionId, String)> {
    backend.with_indexes(|it| it.invalid_sessions(&catalog.snapshot(), node, liveness))
}
