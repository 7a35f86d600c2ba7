//! External nodes stay in the catalog when the agent that registered them is gone.

use tidings_core::registry::catalog::Catalog;
use tidings_core::registry::check::{Check, Health};
use tidings_core::registry::command::{Erase, Erased, RegistryCommand, Write};
use tidings_core::registry::node::NodeInfo;
use tidings_core::{Config, Status};
use tidings_sim::{Cluster, RestartMode};

use crate::protocol::blocked_paths::{no_tcp, noise};
use crate::protocol::registry::{agree, web, write};
use crate::protocol::{force_leave, node, secs};
use crate::support::each_seed;

const HOSTS: usize = 6;
const OWNER: usize = 1;

fn register(cluster: &mut Cluster, host: usize, id: &str) {
    let info = Some(NodeInfo { address: "10.9.9.1".into(), ..NodeInfo::default() });
    let service = Some((id.into(), web("v1")));
    write(cluster, host, RegistryCommand::Write(Write { node: "db".into(), info, service, checks: vec![] }));
}

fn erase(cluster: &mut Cluster, host: usize, what: Erased) {
    write(cluster, host, RegistryCommand::Erase(Erase { node: "db".into(), what }));
}

fn catalog(cluster: &Cluster, host: usize) -> Catalog {
    let (mut catalog, node) = (Catalog::new(1), node(cluster, host));
    catalog.update(&node.view(), node.registry().records());
    catalog
}

/// The IDs that a lookup returns.
fn offered(cluster: &Cluster, host: usize) -> Vec<String> {
    catalog(cluster, host).service("web").map(|it| it.shown.id().to_string()).collect()
}

fn owner(cluster: &Cluster, host: usize) -> usize {
    catalog(cluster, host).node("db").unwrap().owner()[1..].parse().unwrap()
}

/// Lets the cluster settle, and checks that all hosts offer these instances.
#[track_caller]
fn assert_offered(cluster: &mut Cluster, ids: &[&str]) {
    cluster.run(secs(70));
    for host in cluster.living() {
        assert_eq!(offered(cluster, host), ids, "at n{host}");
        assert!(!node(cluster, host).registry().records().iter().any(|it| it.key().is_orphaned()));
    }
}

/// A cluster in which `OWNER` has registered an external node with the instances `a` and `b`.
fn cluster(seed: u64, edit: impl FnMut(usize, &mut Config)) -> Cluster {
    let mut cluster = Cluster::lan(HOSTS).seed(seed).registry().configure(edit).alone().start();
    cluster.join_all(0).eventually(secs(60), |c| c.converged());
    ["a", "b"].into_iter().for_each(|id| register(&mut cluster, OWNER, id));
    cluster.run(secs(40));
    cluster
}

fn leave(cluster: &mut Cluster, host: usize) {
    cluster.leave(host);
    cluster.run(secs(5)).crash(host);
}

fn fail(cluster: &mut Cluster, host: usize) {
    cluster.crash(host).eventually(secs(60), |c| c.all_hold(host, Some(Status::Failed)));
}

fn remove(cluster: &mut Cluster, prune: bool) {
    fail(cluster, OWNER);
    force_leave(cluster, 0, "n1", prune).unwrap();
}

type Departure = fn(&mut Cluster);

const DEPARTURES: [(&str, Departure); 6] = [
    ("leave", |c| leave(c, OWNER)),
    ("force-leave", |c| remove(c, false)),
    ("prune", |c| remove(c, true)),
    ("reap", |c| _ = c.crash(OWNER).run(secs(200))),
    ("empty disk", |c| _ = c.crash_for(OWNER, secs(1), RestartMode::Afresh).run(secs(2))),
    ("no registry", |c| {
        _ = c.crash(OWNER).reconfigure(OWNER, |it| it.registry.enabled = false).restart(OWNER).run(secs(60));
        c.crash(OWNER);
    }),
];

