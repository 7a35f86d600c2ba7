//! What whole clusters do on average: load, spread, detection, false alarms, and that no member and
//! no moment is special.
//!
//! Seeds are fixed, so that each test has one outcome. Every comparison is made with 99.9 %
//! confidence: seeds of another choice would fail it once in a thousand times.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use tidings_core::{Config, Decision, Event, Output, ProbeResult, State, Time, View};
use tidings_sim::{Cluster, HostId, Observation, Start, World, address};

/// Standard errors on either side of a mean that hold 99.9 %.
const SURE: f64 = 3.29;

const fn secs(n: u64) -> Duration {
    Duration::from_secs(n)
}

/// Keeps what `pick` finds in everything that nodes put out from now on.
fn collect<T: 'static>(
    cluster: &mut Cluster,
    pick: impl Fn(Time, HostId, &Output) -> Option<T> + Clone + 'static,
) -> Rc<RefCell<Vec<T>>> {
    let found = Rc::new(RefCell::new(Vec::new()));
    let kept = Rc::clone(&found);
    cluster.watch(move |world: &World, host: HostId, observed: &Observation<'_>| {
        if let Observation::Output(output) = observed {
            kept.borrow_mut().extend(pick(world.now(), host, output));
        }
        None
    });
    found
}

fn decision(output: &Output) -> Option<&Decision> {
    if let Output::Trace(trace) = output { Some(&trace.decision) } else { None }
}

/// The number of the host with one of the names that [`Cluster::lan`] gives.
fn number(name: &str) -> HostId {
    name.trim_start_matches('n').parse().expect("a name of the simulator's")
}

/// A mean and its standard error.
fn mean(samples: &[f64]) -> (f64, f64) {
    let n = samples.len() as f64;
    let mean = samples.iter().sum::<f64>() / n;
    let squares: f64 = samples.iter().map(|sample| (sample - mean).powi(2)).sum();
    (mean, (squares / (n - 1.0) / n).sqrt())
}

/// The line of least squares through points: its value where x is 0, and its slope with the slope's
/// standard error.
fn line(points: &[(f64, f64)]) -> (f64, f64, f64) {
    let n = points.len() as f64;
    let (x, y) = (points.iter().map(|p| p.0).sum::<f64>() / n, points.iter().map(|p| p.1).sum::<f64>() / n);
    let width: f64 = points.iter().map(|p| (p.0 - x).powi(2)).sum();
    let slope = points.iter().map(|p| (p.0 - x) * (p.1 - y)).sum::<f64>() / width;
    let start = y - slope * x;
    let rest: f64 = points.iter().map(|p| (p.1 - start - slope * p.0).powi(2)).sum();
    (start, slope, (rest / (n - 2.0) / width).sqrt())
}

/// Whether counts may come from equal chances: Pearson's chi-square against its upper 0.1 %, by the
/// approximation of Wilson and Hilferty.
fn is_uniform(counts: &[u32]) -> Result<(), String> {
    let expected = f64::from(counts.iter().sum::<u32>()) / counts.len() as f64;
    assert!(expected >= 500.0, "{expected} in a cell are too few for the test");
    let chi: f64 = counts.iter().map(|count| (f64::from(*count) - expected).powi(2) / expected).sum();
    let free = counts.len() as f64 - 1.0;
    let part = 2.0 / (9.0 * free);
    let limit = free * (1.0 - part + 3.09 * part.sqrt()).powi(3);
    if chi <= limit { Ok(()) } else { Err(format!("chi-square {chi:.0}, at most {limit:.0}: {counts:?}")) }
}

#[test]
fn unequal_chances_are_found_out() {
    let fair: Vec<u32> = (0..48).map(|n| 990 + n % 21).collect();
    assert_eq!(is_uniform(&fair), Ok(()));
    // One half of the members a tenth more likely than the other.
    let skewed: Vec<u32> = (0..48).map(|n| 950 + n % 2 * 100).collect();
    assert!(is_uniform(&skewed).is_err());
}

/// Choices of targets, counted by target and by its distance from the chooser.
struct Choices {
    chosen: Vec<u32>,
    distance: Vec<u32>,
}

impl Choices {
    fn new(members: usize) -> Self {
        Choices { chosen: vec![0; members], distance: vec![0; members - 1] }
    }

    fn add(&mut self, by: HostId, of: HostId) {
        let members = self.chosen.len();
        self.chosen[of] += 1;
        self.distance[(of + members - by) % members - 1] += 1;
    }

