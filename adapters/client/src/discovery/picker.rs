//! Load balancing with outlier ejection.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use super::feed::Feed;
use super::instance::Instance;
use super::query::Query;
use super::rotation::Rotation;
use super::view::View;
use super::watch::seen;

/// Length of the first ejection. It doubles with each further failure.
const EJECTION_MIN: Duration = Duration::from_secs(1);
const EJECTION_MAX: Duration = Duration::from_secs(30);

/// A client-side load balancer that picks instances of a service by weighted round robin. Clones share their state.
#[derive(Clone)]
pub struct Picker(Arc<Inner>);

struct Inner {
    feed: Arc<Feed>,
    state: Mutex<State>,
    ejections: Ejections,
}

struct State {
    view: View,
    /// The instances to pick from, cached for `view` and `reports` until `until`.
    usable: Vec<Arc<Instance>>,
    rotation: Rotation,
    until: Option<Instant>,
    reports: u64,
    /// Counts the picks.
    next: u64,
}

impl Picker {
    pub(super) fn new(feed: Arc<Feed>, query: Query) -> Picker {
        let view = View::empty(query);
        let (usable, rotation) = Default::default();
        let state = Mutex::new(State { view, usable, rotation, until: None, reports: 0, next: 0 });
        Picker(Arc::new(Inner { feed, state, ejections: Ejections::default() }))
    }

    /// Returns the instance to send the next request to, and a [`Report`] for recording the outcome. Returns `None` if
    /// no instance is available.
    ///
    /// Instances are picked in proportion to their [weights](Instance::weights), which can depend on their health. An
    /// instance with weight 0 is picked only if no instance with a higher weight is usable.
    ///
    /// After you report a failure, the instance is skipped for 1 s. That time doubles with each consecutive failure, up
    /// to 30 s. At most half of the instances are skipped at a time.
    #[must_use]
    pub fn pick(&self) -> Option<(Arc<Instance>, Report)> {
        let mut state = lock(&self.0.state);
        let view = seen(&state.view, &self.0.feed.snapshot().borrow());
        let reports = self.0.ejections.reports();
        let is_over = state.until.is_some_and(|until| until <= Instant::now());
        if is_over || reports != state.reports || !view.is(&state.view) {
            (state.usable, state.until) = self.0.ejections.usable(view.available());
            state.rotation = Rotation::new(state.usable.iter().map(|instance| instance.weight()));
            (state.view, state.reports) = (view, reports);
        }
        let instance = state.usable[state.rotation.index(state.next)?].clone();
        state.next = state.next.wrapping_add(1);
        let report = self.0.ejections.report(&instance);
        Some((instance, report))
    }
}

impl std::fmt::Debug for Picker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Picker").field("view", &lock(&self.0.state).view).finish_non_exhaustive()
    }
}

/// The ejected instances. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Ejections(Arc<Shared>);

#[derive(Default)]
struct Shared {
    by_key: Mutex<BTreeMap<String, Ejection>>,
    /// Counts the reports that changed the set of usable instances.
    reports: AtomicU64,
    changed: Notify,
}

impl Shared {
    fn change(&self) {
        self.reports.fetch_add(1, Ordering::Relaxed);
        self.changed.notify_one();
    }
}

#[derive(Clone, Copy)]
struct Ejection {
    until: Instant,
    length: Duration,
}

/// A handle for telling the load balancer whether a request to an instance succeeded.
#[derive(Clone)]
pub struct Report {
    key: Arc<str>,
    ejections: Ejections,
}

impl std::fmt::Debug for Report {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Report({})", self.key)
    }
}

impl Report {
    /// Reports that the instance failed, for example by timing out or refusing the connection. The load balancer skips
    /// the instance for 1 s, doubling with each consecutive failure up to 30 s. Failures reported during that time are
    /// ignored.
    pub fn failed(&self) {
        let now = Instant::now();
        let mut by_key = lock(&self.ejections.0.by_key);
        let ejection =
            by_key.entry(self.key.to_string()).or_insert(Ejection { until: now, length: EJECTION_MIN / 2 });
        if ejection.until <= now {
            let length = EJECTION_MAX.min(ejection.length * 2);
            *ejection = Ejection { until: now + length, length };
            self.ejections.0.change();
        }
    }

    /// Reports that the request succeeded, which clears the instance's earlier failures.
    pub fn succeeded(&self) {
        if lock(&self.ejections.0.by_key).remove(&*self.key).is_some() {
            self.ejections.0.change();
        }
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `succeeded`")]
    pub fn worked(&self) {
        self.succeeded()
    }
}

/// Identifies an instance by ID and address, on any node.
pub(super) fn endpoint_key(instance: &Instance) -> String {
    format!("{}@{}", instance.id, instance.addr())
}

impl Ejections {
    pub(super) fn report(&self, instance: &Instance) -> Report {
        Report { key: endpoint_key(instance).into(), ejections: self.clone() }
    }

    fn reports(&self) -> u64 {
        self.0.reports.load(Ordering::Relaxed)
    }

    /// Completes when a report changes the set of usable instances.
    #[cfg(feature = "tower")]
    pub(super) async fn changed(&self) {
        self.0.changed.notified().await;
    }

    /// The instances that get calls, and when the next ejection ends.
    pub(super) fn usable(&self, available: &[Arc<Instance>]) -> (Vec<Arc<Instance>>, Option<Instant>) {
        let (mut usable, until) = self.without_ejected(available);
        if usable.iter().any(|instance| instance.weight() > 0) {
            usable.retain(|instance| instance.weight() > 0);
        }
        (usable, until)
    }

    fn without_ejected(&self, available: &[Arc<Instance>]) -> (Vec<Arc<Instance>>, Option<Instant>) {
        let now = Instant::now();
        let mut by_key = lock(&self.0.by_key);
        if by_key.is_empty() {
            return (available.to_vec(), None);
        }
        let keys: Vec<String> = available.iter().map(|instance| endpoint_key(instance)).collect();
        // Forget expired ejections of removed instances.
        by_key.retain(|key, ejection| ejection.until > now || keys.contains(key));
        let mut ejected: Vec<(Instant, &String)> = keys
            .iter()
            .filter_map(|endpoint_key| {
                by_key.get(endpoint_key).map(|ejection| (ejection.until, endpoint_key))
            })
            .filter(|(until, _)| *until > now)
            .collect();
        // If too many fail, those that were ejected longest are tried again.
        ejected.sort_by(|a, b| b.cmp(a));
        ejected.truncate(available.len() / 2);
        let usable = available
            .iter()
            .zip(&keys)
            .filter(|(_, endpoint_key)| !ejected.iter().any(|(_, it)| it == endpoint_key));
        let next = ejected.iter().map(|(until, _)| *until).min();
        (usable.map(|(instance, _)| instance.clone()).collect(), next)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