#[test]
fn no_lookup_misses_an_instance_however_its_owner_departs() {
    each_seed(0..4, |seed| {
        for (name, depart) in DEPARTURES {
            let mut cluster = cluster(seed, |_, config| {
                config.members.reconnect_timeout = secs(120);
                config.registry.durable = seed % 2 == 0;
            });
            let age =
                |c: &Cluster| catalog(c, 0).service("web").next().unwrap().shown.record().registered_at();
            let registered_at = age(&cluster);
            cluster.invariant(name, |c| {
                let mut others = (0..HOSTS).filter(|host| *host != OWNER);
                others
                    .find(|host| offered(c, *host) != ["a", "b"])
                    .map(|host| format!("n{host} lacks an instance"))
            });
            cluster.loss(0.05);
            depart(&mut cluster);
            assert_offered(&mut cluster, &["a", "b"]);
            assert_eq!(age(&cluster), registered_at, "{name}");
        }
    });
}

/// Deregisters the node as soon as `host` has found that the owner is gone. Other members may be ahead or behind.
#[test]
fn a_deregistration_during_the_adoption_is_final() {
    let departures: [Departure; 6] = [
        |c| _ = c.leave(OWNER),
        |c| remove(c, false),
        |c| remove(c, true),
        |c| _ = c.crash(OWNER),
        |c| _ = c.crash_for(OWNER, secs(1), RestartMode::Afresh),
        |c| _ = c.crash(OWNER).reconfigure(OWNER, |it| it.registry.enabled = false).restart(OWNER),
    ];
    for (depart, (name, _)) in departures.into_iter().zip(DEPARTURES) {
        for (host, durable) in [0, 2, 3, 4, 5].into_iter().flat_map(|host| [(host, false), (host, true)]) {
            println!("{name}, through n{host}, durable: {durable}");
            let mut cluster = cluster(host as u64, |_, config| {
                config.members.reconnect_timeout = secs(120);
                config.registry.durable = durable;
            });
            depart(&mut cluster);
            cluster.eventually(secs(300), |c| &**catalog(c, host).node("db").unwrap().owner() != "n1");
            erase(&mut cluster, host, Erased::Node);
            cluster.run(secs(5)).crash(OWNER);
            assert_offered(&mut cluster, &[]);
            // The cancellation does not apply to a new registration.
            register(&mut cluster, host, "c");
            leave(&mut cluster, host);
            assert_offered(&mut cluster, &["c"]);
        }
    }
}

#[test]
fn a_member_that_misses_a_deregistration_gives_the_node_up() {
    let mut cluster = cluster(0, |_, config| config.registry.durable = false);
    remove(&mut cluster, true);
    cluster.run(secs(1)).partition(&[3]);
    erase(&mut cluster, 0, Erased::Node);
    cluster.run(secs(20));
    assert_eq!(owner(&cluster, 3), 3);
    cluster.heal().run(secs(60));
    assert_offered(&mut cluster, &[]);
}

#[test]
fn a_member_with_a_disk_adopts_and_keeps_the_node_through_its_restart() {
    for durable in [0, 2, 3, 4, 5] {
        let mut cluster = cluster(0, |host, config| config.registry.durable = host == durable);
        leave(&mut cluster, OWNER);
        assert_offered(&mut cluster, &["a", "b"]);
        assert_eq!(owner(&cluster, 0), durable);
        cluster.crash(durable).restart(durable);
        assert_offered(&mut cluster, &["a", "b"]);
        assert_eq!(owner(&cluster, 0), durable);
    }
}

#[test]
fn the_node_survives_until_the_last_member() {
    let mut cluster = cluster(0, |_, _| {});
    for _ in 1..HOSTS {
        let owner = owner(&cluster, cluster.living()[0]);
        leave(&mut cluster, owner);
        assert_offered(&mut cluster, &["a", "b"]);
    }
}

#[test]
fn changes_during_the_owners_absence_outlast_its_return() {
    type Change = fn(&mut Cluster);
    let changes: [(Change, &[&str]); 4] = [
        (|_| {}, &["a", "b"]),
        (|c| register(c, 3, "c"), &["a", "b", "c"]),
        (|c| erase(c, 3, Erased::Service("a".into())), &["b"]),
        (|c| erase(c, 3, Erased::Node), &[]),
    ];
    for (change, expected) in changes {
        // Without a disk, nobody has adopted the node yet when the change arrives.
        for has_disk in [true, false] {
            let mut cluster = cluster(0, |host, config| config.registry.durable = has_disk || host == OWNER);
            cluster.leave(OWNER);
            cluster.run(secs(3)).crash(OWNER);
            change(&mut cluster);
            assert_offered(&mut cluster, expected);
            cluster.restart(OWNER);
            assert_offered(&mut cluster, expected);
            assert!(agree(&cluster, &cluster.living()));
        }
    }
}

