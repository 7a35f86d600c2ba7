//! Follows one service in a store, once for all of its watches.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use tidings_core::discovery::Backoff;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

use super::clock::{Clock, seed};
use super::error::Error;
use super::instance::Instance;
use super::latest;
use super::query::Query;
use super::store::Store;
use super::view::{Found, View, each_once};
use super::{PACE, READ_TIME, timed};

/// Pause before a refused read is retried.
const REFUSED_PAUSE: Duration = Duration::from_secs(30);
/// After a read, a feed rests this many times as long as it kept its thread busy. Each read decodes the whole service, so
/// a large one that keeps changing would otherwise delay the program's heartbeats until they time out.
const REST_FACTOR: u32 = 4;
/// Maximum rest, which limits how outdated a view can get.
const REST_MAX: Duration = Duration::from_secs(3);

/// The last known state of a service.
#[derive(Clone, Debug)]
pub(super) struct Snapshot {
    /// `None`: no read has succeeded yet.
    pub(super) instances: Option<Found>,
    /// When the instances last changed.
    pub(super) at: Instant,
    /// Since when reads fail, and the last error.
    pub(super) trouble: Option<(Instant, Arc<Error>)>,
}

/// Follows a service until it is dropped.
#[derive(Debug)]
pub(super) struct Feed {
    snapshot: latest::Receiver<Snapshot>,
    views: Arc<Views>,
    task: JoinHandle<()>,
}

/// The views of all watches. They record removed instances even while they are not read.
#[derive(Debug, Default)]
struct Views(Mutex<Vec<Weak<Mutex<View>>>>);

impl Views {
    fn update(&self, snapshot: &Snapshot) {
        let Some(instances) = &snapshot.instances else { return };
        self.0.lock().unwrap_or_else(PoisonError::into_inner).retain(|view| {
            let Some(view) = view.upgrade() else { return false };
            let mut view = view.lock().unwrap_or_else(PoisonError::into_inner);
            *view = view.next(instances, snapshot.at).0;
            true
        });
    }
}

impl Feed {
    pub(super) fn start(store: Arc<dyn Store>, service: String) -> Feed {
        let nothing = Snapshot { instances: None, at: Instant::now(), trouble: None };
        let (sender, snapshot) = latest::channel(nothing);
        let views = Arc::<Views>::default();
        Feed { snapshot, views: views.clone(), task: tokio::spawn(follow(store, service, sender, views)) }
    }

    /// A view that is updated until it is dropped.
    pub(super) fn view(&self, query: Query) -> Arc<Mutex<View>> {
        // While this is borrowed nothing changes.
        let snapshot = self.snapshot.borrow();
        let view = View::empty(query);
        let view =
            snapshot.instances.as_ref().map_or(view.clone(), |instances| view.next(instances, snapshot.at).0);
        let view = Arc::new(Mutex::new(view));
        self.views.0.lock().unwrap_or_else(PoisonError::into_inner).push(Arc::downgrade(&view));
        view
    }

    pub(super) fn snapshot(&self) -> latest::Receiver<Snapshot> {
        self.snapshot.clone()
    }
}

impl Drop for Feed {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn follow(
    store: Arc<dyn Store>,
    service: String,
    snapshot: latest::Sender<Snapshot>,
    views: Arc<Views>,
) {
    let (clock, mut backoff) = (Clock::start(), Backoff::new(seed(&*store)));
    let mut after = None;
    loop {
        let begun = clock.now();
        let (result, busy) = with_busy_time(timed(READ_TIME, store.read(&service, after))).await;
        let next = match result {
            Ok((found, version)) => {
                let received = Instant::now();
                backoff.reset();
                after = Some(version);
                snapshot.send_if_modified(|snapshot| {
                    let is_new = is_new(snapshot, found);
                    if is_new {
                        views.update(snapshot);
                    }
                    is_new
                });
                let rest = REST_MAX.min((busy + received.elapsed()) * REST_FACTOR);
                (begun + PACE).max(clock.now() + rest)
            }
            Err(error) => {
                // A full read finds the changes that were missed.
                after = None;
                let next = if error.is_final() { clock.now() + REFUSED_PAUSE } else { backoff.retry(begun) };
                snapshot.send_modify(|snapshot| {
                    let since = snapshot.trouble.as_ref().map_or_else(Instant::now, |(since, _)| *since);
                    snapshot.trouble = Some((since, Arc::new(error)));
                });
                next
            }
        };
        sleep_until(clock.instant(next)).await;
    }
}

/// Also returns how long the future ran, without the time that it waited.
async fn with_busy_time<T>(future: impl Future<Output = T>) -> (T, Duration) {
    let (mut future, mut busy) = (pin!(future), Duration::ZERO);
    poll_fn(|cx| {
        let started = Instant::now();
        let poll = future.as_mut().poll(cx);
        busy += started.elapsed();
        poll.map(|output| (output, busy))
    })
    .await
}

/// Stores the result of a read. `false`: nothing changed.
fn is_new(snapshot: &mut Snapshot, found: Vec<Instance>) -> bool {
    let found = each_once(found);
    let known = snapshot.instances.as_deref();
    let was_in_doubt = snapshot.trouble.take().is_some();
    if known.is_some_and(|known| known.iter().map(|instance| &**instance).eq(&found)) {
        return was_in_doubt;
    }
    // Unchanged records keep their allocation.
    let share = |instance: Instance| {
        let known = known.unwrap_or_default();
        match known.binary_search_by(|other| other.key().cmp(&instance.key())) {
            Ok(at) if *known[at] == instance => known[at].clone(),
            _ => Arc::new(instance),
        }
    };
    snapshot.instances = Some(found.into_iter().map(share).collect());
    snapshot.at = Instant::now();
    true
}
