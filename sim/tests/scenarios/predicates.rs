//! A test cannot pass just because no member observes anything.

use std::time::Duration;

use tidings_sim::Cluster;

#[test]
fn no_service_is_seen_without_a_catalog() {
    let cluster = Cluster::lan(5).start();
    assert!(!cluster.all_see("nonsense", &[0, 4]));
    assert!(!cluster.all_see("nonsense", &[]));
}

#[test]
fn a_cluster_without_running_members_has_not_converged() {
    let mut cluster = Cluster::lan(2).registry().start();
    assert!(cluster.converged() && cluster.all_see("web", &[]));
    cluster.crash(0).crash(1).run(Duration::from_secs(1));
    assert!(!cluster.converged() && !cluster.all_see("web", &[]));
}

#[test]
#[should_panic(expected = "7")]
fn a_partition_of_a_missing_host_is_rejected() {
    Cluster::lan(5).start().partition(&[7]);
}

/// Real agents start at different times. With aligned timers, every seed would reconnect 2 s after this partition.
#[test]
fn seeds_show_the_spread_of_healing_times() {
    let secs = Duration::from_secs;
    let times = Vec::from_iter((0..40).map(|seed| {
        let mut cluster = Cluster::lan(6).seed(seed).start();
        let healed = cluster.partition(&[0, 1, 2]).run(secs(58)).heal().now();
        cluster.eventually(secs(60), |c| c.converged());
        cluster.now().since(healed)
    }));
    assert!(
        times.iter().any(|time| *time < secs(1)) && times.iter().any(|time| *time > secs(5)),
        "{times:?}"
    );
}
