//! Tests the checks that no deliberate bug triggers. Each must fire on a history that violates it, and stay quiet on
//! the closest history that does not.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tidings_core::registry::RegistryView;
use tidings_core::registry::check::{Check, Health};
use tidings_core::registry::command::Write;
use tidings_core::registry::node::NodeInfo;
use tidings_core::registry::record::{Body, Key, Kind, Record, Stamp};
use tidings_core::registry::service::Service;
use tidings_core::{Status, Time};

use super::records::{RecordHistory, RecordScene};
use super::*;
use crate::harness::cluster::Cluster;
use crate::registry::Registration;

const fn secs(n: u64) -> Duration {
    Duration::from_secs(n)
}

fn cluster() -> Cluster {
    Cluster::lan(3).seed(3).registry().traced().start()
}

fn key(owner: &str, kind: Kind, id: &str) -> Key {
    issued::key_of(owner, owner, kind, id)
}

/// The hash seed of a cluster.
fn seed(cluster: &Cluster) -> u64 {
    cluster.host(0).config().hash_seed.unwrap_or_default()
}

fn record(seed: u64, key: Key, (generation, version): (u64, u64), port: i64) -> Record {
    let body = match key.kind {
        Kind::Node => Body::Node(NodeInfo { floor: port as u64, ..NodeInfo::default() }.into()),
        Kind::Service => Body::Service(Service { name: "web".into(), port, ..Service::default() }),
        Kind::Check => Body::Check(Check { status: Health::Critical, ..Check::default() }.into()),
    };
    Record::of(seed, key, Stamp { generation, version }, body)
}

