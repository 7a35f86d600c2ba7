//! The apps of Blued agents, received in events or copied from another agent. Those of Tidings agents come from the
//! registry instead.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use tidings_agent_runtime::util::mutex::lock;
use tidings_client::protocol::Router;
use tidings_core::LamportTime;
use tidings_core::registry::service::Text;

use super::address::ADDR_MAX;
use super::app::NAME_MAX;

/// Maximum pairs of address and service; further ones are dropped.
const PAIRS_MAX: usize = 16_384;

/// Addresses by service. Each address is one node's.
#[derive(Debug, Default)]
pub(super) struct RemoteApps(Mutex<Table>);

#[derive(Debug, Default)]
struct Table {
    by_addr: BTreeMap<Text, RemoteApp>,
    by_service: BTreeMap<Text, BTreeSet<Text>>,
    by_node: BTreeMap<Text, BTreeSet<Text>>,
    pairs: usize,
    /// Grows with each change, which invalidates cached checksums.
    version: u64,
}

#[derive(Debug)]
struct RemoteApp {
    node: Text,
    services: BTreeSet<Text>,
    at: LamportTime,
}

impl RemoteApps {
    /// Differs after every change; 0: nothing was ever received.
    pub(super) fn version(&self) -> u64 {
        lock(&self.0).version
    }

    /// Replaces the services of an address. Returns whether all of them fit.
    pub(super) fn announce(&self, node: &str, addr: &str, services: &[String], at: LamportTime) -> bool {
        let mut table = lock(&self.0);
        if table.is_older(addr, at) {
            return true;
        }
        table.remove(addr);
        services.iter().map(|service| table.add(node, addr, service, at)).fold(true, |all, one| all & one)
    }

    /// Removes an address, unless it was announced after `at`.
    pub(super) fn withdraw(&self, addr: &str, at: LamportTime) {
        let mut table = lock(&self.0);
        if !table.is_older(addr, at) {
            table.remove(addr);
        }
    }

    pub(super) fn forget_node(&self, node: &str) {
        let mut table = lock(&self.0);
        for addr in table.by_node.get(node).cloned().unwrap_or_default() {
            table.remove(&addr);
        }
    }

    /// Replaces the table with another agent's routers. Returns whether all of them fit.
    pub(super) fn replace(&self, routers: &[Router]) -> bool {
        let mut table = lock(&self.0);
        *table = Table { version: table.version + 1, ..Table::default() };
        let pairs =
            routers.iter().flat_map(|router| router.addrs.iter().map(move |it| (&router.service, it)));
        pairs
            .map(|(service, it)| table.add(&it.node, &it.addr, service, LamportTime::default()))
            .fold(true, |all, one| all & one)
    }

    /// Nodes and addresses of a service.
    pub(super) fn of(&self, service: &str) -> Vec<(Text, Text)> {
        let table = lock(&self.0);
        let addrs = table.by_service.get(service).into_iter().flatten();
        addrs.filter_map(|addr| Some((table.by_addr.get(addr)?.node.clone(), addr.clone()))).collect()
    }

    pub(super) fn services(&self) -> Vec<Text> {
        lock(&self.0).by_service.keys().cloned().collect()
    }
}

impl Table {
    fn is_older(&self, addr: &str, at: LamportTime) -> bool {
        self.by_addr.get(addr).is_some_and(|known| at < known.at)
    }

    fn add(&mut self, node: &str, addr: &str, service: &str, at: LamportTime) -> bool {
        let fits = |text: &str, max| !text.is_empty() && text.len() <= max;
        if self.pairs >= PAIRS_MAX
            || !fits(addr, ADDR_MAX)
            || !fits(service, NAME_MAX)
            || !fits(node, NAME_MAX)
        {
            return false;
        }
        if self.by_addr.get(addr).is_some_and(|known| *known.node != *node) {
            self.remove(addr);
        }
        let (addr, node, service) = (Text::from(addr), Text::from(node), Text::from(service));
        let announced = self.by_addr.entry(addr.clone()).or_insert_with(|| RemoteApp {
            node: node.clone(),
            services: BTreeSet::new(),
            at,
        });
        if announced.services.insert(service.clone()) {
            self.pairs += 1;
        }
        self.by_service.entry(service).or_default().insert(addr.clone());
        self.by_node.entry(node).or_default().insert(addr);
        self.version += 1;
        true
    }

