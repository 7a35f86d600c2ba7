//! Failure detection: how soon, by which member, and without false positives.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use tidings_core::{Config, Decision, Event, MemberEventKind, Output, ProbeResult, Status, Time};
use tidings_sim::{Cluster, FaultKind, HostId, Latency, LinkPick, Pick};

use crate::protocol::{
    assert_never_reported, assert_reported_once, cut_datagrams, ms, node, reported_members, secs,
};
use crate::support::each_seed;

/// What nodes decide from now on: time, node and decision.
pub(crate) fn decisions(cluster: &mut Cluster) -> Rc<RefCell<Vec<(Time, HostId, Decision)>>> {
    cluster.collect(|at, host, output| match output {
        Output::Trace(trace) => Some((at, host, trace.decision.clone())),
        _ => None,
    })
}

#[test]
fn a_crash_is_seen_by_all_members_without_fast_detection() {
    for n in [3, 5, 12] {
        let mut cluster = Cluster::lan(n).configure(|_, config| config.suspicion.fast = false).start();
        let victim = n - 1;
        let rest: Vec<usize> = (0..victim).collect();
        cluster.crash(victim);
        let crash = cluster.now();
        // Probed within a pass or two, one interval to give up, the longest suspicion at worst.
        cluster.eventually(secs(45), |c| c.all_hold(victim, Some(Status::Failed)));
        assert_reported_once(&cluster, &rest, MemberEventKind::Failed, victim);
        let received = rest.iter().flat_map(|host| cluster.heard(*host, MemberEventKind::Failed, victim));
        let received: Vec<Time> = received.collect();
        let (first, last) = (*received.iter().min().unwrap(), *received.iter().max().unwrap());
        assert!(
            first.since(crash) >= secs(4),
            "suspicion lasts 4 s at least, it was {:?}",
            first.since(crash)
        );
        assert!(last.since(first) <= secs(1), "the word took {:?} to spread", last.since(first));
        cluster.run(secs(60));
        assert_reported_once(&cluster, &rest, MemberEventKind::Failed, victim);
        for host in rest {
            assert_eq!(
                reported_members(&cluster, host, MemberEventKind::Failed),
                [cluster.host(victim).name()]
            );
        }
    }
}

/// Between sites the time-out is longer than what remains of the interval after it.
#[test]
fn helpers_that_fail_nack_in_time() {
    let profiles = [Config::lan, Config::wan, Config::local];
    for profile in profiles {
        let mut cluster = Cluster::lan(6)
            .configure(|_, config| {
                let usual = profile("", config.advertise);
                (config.probe, config.suspicion) = (usual.probe, usual.suspicion);
            })
            .start();
        cluster.crash(5);
        for _ in 0..60 {
            cluster.run(secs(1));
            let health = |host: usize| node(&cluster, host).stats().health_score;
            assert!((0..5).all(|host| health(host) == 0), "{:?}", (0..5).map(health).collect::<Vec<_>>());
        }
        assert_eq!(cluster.status(0, 5), Some(Status::Failed));
    }
}

#[test]
fn two_nodes_need_no_confirmations() {
    let mut cluster = Cluster::lan(2).start();
    cluster.crash(1);
    let took = cluster.eventually(secs(20), |c| c.status(0, 1) == Some(Status::Failed));
    // Up to one interval to the probe, one for the probe, 4 s of suspicion. The score rises with
    // the failed probe, but the suspicion runs on its own.
    assert!((secs(5)..=secs(7)).contains(&took), "it took {took:?}");
}

#[test]
fn suspicion_shrinks_with_each_confirmation() {
    let mut cluster =
        Cluster::lan(5).configure(|_, config| config.suspicion.closed_port = None).traced().start();
    let decisions = decisions(&mut cluster);
    cluster.crash(4);
    cluster.eventually(secs(45), |c| c.all_hold(4, Some(Status::Failed)));
    // `core/docs/gossip.md#suspicion`: n <= 10 on a LAN.
    let limits = [24.0, 11.381, 4.0];
    let mut seen = [0; 3];
    for host in 0..4 {
        let mut started = None;
        for (at, _, decision) in decisions.borrow().iter().filter(|(_, by, _)| *by == host) {
            let Decision::Suspicion { member, confirmations, remaining, .. } = decision else { continue };
            assert_eq!(&**member, "n4", "no other member is suspected");
            let started = *started.get_or_insert(*at);
            if *confirmations == 0 {
                assert_eq!(started, *at, "it starts once");
            }
            let limit = limits[*confirmations as usize];
            let total = (at.since(started) + *remaining).as_secs_f64();
            let due = total.max(at.since(started).as_secs_f64());
            assert!(
                (due - limit).abs() < 0.002 || remaining.is_zero(),
                "{confirmations} confirmations: {total} s"
            );
            seen[*confirmations as usize] += 1;
        }
    }
    assert!(seen[0] >= 1, "a member suspected it: {seen:?}");
    assert!(seen[1] + seen[2] >= 1, "a member confirmed it: {seen:?}");
}