    fn assert_uniform(&self, what: &str) {
        is_uniform(&self.chosen).unwrap_or_else(|wrong| panic!("{what}, by member: {wrong}"));
        is_uniform(&self.distance).unwrap_or_else(|wrong| panic!("{what}, by distance: {wrong}"));
    }
}

#[test]
fn the_load_of_a_member_does_not_grow_with_the_cluster() {
    const SIZES: [(usize, u64); 4] = [(128, 8), (512, 4), (2048, 2), (10_000, 1)];
    let mut points = Vec::new();
    for (members, seeds) in SIZES {
        for seed in 0..seeds {
            let mut cluster = Cluster::lan(members).seed(seed).keep_events(false).start();
            cluster.run(secs(2));
            let before = cluster.net().datagrams;
            cluster.run(secs(5));
            let sent = (cluster.net().datagrams - before) as f64 / members as f64 / 5.0;
            points.push(((members as f64).log2(), sent));
        }
    }
    let (_, slope, error) = line(&points);
    assert!(slope.abs() <= SURE * error, "{slope} +- {error} per doubling: {points:?}");
    // Two pings and two acks in a period.
    assert!(points.iter().all(|(_, sent)| (sent - 4.0).abs() < 0.01), "{points:?}");
}

/// Seconds until a member has an event, on average over the members.
fn spread(members: usize, seed: u64, prompt: bool) -> f64 {
    let plan = Cluster::lan(members).seed(seed).keep_events(false);
    let plan = plan.configure(|_, config| (config.gossip.eager, config.gossip.rings) = (prompt, false));
    let mut cluster = plan.start();
    cluster.run(secs(1));
    let received = collect(&mut cluster, |now, _, output| {
        matches!(output, Output::Event(Event::User(_))).then_some(now)
    });
    let sent = cluster.now();
    cluster.event(0, "news", b"");
    cluster.run(secs(4));
    let delays: Vec<f64> = received.borrow().iter().map(|at| at.since(sent).as_secs_f64()).collect();
    assert!(delays.len() * 1000 > members * 999, "{} of {members}, seed {seed}", delays.len());
    mean(&delays).0
}

#[test]
fn an_update_takes_a_time_that_is_linear_in_the_logarithm_of_the_cluster() {
    const SIZES: [usize; 4] = [32, 128, 512, 2048];
    const SEEDS: u64 = 10;
    // With rounds of gossip alone, and with new updates sent at once.
    for prompt in [false, true] {
        let of = |members| (0..SEEDS).map(|seed| spread(members, seed, prompt)).collect::<Vec<f64>>();
        let times = SIZES.map(of);
        let log = |place: usize| (SIZES[place] as f64).log2();
        let points: Vec<(f64, f64)> = times
            .iter()
            .enumerate()
            .flat_map(|(place, times)| times.iter().map(move |time| (log(place), *time)))
            .collect();
        let (start, slope, error) = line(&points);
        assert!(slope > SURE * error, "{slope} +- {error} per doubling");
        for (place, times) in times.iter().enumerate() {
            let ((mean, error), fit) = (mean(times), start + slope * log(place));
            let off = (mean - fit).abs();
            assert!(off <= SURE * error, "{}: {mean} +- {error} s, not {fit} s", SIZES[place]);
        }
    }
}

#[test]
fn no_member_carries_much_more_than_another() {
    const MEMBERS: usize = 128;
    let mut cluster = Cluster::lan(MEMBERS).seed(1).start();
    let sent = collect(&mut cluster, |_, host, output| match output {
        Output::Datagram { payload, .. } => Some((host, payload.len())),
        _ => None,
    });
    // All updates come from one of them.
    for _ in 0..60 {
        cluster.event(7, "news", b"");
        cluster.run(secs(1));
    }
    let mut load = vec![(0, 0); MEMBERS];
    for (host, bytes) in sent.take() {
        load[host].0 += 1;
        load[host].1 += bytes;
    }
    let ratio = |of: fn(&(usize, usize)) -> usize| {
        let all = load.iter().map(of);
        all.clone().max().unwrap_or(0) as f64 * MEMBERS as f64 / all.sum::<usize>() as f64
    };
    let (packets, bytes) = (ratio(|load| load.0), ratio(|load| load.1));
    // The originator sends to four more members.
    assert!(packets < 1.5 && bytes < 1.5, "max / mean: {packets} packets, {bytes} bytes");
}

