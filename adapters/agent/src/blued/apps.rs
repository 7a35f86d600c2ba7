//! The apps registered at this agent, each until its TTL expires.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use tidings_core::LamportTime;
use tokio::time::Instant;

use super::app::App;
use crate::util::mutex::lock;

/// Apps at one agent; further ones are refused.
pub(super) const APPS_MAX: usize = 16_384;

/// The apps by address. All operations except listing take O(log n).
#[derive(Debug, Default)]
pub(super) struct Apps(Mutex<Table>);

#[derive(Debug, Default)]
struct Table {
    by_addr: BTreeMap<Arc<str>, Entry>,
    /// The deadline of each app, which has exactly one.
    by_deadline: BTreeSet<(Instant, Arc<str>)>,
}

#[derive(Clone, Debug)]
struct Entry {
    app: Arc<App>,
    deadline: Instant,
    incarnation: u64,
    /// The Lamport time of its last announcement; `None`: in progress.
    announced: Option<LamportTime>,
}

#[derive(Clone, Debug)]
pub(super) struct LiveApp {
    pub(super) app: Arc<App>,
    /// This member's incarnation at the app's last announcement.
    pub(super) incarnation: u64,
}

impl Apps {
    /// An app that is live now.
    pub(super) fn live(&self, addr: &str, now: Instant) -> Option<LiveApp> {
        let table = lock(&self.0);
        let entry = table.by_addr.get(addr).filter(|entry| entry.deadline > now)?;
        Some(LiveApp { app: Arc::clone(&entry.app), incarnation: entry.incarnation })
    }

    /// Looks up an app, even an expired one that is not removed yet.
    pub(super) fn known(&self, addr: &str) -> Option<Arc<App>> {
        lock(&self.0).by_addr.get(addr).map(|entry| Arc::clone(&entry.app))
    }

    /// Whether there is room for this one.
    pub(super) fn has_room(&self, addr: &str) -> bool {
        let table = lock(&self.0);
        table.by_addr.len() < APPS_MAX || table.by_addr.contains_key(addr)
    }

    /// Inserts or replaces an app. Returns whether its deadline is the earliest.
    pub(super) fn put(&self, app: Arc<App>, deadline: Instant, incarnation: u64) -> bool {
        let mut table = lock(&self.0);
        let addr: Arc<str> = app.addr.as_str().into();
        let before = table.by_addr.get(&addr).filter(|entry| Arc::ptr_eq(&entry.app, &app));
        let announced = before.and_then(|entry| entry.announced);
        let entry = Entry { app, deadline, incarnation, announced };
        if let Some(old) = table.by_addr.insert(Arc::clone(&addr), entry) {
            table.by_deadline.remove(&(old.deadline, Arc::clone(&addr)));
        }
        table.by_deadline.insert((deadline, Arc::clone(&addr)));
        table.by_deadline.first().is_some_and(|(_, first)| *first == addr)
    }

    /// Records this agent's announcement of an app.
    pub(super) fn announced(&self, addr: &str, at: LamportTime) {
        if let Some(entry) = lock(&self.0).by_addr.get_mut(addr) {
            entry.announced = entry.announced.max(Some(at));
        }
    }

    /// Whether the local app at this address was announced before `at`.
    pub(super) fn has_older(&self, addr: &str, at: LamportTime) -> bool {
        let table = lock(&self.0);
        table.by_addr.get(addr).and_then(|entry| entry.announced).is_some_and(|announced| announced < at)
    }

    pub(super) fn remove(&self, addr: &str) -> Option<Arc<App>> {
        let mut table = lock(&self.0);
        let (addr, entry) = table.by_addr.remove_entry(addr)?;
        table.by_deadline.remove(&(entry.deadline, addr));
        Some(entry.app)
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        lock(&self.0).by_deadline.first().map(|(deadline, _)| *deadline)
    }

    /// The app that expired first, if any.
    pub(super) fn expired(&self, now: Instant) -> Option<Arc<str>> {
        let table = lock(&self.0);
        table.by_deadline.first().filter(|(deadline, _)| *deadline <= now).map(|(_, addr)| Arc::clone(addr))
    }

    /// All that are live now, by address.
    pub(super) fn list(&self, now: Instant) -> Vec<Arc<App>> {
        let table = lock(&self.0);
        let live = table.by_addr.values().filter(|entry| entry.deadline > now);
        live.map(|entry| Arc::clone(&entry.app)).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn app(addr: &str) -> Arc<App> {
        Arc::new(App { addr: addr.into(), ..App::default() })
    }

    #[test]
    fn an_app_is_there_until_its_deadline_and_no_longer() {
        let (apps, start) = (Apps::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        assert!(apps.put(app("b"), at(2), 0));
        assert!(!apps.put(app("c"), at(3), 0));
        assert!(apps.put(app("a"), at(1), 0));
        assert!(!apps.put(app("b"), at(1), 7), "a tie goes by address");
        apps.put(app("b"), at(4), 7);
        assert_eq!(apps.next_deadline(), Some(at(1)));
        assert_eq!(apps.live("b", at(3)).map(|live| live.incarnation), Some(7));
        assert!(apps.live("a", at(1)).is_none());
        assert!(apps.known("a").is_some());
        let addrs = |now| apps.list(now).iter().map(|app| app.addr.clone()).collect::<Vec<_>>();
        assert_eq!(addrs(at(0)), ["a", "b", "c"]);
        assert_eq!(addrs(at(3)), ["b"]);
        assert_eq!(apps.expired(at(0)), None);
        assert_eq!(apps.expired(at(9)).as_deref(), Some("a"));
        assert!(apps.remove("a").is_some());
        assert!(apps.remove("a").is_none());
        assert_eq!(apps.expired(at(3)).as_deref(), Some("c"));
        apps.remove("c");
        assert_eq!((apps.expired(at(3)), apps.next_deadline()), (None, Some(at(4))));
    }

    #[test]
    fn an_app_is_older_than_a_later_announcement_once_its_own_is_through() {
        let (apps, now) = (Apps::default(), Instant::now());
        let (early, late) = (LamportTime::default(), LamportTime(7));
        let a = app("a");
        apps.put(Arc::clone(&a), now, 0);
        assert!(!apps.has_older("a", late), "its own is under way");
        apps.announced("a", early);
        assert!(apps.has_older("a", late) && !apps.has_older("a", early));
        apps.put(a, now, 0);
        assert!(apps.has_older("a", late), "a heartbeat is no announcement");
        apps.put(app("a"), now, 0);
        assert!(!apps.has_older("a", late), "it registered again");
    }

    #[test]
    fn there_is_room_for_so_many() {
        let (apps, now) = (Apps::default(), Instant::now());
        for n in 0..APPS_MAX {
            assert!(apps.has_room(&n.to_string()));
            apps.put(app(&n.to_string()), now, 0);
        }
        assert!(!apps.has_room("x"));
        assert!(apps.has_room("7"), "it replaces itself");
    }
}
