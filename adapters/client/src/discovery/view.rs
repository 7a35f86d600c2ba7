//! Snapshots of a service's instances, and the differences between them.

use std::cmp::{Ordering, Reverse};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::instance::{Health, Instance};
use super::query::Query;

/// How long removed instances are remembered, and how many.
const OFFLINE_TIME: Duration = Duration::from_secs(600);
const OFFLINE_MAX: usize = 1000;

/// An immutable snapshot of the service instances that match a [`Query`]. Cheap to clone.
#[derive(Clone, Debug)]
pub struct View(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    query: Query,
    /// The unfiltered instances.
    found: Found,
    /// By age, then by ID.
    online: Vec<Arc<Instance>>,
    /// The same, by ID and node.
    by_key: Vec<Arc<Instance>>,
    offline: Vec<Arc<Instance>>,
    /// When each entry of `offline` was removed.
    removed_at: Vec<Instant>,
    stale_since: Option<Instant>,
}

/// All instances that a store has of a service.
pub(super) type Found = Arc<[Arc<Instance>]>;

/// Deduplicates the instances from a store, and orders them by ID and node.
///
/// After a failover to another agent, an instance appears under both nodes, with the same ID and address, until the first
/// record expires. The healthier record wins, then the newer one.
pub(super) fn each_once(mut found: Vec<Instance>) -> Vec<Instance> {
    found.sort_by(|a, b| a.key().cmp(&b.key()));
    found.dedup_by(|a, b| a.key() == b.key());
    if found.windows(2).any(|pair| pair[0].id == pair[1].id) {
        fn rank(it: &Instance) -> (&str, &str, u16, Health, Reverse<u64>) {
            (&it.id, &it.host, it.port, it.health, Reverse(it.created))
        }
        found.sort_by(|a, b| rank(a).cmp(&rank(b)));
        found.dedup_by(|a, b| a.is_same_endpoint(b));
        found.sort_by(|a, b| a.key().cmp(&b.key()));
    }
    found
}

/// What differs between two views.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// Added or changed.
    Up(Arc<Instance>),
    /// Removed: the last known record.
    Down(Arc<Instance>),
}

impl View {
    pub(super) fn empty(query: Query) -> View {
        let (online, by_key, offline, removed_at) = Default::default();
        View(Arc::new(Inner {
            query,
            found: Arc::new([]),
            online,
            by_key,
            offline,
            removed_at,
            stale_since: None,
        }))
    }