#[test]
fn all_members_are_equally_likely_to_be_probed() {
    const MEMBERS: usize = 48;
    let mut choices = Choices::new(MEMBERS);
    for seed in 0..800 {
        let mut cluster = Cluster::lan(MEMBERS)
            .seed(seed)
            .traced()
            .configure(|_, config| config.suspicion.fast = false)
            .start();
        let probes = collect(&mut cluster, |_, host, output| match decision(output)? {
            Decision::ProbeStarted { target, .. } => Some((host, number(target))),
            _ => None,
        });
        // One probe of each: the next are of those not yet probed, and depend on it.
        cluster.run(secs(1));
        let first: BTreeMap<HostId, HostId> = probes.take().into_iter().rev().collect();
        assert_eq!(first.len(), MEMBERS);
        first.into_iter().for_each(|(by, of)| choices.add(by, of));
    }
    choices.assert_uniform("probes");
}

#[test]
fn all_members_are_equally_likely_gossip_targets() {
    const MEMBERS: usize = 48;
    let mut choices = Choices::new(MEMBERS);
    for seed in 0..144 {
        let plan = Cluster::lan(MEMBERS).seed(seed).configure(|_, config| config.gossip.rings = false);
        let mut cluster = plan.start();
        let reported = collect(&mut cluster, |_, host, output| match output {
            Output::Datagram { to, payload } if payload.windows(6).any(|part| part == b"gossip") => {
                Some((host, (0..MEMBERS).find(|other| address(*other) == *to)?))
            }
            _ => None,
        });
        cluster.run(secs(1));
        cluster.event(seed as usize % MEMBERS, "gossip", b"");
        cluster.run(secs(5));
        reported.take().into_iter().for_each(|(by, of)| choices.add(by, of));
    }
    choices.assert_uniform("gossip");
}

/// What became of a crash at a random moment: seconds until a member began to probe the dead, and until one suspected
/// it. With the round robin alone, as in the SWIM paper.
fn detection(members: usize, seed: u64, name: impl Fn(HostId) -> String) -> (f64, f64) {
    let plan = Cluster::lan(members).seed(seed).traced();
    let mut cluster =
        plan.configure(|host, config| (config.name, config.suspicion.fast) = (name(host), false)).start();
    cluster.run(secs(2) + secs(1) * (seed % 97) as u32 / 97);
    let (victim, crashed) = (seed as usize * 5 % members, cluster.now());
    let name = cluster.host(victim).name().to_owned();
    let seen = collect(&mut cluster, move |now, _, output| match decision(output)? {
        Decision::ProbeStarted { target, .. } if **target == *name => Some((false, now)),
        Decision::State { member, after: State::Suspect, .. } if **member == *name => Some((true, now)),
        _ => None,
    });
    cluster.crash(victim);
    let first = |suspected: bool| {
        let seen = seen.borrow();
        seen.iter().find(|(what, _)| *what == suspected).map(|(_, at)| at.since(crashed).as_secs_f64())
    };
    // A probe that was under way may be the first to fail.
    while first(true).is_none() || first(false).is_none() {
        cluster.run(Duration::from_millis(500));
        assert!(
            cluster.now().since(crashed) < secs(60),
            "no member detected the crash of {victim}, seed {seed}"
        );
    }
    (first(false).expect("it is probed"), first(true).expect("it is suspected"))
}

#[test]
fn a_crash_is_probed_after_a_period_and_noticed_after_two() {
    const MEMBERS: usize = 64;
    let times: Vec<(f64, f64)> =
        (0..400).map(|seed| detection(MEMBERS, seed, |host| format!("n{host}"))).collect();
    let (probed, error) = mean(&times.iter().map(|time| time.0).collect::<Vec<f64>>());
    // Each of the others comes to the dead at a moment of its pass that is as likely as any other.
    let expected = (MEMBERS as f64 - 1.0) / MEMBERS as f64;
    assert!((probed - expected).abs() <= SURE * error, "{probed} +- {error} periods, not {expected}");
    let (noticed, error) = mean(&times.iter().map(|time| time.1).collect::<Vec<f64>>());
    assert!((noticed - expected - 1.0).abs() <= SURE * error, "{noticed} +- {error} periods");
}

#[test]
fn names_make_no_difference() {
    const MEMBERS: usize = 32;
    let times = |name: fn(HostId) -> String| {
        mean(&(0..300).map(|seed| detection(MEMBERS, seed, name).1).collect::<Vec<f64>>())
    };
    let (plain, error) = times(|host| format!("n{host}"));
    // Others, and in the opposite order.
    let (other, other_error) = times(|host| format!("{:03}.rack.example", MEMBERS - host));
    let error = error.hypot(other_error);
    assert!((plain - other).abs() <= SURE * error, "{plain} and {other} s, +- {error}");
}

