//! What clients ask of the process around the node: to end when it has left, and to read its configuration again.

use tidings_tokio::Error;
use tokio::sync::{Mutex, mpsc, oneshot, watch};

use crate::control::Control;

/// Where a client waits for what came of a reload.
pub(crate) type ReloadReply = oneshot::Sender<Result<(), String>>;

/// The process, as clients ask it. Clones share it.
#[derive(Clone)]
pub(crate) struct Process {
    /// Set once a client made the agent leave and has been told so.
    left: watch::Sender<bool>,
    reload: mpsc::Sender<ReloadReply>,
}

/// What clients ask, as the process hears it. Without this they are refused.
pub(crate) struct ProcessRequests {
    left: watch::Receiver<bool>,
    reloads: Mutex<mpsc::Receiver<ReloadReply>>,
}

impl Process {
    pub(crate) fn new() -> (Process, ProcessRequests) {
        let (left, has_left) = watch::channel(false);
        let (reload, reloads) = mpsc::channel(1);
        (Process { left, reload }, ProcessRequests { left: has_left, reloads: Mutex::new(reloads) })
    }

    /// Has the configuration read again, and waits until it is in force.
    ///
    /// # Errors
    /// It cannot be used, and nothing has changed.
    pub(crate) async fn reload(&self) -> Result<(), String> {
        let (reply, result) = oneshot::channel();
        // An agent that ends answers nobody.
        let _ = self.reload.send(reply).await;
        result.await.unwrap_or_else(|_| Err("the agent does not reload".to_owned()))
    }

    /// Leaves the cluster. The process ends when what this gives is dropped: when the client has been told.
    ///
    /// # Errors
    /// A leave is under way already.
    pub(crate) async fn leave(&self, control: &Control) -> Result<oneshot::Sender<()>, Error> {
        control.leave_for_client(self.left.clone()).await
    }

    /// Waits until a client made the agent leave and has been told so.
    pub(crate) async fn left(&self) {
        // The sender lives as long as this.
        let _ = self.left.subscribe().wait_for(|left| *left).await;
    }
}

impl ProcessRequests {
    /// Waits until a client made the agent leave and has been told so.
    pub(crate) async fn left(&self) {
        if self.left.clone().wait_for(|left| *left).await.is_err() {
            // Nobody can ask any more.
            std::future::pending().await
        }
    }

    /// Waits until a client asks for the configuration to be read again.
    pub(crate) async fn reload(&self) -> ReloadReply {
        match self.reloads.lock().await.recv().await {
            Some(reply) => reply,
            None => std::future::pending().await,
        }
    }
}
