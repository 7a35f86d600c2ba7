//! A simulated process: a set of tasks that can be paused or killed together, and that wake in a fixed order.
//!
//! Tokio's `watch` channel wakes its receivers in a random order, and so does a loop over a hash map. A process therefore
//! collects the wakeups of its tasks, and passes them to tokio in the order in which the tasks were created.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hash as _};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use chrono::TimeDelta;
use tidings_agent_runtime::util::mutex::lock;
use tidings_replica::{BoxFuture, ProposalFate, Replica};
use tidings_sim::SeededRng;
use tokio::sync::{mpsc, oneshot};

use super::disk::Disk;
use super::hooks::Bug;
use super::http::Exchange;

thread_local! {
    static CURRENT: RefCell<Option<Arc<Process>>> = const { RefCell::new(None) };
}

/// What all processes of a run share.
#[derive(Clone)]
pub(crate) struct Shared(pub(super) Arc<Mutex<State>>);

pub(crate) struct State {
    pub(super) now: Duration,
    pub(super) rng: SeededRng,
    pub(super) bug: Option<Bug>,
    /// The agent that runs on each host.
    pub(super) processes: Vec<Option<Arc<Process>>>,
    /// What happens to the next proposals.
    pub(crate) fates: VecDeque<ProposalFate>,
    /// Counts the moments just before and after each write to a disk.
    pub(crate) disk_steps: usize,
    /// The host that reaches this step crashes.
    pub(crate) crash_at_step: Option<usize>,
    /// Covers which task ran when.
    pub(crate) digest: DefaultHasher,
    /// How often a task has run, which stands for CPU time.
    pub(crate) polls: u64,
    /// The number of tasks that have panicked.
    pub(crate) panics: usize,
}

impl Shared {
    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.0)
    }

    pub(crate) fn now(&self) -> Duration {
        self.lock().now
    }

    /// The count of a running agent's [`Disk::losses`]. `None` while the agent may be unable to save what it learns.
    pub(crate) fn disk_losses(&self, host: usize) -> Option<u64> {
        let process = self.process(host).filter(|it| !it.is_paused())?;
        let disk = lock(&process.disk);
        (!disk.is_full && disk.sync_time.is_zero()).then_some(disk.losses)
    }

    pub(crate) fn process(&self, host: usize) -> Option<Arc<Process>> {
        self.lock().processes[host].clone()
    }
}

/// How the clocks that a host's agent reads through `env` differ from the run's. Its gossip driver does not see this.
#[derive(Default)]
pub(super) struct Clock {
    /// Applies only to the wall clock.
    pub(super) step: TimeDelta,
    /// Time that the host's timers have missed.
    pub(super) suspended: Duration,
}

pub(crate) struct Process {
    pub(super) shared: Shared,
    pub(super) disk: Arc<Mutex<Disk>>,
    pub(super) clock: Arc<Mutex<Clock>>,
    pub(super) runtime: OnceLock<tokio::runtime::Handle>,
    pub(super) replica: Mutex<Option<Replica>>,
    /// Set once the agent accepts clients.
    pub(super) clients: OnceLock<mpsc::UnboundedSender<Exchange>>,
    /// Its replica drops the next write instead of applying it.
    pub(super) skips_write: AtomicBool,
    scheduler: Arc<Mutex<Scheduler>>,
}

#[derive(Default)]
struct Scheduler {
    tasks: u64,
    ready: BTreeMap<u64, Waker>,
    dispatcher: Option<Waker>,
    is_paused: bool,
    has_ended: bool,
}

impl Process {
    pub(super) fn new(shared: Shared, disk: Arc<Mutex<Disk>>, clock: Arc<Mutex<Clock>>) -> Arc<Process> {
        super::hooks::install();
        let (runtime, replica, clients, skips_write, scheduler) = Default::default();
        Arc::new(Process { shared, disk, clock, runtime, replica, clients, skips_write, scheduler })
    }

    /// The process whose task is running on this thread.
    pub(crate) fn current() -> Option<Arc<Process>> {
        CURRENT.with_borrow(Clone::clone)
    }