/// All that twelve members do in a minute in which one crashes, with clocks that show `origin` when
/// they start.
fn history(origin: Time) -> Vec<String> {
    const HASH_SEED: u64 = 5;
    let mut world: World = World::new(3, |_| ());
    for host in 0..12 {
        let mut config = Config::lan(format!("n{host}"), address(host));
        config.hash_seed = Some(HASH_SEED);
        config.trace = true;
        world.add(config);
    }
    let done = Rc::new(RefCell::new(Vec::new()));
    let kept = Rc::clone(&done);
    world.watch(move |world: &World, host: HostId, observed: &Observation<'_>| {
        if let Observation::Output(output) = observed {
            kept.borrow_mut().push(format!("{:?} n{host} {output:?}", world.now().since(origin)));
        }
        None
    });
    world.run_until(origin);
    let view = View::converged(HASH_SEED, world.hosts().iter().map(|host| host.config()));
    (0..12).for_each(|host| world.start(host, Start::Converged(&view)));
    world.run_until(origin + secs(10));
    world.stop(4, true);
    world.run_until(origin + secs(60));
    done.take()
}

#[test]
fn no_moment_is_special() {
    let history_at_zero = history(Time::ZERO);
    assert!(history_at_zero.iter().any(|line| line.contains("SuspicionOver")), "the crash is found");
    // A day and a bit, and four hundred years.
    for origin in [86_400_000_000_001, 400 * 365 * 86_400 * 1_000_000_000] {
        let shifted = history(Time::from_nanos(origin));
        let differs = history_at_zero.iter().zip(&shifted).find(|(plain, shifted)| plain != shifted);
        assert_eq!(differs, None, "clocks that start at {origin} ns");
        assert_eq!(history_at_zero.len(), shifted.len());
    }
}

/// Share of the packets that are lost.
const LOSS: f64 = 0.1;

/// What a cluster of 64 does while packets are lost: probes that ended, probes that failed, and members declared failed
/// by any member.
fn under_loss(seed: u64, time: Duration, streams: bool) -> [u32; 3] {
    let plan = Cluster::lan(64).seed(seed).traced().keep_events(false);
    let mut cluster = plan.configure(|_, config| config.probe.stream_fallback = streams).start();
    let seen = collect(&mut cluster, |_, _, output| match decision(output)? {
        Decision::ProbeEnded { result: ProbeResult::Failed { .. }, .. } => Some([1, 1, 0]),
        Decision::ProbeEnded { .. } => Some([1, 0, 0]),
        Decision::SuspicionOver { .. } => Some([0, 0, 1]),
        _ => None,
    });
    cluster.loss(LOSS);
    cluster.run(time);
    let seen = seen.take();
    [0, 1, 2].map(|what| seen.iter().map(|one| one[what]).sum())
}

#[test]
fn probes_fail_as_often_as_the_formula_predicts() {
    // Without the stream, which loss only slows down.
    let [probes, failed, _] = under_loss(0, secs(600), false);
    // Two packets have to arrive, or else four by way of one of three helpers.
    let arrives = 1.0 - LOSS;
    let expected = (1.0 - arrives.powi(2)) * (1.0 - arrives.powi(4)).powi(3);
    let share = f64::from(failed) / f64::from(probes);
    let error = (expected * (1.0 - expected) / f64::from(probes)).sqrt();
    assert!(
        (share - expected).abs() <= SURE * error,
        "{share} of {probes} failed, not {expected} +- {error}"
    );
}

#[test]
fn a_tenth_of_the_packets_lost_makes_no_false_failures() {
    /// Members declared failed in an hour of one member, at most.
    const ALLOWED: f64 = 0.1;
    let (runs, time) = (6, secs(1200));
    let wrong: u32 = (0..runs).map(|seed| under_loss(seed, time, true)[2]).sum();
    let hours = 64.0 * f64::from(runs as u32) * time.as_secs_f64() / 3600.0;
    // The upper bound, with 99.9 % confidence, of what so many rare events are the outcome of.
    let next = f64::from(wrong) + 1.0;
    let bound = next * (1.0 - 1.0 / (9.0 * next) + 3.09 / (3.0 * next.sqrt())).powi(3);
    assert!(bound / hours <= ALLOWED, "{wrong} in {hours} hours: up to {} an hour", bound / hours);
}
