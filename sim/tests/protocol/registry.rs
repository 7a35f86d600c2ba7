//! What one agent registers, all others come to know.

use tidings_core::registry::command::RegistryCommand;
use tidings_core::registry::node::NodeInfo;
use tidings_core::registry::record::{Body, Key, Kind, Record, Stamp, Update};
use tidings_core::registry::service::Service;
use tidings_core::{Command, Reply, Status};
use tidings_sim::{Cluster, FaultKind, LinkPick, Pick, Plan};

use crate::protocol::{assert_no_open_streams, force_leave, ms, node, outsider, secs};

/// Members that all keep a registry. They join, since a preset member list brings no records.
pub(crate) fn cluster(n: usize) -> Cluster {
    joined(Cluster::lan(n))
}

fn joined(plan: Plan) -> Cluster {
    let mut cluster = plan.configure(|_, config| config.registry.enabled = true).alone().start();
    cluster.join_all(0).eventually(secs(900), |c| c.converged());
    cluster.run(secs(5));
    cluster
}

pub(crate) fn web(tag: &str) -> Service {
    Service { name: "web".into(), port: 80, tags: [tag.into()].into(), ..Service::default() }
}

pub(crate) fn write(cluster: &mut Cluster, host: usize, command: RegistryCommand) {
    let reply = cluster.ask(host, Command::Registry(Box::new(command)));
    assert_eq!(reply, Ok(Reply::Done));
}

pub(crate) fn register(cluster: &mut Cluster, host: usize, id: &str, service: Service) {
    let command = RegistryCommand::Register { id: id.into(), service, checks: vec![], replace_checks: false };
    write(cluster, host, command);
}

fn deregister(cluster: &mut Cluster, host: usize, id: &str) {
    write(cluster, host, RegistryCommand::Deregister(id.into()));
}

/// The instances of services that a host knows of: owner, ID and first tag.
pub(crate) fn instances(cluster: &Cluster, host: usize) -> Vec<(String, String, String)> {
    let view = node(cluster, host).registry();
    let mut found: Vec<_> = view
        .records()
        .iter()
        .filter_map(|record| {
            let tag = record.service()?.tags.first().map_or("", |tag| tag);
            Some((record.key().owner.to_string(), record.key().id.to_string(), tag.to_string()))
        })
        .collect();
    found.sort();
    found
}

pub(crate) fn knows(cluster: &Cluster, host: usize, owner: &str, id: &str, tag: &str) -> bool {
    instances(cluster, host).contains(&(owner.into(), id.into(), tag.into()))
}

/// Whether these hold the same records.
pub(crate) fn agree(cluster: &Cluster, hosts: &[usize]) -> bool {
    let digest = |host: &usize| node(cluster, *host).registry().records().digest();
    hosts.iter().all(|host| digest(host) == digest(&hosts[0]))
}

pub(crate) fn all(cluster: &Cluster) -> Vec<usize> {
    (0..cluster.hosts().len()).collect()
}

fn syncs(cluster: &Cluster) -> u64 {
    cluster.living().into_iter().map(|host| node(cluster, host).metrics().registry_syncs).sum()
}

/// Messages that any member has refused.
pub(crate) fn refused(cluster: &Cluster) -> u64 {
    cluster.living().into_iter().map(|host| node(cluster, host).metrics().refused).sum()
}

#[test]
fn a_change_reaches_all_by_gossip() {
    for n in [2, 5, 40] {
        let mut cluster = cluster(n);
        // The updates from the joins have spread.
        cluster.run(secs(120));
        assert!(agree(&cluster, &all(&cluster)), "{n} members");
        let before = syncs(&cluster);
        for (id, tag) in [("a", "v1"), ("a", "v2"), ("b", "v1")] {
            register(&mut cluster, n - 1, id, web(tag));
            let owner = format!("n{}", n - 1);
            let took = cluster.eventually(secs(2), |c| (0..n).all(|host| knows(c, host, &owner, id, tag)));
            println!("{n} members: {took:?}");
        }
        deregister(&mut cluster, n - 1, "a");
        cluster.eventually(secs(2), |c| (0..n).all(|host| instances(c, host).len() == 1));
        assert_eq!(syncs(&cluster), before, "no sync was needed");
    }
}