fn cx(name: &'static str, host: usize) -> CheckContext<'static> {
    let name = Box::leak(Box::new(name.to_owned()));
    CheckContext {
        world_time: Time::ZERO,
        local: Time::ZERO,
        name,
        host,
        exercised: Box::leak(Box::default()),
    }
}

/// The records of n0, fed to the checker one change at a time.
struct History {
    cluster: Cluster,
    issued: Issued,
    held: RecordHistory,
    view: Vec<Record>,
    forgotten: BTreeSet<Arc<str>>,
}

impl History {
    fn new() -> Self {
        let (view, forgotten) = (Vec::new(), BTreeSet::new());
        History {
            cluster: cluster(),
            issued: Issued::default(),
            held: RecordHistory::default(),
            view,
            forgotten,
        }
    }

    fn service(&self, owner: &str, stamp: (u64, u64)) -> Record {
        record(seed(&self.cluster), key(owner, Kind::Service, "web"), stamp, 80)
    }

    fn head(&self, owner: &str, stamp: (u64, u64), floor: i64) -> Record {
        record(seed(&self.cluster), key(owner, Kind::Node, ""), stamp, floor)
    }

    fn issue(&mut self, record: &Record) {
        self.issued.add(record.key(), record.stamp(), Some(record.digest()));
        self.issued.raise(record);
    }

    /// The invariant that n0 violates, if any, when a record changes from `old` to `new`.
    fn change(&mut self, old: Option<&Record>, new: Option<&Record>) -> Option<String> {
        self.view.retain(|record| old.is_none_or(|old| old.key() != record.key()));
        self.view.extend(new.cloned());
        let view = RegistryView::of(seed(&self.cluster), self.view.iter().cloned());
        let node = self.cluster.host(0).node().unwrap();
        let (issued, forgotten) = (&self.issued, &self.forgotten);
        let scene = RecordScene { cx: cx("n0", 0), node, issued, view: &view, forgotten, tainted: false };
        let found = self.held.changed(&scene, old, new).or_else(|| self.held.forgotten(&scene));
        found.map(|found| found.invariant)
    }
}

#[test]
fn records_change_only_as_their_owner_wrote() {
    let mut it = History::new();
    let (first, second) = (it.service("n1", (1, 1)), it.service("n1", (1, 3)));
    assert_eq!(it.change(None, Some(&first)).as_deref(), Some(invariant!(R1)));
    let mut it = History::new();
    it.issue(&first);
    it.issue(&second);
    assert_eq!(it.change(None, Some(&first)), None);
    assert_eq!(it.change(Some(&first), Some(&second)), None);
    assert_eq!(it.change(Some(&second), None).as_deref(), Some(invariant!(R1)));
    it.issued.add(second.key(), Stamp { generation: 1, version: 4 }, None);
    assert_eq!(it.change(None, Some(&second)), None);
    assert_eq!(it.change(Some(&second), None), None);
    assert_eq!(it.change(None, Some(&first)).as_deref(), Some(invariant!(R5)));
}

#[test]
fn only_a_full_member_drops_output_and_evicts_only_the_largest_owner() {
    for (limit, is_full) in [(1 << 20, false), (20_000, true)] {
        let plan = Cluster::lan(3).registry().configure(|host, config| {
            config.registry.records_bytes_max = if host == 0 { limit } else { 1 << 20 };
        });
        let mut it = History { cluster: plan.start(), ..History::new() };
        it.cluster.register(1, Registration::of("leak").tags(&[&"x".repeat(30_000)]));
        let [original, copy, altered] =
            [(8, "down", Health::Critical), (7, "", Health::Critical), (7, "", Health::Passing)].map(
                |(version, output, status)| {
                    let body =
                        Body::Check(Check { status, output: output.into(), ..Check::default() }.into());
                    Record::of(
                        seed(&it.cluster),
                        key("n2", Kind::Check, "web"),
                        Stamp { generation: 1, version },
                        body,
                    )
                },
            );
        for host in it.cluster.hosts() {
            it.issued.capacity.update(host.node().unwrap(), Some(&original));
        }
        let (large, small) = (it.service("n1", (1, 1)), it.service("n2", (1, 1)));
        for record in [&original, &large, &small] {
            it.issue(record);
            assert_eq!(it.change(None, Some(record)), None);
        }
        assert_eq!(it.change(Some(&original), Some(&copy)).is_none(), is_full);
        assert_eq!(it.change(Some(&large), None).is_none(), is_full);
        assert!(it.change(Some(&original), Some(&altered)).is_some());
        assert!(it.change(Some(&small), None).is_some());
    }
}

#[test]
fn no_record_is_below_its_owners_floor() {
    let mut it = History::new();
    let (old, new) = (it.service("n1", (4, 9)), it.service("n1", (5, 2)));
    let head = it.head("n1", (5, 1), 5);
    for record in [&old, &new, &head] {
        it.issue(record);
    }
    assert_eq!(it.change(None, Some(&head)), None);
    assert_eq!(it.change(None, Some(&new)), None);
    assert_eq!(it.change(Some(&new), Some(&old)).as_deref(), Some(invariant!(R2)));
    let mut it = History::new();
    for record in [&old, &head] {
        it.issue(record);
    }
    assert_eq!(it.change(None, Some(&old)), None, "the floor is not known yet");
    assert_eq!(it.change(Some(&old), None), None, "a member that knows the floor reports it");
    assert_eq!(it.change(None, Some(&head)), None);
    assert_eq!(it.change(None, Some(&old)).as_deref(), Some(invariant!(R2)));
    assert_eq!(it.change(Some(&head), None).as_deref(), Some(invariant!(R1)), "a head is never void");
}

#[test]
fn records_come_and_go_with_those_who_speak() {
    let mut it = History::new();
    let orphan = it.service("n9", (1, 1));
    it.issue(&orphan);
    assert_eq!(it.change(None, Some(&orphan)).as_deref(), Some(invariant!(R6)));
    // The owner has been forgotten, but its record remains.
    let mut it = History::new();
    it.issue(&orphan);
    it.forgotten.insert("n9".into());
    assert_eq!(it.change(None, Some(&orphan)).as_deref(), Some(invariant!(R6)));
    assert_eq!(it.change(Some(&orphan), None), None, "it goes along");
}

#[test]
fn readers_are_shown_what_is_held_and_a_failed_node_critical() {
    let mut cluster = cluster();
    cluster.register(1, Registration::of("web").port(80));
    cluster.eventually(secs(5), |c| c.all_see("web", &[1]));
    let node = cluster.host(0).node().unwrap();
    let mut readers = Readers::default();
    let known = node.registry();
    readers.follow(node, &known);
    assert_eq!(readers.changed(cx("n0", 0), node, &known), None);

    // The view has fewer records than the catalog.
    let mut readers = Readers::default();
    let fewer = known.records().iter().filter(|record| record.service().is_none()).cloned();
    let fewer = RegistryView::of(seed(&cluster), fewer);
    readers.follow(node, &known);
    let found = readers.shown(cx("n0", 0), node, &fewer, "n1").unwrap();
    assert_eq!(found.invariant, invariant!(R7));

    // A catalog from before n1 failed.
    cluster.crash(1);
    let mut readers = Readers::default();
    readers.follow(cluster.host(0).node().unwrap(), &known);
    cluster.eventually(secs(60), |c| c.status(0, 1) == Some(Status::Failed));
    let node = cluster.host(0).node().unwrap();
    let found = readers.shown(cx("n0", 0), node, &known, "n1").unwrap();
    assert_eq!(found.invariant, invariant!(R6));
    assert_eq!(readers.changed(cx("n0", 0), node, &known), None, "now they have");
}

#[test]
fn a_ttl_ends_neither_early_nor_late() {
    let mut cluster = cluster();
    let registration = Registration::of("web").ttl(secs(10));
    cluster.register(0, registration.clone());
    let node = cluster.host(0).node().unwrap();
    let at = |seconds| Time::ZERO + secs(seconds);
    let expired = Check { status: Health::Critical, output: "TTL expired".into(), ..Check::default() };
    let key = key("n0", Kind::Check, "ttl:web");
    let expired = Record::of(seed(&cluster), key, Stamp::default(), Body::Check(expired.into()));

    let mut ttls = Ttls::default();
    ttls.on_request(at(5), &registration.command(), node);
    let found = ttls.changed(cx("n0", 0), at(14), None, &expired).unwrap();
    assert_eq!(found.invariant, invariant!(R3));
    assert_eq!(ttls.changed(cx("n0", 0), at(15), None, &expired), None);
    // The node's check stays passing, whatever time is given to the checker.
    assert_eq!(ttls.overdue(cx("n0", 0), at(14), node), None);
    let found = ttls.overdue(cx("n0", 0), at(15), node).unwrap();
    assert_eq!(found.invariant, invariant!(R4));
}

#[test]
fn changes_and_expiries_must_spread_within_the_bound() {
    for (ttl, invariant) in [(None, invariant!(L8)), (Some(secs(5)), invariant!(R4))] {
        let mut cluster = cluster();
        let registration = ttl.map_or(Registration::of("web"), |ttl| Registration::of("web").ttl(ttl));
        cluster.run(secs(1)).register(0, registration);
        cluster.run(secs(10));
        let issued = Issued::default();
        let (kind, id) = if ttl.is_some() { (Kind::Check, "ttl:web") } else { (Kind::Service, "web") };
        let obligation = |stamp| {
            let mut obligations = Obligations::default();
            (0..3).for_each(|host| obligations.started(host, Time::ZERO));
            let cx = CheckContext { world_time: cluster.now(), ..cx("n0", 0) };
            obligations.make(&cluster, cx, &key("n0", kind, id), stamp);
            obligations
        };
        let written = cluster.host(0).node().unwrap().registry().get(&key("n0", kind, id)).unwrap().stamp();
        // A write that no member gossips.
        let later = Stamp { version: written.version + 1, ..written };
        let (mut fulfilled, mut broken, mut void) =
            (obligation(written), obligation(later), obligation(later));
        assert_eq!(broken.verify(&cluster, &issued), None, "it is too early");
        cluster.run(secs(120));
        assert_eq!(fulfilled.verify(&cluster, &issued), None);
        assert_eq!(broken.verify(&cluster, &issued).unwrap().invariant, invariant);
        void.void(cx("n0", 0));
        assert_eq!(void.verify(&cluster, &issued), None);
    }
}

#[test]
fn what_was_confirmed_is_there_after_a_restart() {
    let mut cluster = cluster();
    let registration = Registration::of("web").port(80);
    let token = cluster.register(0, registration.clone());
    let node = cluster.host(0).node().unwrap();
    let key = key("n0", Kind::Service, "web");
    let written = node.registry().get(&key).cloned().unwrap();
    let mut issued = Issued::default();
    issued.add(&key, written.stamp(), Some(written.digest()));
    let nothing = RegistryView::default();
    let restart = |writes: &mut Writes, view: &RegistryView, issued: &Issued| {
        writes.restarted(cx("n0", 0), cluster.host(0), issued, view).map(|found| found.invariant)
    };

    let mut writes = Writes::default();
    writes.carried_out(cx("n0", 0), &issued, token, &registration.command());
    let mut unanswered = writes.clone();
    assert_eq!(restart(&mut unanswered, &nothing, &issued), None, "it was never confirmed");
    writes.replied(token, true);
    assert_eq!(restart(&mut writes.clone(), &node.registry(), &issued), None);
    let lost = restart(&mut writes.clone(), &nothing, &issued);
    assert_eq!(lost.as_deref(), Some(invariant!(R7)));
    issued.add(&key, Stamp { version: written.stamp().version + 1, ..written.stamp() }, None);
    assert_eq!(restart(&mut writes, &nothing, &issued), None, "it was deregistered since");
}

#[test]
fn what_another_agent_confirms_it_has_written() {
    let record = record(0, key("n2", Kind::Service, "web"), (1, 1), 80);
    let Body::Service(service) = record.body() else { unreachable!("a service") };
    let write =
        Write { node: "n2".into(), service: Some(("web".into(), service.clone())), ..Write::default() };
    let mut forwards = Forwards::default();
    forwards.on_request(0, Token(1), "n2".into(), &RegistryCommand::Write(write));
    let answered = |mut forwards: Forwards, issued: &Issued, succeeded| {
        forwards.answered(cx("n0", 0), issued, Token(1), succeeded).map_err(|found| found.invariant)
    };

    let mut issued = Issued::default();
    let unwritten = answered(forwards.clone(), &issued, true);
    assert_eq!(unwritten, Err(invariant!(R7).to_owned()));
    assert_eq!(answered(forwards.clone(), &issued, false), Ok(None), "it was refused");
    issued.add(record.key(), record.stamp(), Some(record.digest()));
    let written = (record.key().clone(), record.stamp());
    assert_eq!(answered(forwards, &issued, true), Ok(Some(written)));
}
