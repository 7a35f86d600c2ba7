//! Fast failure detection, with the times of `core/docs/gossip.md#fast-failure-detection`.

use std::collections::BTreeSet;
use std::time::Duration;

use tidings_core::{Command, Decision, MemberEventKind, State, Status};
use tidings_sim::run::run_watched;
use tidings_sim::{Checks, Cluster, FaultKind, HostId, Pick, RestartMode, Scenario, address};

use crate::protocol::fail::decisions;
use crate::protocol::{assert_never_reported, draw, ms, node, secs, wire};
use crate::support::each_seed;

const VICTIM: HostId = 1;

/// A cluster that has run for a moment, so that the failure comes at any point of a probe interval.
fn running(members: usize, seed: u64) -> Cluster {
    let mut cluster = Cluster::lan(members).seed(seed).traced().start();
    cluster.run(ms(2000 + draw(seed).below(1000)));
    cluster
}

/// Runs until all hold the victim failed, and asserts when each of them began to.
#[track_caller]
fn assert_failed_between(cluster: &mut Cluster, soonest: Duration, latest: Duration) {
    let start = cluster.now();
    cluster.eventually(latest + secs(1), |cluster| cluster.all_hold(VICTIM, Some(Status::Failed)));
    for host in cluster.living() {
        let took = cluster.heard(host, MemberEventKind::Failed, VICTIM)[0].since(start);
        assert!((soonest..=latest).contains(&took), "n{host} of {}: {took:?}", cluster.hosts().len());
    }
}

fn lose_power(cluster: &mut Cluster) {
    let trouble = FaultKind::PowerLoss { members: Pick::These(vec![VICTIM]), comes_back: RestartMode::Never };
    cluster.trouble(secs(1000), trouble).run(ms(0));
}

fn stop_announced(cluster: &mut Cluster, host: HostId) {
    cluster.ask(host, Command::AnnounceRestart).unwrap();
    cluster.crash(host);
}

#[test]
fn a_crash_is_known_to_all_within_three_seconds_and_a_power_loss_within_six() {
    each_seed(0..8, |seed| {
        for members in [3, 4, 10, 300] {
            assert_failed_between(running(members, seed).crash(VICTIM), ms(1500), secs(3));
            let mut cluster = running(members, seed);
            lose_power(&mut cluster);
            assert_failed_between(&mut cluster, ms(4900), ms(6100));
        }
    });
}

#[test]
fn three_members_confirm_a_suspicion() {
    let mut confirmers = BTreeSet::new();
    // Each seed has other views' orders and other round robins.
    for seed in 0..8 {
        let mut cluster = running(100, seed);
        let decisions = decisions(&mut cluster);
        lose_power(&mut cluster);
        cluster.run(secs(7));
        let mut suspecting = BTreeSet::new();
        for (_, host, decision) in decisions.borrow().iter() {
            match decision {
                Decision::Suspicion { .. } => _ = suspecting.insert(*host),
                Decision::ExtraProbe { target } if &**target == "n1" && suspecting.contains(host) => {
                    confirmers.insert(*host);
                }
                _ => {}
            }
        }
    }
    assert_eq!(confirmers.len(), 3, "{confirmers:?}");
}

#[test]
fn one_member_without_fast_detection_switches_it_off_until_it_leaves() {
    // An earlier version is on the rings, Serf is not.
    for rings in [true, false] {
        let plan = Cluster::lan(100).traced().configure(move |host, config| {
            if host == 7 {
                (config.suspicion.fast, config.gossip.rings) = (false, rings);
            }
        });
        let mut cluster = plan.start();
        let decisions = decisions(&mut cluster);
        cluster.run(secs(10));
        assert_eq!(node(&cluster, 0).metrics().probes, 10);
        assert_failed_between(cluster.crash(VICTIM), secs(9), secs(20));
        let is_fast =
            |it: &Decision| matches!(it, Decision::ExtraProbe { .. } | Decision::ProbeRefused { .. });
        assert!(!decisions.borrow().iter().any(|(.., decision)| is_fast(decision)));
        cluster.leave(7);
        cluster.run(secs(10)).crash(7).crash(2);
        cluster.eventually(secs(3), |cluster| cluster.all_hold(2, Some(Status::Failed)));
    }
}

#[test]
fn a_paused_process_is_not_taken_for_a_crashed_one() {
    each_seed(0..8, |seed| {
        let mut cluster = running(10, seed);
        cluster.freeze(VICTIM).run(ms(4500)).thaw(VICTIM).run(secs(30));
        assert_never_reported(&cluster, MemberEventKind::Failed);
    });
}

/// The settings of `adapters/agent/docs/timings.md`.
#[test]
fn tolerance_of_pauses_costs_no_time_with_crashes() {
    let plan = Cluster::lan(10).configure(|_, config| {
        (config.suspicion.mult, config.suspicion.confirmations) = (15.0, Some(2));
    });
    let mut cluster = plan.start();
    cluster.freeze(VICTIM).run(secs(15)).thaw(VICTIM).run(secs(30));
    assert_never_reported(&cluster, MemberEventKind::Failed);
    assert_failed_between(cluster.crash(VICTIM), ms(1500), secs(3));
}

#[test]
fn firewalls_that_reject_on_some_links_fail_no_member() {
    each_seed(0..8, |seed| {
        let mut cluster = running(10, seed);
        let decisions = decisions(&mut cluster);
        for host in 2..7 {
            cluster.reject_connections().cut(host, VICTIM).cut(VICTIM, host);
        }
        cluster.run(secs(120));
        assert!(decisions.borrow().iter().any(|(.., it)| matches!(it, Decision::ProbeRefused { .. })));
        assert_never_reported(&cluster, MemberEventKind::Failed);
    });
}

