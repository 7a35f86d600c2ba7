//! Failure detection on members that keep stalling (`core/docs/gossip.md#local-stalls`).

use std::time::Duration;

use tidings_core::{Config, MemberEventKind, State, Status};
use tidings_sim::{Cluster, Fault, FaultKind, Pick, RestartMode, Shape, Start, address};

use crate::protocol::{assert_never_reported, draw, ms, secs};
use crate::support::each_seed;

const LASTS: Duration = secs(300);

#[derive(Clone, Copy, Debug)]
enum Stalls {
    /// Milliseconds paused, and milliseconds running.
    Pauses(u64, u64),
    /// The driver's loop runs once a second.
    SlowLoop,
    /// The socket is blocked for 1.3 s of every 1.6 s.
    BlockedSocket,
}

const KINDS: [Stalls; 4] =
    [Stalls::Pauses(1300, 300), Stalls::Pauses(1000, 2500), Stalls::SlowLoop, Stalls::BlockedSocket];

type Rules = fn(&mut Config);

const DEFAULT: Rules = |_| {};
const NOT_FAST: Rules = |it| it.suspicion.fast = false;
/// Serf has no grace period.
const SERF: Rules = |it| (it.suspicion.fast, it.suspicion.hearing) = (false, None);
const CLUSTERS: [(usize, Rules); 4] = [(2, DEFAULT), (3, DEFAULT), (3, NOT_FAST), (12, DEFAULT)];

/// All members stall: at the same moments with an even seed, and at different ones with an odd seed.
fn stalling(size: usize, seed: u64, rules: Rules, kind: Stalls) -> Cluster {
    let mut cluster = Cluster::lan(size).seed(seed).configure(|_, it| rules(it)).start();
    let mut draw = draw(seed);
    for host in 0..size {
        let (at, members) = (secs(2) + ms(seed % 2 * draw.below(1600)), Pick::These(vec![host]));
        let (on, off) = match kind {
            Stalls::Pauses(on, off) => (ms(on), ms(off)),
            Stalls::SlowLoop => (secs(1), Duration::from_micros(10)),
            Stalls::BlockedSocket => {
                for start in (0..).map(|turn| ms(1600 * turn)).take_while(|it| *it < LASTS) {
                    cluster.fault(Fault::new(
                        at + start,
                        ms(1300),
                        FaultKind::BlockIo { members: members.clone() },
                    ));
                }
                continue;
            }
        };
        cluster.fault(Fault::new(at, LASTS, FaultKind::Pauses { members, on, off }));
    }
    cluster.run(ms(4000 + draw.below(20_000)));
    cluster
}

fn detection_time(mut cluster: Cluster, is_crash: bool) -> Duration {
    if is_crash {
        cluster.crash(0);
    } else {
        cluster.trouble(
            LASTS,
            FaultKind::PowerLoss { members: Pick::These(vec![0]), comes_back: RestartMode::Never },
        );
    }
    cluster.eventually(secs(200), |it| it.all_hold(0, Some(Status::Failed)))
}

#[test]
fn throttled_members_detect_a_crash_within_sixteen_seconds() {
    each_seed(0..6, |seed| {
        let time = detection_time(stalling(3, 2 * seed, DEFAULT, Stalls::Pauses(1300, 300)), true);
        assert!(time <= secs(16), "{time:?}");
    });
}

#[test]
fn members_that_keep_stalling_take_at_most_twice_as_long_as_with_serfs_rules() {
    for kind in KINDS {
        for (size, rules) in CLUSTERS {
            let [ours, serf] = [rules, SERF].map(|rules| {
                let time = |seed| detection_time(stalling(size, seed, rules, kind), seed % 4 < 2);
                let mut times: Vec<_> = (0..12).map(time).collect();
                times.sort_unstable();
                (times[6], times[11])
            });
            println!(
                "{kind:?}, {size} members, median and maximum: {ours:.1?}, with Serf's rules {serf:.1?}"
            );
            assert!(ours.1 <= secs(30));
            // Serf's rules are no yardstick with a blocked socket: they declare members dead without being able to hear them.
            assert!(matches!(kind, Stalls::BlockedSocket) || ours.0 <= 2 * serf.0 && ours.1 <= 2 * serf.1);
        }
    }
}

#[test]
fn members_that_keep_stalling_do_not_fail_each_other() {
    each_seed(0..6, |seed| {
        for kind in KINDS {
            for (size, rules) in CLUSTERS {
                assert_never_reported(stalling(size, seed, rules, kind).run(LASTS), MemberEventKind::Failed);
            }
        }
    });
}

#[test]
fn one_long_stall_during_a_suspicion_causes_no_false_failure() {
    each_seed(0..8, |seed| {
        for stall in [Cluster::freeze, Cluster::block_io] {
            let mut cluster = Cluster::lan(3).seed(seed).start();
            cluster.freeze(1).eventually(secs(5), |it| it.state(0, 1) == Some(State::Suspect));
            // The refutation is lost, so the member has to ask for it.
            cluster.trouble(secs(2), FaultKind::Partition { shape: Shape::Apart(Pick::These(vec![0])) });
            stall(&mut cluster, 0).run(ms(100)).thaw(1).run(secs(100)).thaw(0).run(secs(30));
            assert!(cluster.heard(0, MemberEventKind::Failed, 1).is_empty());
        }
    });
}

#[test]
fn members_that_keep_stalling_follow_a_member_to_its_new_address() {
    for kind in KINDS {
        let mut cluster = stalling(3, 0, DEFAULT, kind);
        cluster.crash(0).reconfigure(0, |config| config.advertise = address(77)).start(0, Start::Fresh);
        cluster.join(0, &[1]);
        cluster.eventually(secs(30), |it| (1..3).all(|at| it.member(at, 0).unwrap().addr() == address(77)));
    }
}

#[test]
fn members_that_cannot_keep_up_with_their_datagrams_fail_no_healthy_member() {
    each_seed(0..3, |seed| {
        let (mut cluster, slow) = (Cluster::lan(32).seed(seed).start(), || Pick::These((0..8).collect()));
        let service = Duration::from_micros(100);
        cluster.trouble(LASTS, FaultKind::SlowCpu { members: slow(), service, queue_bytes: None });
        for _ in 0..55 {
            cluster.trouble(secs(2), FaultKind::BlockIo { members: slow() }).run(ms(2001));
        }
        cluster.run(secs(20));
        for (at, healthy) in (0..32).flat_map(|at| (8..32).map(move |healthy| (at, healthy))) {
            assert!(cluster.heard(at, MemberEventKind::Failed, healthy).is_empty(), "n{at}: n{healthy}");
        }
    });
}