    /// Attaches the process to the current turmoil host, and runs its main task.
    pub(super) async fn run(self: Arc<Self>, main: impl Future<Output = ()>) {
        self.runtime.get_or_init(tokio::runtime::Handle::current);
        let scheduler = Arc::clone(&self.scheduler);
        tokio::spawn(std::future::poll_fn(move |cx| {
            let mut state = lock(&scheduler);
            state.dispatcher = Some(cx.waker().clone());
            let ready = if state.is_paused || state.has_ended {
                BTreeMap::new()
            } else {
                std::mem::take(&mut state.ready)
            };
            drop(state);
            ready.into_values().for_each(Waker::wake);
            Poll::<()>::Pending
        }));
        self.task(Box::pin(main)).await;
        self.end();
    }

    /// Makes a future one of this process's tasks.
    pub(crate) fn adopt<'a, T: 'a>(self: &Arc<Self>, future: BoxFuture<'a, T>) -> BoxFuture<'a, T> {
        Box::pin(self.task(future))
    }

    fn task<F>(self: &Arc<Self>, future: F) -> Task<F> {
        let mut scheduler = lock(&self.scheduler);
        scheduler.tasks += 1;
        Task { process: Arc::clone(self), id: scheduler.tasks, future: Some(future), waker: None }
    }

    /// Starts a task from outside the process. The receiver fails if the process ends first.
    pub(crate) fn spawn<T: Send + 'static>(
        self: &Arc<Self>,
        task: impl Future<Output = T> + Send + 'static,
    ) -> oneshot::Receiver<T> {
        let (sender, receiver) = oneshot::channel();
        if let Some(runtime) = self.runtime.get() {
            runtime.spawn(self.adopt(Box::pin(async move { drop(sender.send(task.await)) })));
        }
        receiver
    }

    /// As with SIGSTOP, no task runs while the clock goes on.
    pub(super) fn set_paused(&self, is_paused: bool) {
        let mut scheduler = lock(&self.scheduler);
        scheduler.is_paused = is_paused;
        scheduler.dispatcher.iter().for_each(Waker::wake_by_ref);
    }

    /// No task runs after this.
    pub(super) fn end(&self) {
        let mut scheduler = lock(&self.scheduler);
        scheduler.has_ended = true;
        // These refer to the scheduler.
        (scheduler.ready, scheduler.dispatcher) = Default::default();
    }

    pub(super) fn is_paused(&self) -> bool {
        lock(&self.scheduler).is_paused
    }

    pub(super) fn has_ended(&self) -> bool {
        lock(&self.scheduler).has_ended
    }

    fn enter<T>(self: &Arc<Self>, work: impl FnOnce() -> T) -> T {
        let outer = CURRENT.replace(Some(Arc::clone(self)));
        let result = catch_unwind(AssertUnwindSafe(work));
        CURRENT.set(outer);
        result.unwrap_or_else(|panic| {
            // Tokio would only print it.
            self.shared.lock().panics += 1;
            resume_unwind(panic)
        })
    }
}

struct Task<F> {
    process: Arc<Process>,
    id: u64,
    /// `None` once the task is dropped.
    future: Option<F>,
    waker: Option<Arc<TaskWaker>>,
}

struct TaskWaker {
    scheduler: Arc<Mutex<Scheduler>>,
    id: u64,
    outer: Mutex<Waker>,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        let mut scheduler = lock(&self.scheduler);
        if !scheduler.has_ended {
            scheduler.ready.insert(self.id, lock(&self.outer).clone());
            scheduler.dispatcher.iter().for_each(Waker::wake_by_ref);
        }
    }
}

impl<F: Future + Unpin> Future for Task<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        let Task { process, id, future, waker } = &mut *self;
        let waker = waker.get_or_insert_with(|| {
            Arc::new(TaskWaker {
                scheduler: Arc::clone(&process.scheduler),
                id: *id,
                outer: Mutex::new(cx.waker().clone()),
            })
        });
        lock(&waker.outer).clone_from(cx.waker());
        let waker = Waker::from(Arc::clone(waker));
        if matches!(
            *lock(&process.scheduler),
            Scheduler { is_paused: true, .. } | Scheduler { has_ended: true, .. }
        ) {
            waker.wake();
            return Poll::Pending;
        }
        {
            let state = &mut *process.shared.lock();
            (state.now.as_millis() as u64 ^ *id << 32).hash(&mut state.digest);
            state.polls += 1;
        }
        process.enter(|| Pin::new(future.as_mut().unwrap()).poll(&mut Context::from_waker(&waker)))
    }
}

impl<F> Drop for Task<F> {
    fn drop(&mut self) {
        // Destructors spawn tasks too.
        self.process.enter(|| self.future = None);
    }
}