#[test]
fn two_that_register_in_the_same_moment_both_appear() {
    let mut cluster = cluster(10);
    for host in [2, 7] {
        register(&mut cluster, host, "app", web("v1"));
    }
    cluster.eventually(secs(2), |c| {
        (0..10).all(|host| ["n2", "n7"].iter().all(|owner| knows(c, host, owner, "app", "v1")))
    });
}

#[test]
fn members_without_a_registry_receive_nothing_of_it() {
    // One in four keeps a registry; then only two of thirty.
    for (n, keeps) in [(12, 4), (30, 15)] {
        let marked = |i: usize| i.is_multiple_of(keeps);
        let mut cluster = Cluster::lan(n)
            .configure(|i, config| {
                config.registry.enabled = marked(i);
            })
            .start();
        cluster.run(secs(60));
        register(&mut cluster, 0, "a", web("v1"));
        cluster.eventually(secs(3), |c| (0..n).filter(|i| marked(*i)).all(|i| knows(c, i, "n0", "a", "v1")));
        cluster.run(secs(60));
        for i in 0..n {
            let metrics = node(&cluster, i).metrics();
            assert_eq!(metrics.refused, 0, "n{i} received what it does not understand");
            assert_eq!(node(&cluster, i).registry().records().is_empty(), !marked(i));
        }
        cluster.assert(|c| c.converged());
    }
}

#[test]
fn a_newcomer_knows_everything_at_once() {
    let mut cluster = Cluster::lan(6).configure(|_, config| config.registry.enabled = true).alone().start();
    for host in 1..5 {
        cluster.join(host, &[0]);
    }
    cluster.run(secs(10));
    for host in 0..5 {
        for i in 0..100 {
            register(&mut cluster, host, &format!("i{i}"), web("v1"));
        }
    }
    deregister(&mut cluster, 3, "i50");
    cluster.eventually(secs(60), |c| agree(c, &[0, 1, 2, 3, 4]));
    register(&mut cluster, 5, "its own", web("v1"));
    let before = node(&cluster, 5).metrics().registry_syncs;
    cluster.join(5, &[0]);
    cluster.eventually(secs(1), |c| instances(c, 5).len() == 500);
    assert_eq!(node(&cluster, 5).metrics().registry_syncs, before + 1, "in one talk");
    cluster.eventually(secs(3), |c| (0..5).all(|host| knows(c, host, "n5", "its own", "v1")));
}

#[test]
fn who_joins_itself_has_compared_nothing_and_a_member_without_a_registry_leads_to_one_with() {
    // The second keeps no registry.
    let mut cluster = Cluster::lan(3)
        .configure(|host, config| {
            config.registry.enabled = host != 1;
        })
        .alone()
        .start();
    let compared = |cluster: &Cluster| node(cluster, 2).is_synced();
    register(&mut cluster, 0, "web-1", web("a"));
    cluster.join(2, &[2]);
    cluster.run(secs(1));
    assert!(!compared(&cluster));
    cluster.join(1, &[0]);
    cluster.run(secs(1));
    cluster.join(2, &[1]);
    cluster.run(ms(100));
    assert!(compared(&cluster) && knows(&cluster, 2, "n0", "web-1", "a"));
}

#[test]
fn a_comparison_does_not_sync_a_restarted_member_that_has_only_joined_itself() {
    for delay in (0..1000).step_by(100) {
        let mut cluster = cluster(3);
        register(&mut cluster, 2, "web-1", web("a"));
        // After a restart, n1 keeps opening comparisons for a while.
        cluster.run(secs(1)).crash(1).restart(1).run(ms(500 + delay));
        cluster.crash(0).start(0, tidings_sim::Start::Fresh);
        cluster.join(0, &[0]);
        // Otherwise, the next ping would make n0 ask for the member list.
        let links = LinkPick { from: Pick::All, to: Pick::These(vec![0]), both: false };
        cluster.trouble(secs(3), FaultKind::Block { datagrams: true, streams: false, links });
        for _ in 0..3000 {
            cluster.run(ms(1));
            assert!(!node(&cluster, 0).is_synced() || knows(&cluster, 0, "n2", "web-1", "a"), "{delay} ms");
        }
    }
}

