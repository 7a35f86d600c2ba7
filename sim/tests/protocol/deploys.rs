//! Many catalog changes: batches while they keep coming, and sessions when they overflow gossip.
//!
//! The periodic sync is off, so it cannot hide a lost change.

use std::time::Duration;

use tidings_core::registry::check::Health;
use tidings_core::{Command, Config};
use tidings_sim::registry::Registration;
use tidings_sim::{Cluster, HostId};

use crate::protocol::registry::agree;
use crate::protocol::{ms, node, secs};
use crate::support::each_seed;

/// Enough for a tree with three levels.
const MEMBERS: usize = 24;

fn start(members: usize, seed: u64, edit: impl Fn(HostId, &mut Config)) -> Cluster {
    let plan = Cluster::lan(members).seed(seed).keep_events(false).registry().configure(|host, config| {
        (config.push_pull.interval, config.registry.durable) = (None, false);
        edit(host, config);
    });
    let mut cluster = plan.start();
    cluster.have_registered(|_| Vec::new()).run(secs(20));
    cluster
}

fn register(cluster: &mut Cluster, host: HostId) {
    cluster.register(host, Registration::of("web").tags(&[&format!("{:?}", cluster.now())]).ttl(secs(3600)));
}

/// Makes 20 changes a second for three seconds. Returns the gossip packets per member and change.
fn deploy(cluster: &mut Cluster) -> f64 {
    let hosts = cluster.living();
    let packets = |c: &Cluster| hosts.iter().map(|host| node(c, *host).metrics().gossip_packets).sum::<u64>();
    let before = packets(cluster);
    for host in hosts.iter().cycle().take(60) {
        register(cluster, *host);
        cluster.run(ms(50));
    }
    (packets(cluster) - before) as f64 / 60.0 / hosts.len() as f64
}

/// A cluster in the middle of a deploy, in which each member gets one copy of a change.
fn batching(members: usize, seed: u64) -> Cluster {
    let mut cluster = start(members, seed, |_, _| {});
    deploy(&mut cluster);
    let copies = deploy(&mut cluster);
    assert!(copies <= 1.0, "{copies} copies among {members} members");
    cluster
}

#[track_caller]
fn assert_agree_after(cluster: &mut Cluster, time: Duration) {
    let hosts = cluster.run(time).living();
    assert!(agree(cluster, &hosts), "after {time:?}");
}

#[test]
fn a_deploy_costs_one_packet_per_member_and_change_at_any_size() {
    for members in [10, MEMBERS, 300] {
        let mut cluster = batching(members, 1);
        register(&mut cluster, 3);
        assert_agree_after(&mut cluster, ms(20));
    }
}

#[test]
fn lone_changes_failing_checks_and_properties_do_not_wait_for_a_batch() {
    let mut cluster = batching(MEMBERS, 1);
    cluster.refresh(1, "web", Health::Critical);
    assert_agree_after(&mut cluster, ms(5));
    cluster.run(ms(50)).command(2, Command::SetProperty { key: "leader".into(), value: Some("yes".into()) });
    assert_agree_after(&mut cluster, ms(5));
    register(cluster.run(secs(2)), 3);
    assert_agree_after(&mut cluster, ms(5));
}

#[test]
fn a_change_gets_past_a_crashed_member_anywhere_in_the_tree() {
    let cluster = batching(MEMBERS, 1);
    for crashed in 0..MEMBERS {
        let mut cluster = cluster.fork();
        register(cluster.crash(crashed), (crashed + 1) % MEMBERS);
        assert_agree_after(&mut cluster, ms(1200));
    }
}

#[test]
fn packet_loss_switches_to_the_rings_until_it_ends() {
    each_seed(0..10, |seed| {
        let mut cluster = batching(MEMBERS, seed);
        deploy(cluster.loss(0.1));
        assert_agree_after(&mut cluster, secs(2));
        deploy(cluster.run(secs(10)));
        assert!(deploy(&mut cluster) > 2.5);
        assert_agree_after(&mut cluster, ms(300));
        deploy(cluster.heal().run(secs(20)));
        assert!(deploy(&mut cluster) <= 1.0);
    });
}

#[test]
fn one_member_without_batches_keeps_the_cluster_on_the_rings() {
    let mut cluster = start(MEMBERS, 1, |host, config| config.suspicion.fast = host != 5);
    deploy(&mut cluster);
    assert!(deploy(&mut cluster) > 2.5);
    register(&mut cluster, 3);
    assert_agree_after(&mut cluster, ms(5));
}

#[test]
fn members_without_a_registry_receive_no_batches() {
    let plan = Cluster::lan(MEMBERS).configure(|host, config| config.registry.enabled = host % 2 == 0);
    let mut cluster = plan.start();
    cluster.run(secs(150));
    let hosts = Vec::from_iter((0..MEMBERS).step_by(2));
    for host in hosts.iter().cycle().take(100) {
        register(&mut cluster, *host);
        assert!(agree(cluster.run(ms(50)), &hosts));
    }
    assert_eq!(super::registry::refused(&cluster), 0);
}

#[test]
fn a_burst_that_overflows_gossip_arrives_within_seconds() {
    // The last overflows the bytes of the queue, and the others its length.
    for (members, count, bytes, depth) in [(5, 50_000, 8, 4096), (60, 1000, 8, 100), (5, 4000, 1150, 4096)] {
        let mut cluster = start(members, 1, |_, config| config.queues.depth_max = depth);
        for value in [Some("x".repeat(bytes)), None] {
            let expected = if value.is_some() { count } else { 0 };
            for key in 0..count {
                cluster.command(0, Command::SetProperty { key: key.to_string(), value: value.clone() });
            }
            assert_agree_after(&mut cluster, secs(4));
            assert_eq!(node(&cluster, 1).list_properties("n0", "").count(), expected);
        }
    }
}

#[test]
fn hosts_that_were_cut_off_together_all_catch_up() {
    each_seed(0..30, |seed| {
        let mut cluster = start(40, seed, |_, _| {});
        cluster.partition(&[0, 1, 2, 3]);
        for key in 0..200 {
            cluster.command(9, Command::SetProperty { key: key.to_string(), value: Some(String::new()) });
        }
        assert_agree_after(cluster.run(secs(4)).heal(), secs(10));
    });
}