#[test]
fn an_adopters_copy_does_not_undo_later_changes_by_the_owner() {
    for (what, expected) in [(Erased::Service("a".into()), &["b"][..]), (Erased::Node, &[])] {
        let mut cluster = cluster(0, |_, _| {});
        leave(&mut cluster, OWNER);
        cluster.run(secs(10));
        let adopter = owner(&cluster, 0);
        cluster.restart(OWNER).run(secs(10));
        erase(&mut cluster, adopter, what);
        assert_offered(&mut cluster, expected);
        leave(&mut cluster, OWNER);
        assert_offered(&mut cluster, expected);
    }
}

#[test]
fn an_owner_that_was_only_cut_off_keeps_its_changes() {
    let mut cluster = cluster(0, |_, _| {});
    cluster.partition(&[OWNER]).run(secs(60));
    force_leave(&mut cluster, 0, "n1", false).unwrap();
    register(&mut cluster, OWNER, "c");
    cluster.run(secs(20));
    assert_ne!(owner(&cluster, 0), OWNER);
    cluster.heal().run(secs(60));
    assert_offered(&mut cluster, &["a", "b", "c"]);
}

#[test]
fn a_write_while_the_owner_is_down_keeps_the_nodes_other_instances() {
    let mut cluster = cluster(0, |_, _| {});
    fail(&mut cluster, OWNER);
    register(&mut cluster, 3, "c");
    assert_offered(&mut cluster, &["a", "b", "c"]);
    erase(&mut cluster, 4, Erased::Node);
    assert_offered(&mut cluster, &[]);
    cluster.restart(OWNER);
    assert_offered(&mut cluster, &[]);
}

#[test]
fn a_member_without_room_leaves_the_node_to_the_next() {
    let mut cluster = cluster(0, |host, config| {
        if ![OWNER, 4].contains(&host) {
            config.registry.own_records_max = 3;
        }
    });
    leave(&mut cluster, OWNER);
    assert_offered(&mut cluster, &["a", "b"]);
    assert_eq!(owner(&cluster, 0), 4);
}

#[test]
fn a_former_owner_that_keeps_changing_its_tags_does_not_postpone_the_adoption() {
    // Members without a disk wait several seconds for their turn.
    let mut cluster = cluster(0, |_, config| config.registry.durable = false);
    cluster.crash(OWNER).reconfigure(OWNER, |it| it.registry.enabled = false).restart(OWNER);
    for load in 0..30 {
        cluster.run(secs(1)).set_tags(OWNER, &[("load", &load.to_string())]);
    }
    let is_adopted = |owner: &str| owner.starts_with('n') && owner != "n1";
    let registry = node(&cluster, 0).registry();
    assert!(registry.records().iter().any(|it| &*it.key().node == "db" && is_adopted(&it.key().owner)));
}

#[test]
fn an_instance_stays_critical_if_its_failing_check_is_lost_with_the_owner() {
    let report = |status| {
        let check =
            Check { status, service_id: "a".into(), notes: noise(1, 2000).into(), ..Check::default() };
        let checks = vec![("c".into(), check)];
        RegistryCommand::Write(Write { node: "db".into(), info: None, service: None, checks })
    };
    let health = |c: &Cluster| Vec::from_iter(catalog(c, 0).service("web").map(|it| it.health()));
    let mut cluster = cluster(1, |_, _| {});
    // The check does not fit in a datagram.
    write(cluster.trouble(secs(10), no_tcp(None, None)).run(secs(1)), OWNER, report(Health::Critical));
    remove(cluster.run(secs(1)), true);
    assert_offered(&mut cluster, &["a", "b"]);
    assert!(catalog(&cluster, 0).node("db").unwrap().checks().all(|it| &**it.id() != "c"));
    assert_eq!(health(&cluster), [Health::Critical, Health::Passing]);
    register(&mut cluster, 0, "a");
    assert_eq!(health(cluster.run(secs(3))), [Health::Critical, Health::Passing]);
    write(&mut cluster, 0, report(Health::Passing));
    assert_eq!(health(cluster.run(secs(3))), [Health::Passing; 2]);
}