#[test]
fn a_member_that_is_joined_by_another_has_compared_its_registry() {
    let mut cluster = Cluster::lan(2).configure(|_, config| config.registry.enabled = true).alone().start();
    register(&mut cluster, 1, "web-1", web("a"));
    cluster.join(1, &[0]);
    cluster.run(ms(100));
    assert!(node(&cluster, 0).is_synced() && knows(&cluster, 0, "n1", "web-1", "a"));
}

#[test]
fn what_is_too_large_for_a_datagram_is_fetched() {
    let mut cluster = cluster(12);
    cluster.run(secs(120));
    let before = syncs(&cluster);
    for size in [1_200, 1_500, 20_000, 100_000] {
        let id = format!("of {size} bytes");
        register(&mut cluster, 4, &id, web(&"x".repeat(size)));
        let took =
            cluster.eventually(secs(3), |c| (0..12).all(|host| knows(c, host, "n4", &id, &"x".repeat(size))));
        println!("{size} bytes: {took:?}");
    }
    assert_eq!(syncs(&cluster), before, "no sync was needed");
    // A change and the end of it travel as well.
    register(&mut cluster, 4, "of 20000 bytes", web(&"y".repeat(20_000)));
    deregister(&mut cluster, 4, "of 100000 bytes");
    cluster.eventually(secs(3), |c| {
        (0..12).all(|host| {
            knows(c, host, "n4", "of 20000 bytes", &"y".repeat(20_000)) && instances(c, host).len() == 3
        })
    });
}

#[test]
fn after_a_partition_both_sides_know_what_happened_on_the_other() {
    let mut cluster = cluster(8);
    for host in 0..8 {
        register(&mut cluster, host, "first", web("v1"));
    }
    cluster.eventually(secs(60), |c| agree(c, &all(c)));
    cluster.partition(&[0, 1, 2, 3]);
    cluster.run(secs(120));
    deregister(&mut cluster, 0, "first");
    register(&mut cluster, 1, "first", web("v2"));
    register(&mut cluster, 6, "second", web("v1"));
    deregister(&mut cluster, 7, "first");
    cluster.run(secs(30));
    assert!(knows(&cluster, 5, "n0", "first", "v1"), "the other side cannot know");
    cluster.heal();
    cluster.eventually(secs(240), |c| c.converged());
    let took = cluster.eventually(secs(60), |c| agree(c, &all(c)));
    println!("agreed {took:?} after the members did");
    for host in 0..8 {
        assert_eq!(instances(&cluster, host).len(), 7, "n{host}");
        assert!(knows(&cluster, host, "n1", "first", "v2") && knows(&cluster, host, "n6", "second", "v1"));
    }
}

#[test]
fn a_member_that_was_briefly_cut_off_requests_what_it_missed() {
    // In a large cluster, the next push/pull comes minutes later.
    let mut cluster = joined(Cluster::lan(40).configure(|_, config| config.push_pull.interval = None));
    cluster.run(secs(30));
    assert!(agree(&cluster, &all(&cluster)));
    cluster.partition(&[0, 1, 2]);
    register(&mut cluster, 0, "a", web("few"));
    register(&mut cluster, 9, "b", web("many"));
    cluster.run(secs(4));
    let alive = |host: &usize| node(&cluster, *host).members().iter().all(|it| it.status() == Status::Alive);
    assert!(all(&cluster).iter().all(alive), "no member is marked failed yet");
    assert!(!agree(&cluster, &[0, 9]));
    cluster.heal();
    cluster.run(secs(10));
    assert!(agree(&cluster, &all(&cluster)));
}

