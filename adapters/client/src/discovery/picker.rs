//! Picking one of several instances, and going round those that fail.

use std::collections::HashMap;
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

/// So long an instance is left out that has failed, and twice as long each time it fails again.
const FIRST_REST: Duration = Duration::from_secs(1);
const LONGEST_REST: Duration = Duration::from_secs(30);

/// Picks instances of a service in turns, each as often as it weighs. Clones take turns with each other.
#[derive(Clone)]
pub struct Picker(Arc<Inner>);

struct Inner {
    feed: Arc<Feed>,
    state: Mutex<State>,
    rests: Ejections,
}

struct State {
    view: View,
    /// The instances to pick from. It holds for this view, until this moment, and after so many reports.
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
        Picker(Arc::new(Inner { feed, state, rests: Ejections::default() }))
    }

    /// The next instance, and where to say how it went. `None`: there is none.
    ///
    /// Instances are picked in proportion to the [weight](Instance::weights) for their health. One whose weight is 0
    /// is picked only if no other is left.
    ///
    /// An instance that has failed is left out for a second, then for twice as long each time, up to 30 s; but never
    /// more than half of all.
    #[must_use]
    pub fn pick(&self) -> Option<(Arc<Instance>, Report)> {
        let mut state = lock(&self.0.state);
        let view = seen(&state.view, &self.0.feed.news().borrow());
        let reports = self.0.rests.reports();
        let is_over = state.until.is_some_and(|until| until <= Instant::now());
        if is_over || reports != state.reports || !view.is(&state.view) {
            (state.usable, state.until) = self.0.rests.usable(view.available());
            state.rotation = Rotation::new(state.usable.iter().map(|instance| instance.weight()));
            (state.view, state.reports) = (view, reports);
        }
        let instance = state.usable[state.rotation.index(state.next)?].clone();
        state.next = state.next.wrapping_add(1);
        let report = self.0.rests.report(&instance);
        Some((instance, report))
    }
}

impl std::fmt::Debug for Picker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Picker").field("view", &lock(&self.0.state).view).finish_non_exhaustive()
    }
}

/// Which instances are left out for now. Clones are the same.
#[derive(Clone, Default)]
pub(super) struct Ejections(Arc<Shared>);

#[derive(Default)]
struct Shared {
    resting: Mutex<HashMap<String, Rest>>,
    /// Reports that have changed who is usable.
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
struct Rest {
    until: Instant,
    length: Duration,
}

/// Where to say whether an instance did its work.
#[derive(Clone)]
pub struct Report {
    key: Arc<str>,
    rests: Ejections,
}

impl std::fmt::Debug for Report {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Report({})", self.key)
    }
}

impl Report {
    /// It did not answer, or refused the connection: others are picked for a while. Several reports about one failure,
    /// from calls that went side by side, count as one.
    pub fn failed(&self) {
        let now = Instant::now();
        let mut resting = lock(&self.rests.0.resting);
        let rest = resting.entry(self.key.to_string()).or_insert(Rest { until: now, length: FIRST_REST / 2 });
        if rest.until <= now {
            let length = LONGEST_REST.min(rest.length * 2);
            *rest = Rest { until: now + length, length };
            self.rests.0.change();
        }
    }

    /// It did its work: earlier failures are forgotten.
    pub fn succeeded(&self) {
        if lock(&self.rests.0.resting).remove(&*self.key).is_some() {
            self.rests.0.change();
        }
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `succeeded`")]
    pub fn worked(&self) {
        self.succeeded()
    }
}

/// Names an instance at its place: one that has moved is another one, whichever agent knows it.
pub(super) fn place(instance: &Instance) -> String {
    format!("{}@{}", instance.id, instance.addr())
}

impl Ejections {
    pub(super) fn report(&self, instance: &Instance) -> Report {
        Report { key: place(instance).into(), rests: self.clone() }
    }

    fn reports(&self) -> u64 {
        self.0.reports.load(Ordering::Relaxed)
    }

    /// Completes when something was reported that changes who is usable.
    #[cfg(feature = "tower")]
    pub(super) async fn changed(&self) {
        self.0.changed.notified().await;
    }

    /// The instances that get calls, and when that changes by itself.
    pub(super) fn usable(&self, online: &[Arc<Instance>]) -> (Vec<Arc<Instance>>, Option<Instant>) {
        let (mut usable, until) = self.without_ejected(online);
        if usable.iter().any(|instance| instance.weight() > 0) {
            usable.retain(|instance| instance.weight() > 0);
        }
        (usable, until)
    }

    fn without_ejected(&self, online: &[Arc<Instance>]) -> (Vec<Arc<Instance>>, Option<Instant>) {
        let now = Instant::now();
        let mut resting = lock(&self.0.resting);
        if resting.is_empty() {
            return (online.to_vec(), None);
        }
        let places: Vec<String> = online.iter().map(|instance| place(instance)).collect();
        // Those that are gone need no rest.
        resting.retain(|key, rest| rest.until > now || places.contains(key));
        let mut tired: Vec<(Instant, &String)> = places
            .iter()
            .filter_map(|place| resting.get(place).map(|rest| (rest.until, place)))
            .filter(|(until, _)| *until > now)
            .collect();
        // If too many fail, those that have rested longest are tried again.
        tired.sort_by(|a, b| b.cmp(a));
        tired.truncate(online.len() / 2);
        let usable = online.iter().zip(&places).filter(|(_, place)| !tired.iter().any(|(_, it)| it == place));
        let next = tired.iter().map(|(until, _)| *until).min();
        (usable.map(|(instance, _)| instance.clone()).collect(), next)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
