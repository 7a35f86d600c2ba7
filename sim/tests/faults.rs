//! Each fault and workload has an observable effect; it is not enough that the run passes.

use std::time::Duration;

use tidings_core::registry::check::Health;
use tidings_core::{Input, Output, Status, StreamAction, Time};
use tidings_sim::net::Transport;
use tidings_sim::{
    Cluster, CrashPoint, FaultKind, HostId, LinkPick, Observation, Pick, Registration, RestartMode, Script,
    Shape, World,
};

const fn secs(n: u64) -> Duration {
    Duration::from_secs(n)
}

const fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

/// The cluster of a script, with all that it plans.
fn started(text: &str) -> Cluster {
    Script::parse(text).unwrap_or_else(|error| panic!("{error}")).start(1)
}

#[test]
fn naps_are_long_and_short_and_each_host_has_its_own() {
    let mut cluster = Cluster::lan(10).seed(3).start();
    cluster.trouble(secs(120), FaultKind::Naps { members: Pick::All, on: secs(2), off: secs(6) });
    let mut asleep = Vec::new();
    for _ in 0..1190 {
        cluster.run(ms(100));
        asleep.push(cluster.hosts().iter().filter(|host| host.is_hampered()).count());
    }
    let mean = asleep.iter().sum::<usize>() as f64 / asleep.len() as f64;
    assert!((1.5..3.5).contains(&mean), "a quarter of ten sleeps: {mean}");
    assert!(asleep.iter().all(|some| *some < 10), "never all at once");
    cluster.run(secs(2)).assert(|c| !c.hosts().iter().any(|host| host.is_hampered()));
    cluster.eventually(secs(300), |c| c.converged());
}

#[test]
fn a_process_can_end_between_the_two_words_of_its_leave() {
    let mut cluster = Cluster::lan(6).seed(2).traced().start();
    let (members, comes_back) = (Pick::All, RestartMode::Never);
    cluster.trouble(secs(60), FaultKind::CrashAt { members, moment: CrashPoint::Leave, comes_back });
    cluster.run(secs(1));
    cluster.leave(3);
    cluster.run(ms(200));
    assert_eq!(cluster.living(), [0, 1, 2, 4, 5], "no other member leaves");
    assert_eq!(cluster.status(0, 3), Some(Status::Leaving), "it has only sent its leave intent");
    cluster.eventually(secs(60), |c| c.all_hold(3, Some(Status::Left)));
}

#[test]
fn a_poisoned_event_can_stall_all_receivers() {
    let mut cluster = Cluster::lan(6).seed(2).start();
    cluster.trouble(secs(30), FaultKind::FreezeAt { members: Pick::All, moment: CrashPoint::Event });
    cluster.run(secs(1)).assert(|c| !c.hosts().iter().any(|host| host.is_hampered()));
    cluster.event(0, "poison", b"");
    cluster.run(secs(1)).assert(|c| c.hosts().iter().all(|host| host.is_hampered()));
    cluster.run(secs(30)).assert(|c| !c.hosts().iter().any(|host| host.is_hampered()));
    cluster.eventually(secs(300), |c| c.converged());
}

#[test]
fn the_queue_of_a_slow_processor_can_overflow() {
    let overflowed = |queue_bytes| {
        let mut cluster = Cluster::lan(6).seed(2).start();
        let members = Pick::These(vec![2]);
        cluster.trouble(secs(20), FaultKind::SlowCpu { members, service: ms(900), queue_bytes });
        cluster.run(secs(20));
        let during = cluster.host(2).overflowed();
        cluster.run(secs(60));
        assert!(cluster.host(2).overflowed() <= during + 1, "its queue is as long as before");
        during
    };
    assert_eq!(overflowed(None), 0);
    assert!(overflowed(Some(4000)) > 5);
}

#[test]
fn streams_can_be_slow_while_datagrams_are_not() {
    let joined = |slow: bool| {
        let mut cluster = Cluster::lan(2).alone().seed(2).start();
        if slow {
            let links = LinkPick::default();
            cluster.trouble(secs(60), FaultKind::SlowStreams { bytes_per_second: 100, links });
            cluster.run(ms(1));
        }
        cluster.join_all(0);
        let took = cluster.eventually(secs(30), |c| c.converged());
        let failed = cluster.host(0).node().unwrap().metrics().probes_failed;
        (took, failed)
    };
    let (quick, slow) = (joined(false), joined(true));
    assert!(quick.0 < ms(100) && slow.0 > secs(1), "{quick:?}, {slow:?}");
    assert_eq!(slow.1, 0, "pings pass as ever");
}