    /// Returns the instances that match the query, oldest first. By default, this excludes instances whose health is
    /// critical.
    #[must_use]
    pub fn available(&self) -> &[Arc<Instance>] {
        &self.0.online
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `available`")]
    pub fn online(&self) -> &[Arc<Instance>] {
        self.available()
    }

    /// Returns the instances that recently disappeared, because they were deregistered or stopped matching the query.
    /// They are listed in order of disappearance, each in its last known state. The [`Watch`](super::Watch) that
    /// produced this view remembers up to 1,000 such instances, each for ten minutes.
    #[must_use]
    pub fn offline(&self) -> &[Arc<Instance>] {
        &self.0.offline
    }

    /// Returns the available instance with this ID, if any. If instances on several nodes share the ID, returns the
    /// instance whose node name sorts first.
    #[must_use]
    pub fn get(&self, id: &str) -> Option<&Arc<Instance>> {
        let by_key = &self.0.by_key;
        let at = by_key.partition_point(|instance| &*instance.id < id);
        by_key.get(at).filter(|instance| instance.id == id)
    }

    /// Returns a view of only the instances that have all of the given `(key, value)` attributes.
    #[must_use]
    pub fn select(&self, attributes: &[(&str, &str)]) -> View {
        let has = |instance: &Instance, (key, value): &(&str, &str)| {
            instance.attributes.get(*key).is_some_and(|it| it == value)
        };
        let fits = |instance: &&Arc<Instance>| attributes.iter().all(|pair| has(instance, pair));
        let pick = |list: &[Arc<Instance>]| list.iter().filter(fits).cloned().collect();
        let pairs = self.0.offline.iter().zip(&self.0.removed_at).filter(|(instance, _)| fits(instance));
        let (offline, removed_at) =
            pairs.map(|(instance, removed_at)| (instance.clone(), *removed_at)).unzip();
        View(Arc::new(Inner {
            query: attributes
                .iter()
                .fold(self.0.query.clone(), |query, (key, value)| query.attribute(key, value)),
            found: self.0.found.clone(),
            online: pick(&self.0.online),
            by_key: pick(&self.0.by_key),
            offline,
            removed_at,
            stale_since: self.0.stale_since,
        }))
    }

    /// Returns the available instance that registered first, if any. Clients that see the same instances get the same
    /// result. However, older versions of the Tidings agent do not report registration times. In a cluster with such
    /// agents, clients of different agents may get different results.
    ///
    /// Do not use this as a lock: during a network partition, each side has its own oldest instance. Use an
    /// [election](super::Discovery::election) to guarantee a single leader.
    #[must_use]
    pub fn oldest(&self) -> Option<&Arc<Instance>> {
        self.0.online.first()
    }

    /// Returns the time at which this view stopped receiving updates because the discovery backend became unavailable,
    /// or `None` if the view is up to date.
    #[must_use]
    pub fn stale_since(&self) -> Option<std::time::Instant> {
        self.0.stale_since.map(Instant::into_std)
    }

    pub(super) fn query(&self) -> &Query {
        &self.0.query
    }

    /// Whether this is a copy of the other one.
    pub(super) fn is(&self, other: &View) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// The view for a new list of instances, and the changes from this one.
    pub(super) fn next(&self, found: &Found, now: Instant) -> (View, Vec<Change>) {
        let Inner { query, by_key: before, offline, removed_at, .. } = &*self.0;
        if Arc::ptr_eq(found, &self.0.found)
            && removed_at.first().is_none_or(|removed_at| now - *removed_at < OFFLINE_TIME)
        {
            return (self.clone(), Vec::new());
        }
        let mut online: Vec<_> = found.iter().filter(|instance| query.takes(instance)).cloned().collect();
        online.sort_by(|a, b| a.created.cmp(&b.created).then_with(|| a.key().cmp(&b.key())));
        let mut by_key = online.clone();
        by_key.sort_by(|a, b| a.key().cmp(&b.key()));
        let changes = differences(before, &by_key);
        // An instance that has returned is no longer offline.
        let is_back = |instance: &Instance| holds(&by_key, instance);
        let left = changes.iter().filter_map(|change| match change {
            Change::Down(instance) => Some((instance.clone(), now)),
            Change::Up(_) => None,
        });
        let remembered = offline.iter().cloned().zip(removed_at.iter().copied());
        let is_remembered = |(instance, removed_at): &(Arc<Instance>, Instant)| {
            now - *removed_at < OFFLINE_TIME && !is_back(instance)
        };
        let mut remembered: Vec<_> = remembered.filter(is_remembered).chain(left).collect();
        remembered.drain(..remembered.len().saturating_sub(OFFLINE_MAX));
        let (offline, removed_at) = remembered.into_iter().unzip();
        let (query, found) = (query.clone(), found.clone());
        (
            View(Arc::new(Inner { query, found, online, by_key, offline, removed_at, stale_since: None })),
            changes,
        )
    }

    /// The same view with another `stale_since`.
    pub(super) fn stale(&self, since: Option<Instant>) -> View {
        if self.0.stale_since == since {
            return self.clone();
        }
        let Inner { query, found, online, by_key, offline, removed_at, .. } = &*self.0;
        View(Arc::new(Inner {
            query: query.clone(),
            found: found.clone(),
            online: online.clone(),
            by_key: by_key.clone(),
            offline: offline.clone(),
            removed_at: removed_at.clone(),
            stale_since: since,
        }))
    }

    /// Whether both have equal instances.
    pub(super) fn is_same(&self, other: &View) -> bool {
        self.0.online == other.0.online
    }
}

/// Whether a program is in a list that is ordered by key.
fn holds(by_key: &[Arc<Instance>], instance: &Instance) -> bool {
    let from = by_key.partition_point(|other| other.id < instance.id);
    let mut of_id = by_key[from..].iter().take_while(|other| other.id == instance.id);
    of_id.any(|other| other.key() == instance.key() || other.is_same_endpoint(instance))
}

/// The changes from one list to the other; both are ordered by key.
fn differences(before: &[Arc<Instance>], after: &[Arc<Instance>]) -> Vec<Change> {
    let (mut ups, mut downs) = (Vec::new(), Vec::new());
    let (mut old, mut new) = (before.iter().peekable(), after.iter().peekable());
    loop {
        let order = match (old.peek(), new.peek()) {
            (None, None) => break,
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (Some(a), Some(b)) => a.key().cmp(&b.key()),
        };
        match order {
            Ordering::Less => downs.extend(old.next().cloned()),
            Ordering::Greater => ups.extend(new.next().cloned()),
            Ordering::Equal => {
                if let (Some(a), Some(b)) = (old.next(), new.next())
                    && a != b
                {
                    ups.push(b.clone());
                }
            }
        }
    }
    // The oldest first, and additions before removals.
    ups.sort_by(|a, b| a.created.cmp(&b.created).then_with(|| a.key().cmp(&b.key())));
    // An instance that moved to another agent is not removed.
    downs.retain(|old| !holds(after, old));
    ups.into_iter().map(Change::Up).chain(downs.into_iter().map(Change::Down)).collect()
}

#[cfg(test)]
mod tests {
    use quickcheck::quickcheck;