#[test]
fn a_member_that_restarts_without_data_withdraws_its_records() {
    let mut cluster = cluster(6);
    register(&mut cluster, 3, "old", web("v1"));
    cluster.eventually(secs(2), |c| (0..6).all(|host| knows(c, host, "n3", "old", "v1")));
    cluster.crash(3);
    cluster.run(secs(60));
    assert!(knows(&cluster, 0, "n3", "old", "v1"), "records of the failed are kept");
    cluster.restart(3);
    register(&mut cluster, 3, "new", web("v1"));
    cluster.eventually(secs(10), |c| {
        (0..6).all(|host| !knows(c, host, "n3", "old", "v1") && knows(c, host, "n3", "new", "v1"))
    });
    cluster.run(secs(60));
    assert!(agree(&cluster, &all(&cluster)));
}

#[test]
fn reaping_a_member_removes_its_records() {
    let mut cluster = cluster(5);
    register(&mut cluster, 2, "a", web("v1"));
    cluster.eventually(secs(2), |c| (0..5).all(|host| knows(c, host, "n2", "a", "v1")));
    cluster.crash(2);
    let rest = [0, 1, 3, 4];
    cluster.eventually(secs(60), |c| c.all_hold(2, Some(Status::Failed)));
    assert!(knows(&cluster, 0, "n2", "a", "v1"), "it may come back");
    force_leave(&mut cluster, 0, "n2", true).unwrap();
    cluster.eventually(secs(30), |c| rest.iter().all(|host| instances(c, *host).is_empty()));
    assert!(agree(&cluster, &rest));
}

#[test]
fn records_of_departed_members_are_not_sent_to_newcomers_again_and_again() {
    let mut cluster = Cluster::lan(6).configure(|_, config| config.registry.enabled = true).alone().start();
    for host in 1..5 {
        cluster.join(host, &[0]);
    }
    register(&mut cluster, 2, "a", web("v1"));
    cluster.eventually(secs(60), |c| (0..5).all(|host| knows(c, host, "n2", "a", "v1")));
    cluster.crash(2);
    cluster.run(secs(90));
    cluster.join(5, &[0]);
    register(&mut cluster, 5, "b", web("v1"));
    cluster.run(secs(60));
    let rest = [0, 1, 3, 4];
    assert!(rest.iter().all(|host| knows(&cluster, *host, "n2", "a", "v1")), "it may come back");
    assert!((0..6).filter(|host| *host != 2).all(|host| knows(&cluster, host, "n5", "b", "v1")));
    let before = syncs(&cluster);
    cluster.run(secs(600));
    assert_eq!(syncs(&cluster), before, "there is nothing to sync");
    cluster.restart(2);
    register(&mut cluster, 2, "c", web("v1"));
    cluster.eventually(secs(60), |c| agree(c, &all(c)) && (0..6).all(|host| knows(c, host, "n2", "c", "v1")));
}

#[test]
fn those_who_parted_agree_again_about_a_departed_member() {
    let mut cluster = cluster(5);
    cluster.run(secs(60));
    cluster.partition(&[0, 1]);
    register(&mut cluster, 1, "late", web("v1"));
    cluster.eventually(secs(10), |c| knows(c, 0, "n1", "late", "v1"));
    // Long enough that each side has forgotten the other, and the first also its own.
    cluster.run(secs(90));
    cluster.crash(1);
    cluster.run(secs(90));
    cluster.heal();
    let rest = [0, 2, 3, 4];
    cluster.eventually(secs(240), |c| {
        rest.iter().all(|host| rest.iter().all(|of| c.status(*host, *of) == Some(Status::Alive)))
    });
    cluster.eventually(secs(60), |c| agree(c, &rest) && knows(c, 3, "n1", "late", "v1"));
}