/// Pairs that cannot talk, one way.
fn cut(cluster: &Cluster) -> usize {
    let pairs = (0..12).flat_map(|a| (0..12).map(move |b| (a, b)));
    pairs.filter(|(a, b)| !cluster.net().passes(*a, *b, Transport::Datagram)).count()
}

#[test]
fn a_partition_can_heal_in_stages() {
    let mut cluster = Cluster::lan(12).seed(2).start();
    cluster.trouble(secs(40), FaultKind::Mend { shape: Shape::Halves, stages: 4 });
    let stages: Vec<usize> = (0..5)
        .map(|_| {
            cluster.run(secs(5));
            let cut = cut(&cluster);
            cluster.run(secs(5));
            cut
        })
        .collect();
    assert_eq!((stages[0], stages[4]), (72, 0), "two halves, then one whole");
    assert!(stages.is_sorted_by(|earlier, later| earlier > later), "{stages:?}");
    cluster.eventually(secs(300), |c| c.converged());
}

#[test]
fn a_clock_that_is_set_back_stands_still_until_it_has_caught_up() {
    let mut cluster = Cluster::lan(6).seed(2).start();
    cluster.run(secs(10));
    let probes = |c: &Cluster| c.host(4).node().unwrap().metrics().probes;
    let shown = |c: &Cluster| c.host(4).clock().local(c.now());
    cluster.trouble(secs(60), FaultKind::ClockBack { members: Pick::These(vec![4]), by: secs(20) });
    cluster.run(ms(1));
    let before = (probes(&cluster), shown(&cluster));
    cluster.run(secs(19));
    assert_eq!((probes(&cluster), shown(&cluster)), before, "its timers wait");
    cluster.assert(|c| c.all_hold(4, Some(Status::Alive)));
    cluster.run(secs(11));
    assert!(probes(&cluster) > before.0 + 5);
    assert_eq!(shown(&cluster), Time::ZERO + secs(20) + ms(1));
}

#[test]
fn who_restarts_on_a_clock_that_was_set_back_is_believed_all_the_same() {
    let mut cluster = Cluster::lan(5).seed(7).registry().start();
    cluster.run(secs(100));
    cluster.crash(2).restart(2);
    cluster.register(2, Registration::of("web").port(80).ttl(secs(600)));
    cluster.eventually(secs(5), |c| c.all_see("web", &[2]));
    cluster.trouble(secs(1), FaultKind::ClockBack { members: Pick::These(vec![2]), by: secs(90) });
    // The new run has a lower number than the last one, and nothing left to know it by.
    cluster.run(secs(5)).crash_for(2, secs(2), RestartMode::Afresh).run(secs(5));
    cluster.register(2, Registration::of("web").port(81).ttl(secs(600)));
    cluster.refresh(2, "web", Health::Warning);
    cluster.eventually(secs(60), |c| c.all_hold_health(2, "web", Some(Health::Warning)));
}

/// Times between the probes that a host begins.
fn periods(late: bool) -> Vec<Duration> {
    let mut cluster = Cluster::lan(6).seed(2).start();
    if late {
        cluster.trouble(secs(60), FaultKind::LateTimers { members: Pick::These(vec![1]), by: ms(400) });
    }
    let begins = |c: &Cluster| c.host(1).node().unwrap().metrics().probes;
    cluster.run(secs(1));
    let (mut begun, mut probes) = (Vec::new(), begins(&cluster));
    while begun.len() < 40 {
        cluster.run(ms(1));
        let now = begins(&cluster);
        if std::mem::replace(&mut probes, now) != now {
            begun.push(cluster.now());
        }
    }
    begun.windows(2).map(|pair| pair[1].since(pair[0])).collect()
}

