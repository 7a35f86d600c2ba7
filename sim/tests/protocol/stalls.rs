//! Failure detection on members that keep stalling (`core/docs/gossip.md#local-stalls`).

use std::time::Duration;

use tidings_core::{MemberEventKind, State, Status};
use tidings_sim::{Cluster, Fault, FaultKind, Pick, RestartMode, Start, address, each_seed};

use crate::protocol::{assert_never_reported, draw, ms, secs};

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

/// All members stall: at the same moments with an even seed, and at different ones with an odd seed.
fn stalling(size: usize, seed: u64, is_fast: bool, kind: Stalls) -> Cluster {
    let mut cluster = Cluster::lan(size).seed(seed).configure(|_, it| it.suspicion.fast = is_fast).start();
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
fn members_that_keep_stalling_detect_a_failure() {
    let mut worst = Duration::ZERO;
    for kind in KINDS {
        for (size, is_fast) in [(2, true), (3, true), (3, false), (12, true)] {
            let time = |seed| detection_time(stalling(size, seed, is_fast, kind), seed % 4 < 2);
            let times: Vec<_> = (0..12).map(time).collect();
            println!("{kind:?}, {size} members, fast: {is_fast}: {times:.1?}");
            worst = times.into_iter().fold(worst, Duration::max);
        }
    }
    assert!(worst <= secs(30), "{worst:?}");
}

#[test]
fn members_that_keep_stalling_do_not_fail_each_other() {
    each_seed(0..6, |seed| {
        for kind in KINDS {
            for (size, is_fast) in [(2, true), (3, true), (3, false), (12, true)] {
                assert_never_reported(
                    stalling(size, seed, is_fast, kind).run(LASTS),
                    MemberEventKind::Failed,
                );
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
            cluster.trouble(
                secs(2),
                FaultKind::Partition { shape: tidings_sim::Shape::Apart(Pick::These(vec![0])) },
            );
            stall(&mut cluster, 0).run(ms(100)).thaw(1).run(secs(100)).thaw(0).run(secs(30));
            assert!(cluster.heard(0, MemberEventKind::Failed, 1).is_empty());
        }
    });
}

#[test]
fn members_that_keep_stalling_follow_a_member_to_its_new_address() {
    for kind in KINDS {
        let mut cluster = stalling(3, 0, true, kind);
        cluster.crash(0).reconfigure(0, |config| config.advertise = address(77)).start(0, Start::Fresh);
        cluster.join(0, &[1]);
        cluster.eventually(secs(30), |it| (1..3).all(|at| it.member(at, 0).unwrap().addr() == address(77)));
    }
}
