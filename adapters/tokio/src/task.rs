//! The link between handles and the node's task: requests, shared state, and how the task ended.

pub(crate) mod out_of_line;
pub(crate) mod round_robin;

use std::any::Any;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::Duration;

use arc_swap::ArcSwap;
use tidings_core::registry::RegistryView;
use tidings_core::{Command, CommandError, Config, Node, Reply, View};
use tokio::sync::{mpsc, oneshot};

use crate::clock::SharedClock;
use crate::error::Error;
use crate::events::AnswerSender;
use crate::metrics::Counters;
use crate::requests::MemberAnswer;
use crate::runtime::{Alarm as _, Runtime};

/// A message from a handle to the node's task.
pub(crate) enum Request {
    Command {
        command: Command,
        waiting: CommandWaiter,
    },
    Inspect(Box<dyn FnOnce(&Node) + Send>),
    /// A call of the actor, which knows its type.
    Call(Box<dyn Any + Send>),
    /// Leave, then stop.
    LeaveAndShutdown,
    Shutdown,
}

/// The channels of a caller that waits for a command.
#[derive(Debug)]
pub(crate) struct CommandWaiter {
    pub(crate) reply: oneshot::Sender<Result<Reply, CommandError>>,
    /// For a query, where its answers go.
    pub(crate) answers: Option<AnswerSender>,
    /// For a request to another member, where its answer goes.
    pub(crate) member_answer: Option<oneshot::Sender<MemberAnswer>>,
}

/// What the node's task publishes.
#[derive(Debug)]
pub(crate) struct Shared {
    /// Replaced together, so that a reader on another thread can get a matching pair.
    pub(crate) views: ArcSwap<(Arc<View>, Arc<RegistryView>)>,
    pub(crate) counters: Arc<Counters>,
    pub(crate) config: Arc<Config>,
    pub(crate) local_addr: SocketAddr,
    pub(crate) events_max: usize,
    pub(crate) clock: SharedClock,
    pub(crate) next_seed: AtomicU64,
    /// The result of the leave after which the node stopped.
    pub(crate) left: OnceLock<Result<(), CommandError>>,
}

/// Lets handles wait for the end of the node's task.
///
/// A `watch` channel would do, but it wakes its waiters in a random order, which a simulator cannot replay.
#[derive(Clone, Debug)]
pub(crate) struct EndWatcher {
    cause: Arc<OnceLock<Error>>,
    running: mpsc::UnboundedSender<Infallible>,
}

/// Wakes the [`EndWatcher`]s when it is dropped.
pub(crate) struct EndReporter {
    cause: Arc<OnceLock<Error>>,
    _running: mpsc::UnboundedReceiver<Infallible>,
}

impl EndWatcher {
    pub(crate) fn new() -> (EndWatcher, EndReporter) {
        let (cause, (running, _running)) = (Arc::new(OnceLock::new()), mpsc::unbounded_channel());
        (EndWatcher { cause: cause.clone(), running }, EndReporter { cause, _running })
    }

    pub(crate) async fn wait(&self) -> Error {
        self.running.closed().await;
        // There is no cause if the runtime dropped the task.
        self.cause.get().cloned().unwrap_or(Error::Stopped)
    }
}

/// How long a stopped node waits for its last write.
const LAST_WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// Waits for the writes that outlast the node's task, so that a new node can open the files at once. `unlocked` ends
/// after them, and by then `last_write` has the result for the data directory, unless its writer was dropped.
pub(crate) async fn finish_writes(
    runtime: impl Runtime,
    unlocked: oneshot::Receiver<()>,
    mut last_write: oneshot::Receiver<Result<(), String>>,
) -> Result<(), Error> {
    let timeout = async {
        let mut alarm = runtime.alarm();
        alarm.set(runtime.now() + LAST_WRITE_TIMEOUT);
        alarm.rings().await;
    };
    tokio::select! {
        biased;
        _ = unlocked => last_write
            .try_recv()
            .unwrap_or_else(|_| Err("the task that writes the data directory was canceled or has panicked".into()))
            .map_err(Error::NotSaved),
        () = timeout => Err(Error::NotSaved(format!(
            "a write has not finished within {LAST_WRITE_TIMEOUT:?}; the files stay locked until it does"
        ))),
    }
}