#[test]
fn late_timers_move_the_phases_of_what_is_periodic() {
    assert!(periods(false).iter().all(|period| period.abs_diff(ms(500)) <= ms(1)));
    let late = periods(true);
    let different = late.iter().filter(|period| period.abs_diff(ms(500)) > ms(20)).count();
    assert!(different > 20, "{late:?}");
}

#[test]
fn members_can_begin_with_different_ideas_of_the_clusters_size() {
    let mut cluster = started("members = 20\ntime = '1m'\nknown = 0.5");
    let sizes: Vec<usize> = cluster.hosts().iter().map(|host| host.node().unwrap().stats().members).collect();
    assert!(sizes.iter().any(|size| *size < 10) && sizes.iter().any(|size| *size > 11), "{sizes:?}");
    cluster.eventually(secs(300), |c| c.converged());
}

#[test]
fn all_members_can_rejoin_at_once_and_be_refused() {
    let rejected = |most: usize| {
        let mut cluster = started(&format!(
            "members = 12
             time = '1m'
             config.push_pull_concurrent_max = {most}
             [[work]]
             at = '1s'
             every = '5s'
             times = 3
             do.join = {{ members = 'all', via = [0] }}"
        ));
        let dialled = std::rc::Rc::new(std::cell::RefCell::new(Vec::new()));
        let kept = std::rc::Rc::clone(&dialled);
        cluster.watch(move |world: &World, host: HostId, observed: &Observation<'_>| {
            if let Observation::Output(Output::Stream { action: StreamAction::Connect { .. }, .. }) = observed
            {
                kept.borrow_mut().push((world.now(), host));
            }
            None
        });
        cluster.run(secs(15));
        for turn in [1, 6, 11] {
            let at_once = dialled.borrow().iter().filter(|(at, _)| *at == Time::ZERO + secs(turn)).count();
            assert_eq!(at_once, 11, "all others, in the same moment");
        }
        let accepted = cluster.host(0).node().unwrap().metrics().push_pulls;
        cluster.eventually(secs(60), |c| c.converged());
        accepted
    };
    let (all, few) = (rejected(128), rejected(1));
    assert!(few < all, "{few} of {all} exchanges");
}

#[test]
fn each_pair_of_zones_can_have_its_own_delay() {
    let mut cluster = started(
        "members = 3
         time = '1m'
         [net]
         zones = 3
         between_zones.constant = '5ms'
         routes = [
             { zones = [2, 0], latency.constant = '300ms' },
             { zones = [1, 2], latency.constant = '400ms' },
         ]",
    );
    cluster.run(ms(100));
    cluster.event(0, "news", b"");
    let received = |host| move |c: &Cluster| c.user_events(host, "news").len() == 1;
    let near = cluster.eventually(secs(2), received(1));
    let far = near + cluster.eventually(secs(2), received(2));
    assert!(near < ms(100) && far >= ms(300) && far < ms(400), "{near:?}, {far:?}");
}

#[test]
fn a_fault_outlasts_another_of_its_kind() {
    let mut cluster = Cluster::lan(3).seed(2).start();
    let members = || Pick::These(vec![1]);
    let shown = |c: &Cluster| c.host(1).clock().local(c.now());
    cluster.trouble(secs(60), FaultKind::Suspend { members: members() });
    cluster.trouble(secs(10), FaultKind::Suspend { members: members() });
    cluster.run(secs(20));
    assert_eq!(shown(&cluster), Time::ZERO, "it is still suspended");
    cluster.run(secs(41));
    assert_eq!(shown(&cluster), Time::ZERO + secs(1), "both are over");

    let ahead = |c: &Cluster| shown(c).since(c.now());
    let mut cluster = Cluster::lan(3).seed(2).start();
    cluster.trouble(secs(60), FaultKind::ClockDrift { members: members(), ppm: 100_000 });
    cluster.trouble(secs(10), FaultKind::ClockDrift { members: members(), ppm: 50_000 });
    cluster.run(secs(10));
    assert_eq!(ahead(&cluster), ms(500));
    cluster.run(secs(10));
    assert_eq!(ahead(&cluster), ms(1500), "the longer one goes on");
    assert!(cluster.host(1).had_wrong_clock_since(cluster.now()));
    cluster.run(secs(50));
    assert_eq!(ahead(&cluster), ms(5500));
}