    use super::*;

    /// A subset of the instances `0..16`, with attributes.
    fn found(states: &[(u8, u8)]) -> Found {
        let mut found: Vec<Arc<Instance>> = Vec::new();
        for (id, port) in states {
            let mut instance = Instance::new("web", (id % 16).to_string(), "h", u16::from(port % 3));
            instance.created = u64::from(id % 5);
            if !found.iter().any(|other| other.id == instance.id) {
                found.push(Arc::new(instance));
            }
        }
        found.into()
    }

    quickcheck! {
        fn the_changes_reproduce_the_view(states: Vec<Vec<(u8, u8)>>) -> bool {
            let (mut view, mut known) = (View::empty("web".into()), Vec::<Arc<Instance>>::new());
            states.iter().all(|state| {
                let (next, changes) = view.next(&found(state), Instant::now());
                for change in changes {
                    let (Change::Up(instance) | Change::Down(instance)) = &change;
                    known.retain(|other| other.id != instance.id);
                    if let Change::Up(instance) = change {
                        known.push(instance);
                    }
                }
                view = next;
                known.sort_by(|a, b| a.created.cmp(&b.created).then_with(|| a.id.cmp(&b.id)));
                let is_offline = |id: &str| view.offline().iter().any(|instance| instance.id == id);
                known == view.available()
                    && view.available().iter().all(|instance| !is_offline(&instance.id))
                    && known.iter().all(|instance| view.get(&instance.id) == Some(instance))
                    && view.next(&found(state), Instant::now()).1.is_empty()
            })
        }
    }

    #[test]
    fn removed_instances_are_remembered_for_some_time() {
        let start = Instant::now();
        let (view, _) = View::empty("web".into()).next(&found(&[(1, 0), (2, 0)]), start);
        let (view, _) = view.next(&found(&[(1, 0)]), start);
        assert_eq!(view.offline()[0].id, "2");
        assert_eq!(view.next(&found(&[(1, 0)]), start + OFFLINE_TIME).0.offline(), []);
        assert_eq!(view.next(&found(&[(1, 0), (2, 1)]), start).0.offline(), []);
    }

    #[test]
    fn an_instance_that_no_longer_matches_is_removed() {
        let query = Query::from("web").attribute("version", "1");
        let one = |version: &str| {
            let mut instance = Instance::new("web", "a", "h", 1);
            instance.attributes.insert("version".into(), version.into());
            Arc::new([Arc::new(instance)]) as Found
        };
        let now = Instant::now();
        let (view, _) = View::empty(query).next(&one("1"), now);
        let (view, changes) = view.next(&one("2"), now);
        assert_eq!((view.available(), changes), (&[][..], vec![Change::Down(one("1")[0].clone())]));
    }
}