/// Runs the node's task, and publishes how it ended once all its resources are dropped.
pub(crate) async fn supervise(
    task: impl Future<Output = Error>,
    writes: impl Future<Output = Result<(), Error>>,
    reporter: EndReporter,
) {
    let end = {
        let mut task = pin!(task);
        std::future::poll_fn(|context| match catch_unwind(AssertUnwindSafe(|| task.as_mut().poll(context))) {
            Ok(poll) => poll,
            Err(panic) => Poll::Ready(Error::Panicked(panic_text(panic.as_ref()))),
        })
        .await
    };
    let unsaved = writes.await.err().filter(|_| end == Error::Stopped);
    reporter.cause.get_or_init(|| unsaved.unwrap_or(end));
}

fn panic_text(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str)).unwrap_or("no message").to_owned()
}

#[cfg(all(test, feature = "rt"))]
mod tests {
    use super::*;
    use crate::Handle;
    use crate::clock::Clock;
    use crate::on_tokio::Tokio;

    /// A handle to a task that is no node.
    fn handle(task: impl Future<Output = ()> + Send + 'static, requests: mpsc::Sender<Request>) -> Handle {
        let (ended, ender) = EndWatcher::new();
        let config = Config::lan("a", "127.0.0.1:7946".parse().unwrap());
        let local_addr = config.advertise;
        let runtime = Tokio::current().unwrap();
        let shared = Arc::new(Shared {
            views: ArcSwap::default(),
            counters: Arc::default(),
            config: Arc::new(config),
            local_addr,
            events_max: 1,
            clock: SharedClock::new(Clock::start(&runtime), runtime),
            next_seed: 0.into(),
            left: OnceLock::new(),
        });
        let events = crate::events::Publisher::new(1, false).0.downgrade();
        let task = async {
            task.await;
            Error::Stopped
        };
        tokio::spawn(supervise(task, async { Ok(()) }, ender));
        Handle { requests, events, ended, changed: Default::default(), shared }
    }

    #[tokio::test]
    async fn a_panic_in_the_nodes_task_reaches_current_and_later_callers() {
        let (requests, mut requested) = mpsc::channel(1);
        let task = async move {
            let _request = requested.recv().await;
            panic!("the {} is broken", "invariant");
        };
        let handle = handle(task, requests);
        let error = Error::Panicked("the invariant is broken".into());
        assert_eq!(handle.leave().await, Err(error.clone()));
        assert_eq!(handle.leave().await, Err(error.clone()));
        assert_eq!(handle.shutdown().await, Err(error.clone()));
        assert_eq!(handle.ended().await, error);
        assert!(handle.subscribe().next().await.is_none());
    }

    #[tokio::test]
    async fn a_task_that_ends_is_a_node_that_stopped() {
        let (requests, requested) = mpsc::channel(1);
        let handle = handle(async move { drop(requested) }, requests);
        assert_eq!(handle.leave().await, Err(Error::Stopped));
        assert_eq!(handle.shutdown().await, Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn a_hung_disk_does_not_block_a_shutdown_forever() {
        let (_hung, unlocked) = oneshot::channel();
        let result = finish_writes(Tokio::current().unwrap(), unlocked, oneshot::channel().1).await;
        assert!(result.unwrap_err().to_string().contains("has not finished within 30s"));
    }

    #[tokio::test]
    async fn a_dropped_writer_fails_the_shutdown() {
        let (unlocked, last_write) = (oneshot::channel().1, oneshot::channel().1);
        let result = finish_writes(Tokio::current().unwrap(), unlocked, last_write).await;
        assert!(matches!(result, Err(Error::NotSaved(_))), "{result:?}");
    }

    #[test]
    fn a_dropped_runtime_is_a_node_that_stopped() {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let (requests, requested) = mpsc::channel(1);
        let handle = runtime.block_on(async {
            handle(
                async move {
                    let _requested = requested;
                    std::future::pending().await
                },
                requests,
            )
        });
        drop(runtime);
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        assert_eq!(runtime.block_on(handle.leave()), Err(Error::Stopped));
    }

    #[test]
    fn handles_can_be_shared_between_threads() {
        fn shared<T: Clone + Send + Sync + 'static>() {}
        shared::<Handle>();
    }
}
