//! The apps registered at this agent, each until its TTL expires.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use tidings_agent_runtime::util::mutex::lock;
use tidings_core::LamportTime;
use tokio::time::Instant;

use super::app::{App, Owner};

/// Maximum number of apps at one agent, not counting those registered with only read access.
const APPS_MAX: usize = 16_384;
/// Maximum number of apps that one token can register at one agent with only read access.
const READ_ONLY_APPS_MAX: usize = 1024;

/// The apps by address. All operations except listing take O(log n).
#[derive(Debug, Default)]
pub(super) struct Apps(Mutex<Table>);

#[derive(Debug, Default)]
struct Table {
    by_addr: BTreeMap<Arc<str>, Entry>,
    /// The deadline of each app, which has exactly one.
    by_deadline: BTreeSet<(Instant, Arc<str>)>,
    /// The number of apps in each [`quota`].
    counts: BTreeMap<Option<String>, usize>,
}

/// The limit that an app counts toward: that of its token if it has only read access, or else `None` for the agent's.
fn quota(owner: Option<&Owner>) -> Option<String> {
    owner.filter(|owner| owner.read_only).map(|owner| owner.token.clone())
}

impl Table {
    /// Returns whether the entry's deadline is the earliest.
    fn insert(&mut self, entry: Entry) -> bool {
        let addr: Arc<str> = entry.app.addr.as_str().into();
        self.remove(&addr);
        *self.counts.entry(quota(entry.owner.as_ref())).or_default() += 1;
        self.by_deadline.insert((entry.deadline, Arc::clone(&addr)));
        self.by_addr.insert(Arc::clone(&addr), entry);
        self.by_deadline.first().is_some_and(|(_, first)| *first == addr)
    }

    fn remove(&mut self, addr: &str) -> Option<Entry> {
        let (addr, entry) = self.by_addr.remove_entry(addr)?;
        self.by_deadline.remove(&(entry.deadline, addr));
        self.counts.entry(quota(entry.owner.as_ref())).and_modify(|count| *count -= 1);
        Some(entry)
    }
}

#[derive(Clone, Debug)]
struct Entry {
    app: Arc<App>,
    /// `None`: the app was registered without ACLs, or by version 0.2.0 or earlier.
    owner: Option<Owner>,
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

    pub(super) fn owner(&self, addr: &str) -> Option<Owner> {
        lock(&self.0).by_addr.get(addr)?.owner.clone()
    }

    /// Whether the app at this address was registered with only read access.
    pub(super) fn is_read_only(&self, addr: &str) -> bool {
        self.owner(addr).is_some_and(|owner| owner.read_only)
    }

    /// # Errors
    /// The app would exceed a limit, which the message names.
    pub(super) fn check_room(&self, addr: &str, owner: Option<&Owner>) -> Result<(), String> {
        let (table, wanted) = (lock(&self.0), quota(owner));
        if table.by_addr.get(addr).is_some_and(|entry| quota(entry.owner.as_ref()) == wanted) {
            return Ok(());
        }
        let count = table.counts.get(&wanted).copied().unwrap_or(0);
        match wanted {
            None if count >= APPS_MAX => Err(format!("this agent has reached its limit of {APPS_MAX} apps")),
            Some(token) if count >= READ_ONLY_APPS_MAX => Err(format!(
                "token {token:?} has reached its limit of {READ_ONLY_APPS_MAX} apps without providers on this agent; \
                 use another token, or wait until unused apps expire"
            )),
            _ => Ok(()),
        }
    }

    /// Inserts or replaces an app. Returns whether its deadline is the earliest.
    pub(super) fn put(
        &self,
        app: Arc<App>,
        owner: Option<Owner>,
        deadline: Instant,
        incarnation: u64,
    ) -> bool {
        lock(&self.0).insert(Entry { app, owner, deadline, incarnation, announced: None })
    }

    /// Moves an app's deadline after a heartbeat.
    pub(super) fn renew(&self, addr: &str, deadline: Instant, incarnation: u64) {
        let mut table = lock(&self.0);
        if let Some(entry) = table.remove(addr) {
            table.insert(Entry { deadline, incarnation, ..entry });
        }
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
        lock(&self.0).remove(addr).map(|entry| entry.app)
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
    pub(super) fn list(&self, now: Instant) -> Vec<(Arc<App>, Option<Owner>)> {
        let table = lock(&self.0);
        let live = table.by_addr.values().filter(|entry| entry.deadline > now);
        live.map(|entry| (Arc::clone(&entry.app), entry.owner.clone())).collect()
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
        assert!(apps.put(app("b"), None, at(2), 0));
        assert!(!apps.put(app("c"), None, at(3), 0));
        assert!(apps.put(app("a"), None, at(1), 0));
        assert!(!apps.put(app("b"), None, at(1), 7), "a tie goes by address");
        apps.put(app("b"), None, at(4), 7);
        assert_eq!(apps.next_deadline(), Some(at(1)));
        assert_eq!(apps.live("b", at(3)).map(|live| live.incarnation), Some(7));
        assert!(apps.live("a", at(1)).is_none());
        assert!(apps.known("a").is_some());
        let addrs = |now| apps.list(now).iter().map(|(app, _)| app.addr.clone()).collect::<Vec<_>>();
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
        apps.put(app("a"), None, now, 0);
        assert!(!apps.has_older("a", late), "its own is under way");
        apps.announced("a", early);
        assert!(apps.has_older("a", late) && !apps.has_older("a", early));
        apps.renew("a", now, 0);
        assert!(apps.has_older("a", late), "a heartbeat is no announcement");
        apps.put(app("a"), None, now, 0);
        assert!(!apps.has_older("a", late), "it registered again");
    }

    #[test]
    fn read_only_apps_have_a_separate_limit_for_each_token() {
        let (apps, now) = (Apps::default(), Instant::now());
        let reader = |token: &str| Some(Owner { token: token.into(), address: None, read_only: true });
        for (prefix, owner, limit) in [("r", reader("anonymous"), 1024), ("w", None, 16_384)] {
            let has_room = |addr: &str| apps.check_room(addr, owner.as_ref()).is_ok();
            for addr in (0..limit).map(|n| format!("{prefix}{n}")) {
                assert!(has_room(&addr));
                apps.put(app(&addr), owner.clone(), now, 0);
                apps.renew(&addr, now, 0);
            }
            assert!(!has_room("x"));
            assert!(has_room(&format!("{prefix}7")), "it replaces itself");
        }
        assert!(apps.check_room("x", reader("other").as_ref()).is_ok());
        assert!(apps.check_room("r7", None).is_err(), "it would move to the other limit");
        apps.remove("r7");
        assert!(apps.check_room("x", reader("anonymous").as_ref()).is_ok());
    }
}
