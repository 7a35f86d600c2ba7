//! Members agree on who has failed, left or been pruned, whenever they joined.

use std::time::Duration;

use tidings_core::{Command, MemberEventKind, Status};
use tidings_sim::{Cluster, HostId, Start};

use crate::protocol::properties::set;
use crate::protocol::{force_leave, ms, node, reported_members, secs};
use crate::support::each_seed;

const RETENTION: Duration = secs(600);

/// Hosts keep nothing on disk, so a restart makes a newcomer.
fn cluster(seed: u64, retention: impl Fn(HostId) -> Duration) -> Cluster {
    let plan = Cluster::lan(5).seed(seed).registry().configure(|host, config| {
        config.registry.durable = false;
        (config.members.reconnect_timeout, config.members.tombstone_timeout) =
            (retention(host), retention(host));
    });
    plan.keep_events(true).start()
}

fn owners(cluster: &Cluster, host: HostId) -> Vec<String> {
    let view = node(cluster, host).view();
    (0..=255).map(|key| view.owner(&[key], |it| it.name() != "n1").unwrap().name().into()).collect()
}

#[test]
fn a_newcomer_has_former_members_and_their_properties_once_it_is_synced() {
    each_seed(0..6, |seed| {
        let mut cluster = cluster(seed, |_| RETENTION);
        set(&mut cluster, 4, "ban/x", Some("1")).unwrap();
        cluster.crash(2).ask(3, Command::Leave).unwrap();
        // Before and after SWIM forgets them.
        cluster.crash(3).crash(4).run(secs(15 + 10 * seed)).restart(2);
        cluster.eventually(secs(5), |c| node(c, 2).is_synced());

        assert_eq!((cluster.status(2, 3), cluster.status(2, 4)), (Some(Status::Left), Some(Status::Failed)));
        assert_eq!(node(&cluster, 2).property("n4", "ban/x"), Some("1"));
        let mut names = owners(&cluster, 2);
        assert_eq!(names, owners(&cluster, 0));
        names.sort();
        names.dedup();
        assert_eq!(names, ["n0", "n2", "n4"]);

        let syncs = node(cluster.run(secs(90)), 2).metrics().registry_syncs;
        assert_eq!(node(cluster.run(secs(120)), 2).metrics().registry_syncs, syncs, "the records agree");
        for kind in [MemberEventKind::Join, MemberEventKind::Failed, MemberEventKind::Leave] {
            assert!(!reported_members(&cluster, 2, kind).iter().any(|name| name == "n3" || name == "n4"));
        }
        cluster.restart(4).eventually(secs(5), |c| c.all_hold(4, Some(Status::Alive)));
    });
}

#[test]
fn restarting_all_members_in_turn_does_not_postpone_reaping() {
    let mut cluster = cluster(1, |_| RETENTION);
    cluster.crash(4);
    for turn in 0..11 {
        cluster.run(secs(50)).crash(turn % 4).restart(turn % 4);
    }
    assert!(cluster.run(secs(30)).all_hold(4, Some(Status::Failed)));
    // The failure was detected after 3 s, and members reap every 15 s.
    assert!(cluster.run(secs(20 + 3 + 15)).all_hold(4, None));
}

#[test]
fn a_peer_that_reaps_later_does_not_bring_a_member_back() {
    let mut cluster = cluster(1, |host| if host == 0 { secs(100) } else { RETENTION });
    set(&mut cluster, 4, "k", Some("v")).unwrap();
    cluster.run(secs(1)).crash(4).run(secs(130));
    let syncs = node(&cluster, 0).metrics().registry_syncs;
    for _ in 0..300 {
        assert_eq!(cluster.run(secs(1)).status(0, 4), None);
    }
    assert_eq!(cluster.status(1, 4), Some(Status::Failed));
    assert_eq!(node(&cluster, 0).metrics().registry_syncs, syncs, "its records are not sent again and again");
}

#[test]
fn a_prune_outlives_the_members_that_saw_it() {
    each_seed(0..5, |seed| {
        let mut cluster = cluster(seed, |_| secs(3600));
        cluster.crash(4).run(secs(60)).partition(&[3]).run(secs(60));
        force_leave(&mut cluster, 0, "n4", true).unwrap();
        for host in 0..3 {
            cluster.run(secs(30)).crash(host).restart(host);
        }
        assert_eq!(cluster.run(secs(30)).status(3, 4), Some(Status::Failed), "it has missed the prune");
        cluster.heal();
        for _ in 0..3000 {
            cluster.run(ms(100));
            assert!((0..3).all(|host| cluster.status(host, 4).is_none()));
        }
        assert_eq!(cluster.status(3, 4), None);
        // The name can be used again.
        assert!(cluster.restart(4).run(secs(120)).all_hold(4, Some(Status::Alive)));
        assert!(cluster.crash(4).run(secs(120)).all_hold(4, Some(Status::Failed)));
    });
}

#[test]
fn a_newcomer_that_the_cluster_finds_first_is_not_synced_too_early() {
    each_seed(0..5, |seed| {
        let mut cluster = cluster(seed, |_| RETENTION);
        set(&mut cluster, 4, "k", Some("v")).unwrap();
        cluster.run(secs(1)).crash(2).crash(4).run(secs(60)).start(2, Start::Fresh);
        cluster.join(0, &[2]);
        cluster.eventually(secs(5), |c| node(c, 2).is_synced());
        assert_eq!(node(&cluster, 2).property("n4", "k"), Some("v"));
    });
}

#[test]
fn a_full_registry_prefers_the_records_of_live_members() {
    each_seed(0..5, |seed| {
        let mut cluster = cluster(seed, |_| RETENTION);
        for (host, key) in [0, 4].into_iter().flat_map(|host| (0..50).map(move |key| (host, key))) {
            set(&mut cluster, host, &key.to_string(), Some("v")).unwrap();
        }
        cluster.run(secs(1)).crash(2).crash(4).run(secs(60));
        cluster.reconfigure(2, |config| config.registry.records_max = 70).restart(2).run(secs(90));
        assert_eq!(node(&cluster, 2).list_properties("n0", "").count(), 50);
        let syncs = node(&cluster, 2).metrics().registry_syncs;
        assert_eq!(node(cluster.run(secs(120)), 2).metrics().registry_syncs, syncs);
    });
}