    fn remove(&mut self, addr: &str) {
        let Some((addr, announced)) = self.by_addr.remove_entry(addr) else { return };
        self.version += 1;
        self.pairs -= announced.services.len();
        for service in &announced.services {
            take_out(&mut self.by_service, service, &addr);
        }
        take_out(&mut self.by_node, &announced.node, &addr);
    }
}

/// Takes an address out of a set, and leaves no empty set behind.
fn take_out(sets: &mut BTreeMap<Text, BTreeSet<Text>>, key: &Text, addr: &Text) {
    if let Some(set) = sets.get_mut(key) {
        set.remove(addr);
        if set.is_empty() {
            sets.remove(key);
        }
    }
}

#[cfg(test)]
mod tests {
    use tidings_client::protocol::RouterAddr;

    use super::*;

    fn texts(words: &[&str]) -> Vec<String> {
        words.iter().map(|word| (*word).to_owned()).collect()
    }

    fn addrs(remote: &RemoteApps, service: &str) -> Vec<String> {
        remote.of(service).iter().map(|(node, addr)| format!("{node}={addr}")).collect()
    }

    fn at(time: u64) -> LamportTime {
        LamportTime(time)
    }

    #[test]
    fn an_announcement_replaces_the_previous_one() {
        let remote = RemoteApps::default();
        assert!(remote.announce("n", "a", &texts(&["x", "y"]), at(1)));
        assert!(remote.announce("m", "b", &texts(&["x"]), at(2)));
        assert_eq!(addrs(&remote, "x"), ["n=a", "m=b"]);
        remote.announce("m", "a", &texts(&["z"]), at(3));
        assert_eq!((addrs(&remote, "x"), addrs(&remote, "z")), (texts(&["m=b"]), texts(&["m=a"])));
        assert_eq!(remote.services(), ["x".into(), "z".into()], "y is removed with its last address");
        remote.forget_node("n");
        remote.forget_node("m");
        assert_eq!((remote.services().len(), lock(&remote.0).pairs), (0, 0));
        assert!(lock(&remote.0).by_node.is_empty());
    }

    #[test]
    fn a_late_event_does_not_undo_a_newer_one() {
        let remote = RemoteApps::default();
        remote.announce("n", "a", &texts(&["x"]), at(5));
        let version = remote.version();
        remote.withdraw("a", at(4));
        remote.announce("o", "a", &texts(&["y"]), at(4));
        assert_eq!((addrs(&remote, "x"), remote.version()), (texts(&["n=a"]), version));
        remote.withdraw("a", at(6));
        assert!(addrs(&remote, "x").is_empty());
        assert_ne!(remote.version(), version);
    }

    #[test]
    fn another_agents_table_replaces_all() {
        let remote = RemoteApps::default();
        remote.announce("n", "a", &texts(&["x"]), at(5));
        let addr = RouterAddr { node: "m".into(), addr: "b".into() };
        let router = |service: &str| Router {
            service: service.into(),
            addrs: vec![addr.clone()],
            ..Router::default()
        };
        assert!(remote.replace(&[router("x"), router("y")]));
        assert_eq!((addrs(&remote, "x"), addrs(&remote, "y")), (texts(&["m=b"]), texts(&["m=b"])));
        assert!(!remote.replace(&[router("")]), "a service without a name is none");
        assert!(remote.services().is_empty());
    }

    #[test]
    fn there_is_room_for_so_much() {
        let remote = RemoteApps::default();
        let many: Vec<String> = (0..=PAIRS_MAX).map(|n| n.to_string()).collect();
        assert!(!remote.announce("n", "a", &many, at(1)));
        assert_eq!(lock(&remote.0).pairs, PAIRS_MAX);
        assert!(!remote.announce("n", &"a".repeat(513), &texts(&["x"]), at(1)));
    }
}
