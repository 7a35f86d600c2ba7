//! A member that was suspended learns quickly who is gone, and its outdated lists revive nobody.

use std::time::Duration;

use tidings_core::registry::check::Health;
use tidings_core::{MemberEventKind, Status};
use tidings_sim::registry::Registration;
use tidings_sim::{Cluster, FaultKind, HostId, LinkPick, Pick, Plan};

use crate::protocol::blocked_paths::no_tcp;
use crate::protocol::{force_leave, held, ms, reported_members, secs};
use crate::support::each_seed;

const AWAY: HostId = 1;
const GONE: HostId = 2;

fn start(plan: Plan) -> Cluster {
    let mut cluster = plan.registry().start();
    for host in cluster.living() {
        cluster.register(host, Registration::of("web"));
    }
    cluster.run(secs(35));
    cluster
}

/// Suspends a host like a virtual machine, which queues no packets.
fn suspend(cluster: &mut Cluster) {
    cluster.partition(&[AWAY]).freeze(AWAY);
}

fn resume(cluster: &mut Cluster) {
    cluster.heal().thaw(AWAY);
}

fn is_offered(cluster: &Cluster, at: HostId, of: HostId) -> bool {
    cluster.health(at, of, "web") == Some(Health::Passing)
}

/// Watches a cluster whose suspended host has just resumed.
#[track_caller]
fn assert_agreement(cluster: &mut Cluster, gone: &[HostId], deadline: Duration) {
    let (living, start) = (cluster.living(), cluster.now());
    for _ in 0..400 {
        let is_due = cluster.run(ms(100)).now().since(start) >= deadline;
        for &at in living.iter().filter(|at| is_due || **at != AWAY) {
            let elapsed = cluster.now().since(start);
            assert!(
                gone.iter().all(|of| !is_offered(cluster, at, *of)),
                "n{at} offers one after {elapsed:?}"
            );
            assert!(
                !is_due || living.iter().all(|of| is_offered(cluster, at, *of)),
                "n{at} lacks one after {elapsed:?}"
            );
        }
    }
    for at in living {
        let joined = reported_members(cluster, at, MemberEventKind::Join);
        assert!(gone.iter().all(|of| !joined.contains(&format!("n{of}"))), "n{at} reported {joined:?}");
    }
}

#[test]
fn a_resumed_member_agrees_on_a_failure_within_three_seconds() {
    // The peers still gossip to the dead, have stopped doing so, or have reaped both members.
    for wait in [20, 50, 150] {
        each_seed(0..4, |seed| {
            let plan = Cluster::lan(5).seed(seed);
            let mut cluster = start(plan.configure(|_, config| config.members.reconnect_timeout = secs(90)));
            suspend(&mut cluster);
            cluster.run(secs(10)).crash(GONE).run(secs(wait));
            resume(&mut cluster);
            assert_agreement(&mut cluster, &[GONE], secs(3));
        });
    }
}

#[test]
fn a_resumed_member_agrees_on_leaves_and_prunes() {
    each_seed(0..6, |seed| {
        let mut cluster = start(Cluster::lan(6).seed(seed));
        suspend(&mut cluster);
        cluster.run(secs(10)).crash(GONE);
        for host in [3, 4] {
            cluster.leave(host);
            cluster.run(secs(10)).crash(host);
        }
        force_leave(&mut cluster, 0, "n2", true).unwrap();
        resume(cluster.run(secs(50)));
        assert_agreement(&mut cluster, &[GONE, 3, 4], secs(3));
        assert_eq!(held(&cluster, AWAY, "n3").unwrap().status(), Status::Left);
    });
}

#[test]
fn a_resumed_member_without_tcp_pings_all_members() {
    each_seed(0..4, |seed| {
        let mut cluster = start(Cluster::lan(6).seed(seed));
        suspend(&mut cluster);
        cluster.run(secs(10)).crash(GONE).run(secs(50)).trouble(secs(100), no_tcp(None, None));
        resume(&mut cluster);
        assert_agreement(&mut cluster, &[GONE], secs(7));
    });
}

#[test]
fn the_old_news_of_a_member_that_does_not_catch_up_revives_nobody() {
    each_seed(0..4, |seed| {
        let plan = Cluster::lan(5).seed(seed).registry();
        let mut cluster = plan.configure(|host, config| config.registry.enabled = host != AWAY).start();
        suspend(&mut cluster);
        cluster.run(secs(10)).crash(GONE).run(secs(50));
        resume(&mut cluster);
        cluster.run(secs(40));
        for at in [0, 3, 4] {
            assert_eq!(reported_members(&cluster, at, MemberEventKind::Join), ["n1"]);
        }
    });
}

#[test]
fn a_member_that_restarts_after_a_long_time_is_back_at_once_over_either_protocol() {
    let all = || LinkPick { from: Pick::These(vec![GONE]), to: Pick::All, both: true };
    for (has_registry, has_udp) in [(true, true), (true, false), (false, true), (false, false)] {
        let plan = Cluster::lan(5).registry();
        let mut cluster =
            plan.configure(|host, config| config.registry.enabled = has_registry || host != GONE).start();
        cluster.set_tags(GONE, &[("incarnation", "raised")]);
        cluster.run(secs(1)).crash(GONE).run(secs(60));
        if !has_udp {
            cluster.trouble(secs(100), FaultKind::Block { datagrams: true, streams: false, links: all() });
        }
        cluster.run(ms(1)).restart(GONE).run(secs(1));
        for at in cluster.living() {
            let status = held(&cluster, at, "n2").unwrap().status();
            assert_eq!(status, Status::Alive, "n{at}, with registry {has_registry} and UDP {has_udp}");
        }
    }
}

#[test]
fn a_deletion_outlasts_its_tombstone() {
    each_seed(0..4, |seed| {
        let plan = Cluster::lan(5).seed(seed);
        let mut cluster = start(plan.configure(|_, config| config.registry.tombstone_for = secs(90)));
        suspend(&mut cluster);
        cluster.run(secs(10)).deregister(GONE, "web");
        resume(cluster.run(secs(120)));
        for step in 0..3000 {
            cluster.run(ms(1));
            assert!([0, 3, 4].iter().all(|at| !is_offered(&cluster, *at, GONE)), "after {step} ms");
        }
        assert!(cluster.all_see("web", &[0, 1, 3, 4]));
    });
}