#[test]
fn a_member_that_has_stalled_waits_as_without_fast_detection() {
    let mut cluster = running(100, 1);
    cluster.crash(VICTIM).eventually(secs(2), |cluster| cluster.state(0, VICTIM) == Some(State::Suspect));
    let suspected = cluster.now();
    // Cut off, so that it cannot learn the outcome from others.
    cluster.run(ms(400)).partition(&[0]).block_io(0).run(ms(100)).thaw(0).run(secs(10));
    let took = cluster.heard(0, MemberEventKind::Failed, VICTIM)[0].since(suspected);
    assert!((ms(7800)..=secs(8)).contains(&took), "{took:?}");
}

#[test]
fn an_announced_restart_goes_unnoticed_and_a_crash_after_it_does_not() {
    each_seed(0..4, |seed| {
        for members in [3, 10, 100] {
            let mut cluster = running(members, seed);
            for downtime in [secs(10), ms(100), secs(10)] {
                stop_announced(&mut cluster, VICTIM);
                cluster.run(downtime).restart(VICTIM).run(secs(3));
            }
            assert_never_reported(&cluster, MemberEventKind::Failed);
            assert_never_reported(&cluster, MemberEventKind::Update);
            assert_failed_between(cluster.run(secs(8)).crash(VICTIM), ms(1500), secs(3));
        }
    });
}

#[test]
fn a_member_that_missed_the_announcement_learns_it_from_the_suspicion() {
    each_seed(0..8, |seed| {
        let mut cluster = running(10, seed);
        stop_announced(&mut cluster, 2);
        stop_announced(&mut cluster, VICTIM);
        cluster.run(ms(300)).restart(2).run(secs(9)).restart(VICTIM).run(secs(30));
        assert_never_reported(&cluster, MemberEventKind::Failed);
    });
}

#[test]
fn a_member_that_announces_a_restart_and_stays_down_fails() {
    let mut cluster = running(10, 1);
    stop_announced(&mut cluster, VICTIM);
    assert_failed_between(&mut cluster, ms(10_900), secs(13));
}

#[test]
fn invariants_hold_where_firewalls_reject() {
    let scripts = [include_str!("../../scripts/mixed.toml"), include_str!("../../scripts/partition.toml")];
    each_seed(0..6, |seed| {
        for script in scripts.map(|text| Scenario::parse(text).unwrap().script) {
            let outcome = run_watched(&script, seed, |cluster| _ = cluster.reject_connections(), |_| {});
            assert_eq!(outcome.violation, None, "{}", script.name);
        }
    });
}

/// The agent gives the sessions of a crashed member a grace period, which must not delay those of a lost host.
#[test]
fn every_member_can_tell_a_crash_from_a_lost_host() {
    for (n, seed) in [2, 3, 10].into_iter().flat_map(|n| (0..5).map(move |seed| (n, seed))) {
        for is_crash in [true, false] {
            let mut cluster = Cluster::lan(n).seed(seed).start();
            cluster.run(secs(5));
            if is_crash {
                cluster.crash(0);
            } else {
                cluster.trouble(secs(100), FaultKind::Freeze { members: Pick::These(vec![0]) });
            }
            cluster.run(secs(10));
            for host in 1..n {
                assert_eq!(cluster.status(host, 0), Some(Status::Failed));
                let time = node(&cluster, host).time_since_crash("n0");
                assert_eq!(
                    time.map(|it| (secs(6)..secs(10)).contains(&it)),
                    is_crash.then_some(true),
                    "{time:?}"
                );
            }
        }
    }
}

/// A closed port makes the indirect probes due at once. They still start if the suspect refutes before the timer fires.
#[test]
fn only_the_probe_that_hears_of_a_closed_port_is_hurried() {
    let mut cluster = Cluster::lan(3).traced().start();
    cluster.watch_from_now(Checks::only("M12 LHM bounds"));
    cluster.run(secs(5)).freeze(VICTIM).freeze(2);
    let decisions = decisions(&mut cluster);
    let times = |is_wanted: fn(&Decision) -> bool| {
        Vec::from_iter(decisions.borrow().iter().filter(|it| is_wanted(&it.2)).map(|it| it.0))
    };
    let started = || times(|it| matches!(it, Decision::ProbeStarted { .. }));
    cluster.eventually(secs(2), |_| !started().is_empty());
    for (suspect, witness) in [(VICTIM, 2), (2, VICTIM)] {
        let name = format!("n{suspect}");
        let incarnation = cluster.member(0, suspect).unwrap().incarnation();
        let mut closed = wire::suspect(&name, incarnation.into(), &format!("n{witness}"));
        closed[1] += 1;
        closed.extend(b"\xa6Closed\x01");
        let refutation = wire::alive(&name, address(suspect), (incarnation + 1).into());
        cluster.inject(address(witness), 0, &wire::compound(&[closed, refutation]));
        assert_eq!(cluster.member(0, suspect).unwrap().state(), State::Alive);
    }
    cluster.run(secs(5));
    let late = times(|it| matches!(it, Decision::ProbeLate { .. }));
    assert!(late[0].since(started()[0]) < ms(500) && late[1].since(started()[1]) >= ms(500), "{late:?}");
}