#[test]
fn what_waited_for_a_clogged_link_arrives_in_order() {
    let mut cluster = Cluster::lan(2).seed(2).start();
    let packets = std::rc::Rc::new(std::cell::RefCell::new((Vec::new(), Vec::new())));
    let kept = std::rc::Rc::clone(&packets);
    cluster.watch(move |_: &World, host: HostId, observed: &Observation<'_>| {
        match (host, observed) {
            (0, Observation::Output(Output::Datagram { payload, .. })) => {
                kept.borrow_mut().0.push(payload.to_vec())
            }
            (1, Observation::Input(Input::Datagram { payload, .. })) => {
                kept.borrow_mut().1.push(payload.to_vec())
            }
            _ => {}
        }
        None
    });
    cluster.trouble(secs(4), FaultKind::Clog { links: LinkPick::default() });
    cluster.run(ms(1));
    for _ in 0..20 {
        cluster.event(0, "news", b"");
        cluster.run(ms(150));
    }
    cluster.run(ms(990));
    let held = packets.borrow().0.len();
    assert!(held > 20 && packets.borrow().1.is_empty());
    cluster.run(ms(100));
    // What is sent after the release may overtake them, as datagrams do.
    let (sent, arrived) = packets.take();
    let mut arrived = arrived.iter();
    assert!(sent[..held].iter().all(|packet| arrived.any(|other| other == packet)));
}

#[test]
fn what_has_no_duration_is_spread_over_the_time_there_is() {
    let text = "members = 12\ntime = '4m'\n[[fault]]\nat = '0s'\ndo.mend = { shape = 'halves', stages = 4 }";
    let mut cluster = started(text);
    cluster.run(secs(59));
    assert_eq!(cut(&cluster), 72);
    cluster.run(secs(120));
    assert!((1..72).contains(&cut(&cluster)), "the third stage of four");
}

/// A fault that has begun among eight members, as it is reported.
fn begun(trouble: FaultKind) -> (Cluster, FaultKind) {
    let mut cluster = Cluster::lan(8).seed(5).start();
    cluster.trouble(secs(9), trouble).run(ms(1));
    let begun = cluster.faults_under_way().next().expect("a fault").clone();
    (cluster, begun)
}

#[test]
fn randomly_picked_hosts_are_named() {
    let (cluster, begun) = begun(FaultKind::Freeze { members: Pick::Random(3) });
    let frozen: Vec<HostId> = (0..8).filter(|host| cluster.host(*host).is_hampered()).collect();
    assert_eq!((frozen.len(), begun.members()), (3, frozen));
}

#[test]
fn all_are_concerned_where_one_end_is_all() {
    let some = |to| LinkPick { from: Pick::These(vec![3]), to, both: false };
    let loss = |links| FaultKind::Loss { rate: 0.5, links };
    assert!(loss(some(Pick::All)).members().is_empty());
    assert_eq!(loss(some(Pick::These(vec![1]))).members(), [3, 1]);
}

#[test]
fn of_two_sides_one_is_named() {
    for shape in [Shape::Halves, Shape::OneWay(Pick::Random(4))] {
        let (cluster, begun) = begun(FaultKind::Partition { shape });
        assert!(begun.members().is_empty(), "it is about all");
        let FaultKind::Partition {
            shape: Shape::Apart(Pick::These(side)) | Shape::OneWay(Pick::These(side)),
        } = begun
        else {
            panic!("{begun}");
        };
        let received = |from, to| cluster.net().passes(from, to, Transport::Datagram);
        let deaf: Vec<HostId> = (0..8).filter(|host| (0..8).any(|from| !received(from, *host))).collect();
        assert!(side.len() == 4 && side.iter().all(|host| deaf.contains(host)), "{side:?}, {deaf:?}");
    }
}

#[test]
fn an_instance_that_is_ill_is_shown_critical_until_it_is_well() {
    let mut cluster = Cluster::lan(3).seed(2).registry().start();
    cluster.register(1, Registration::of("web").probed(secs(1)));
    for (ill, health) in [(false, Health::Passing), (true, Health::Critical), (false, Health::Passing)] {
        cluster.sicken(1, "web", ill);
        cluster.eventually(secs(10), |c| c.all_hold_health(1, "web", Some(health)));
    }
}
