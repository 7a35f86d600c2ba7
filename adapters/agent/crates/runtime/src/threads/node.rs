//! The thread for gossip and replication, on which no client's request runs.

use std::io;
use std::time::Duration;

use tidings_core::Node;
use tidings_tokio::Handle;
use tokio::runtime::{self, Builder, EnterGuard};
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, JoinSet};

use super::bulk;
use crate::task;

/// Items that the node looks up before it returns to its sockets.
const ITEMS_PER_INSPECTION: usize = 128;
/// The thread outlives its node by up to twice this time.
const END_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The thread ends with its last handle. The default stands for the caller's runtime.
#[derive(Clone, Default)]
pub struct NodeThread(Option<(runtime::Handle, mpsc::Sender<()>)>);

impl NodeThread {
    /// An agent on a current-thread runtime stays on that thread, whose clock may be paused or simulated.
    pub fn start() -> io::Result<NodeThread> {
        if !bulk::has_pool() {
            return Ok(NodeThread::default());
        }
        let ((user, mut users), (started, result)) = (mpsc::channel(1), std::sync::mpsc::channel());
        std::thread::Builder::new().name("node".into()).spawn(move || match Builder::new_current_thread()
            .enable_all()
            .thread_name("node-disk")
            .build()
        {
            Ok(runtime) => {
                let _ = started.send(Ok(runtime.handle().clone()));
                runtime.block_on(users.recv());
                runtime.shutdown_background();
            }
            Err(error) => _ = started.send(Err(error)),
        })?;
        Ok(NodeThread(Some((result.recv().map_err(io::Error::other)??, user))))
    }

    /// Until the result is dropped, new tasks and sockets belong to this thread.
    pub fn enter(&self) -> Option<EnterGuard<'_>> {
        self.0.as_ref().map(|(runtime, _)| runtime.enter())
    }

    /// Keeps the thread running for as long as this node, whose handles may outlive the agent.
    pub fn keep_for(&self, node: &Handle) {
        let (thread, mut changes) = (self.clone(), node.changes());
        self.spawn(async move {
            while changes.changed().await.is_ok() {
                // Only the end matters, and waking for every change would cost more.
                tokio::time::sleep(END_POLL_INTERVAL).await;
            }
            drop(thread);
        });
    }

    pub fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        let _entered = self.enter();
        task::spawn(future)
    }

    /// Runs a future on this thread, and cancels it if the caller is canceled.
    pub async fn run<T: Send + 'static>(&self, future: impl Future<Output = T> + Send + 'static) -> T {
        let Some((runtime, _)) = &self.0 else { return future.await };
        let mut tasks = JoinSet::new();
        tasks.spawn_on(task::boxed(future), runtime);
        tasks.join_all().await.remove(0)
    }
}

/// Looks up many items in the node, a few at a time, so that it keeps answering probes.
pub async fn inspect_each<I: Send + 'static, T: Send + 'static>(
    node: &Handle,
    items: Vec<I>,
    look_up: impl Fn(&Node, I) -> Option<T> + Clone + Send + 'static,
) -> Result<Vec<T>, tidings_tokio::Error> {
    let (mut items, mut found) = (items.into_iter(), Vec::new());
    while items.len() > 0 {
        let (some, look_up) = (Vec::from_iter(items.by_ref().take(ITEMS_PER_INSPECTION)), look_up.clone());
        found.extend(
            node.inspect(move |node| Vec::from_iter(some.into_iter().filter_map(|it| look_up(node, it))))
                .await?,
        );
    }
    Ok(found)
}
