//! Requests to the process around the node: leave and exit, or reload. RPC and HTTP both go through [`Process`].

use tidings_agent_member::control::{Control, Left};
use tidings_agent_runtime::task;
use tidings_tokio::Error;
use tokio::sync::{mpsc, oneshot, watch};

/// A client's request to reload the configuration: the channel for the result.
pub type ReloadRequest = oneshot::Sender<Result<(), String>>;

/// A shared handle to the agent's process.
#[derive(Clone, Debug)]
pub struct Process {
    /// Set once a client's leave request has been answered.
    left: watch::Sender<bool>,
    pub reloads: mpsc::Sender<ReloadRequest>,
}

impl Process {
    /// Reloads fail if `reloads` has no receiver.
    pub fn new(reloads: mpsc::Sender<ReloadRequest>) -> Process {
        Process { left: watch::Sender::new(false), reloads }
    }

    /// Requests a reload, and waits until it has taken effect.
    ///
    /// # Errors
    /// The configuration is invalid. Nothing has changed.
    pub async fn reload(&self) -> Result<(), String> {
        let (reply, result) = oneshot::channel();
        // A failed send drops `reply`, which yields the error below.
        let _ = self.reloads.send(reply).await;
        result.await.unwrap_or_else(|_| Err("this agent has no configuration to reload".to_owned()))
    }

    /// Leaves the cluster, even if the client disconnects. Drop the sender after answering the client: the process then exits.
    ///
    /// # Errors
    /// See [`Control::leave`].
    pub async fn leave(&self, control: &Control, force: bool) -> Result<(Left, oneshot::Sender<()>), Error> {
        let (reply, result) = oneshot::channel();
        let (answering, answered) = oneshot::channel();
        let (control, left) = (control.clone(), self.left.clone());
        task::spawn(async move {
            let outcome = control.hand_over_and_leave(force).await;
            let has_left = outcome.is_ok();
            let _ = reply.send(outcome.map(|left| (left, answering)));
            if has_left {
                let _ = answered.await;
                left.send_replace(true);
            }
        });
        result.await.unwrap_or(Err(Error::Stopped))
    }

    /// Waits until a client's leave request has been answered.
    pub async fn left(&self) {
        // Cannot fail: `self` holds the sender.
        let _ = self.left.subscribe().wait_for(|left| *left).await;
    }
}