#[test]
fn a_fixed_suspicion_replaces_the_computed_one() {
    let mut cluster = Cluster::lan(2).configure(|_, config| config.suspicion.fixed = Some(secs(9))).start();
    cluster.crash(1);
    let took = cluster.eventually(secs(20), |c| c.status(0, 1) == Some(Status::Failed));
    assert!((secs(10)..=secs(12)).contains(&took), "it took {took:?}");
}

#[test]
fn without_confirmations_the_longest_time_counts() {
    let mut cluster = Cluster::lan(5)
        .configure(|_, config| {
            config.suspicion.confirmations = Some(2);
            config.suspicion.max_mult = 1.0;
        })
        .start();
    cluster.crash(4);
    let took = cluster.eventually(secs(30), |c| c.status(0, 4) == Some(Status::Failed));
    assert!(took <= secs(14), "a factor of one leaves the lower bound: {took:?}");
}

#[test]
fn helpers_reach_around_a_broken_link() {
    let mut cluster = Cluster::lan(4).start();
    cluster.cut(0, 1).cut(1, 0);
    cluster.run(secs(60));
    cluster.assert(|c| c.converged());
    assert_never_reported(&cluster, MemberEventKind::Failed);
    assert_eq!(node(&cluster, 1).metrics().refutations, 0, "no member even suspected it");
    let failed = node(&cluster, 0).metrics().probes_failed;
    assert_eq!(failed, 0, "the helpers' acks count");
}

#[test]
fn a_stream_reaches_where_datagrams_do_not() {
    let mut cluster = Cluster::lan(2).traced().start();
    let decisions = decisions(&mut cluster);
    cut_datagrams(&mut cluster, 0, 1);
    cluster.run(secs(20));
    assert_never_reported(&cluster, MemberEventKind::Failed);
    let by_stream = node(&cluster, 0).metrics().probes_by_stream;
    assert!(by_stream >= 10, "{by_stream} probes went by stream");
    let by_stream = |decision: &Decision| {
        matches!(decision, Decision::ProbeEnded { result: ProbeResult::AckedByStream, .. })
    };
    assert!(decisions.borrow().iter().any(|(_, by, decision)| *by == 0 && by_stream(decision)));
}

#[test]
fn without_the_stream_fallback_blocked_datagrams_mean_failure() {
    let mut cluster = Cluster::lan(2).configure(|_, config| config.probe.stream_fallback = false).start();
    cut_datagrams(&mut cluster, 0, 1);
    cut_datagrams(&mut cluster, 1, 0);
    cluster.eventually(secs(30), |c| {
        c.status(0, 1) == Some(Status::Failed) && c.status(1, 0) == Some(Status::Failed)
    });
}

#[test]
fn blocked_streams_between_living_members_are_named_as_the_likely_cause() {
    let mut cluster = Cluster::lan(2).start();
    let links = LinkPick { from: Pick::These(vec![0]), to: Pick::These(vec![1]), both: true };
    cluster
        .trouble(secs(100_000), FaultKind::Block { datagrams: false, streams: true, links })
        .run(secs(120));
    assert_never_reported(&cluster, MemberEventKind::Failed);
    let reasons = cluster.host(0).events().iter().filter_map(|(_, event)| match event {
        Event::SyncFailed { reason, .. } => Some(reason.as_str()),
        _ => None,
    });
    let reasons: Vec<&str> = reasons.collect();
    assert!(!reasons.is_empty());
    assert!(
        reasons.iter().all(|reason| reason.contains("a firewall may be blocking TCP on that port")),
        "{reasons:?}"
    );
}

