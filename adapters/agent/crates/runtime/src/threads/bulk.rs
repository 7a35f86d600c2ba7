//! Keeps work that grows with the data from delaying small requests.
//!
//! A thread that starts such work first hands its other tasks to a spare thread, so the work can borrow from its request.
//! On a current-thread runtime, such as that of the simulation, the work simply runs in place.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::LazyLock;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender, TryRecvError, sync_channel};
use std::task::{Context, Poll};
use std::thread;
use std::time::Duration;

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Semaphore;

use crate::env;

/// The threads that serve clients, and the large jobs that run at a time. It does not depend on the host, because each
/// thread adds to an idle agent's memory.
pub const THREADS: usize = 2;
/// Work on more items, such as keys or instances, counts as large. This many take about a millisecond.
pub const ITEMS: usize = 512;
/// Encoding more bytes counts as large.
pub const BYTES: usize = 256 << 10;
/// Maximum number of discarded values that wait to be freed.
const GARBAGE_MAX: usize = 1024;
/// How long finished work waits for the spare threads to catch up. They may all be stuck, for example on a hung disk.
const POOL_WAIT_MAX: Duration = Duration::from_millis(250);

/// Work waits only for other work in the same queue.
#[derive(Clone, Copy, Debug)]
pub enum Queue {
    /// Requests whose results are large.
    Jobs,
    /// The chunks of streamed responses, which would otherwise each wait for all queued jobs.
    Steps,
    /// Metrics and commands. Operators need them most while clients overload the agent.
    Operator,
    /// Filters that may be costly, on short lists.
    Filters,
}

static QUEUES: [Semaphore; 4] = [const { Semaphore::const_new(THREADS) }; 4];

thread_local! {
    static IS_RUNNING: Cell<bool> = const { Cell::new(false) };
    /// A marker that no spare thread has reached in time. Until one does, this thread does not wait again.
    static OVERDUE: Cell<Option<Receiver<()>>> = const { Cell::new(None) };
}

pub(super) fn has_pool() -> bool {
    Handle::try_current().is_ok_and(|it| it.runtime_flavor() == RuntimeFlavor::MultiThread)
}

/// Whether the caller runs as large work.
pub fn is_running() -> bool {
    IS_RUNNING.get()
}

/// Runs large work at once. The caller must bound how many such calls run at a time.
///
/// This panics in a `LocalSet`, so only the agent's own tasks may call it, and no function of the embedding API.
pub fn run_now<T>(work: impl FnOnce() -> T) -> T {
    let (mut work, mut result) = (Some(work), None);
    run_erased(&mut || result = work.take().map(|work| work()));
    result.expect("the work has run")
}

pub fn run_now_if<T>(is_large: bool, work: impl FnOnce() -> T) -> T {
    if is_large { run_now(work) } else { work() }
}

fn run_erased(work: &mut dyn FnMut()) {
    struct Restore(bool);
    impl Drop for Restore {
        fn drop(&mut self) {
            IS_RUNNING.set(self.0);
        }
    }
    let needs_handoff = has_pool() && !is_running();
    let _restore = Restore(IS_RUNNING.replace(true));
    if needs_handoff { tokio::task::block_in_place(|| run_and_wait_for_pool(work)) } else { work() }
}

/// `block_in_place` wakes or starts a spare thread, but does not wait for it. On a busy CPU, a series of short jobs would
/// start hundreds of threads, and each would keep megabytes in the allocator. The pool's queue is first in, first out, so
/// the handoff has been picked up once a marker that was queued after it has run.
///
/// This slows the growth but does not cap it, because a running thread may serve the queue while others are still starting.
fn run_and_wait_for_pool(work: &mut dyn FnMut()) {
    if let Some(marker) = OVERDUE.take().filter(|it| it.try_recv() == Err(TryRecvError::Empty)) {
        OVERDUE.set(Some(marker));
        return work();
    }
    let (sender, marker) = mpsc::channel();
    env::spawn_blocking(move || drop(sender));
    work();
    if marker.recv_timeout(POOL_WAIT_MAX) == Err(RecvTimeoutError::Timeout) {
        OVERDUE.set(Some(marker));
    }
}

async fn run_in<T>(queue: Queue, work: impl FnOnce() -> T) -> T {
    let _permit =
        if has_pool() && !is_running() { QUEUES[queue as usize].acquire().await.ok() } else { None };
    run_now(work)
}

/// Waits for its turn among all large work, and runs.
pub async fn run<T>(work: impl FnOnce() -> T) -> T {
    run_in(Queue::Jobs, work).await
}

pub async fn run_if<T>(is_large: bool, work: impl FnOnce() -> T) -> T {
    if is_large { run(work).await } else { work() }
}

/// Runs one step of a streamed response, which handles about [`BYTES`].
pub async fn step<T>(work: impl FnOnce() -> T) -> T {
    tokio::task::yield_now().await;
    run_in(Queue::Steps, work).await
}

/// Runs each poll of a future in a queue, if there is one. While the future waits, it holds neither a thread nor a turn.
pub async fn poll_in<F: Future>(queue: Option<Queue>, future: F) -> F::Output {
    let mut future = pin!(future);
    let Some(queue) = queue else { return future.await };
    loop {
        let waker = poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
        if let Poll::Ready(output) =
            run_in(queue, || future.as_mut().poll(&mut Context::from_waker(&waker))).await
        {
            return output;
        }
        // The future has the waker.
        let mut state = Poll::Pending;
        poll_fn(|_| std::mem::replace(&mut state, Poll::Ready(()))).await;
    }
}

