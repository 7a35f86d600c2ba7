//! What the owner of a key needs to know: whether it was declared failed, and how many members it reaches.

use tidings_core::{Event, MemberEventKind};
use tidings_sim::{Cluster, HostId};

use crate::protocol::{ms, node, reported_members, secs};
use crate::support::each_seed;

fn cluster(seed: u64) -> Cluster {
    // With and without rings and fast detection.
    let plan = Cluster::lan(7).seed(seed).configure(|_, config| {
        (config.gossip.rings, config.suspicion.fast) = (seed & 1 == 0, seed & 2 == 0);
    });
    let mut cluster = plan.keep_events(true).start();
    cluster.run(secs(5));
    cluster
}

/// How often each host has learned that it was declared failed.
fn failures(cluster: &Cluster) -> Vec<usize> {
    let count = |host: HostId| {
        let events = cluster.host(host).events().iter();
        events.filter(|(_, event)| matches!(event, Event::DeclaredFailed { .. })).count()
    };
    (0..7).map(count).collect()
}

#[test]
fn a_frozen_or_blocked_member_alone_learns_of_each_failure_once() {
    each_seed(0..24, |seed| {
        let mut cluster = cluster(seed);
        for (times, lasts) in [(1, 20), (2, 25), (3, 90)] {
            if seed & 4 == 0 {
                cluster.freeze(3)
            } else {
                cluster.block_io(3)
            };
            cluster.run(secs(lasts)).thaw(3).run(secs(70));
            assert_eq!(failures(&cluster), [0, 0, 0, times, 0, 0, 0], "after {lasts} s");
        }
    });
}

#[test]
fn a_member_that_was_cut_off_learns_of_each_failure_once() {
    each_seed(0..12, |seed| {
        let mut cluster = cluster(seed);
        // Without rings or a registry it looks like a Serf member, and is not notified once SWIM has forgotten it.
        let long = if seed & 1 == 0 { 120 } else { 20 };
        for (times, lasts) in [(1, 20), (2, long), (3, long)] {
            cluster.partition(&[3]).run(secs(lasts)).heal().run(secs(200));
            assert_eq!(failures(&cluster)[3], times, "after {lasts} s");
        }
    });
}

#[test]
fn a_refuted_suspicion_is_no_failure() {
    each_seed(0..12, |seed| {
        let mut cluster = cluster(seed);
        cluster.freeze(3).run(ms(1900)).thaw(3).run(secs(30));
        let was_declared =
            (0..7).any(|host| !reported_members(&cluster, host, MemberEventKind::Failed).is_empty());
        assert_eq!(failures(&cluster), [0, 0, 0, usize::from(was_declared), 0, 0, 0]);
    });
}

#[test]
fn the_failure_of_an_earlier_run_is_not_reported() {
    each_seed(0..12, |seed| {
        for down in [100, 600, 1200, 2500, 5000, 9000, 20_000, 60_000] {
            let mut cluster = cluster(seed);
            // The second run ends at a higher incarnation than a new one starts with.
            for _ in 0..2 {
                cluster.crash(3).run(ms(down)).restart(3).run(secs(70));
                assert_eq!(failures(&cluster), [0; 7], "down for {down} ms");
            }
        }
    });
}

#[test]
fn reachable_members_follow_the_probes() {
    each_seed(0..12, |seed| {
        let mut cluster = cluster(seed);
        let reachable = |cluster: &Cluster, host| node(cluster, host).reachable_members(cluster.now());
        assert!((0..7).all(|host| reachable(&cluster, host) == 7));
        assert_eq!(node(&cluster, 0).reachable_members(cluster.now() + secs(5)), 1, "as after a freeze");

        cluster.partition(&[3]).run(secs(5));
        assert_eq!(reachable(&cluster, 3), 1);
        assert!(node(&cluster, 3).stats().failed < 3, "its view is slower");
        cluster.run(secs(30));
        assert_eq!((reachable(&cluster, 0), reachable(&cluster, 3)), (6, 1));
        cluster.heal().eventually(secs(120), |c| (0..7).all(|host| reachable(c, host) == 7));
    });
}