#[test]
fn loss_alone_fails_no_member() {
    let mut cluster = Cluster::lan(10).start();
    cluster.loss(0.2);
    cluster.run(secs(120));
    assert_never_reported(&cluster, MemberEventKind::Failed);
    cluster.heal();
    cluster.run(secs(10));
    cluster.assert(|c| c.converged());
}

#[test]
fn slow_and_uneven_links_fail_no_member() {
    let latency = Latency::Uniform { min: ms(60), max: ms(180) };
    let mut cluster = Cluster::lan(10).latency(latency).alone().start();
    cluster.join_all(0).eventually(secs(900), |c| c.converged());
    cluster.run(secs(120));
    assert_never_reported(&cluster, MemberEventKind::Failed);
    cluster.assert(|c| c.converged());
}

#[test]
fn every_member_is_probed_in_every_pass() {
    let mut cluster = Cluster::lan(8).traced().start();
    let decisions = decisions(&mut cluster);
    cluster.run(secs(70));
    for host in 0..8 {
        let mut last = BTreeMap::new();
        let mut gap = 0;
        let mut count = 0;
        for (_, _, decision) in decisions.borrow().iter().filter(|(_, by, _)| *by == host) {
            let Decision::ProbeStarted { target, .. } = decision else { continue };
            if let Some(before) = last.insert(target.clone(), count) {
                gap = gap.max(count - before);
            }
            count += 1;
        }
        assert_eq!(last.len(), 7, "n{host} probed {last:?}");
        // Every other probe is for the ring neighbour.
        assert!(gap < 2 * 2 * 8, "n{host} left a member alone for {gap} probes");
        assert!(count >= 130, "n{host} probed {count} times in 70 s");
    }
}

/// The dead neither confirm a suspicion nor help with a probe: that is not waited for, and no sign of bad health.
#[test]
fn the_last_of_many_failures_is_found_as_soon_as_the_first() {
    for seed in 0..10 {
        let mut cluster = Cluster::lan(7).seed(seed).start();
        for victim in (1..7).rev() {
            cluster.crash(victim);
            let took = cluster.eventually(secs(60), |c| c.all_hold(victim, Some(Status::Failed)));
            assert!(took < secs(16), "seed {seed}: n{victim} was missed after {took:?}");
            cluster.run(secs(2));
            let health = node(&cluster, 0).stats().health_score;
            assert!(health <= 1, "seed {seed}: after n{victim} the health is {health}");
        }
    }
}

/// Members that die before earlier failures are detected leave suspicions behind that they cannot confirm.
#[test]
fn failures_in_quick_succession_are_found_as_soon_as_single_ones() {
    each_seed(0..10, |seed| {
        for n in 3..=10 {
            let mut cluster = Cluster::lan(n).seed(seed).start();
            let victims: Vec<HostId> = (2..n).rev().collect();
            for victim in &victims {
                cluster.crash(*victim).run(secs(3));
            }
            let took = cluster.eventually(secs(60), |c| {
                victims.iter().all(|victim| c.all_hold(*victim, Some(Status::Failed)))
            });
            assert!(took < secs(11), "{n} members, seed {seed}: the last was missed after {took:?} more");
            assert_eq!(
                (cluster.status(0, 1), cluster.status(1, 0)),
                (Some(Status::Alive), Some(Status::Alive))
            );
        }
    });
}

/// One slow member suspects all others, unconfirmed: that must not shorten their time to refute.
#[test]
fn a_deaf_member_does_not_take_the_others_for_dead_any_sooner() {
    each_seed(0..10, |seed| {
        let mut cluster = Cluster::lan(6).seed(seed).start();
        cluster.partition(&[0]).run(secs(24));
        let failed = reported_members(&cluster, 0, MemberEventKind::Failed);
        assert!(failed.is_empty(), "seed {seed}: {failed:?}");
    });
}

#[test]
fn the_dead_are_forgotten_by_swim_but_not_by_the_application() {
    let mut cluster = Cluster::lan(4).start();
    cluster.crash(3);
    cluster.run(secs(180));
    cluster.assert(|c| c.all_hold(3, Some(Status::Failed)));
    for host in 0..3 {
        assert_eq!(node(&cluster, host).stats().failed, 1);
    }
}
