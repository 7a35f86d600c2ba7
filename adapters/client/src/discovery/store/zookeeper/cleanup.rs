//! Deletes orphaned nodes.
//!
//! A node lasts as long as its session, not only for a TTL after the last heartbeat. One that was created although no
//! answer came, or that could not be deleted in time, would be there until the program ends: a service that does not
//! exist, or a candidate that blocks all others. So they are deleted in the background once that is possible.

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::stream::{self, StreamExt as _};
use tokio::runtime::Handle;
use tokio::task::AbortHandle;
use tokio::time::sleep;
use zookeeper_client::Error as Reason;

use super::session::{ServerConnection, Session};

/// Delay before deletion: a caller that got no response retries, and may reuse the node.
const PAUSE: Duration = Duration::from_secs(1);
/// Maximum number of concurrent deletions in the background.
const CONCURRENCY: usize = 64;

#[derive(Default)]
pub(super) struct PendingDeletes {
    nodes: Vec<Node>,
    /// Deletes them.
    task: Option<AbortHandle>,
}

#[derive(Clone, PartialEq)]
pub(super) struct Node {
    /// The number of the session that has it.
    pub(super) session: i64,
    /// The session's key for the instance; empty for a candidate.
    pub(super) instance: String,
    pub(super) path: String,
    /// The server appends a sequence number to the path, which is unique without it.
    pub(super) is_numbered: bool,
}

impl PendingDeletes {
    /// Cancels the deletion of an instance's node, and returns the node.
    pub(super) fn take(&mut self, session: i64, instance: &str) -> Option<Node> {
        let is_it = |node: &Node| node.session == session && node.instance == instance;
        self.nodes.iter().position(is_it).map(|index| self.nodes.swap_remove(index))
    }
}

impl Node {
    /// Whether the background task is going to delete this node.
    pub(super) fn is_queued(&self, session: &Session) -> bool {
        let pending = session.pending_deletes();
        pending.task.as_ref().is_some_and(|task| !task.is_finished()) && pending.nodes.contains(self)
    }

    /// Waits until the background task has deleted this node, or a new registration has taken it over.
    pub(super) async fn dequeued(&self, session: &Session) {
        while session.pending_deletes().nodes.contains(self) {
            sleep(PAUSE / 10).await;
        }
    }

    /// The full path, if the node may exist.
    async fn find(&self, link: &ServerConnection) -> Result<Option<String>, Reason> {
        if !self.is_numbered {
            return Ok(Some(self.path.clone()));
        }
        let Some((parent, start)) = self.path.rsplit_once('/') else { return Ok(None) };
        let names = match link.client.list_children(parent).await {
            Err(Reason::NoNode) => return Ok(None),
            names => names?,
        };
        Ok(names.iter().find(|name| name.starts_with(start)).map(|name| format!("{parent}/{name}")))
    }

    async fn delete(&self, link: &ServerConnection, is_unused: impl Fn() -> bool) -> Result<(), Reason> {
        match self.find(link).await? {
            Some(path) => link.delete(&path, is_unused).await,
            None => Ok(()),
        }
    }
}

/// Queues a node for deletion on drop, as when a request is cancelled.
pub(super) struct DeleteOnDrop {
    session: Arc<Session>,
    node: Option<Node>,
    /// If set, the node is spared once it belongs to another registration.
    registration: Option<u64>,
}

impl DeleteOnDrop {
    pub(super) fn new(session: &Arc<Session>, node: Node) -> DeleteOnDrop {
        DeleteOnDrop { session: session.clone(), node: Some(node), registration: None }
    }

    /// Spares the node if a registration other than `registration` has taken it over by the time of the drop.
    pub(super) fn unless_handed_over(mut self, registration: Option<u64>) -> DeleteOnDrop {
        self.registration = registration;
        self
    }

    /// Disarms the guard: the node is in use, or does not exist.
    pub(super) fn keep(mut self) {
        self.node = None;
    }

    /// The full path, if the node may exist.
    pub(super) async fn find(&self, link: &ServerConnection) -> Result<Option<String>, Reason> {
        match &self.node {
            Some(node) => node.find(link).await,
            None => Ok(None),
        }
    }

    /// Deletes it now.
    pub(super) async fn delete(self, link: &ServerConnection) -> Result<(), Reason> {
        if let Some(node) = self.node.as_ref().filter(|node| node.session == link.id()) {
            node.delete(link, || true).await?;
            self.session.forget_node(&node.instance, &node.path);
        }
        self.keep();
        Ok(())
    }
}

impl Drop for DeleteOnDrop {
    fn drop(&mut self) {
        let (Some(node), Ok(runtime)) = (self.node.take(), Handle::try_current()) else { return };
        if self.registration.is_some_and(|own| self.session.is_handed_over(&node.instance, own)) {
            return;
        }
        self.session.forget_node(&node.instance, &node.path);
        let mut pending_deletes = self.session.pending_deletes();
        if !pending_deletes.nodes.contains(&node) {
            pending_deletes.nodes.push(node);
        }
        if pending_deletes.task.as_ref().is_none_or(AbortHandle::is_finished) {
            pending_deletes.task = Some(runtime.spawn(clear(Arc::downgrade(&self.session))).abort_handle());
        }
    }
}

/// Deletes the queued nodes. If the session is dropped first, its nodes end with it.
async fn clear(session: Weak<Session>) {
    loop {
        sleep(PAUSE).await;
        let Some(session) = session.upgrade() else { return };
        if let Ok(link) = session.link().await {
            let nodes = session.pending_deletes().nodes.clone();
            stream::iter(nodes)
                .for_each_concurrent(CONCURRENCY, |node| clear_one(&session, &link, node))
                .await;
        }
        let mut pending_deletes = session.pending_deletes();
        if pending_deletes.nodes.is_empty() {
            pending_deletes.task = None;
            return;
        }
    }
}

async fn clear_one(session: &Session, link: &ServerConnection, node: Node) {
    let is_unused =
        || node.is_queued(session) && session.node(&node.instance).is_none_or(|path| path != node.path);
    if node.session != link.id() || !is_unused() || node.delete(link, is_unused).await.is_ok() {
        session.pending_deletes().nodes.retain(|other| *other != node);
    }
}