/// What any sender can send in the name of an owner.
#[test]
fn no_record_silences_the_owner_it_is_forged_of() {
    let key = |kind, id: &str| Key { owner: "n2".into(), node: "n2".into(), kind, id: id.into() };
    let deletion =
        |generation, version| Update::Delete(key(Kind::Service, "a"), Stamp { generation, version });
    let head = |generation, version, floor| {
        let body = Body::Node(NodeInfo { floor, ..NodeInfo::default() }.into());
        Update::Put(Record::of(0, key(Kind::Node, ""), Stamp { generation, version }, body))
    };
    let ends = [1 << 32, (1 << 62) - 1, 1 << 63, 3 << 62, u64::MAX - 1, u64::MAX];
    let forged = ends.into_iter().flat_map(|end| {
        [
            deletion(1, end),
            deletion(end, 5),
            deletion(end, end),
            head(end, end, 1),
            head(end, end, end),
            head(1, 9, end),
        ]
    });
    for update in forged {
        let mut cluster = cluster(5);
        register(&mut cluster, 2, "a", web("v1"));
        cluster.run(secs(10));
        let mut gossip = vec![8, b'T', 0];
        update.encode(&mut gossip);
        cluster.inject(outsider(), 0, &gossip);
        cluster.run(secs(60));
        register(&mut cluster, 2, "b", web("v1"));
        let all_known = |c: &Cluster| {
            (0..5).all(|host| ["a", "b"].iter().all(|id| knows(c, host, "n2", id, "v1"))) && agree(c, &all(c))
        };
        cluster.eventually(secs(120), all_known);
    }
}

#[test]
fn many_changes_at_once_reach_all_though_gossip_cannot_carry_them() {
    let mut cluster = joined(Cluster::lan(8).configure(|_, config| {
        config.queues.depth_max = 64;
    }));
    for i in 0..1_000 {
        register(&mut cluster, 5, &format!("i{i}"), web("v1"));
    }
    let took = cluster.eventually(secs(30), |c| agree(c, &all(c)));
    println!("1,000 changes: {took:?}");
    assert_eq!(instances(&cluster, 0).len(), 1_000);
}

#[test]
fn lost_packets_lose_nothing() {
    let mut cluster = cluster(10);
    cluster.loss(0.3);
    let links = LinkPick::default();
    cluster.trouble(secs(5), FaultKind::Reorder { rate: 1.0, later: ms(20), links });
    for host in 0..10 {
        register(&mut cluster, host, "a", web("v1"));
        register(&mut cluster, host, "b", web("v1"));
        deregister(&mut cluster, host, "a");
    }
    cluster.heal();
    cluster.eventually(secs(120), |c| agree(c, &all(c)));
    assert_eq!(instances(&cluster, 0).len(), 10);
}

#[test]
fn encrypted_and_labelled_members_talk_as_well() {
    let mut cluster = joined(Cluster::lan(4).configure(|_, config| {
        config.security.keys = vec![vec![7; 16].into()];
        config.security.label = "blue".into();
    }));
    for i in 0..50 {
        register(&mut cluster, 1, &format!("i{i}"), web(&"x".repeat(2_000)));
    }
    cluster.eventually(secs(30), |c| agree(c, &all(c)));
    assert_eq!(instances(&cluster, 3).len(), 50);
    assert!(refused(&cluster) == 0);
    cluster.run(secs(20));
    assert_no_open_streams(&cluster);
}

#[test]
fn a_new_instance_is_younger_than_one_from_a_clock_that_is_ahead() {
    let mut cluster = cluster(3);
    cluster.trouble(secs(600), FaultKind::ClockJump { members: Pick::These(vec![2]), by: secs(60) });
    cluster.run(secs(5));
    for (host, id, tag) in [(2, "old", "v1"), (0, "new", "v1"), (2, "old", "v2")] {
        register(&mut cluster, host, id, web(tag));
        cluster.eventually(secs(5), |c| (0..3).all(|at| knows(c, at, &format!("n{host}"), id, tag)));
    }
    for host in 0..3 {
        let view = node(&cluster, host).registry();
        let time = |id: &str| view.records().iter().find(|it| &*it.key().id == id).unwrap().registered_at();
        assert!(time("old") < time("new"), "at n{host}");
    }
}