/// Polls a future whose size is not known in advance. It neither delays other requests, nor waits for a turn.
pub async fn poll_now_if<F: Future>(may_be_large: bool, future: F) -> F::Output {
    let mut future = pin!(future);
    poll_fn(|cx| run_now_if(may_be_large, || future.as_mut().poll(cx))).await
}

/// Frees a value that may be large on another thread, or in place if too many values already wait for that thread.
pub fn discard(garbage: impl Send + 'static) {
    static COLLECTOR: LazyLock<Collector> = LazyLock::new(Collector::start);
    env::simulated!(_ => drop(garbage));
    COLLECTOR.discard(Box::new(garbage));
}

/// One thread that frees values. Tokio's blocking pool would start a thread for almost every value of a burst.
struct Collector(SyncSender<Box<dyn Send>>);

impl Collector {
    fn start() -> Collector {
        let (sender, queue) = sync_channel(GARBAGE_MAX);
        // If the thread cannot start, the queue is closed, and callers free their own values.
        _ = thread::Builder::new().name("garbage".into()).spawn(move || queue.into_iter().for_each(drop));
        Collector(sender)
    }

    /// Never waits for room in the queue. Most values are snapshots that share all their data, and are cheap to free.
    fn discard(&self, garbage: Box<dyn Send>) {
        drop(self.0.try_send(garbage));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::runtime::Builder;
    use tokio::sync::oneshot;

    use super::*;
    use crate::task::spawn;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn large_jobs_delay_neither_other_tasks_nor_other_queues() {
        let mut jobs = Vec::new();
        for _ in 0..THREADS {
            let ((started, has_started), (finish, finished)) = (oneshot::channel(), mpsc::channel());
            let job = spawn(poll_in(Some(Queue::Jobs), async move {
                tokio::task::yield_now().await;
                started.send(()).unwrap();
                finished.recv_timeout(Duration::from_secs(60))
            }));
            has_started.await.unwrap();
            jobs.push((finish, job));
        }
        for queue in [None, Some(Queue::Steps), Some(Queue::Operator), Some(Queue::Filters)] {
            spawn(poll_in(queue, async {})).await.unwrap();
        }
        for (finish, job) in jobs {
            finish.send(()).unwrap();
            assert_eq!(job.await.unwrap(), Ok(()));
        }
    }

    #[test]
    fn steps_do_not_run_ahead_of_spare_threads_that_wait_for_the_cpu() {
        static STARTED: AtomicUsize = AtomicUsize::new(0);
        let start_slowly = || {
            thread::park_timeout(POOL_WAIT_MAX / 2);
            STARTED.fetch_add(1, Ordering::Relaxed);
        };
        let runtime =
            Builder::new_multi_thread().worker_threads(1).on_thread_start(start_slowly).build().unwrap();
        let first_step = runtime.spawn(async {
            step(|| ()).await;
            // On an overloaded machine, the wait may reach its limit first.
            STARTED.load(Ordering::Relaxed) > 1 || OVERDUE.take().is_some()
        });
        assert!(runtime.block_on(first_step).unwrap(), "the step did not wait for a spare thread");
    }

    #[test]
    fn work_continues_while_all_spare_threads_are_stuck() {
        let runtime = Builder::new_multi_thread().worker_threads(1).max_blocking_threads(1).build().unwrap();
        let ((started, has_started), (finish, finished)) = (mpsc::channel(), mpsc::channel());
        let stuck = runtime.spawn_blocking(move || {
            started.send(()).unwrap();
            finished.recv_timeout(POOL_WAIT_MAX * 100)
        });
        has_started.recv().unwrap();
        let steps = runtime.spawn(async {
            for _ in 0..200 {
                step(|| ()).await;
            }
        });
        runtime.block_on(steps).unwrap();
        _ = finish.send(());
        assert_eq!(runtime.block_on(stuck).unwrap(), Ok(()));
    }

    #[test]
    fn one_thread_frees_garbage_and_callers_free_what_exceeds_its_queue() {
        struct OnDrop<F: FnMut()>(F);
        impl<F: FnMut()> Drop for OnDrop<F> {
            fn drop(&mut self) {
                self.0();
            }
        }
        const TIMEOUT: Duration = Duration::from_secs(60);
        let (collector, (freed, freed_by), (finish, finished)) =
            (Collector::start(), mpsc::channel(), mpsc::channel());
        let report = move || _ = freed.send(thread::current().id());

        let report_start = report.clone();
        collector.discard(Box::new(OnDrop(move || {
            report_start();
            _ = finished.recv_timeout(TIMEOUT);
        })));
        let (caller, other) = (thread::current().id(), freed_by.recv_timeout(TIMEOUT).unwrap());
        assert_ne!(caller, other);

        (0..GARBAGE_MAX + 3).for_each(|_| collector.discard(Box::new(OnDrop(report.clone()))));
        assert_eq!(Vec::from_iter(freed_by.try_iter()), [caller; 3]);
        finish.send(()).unwrap();
        (0..GARBAGE_MAX).for_each(|_| assert_eq!(freed_by.recv_timeout(TIMEOUT), Ok(other)));
    }
}
