//! Nodes that nobody wants any more.
//!
//! A node lasts as long as its session, not only for a TTL after the last sign of life. One that was created although no
//! answer came, or that could not be deleted in time, would be there until the program ends: a service that does not
//! exist, or a seat that keeps all others waiting. So they are deleted in the background once that is possible.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::task::AbortHandle;
use tokio::time::sleep;
use zookeeper_client::Error as Reason;

use super::session::{ServerConnection, Session};

/// Before nodes are deleted, since whoever got no answer tries again, and may want them after all.
const PAUSE: Duration = Duration::from_secs(1);

/// What is to be deleted on a session.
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
    /// What the session knows its instance by; empty for a seat.
    pub(super) instance: String,
    pub(super) path: String,
    /// The server has put a number behind the path, which is unique without.
    pub(super) is_numbered: bool,
}

impl PendingDeletes {
    /// The node of an instance that is wanted again.
    pub(super) fn take(&mut self, session: i64, instance: &str) -> Option<Node> {
        let is_it = |node: &Node| node.session == session && node.instance == instance;
        self.nodes.iter().position(is_it).map(|place| self.nodes.swap_remove(place))
    }
}

impl Node {
    /// Its whole path, if it may be there.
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

    async fn delete(&self, link: &ServerConnection) -> Result<(), Reason> {
        match self.find(link).await? {
            Some(path) => link.delete(&path).await,
            None => Ok(()),
        }
    }
}

/// A node that becomes rubbish when this is dropped, as happens when an answer is awaited no longer.
pub(super) struct DeleteOnDrop {
    session: Arc<Session>,
    node: Option<Node>,
}

impl DeleteOnDrop {
    pub(super) fn new(session: &Arc<Session>, node: Node) -> DeleteOnDrop {
        DeleteOnDrop { session: session.clone(), node: Some(node) }
    }

    /// It is wanted, or not there.
    pub(super) fn keep(mut self) {
        self.node = None;
    }

    /// Its whole path, if it may be there.
    pub(super) async fn find(&self, link: &ServerConnection) -> Result<Option<String>, Reason> {
        match &self.node {
            Some(node) => node.find(link).await,
            None => Ok(None),
        }
    }

    /// Deletes it now.
    pub(super) async fn delete(self, link: &ServerConnection) -> Result<(), Reason> {
        if let Some(node) = self.node.as_ref().filter(|node| node.session == link.id()) {
            node.delete(link).await?;
            self.session.forget_node(&node.instance, &node.path);
        }
        self.keep();
        Ok(())
    }
}

impl Drop for DeleteOnDrop {
    fn drop(&mut self) {
        let (Some(node), Ok(runtime)) = (self.node.take(), Handle::try_current()) else { return };
        self.session.forget_node(&node.instance, &node.path);
        let mut rubbish = self.session.rubbish();
        if !rubbish.nodes.contains(&node) {
            rubbish.nodes.push(node);
        }
        if rubbish.task.as_ref().is_none_or(AbortHandle::is_finished) {
            rubbish.task = Some(runtime.spawn(clear(Arc::downgrade(&self.session))).abort_handle());
        }
    }
}

/// Deletes all there is. When nobody else has the session, it ends, and its nodes with it.
async fn clear(session: Weak<Session>) {
    loop {
        sleep(PAUSE).await;
        let Some(session) = session.upgrade() else { return };
        if let Ok(link) = session.link().await {
            let nodes = session.rubbish().nodes.clone();
            for node in nodes {
                if !session.rubbish().nodes.contains(&node) {
                    continue;
                }
                let is_over = node.session != link.id()
                    || session.node(&node.instance).is_some_and(|path| path == node.path);
                if is_over || node.delete(&link).await.is_ok() {
                    session.rubbish().nodes.retain(|other| *other != node);
                }
            }
        }
        let mut rubbish = session.rubbish();
        if rubbish.nodes.is_empty() {
            rubbish.task = None;
            return;
        }
    }
}
