//! The SWIM paper's experiments on up to 56 machines: message load, first detection and dissemination. The paper's
//! variants are configurations of the core. Only Basic needs a feature that the core lacks, multicasting failures,
//! which the simulator provides.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tidings_core::wire::message::Dead;
use tidings_core::{Cause, Config, Decision, Incarnation, Output, State, Time};

use super::Dissemination;
use crate::rng::{Purpose, SeededRng};
use crate::{Cluster, Observation, Plan};

/// The protocol period.
pub const PERIOD: Duration = Duration::from_secs(2);
/// Timeout for a direct ack. The rest of the period is left for the indirect probe.
const ACK_TIMEOUT: Duration = Duration::from_millis(500);
/// Number of periods over which the load is measured.
const LOAD_PERIODS: u32 = 40;
/// Maximum number of updates piggybacked on one message.
const UPDATES: usize = 6;
/// How many times per period the simulator polls for failure reports to multicast.
pub(super) const STEPS: u32 = 20;
/// A run is abandoned after this many periods.
const PERIODS_MAX: u32 = 60;

/// The paper's `3 * ceil(ln(N + 1))`: the retransmit limit, and the suspicion timeout in periods.
#[must_use]
pub fn lambda(members: usize) -> u32 {
    3 * libm::log((members + 1) as f64).ceil() as u32
}

/// The paper's three forms of SWIM.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    /// Failures are multicast to all members.
    Basic,
    /// Failures are piggybacked on pings and acks.
    Inf,
    /// Like `Inf`, but members are suspected before they are declared failed.
    InfSusp,
}

impl Variant {
    /// All variants, in the paper's order.
    pub const ALL: [Variant; 3] = [Variant::Basic, Variant::Inf, Variant::InfSusp];

    /// The name used in the paper's figures.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Variant::Basic => "Basic",
            Variant::Inf => "Inf",
            Variant::InfSusp => "Inf+Susp",
        }
    }
}

/// Configures SWIM as the paper ran it: round-robin probing with one helper, updates only on pings and acks (or not at
/// all), and all later extensions disabled. Without suspicion, a suspect is declared dead immediately.
pub(super) fn configure(config: &mut Config, members: usize, variant: Variant) {
    config.probe.interval = PERIOD;
    config.probe.timeout = ACK_TIMEOUT;
    config.probe.indirect_checks = 1;
    config.probe.stream_fallback = false;
    config.probe.nacks = false;
    config.awareness.max = 1;
    let suspicion = variant == Variant::InfSusp;
    let timeout = if suspicion { PERIOD * lambda(members) } else { Duration::from_millis(1) };
    config.suspicion.fixed = Some(timeout);
    config.suspicion.max_mult = 1.0;
    config.suspicion.confirmations = Some(0);
    config.suspicion.buddy = false;
    config.gossip.eager = false;
    // Dedicated gossip rounds postdate the paper, so effectively disable them.
    config.gossip.interval = Duration::from_secs(60 * 60);
    config.gossip.fixed_limit = Some(lambda(members));
    config.gossip.updates_per_packet = Some(if variant == Variant::Basic { 0 } else { UPDATES });
    config.push_pull.interval = None;
    config.packet.compression = false;
    config.coordinates = false;
    config.members.reconnect_interval = Duration::from_secs(24 * 60 * 60);
    Dissemination::AtRandom.configure(config);
}

fn plan(members: usize, variant: Variant, seed: u64) -> Plan {
    let plan = Cluster::lan(members).seed(seed);
    plan.configure(|_, config| configure(config, members, variant))
}

/// A failure that a member detected itself.
#[derive(Clone, Debug)]
pub(super) struct Report {
    at: usize,
    of: Arc<str>,
    incarnation: Incarnation,
}

/// The reports not yet multicast.
pub(super) type Reports = Rc<RefCell<Vec<Report>>>;

/// Collects what members report from now on.
pub(super) fn reports(cluster: &mut Cluster) -> Reports {
    cluster.collect(|_, at, output| {
        let Output::Trace(trace) = output else { return None };
        let Decision::State { member, after: State::Dead, incarnation, .. } = &trace.decision else {
            return None;
        };
        (trace.cause == Cause::Timer).then(|| Report { at, of: member.clone(), incarnation: *incarnation })
    })
}

/// The Basic variant's multicast: sends the reports to all running members. Each member misses a report with
/// probability `loss`.
pub(super) fn multicast(cluster: &mut Cluster, reports: &Reports, loss: f64, draw: &mut SeededRng) {
    for Report { at, of, incarnation } in reports.take() {
        let (from, sender) = (cluster.host(at).name().to_owned(), cluster.host(at).addr());
        let mut packet = Vec::new();
        Dead { incarnation, node: &of, from: &from }.encode(&mut packet);
        for host in cluster.living() {
            if host != at && !draw.chance(loss) {
                cluster.inject(sender, host, &packet);
            }
        }
    }
}

/// The message load while nothing fails.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Load {
    /// Mean messages per member and period.
    pub mean: f64,
    /// Number of (member, period) pairs in which the member sent fewer than five messages.
    pub few: usize,
    /// Total number of (member, period) pairs.
    pub all: usize,
}

/// Counts messages while nothing fails.
#[must_use]
pub fn load(members: usize, seed: u64) -> Load {
    let mut cluster = plan(members, Variant::InfSusp, seed).start();
    cluster.run(PERIOD * 4);
    let senders =
        cluster.collect(|_, host, output| matches!(output, Output::Datagram { .. }).then_some(host));
    let mut load = Load { all: members * LOAD_PERIODS as usize, ..Load::default() };
    let mut sent = 0;
    for _ in 0..LOAD_PERIODS {
        cluster.run(PERIOD);
        let mut counts = vec![0_u32; members];
        senders.take().into_iter().for_each(|host| counts[host] += 1);
        for count in counts {
            sent += count;
            load.few += usize::from(count < 5);
        }
    }
    load.mean = f64::from(sent) / load.all as f64;
    load
}

/// Detection and dissemination times of a crash, in protocol periods.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Crash {
    /// Time from the crash to the first detection.
    pub first: f64,
    /// Time from the first detection until each other member received the update.
    pub heard: Vec<f64>,
}

/// Crashes one member at a random time, and measures the dissemination.
#[must_use]
pub fn crash(members: usize, variant: Variant, seed: u64) -> Crash {
    crash_with(members, variant, Dissemination::AtRandom, seed)
}

/// Like [`crash`], for either dissemination mode.
pub(super) fn crash_with(members: usize, variant: Variant, dissemination: Dissemination, seed: u64) -> Crash {
    let plan = plan(members, variant, seed).configure(|_, config| dissemination.configure(config));
    let mut cluster = plan.traced().start();
    let mut draw = SeededRng::of(seed, Purpose::Work, 0);
    let victim = draw.index(members);
    let name = cluster.host(victim).name().to_owned();
    let received: Rc<RefCell<Vec<Option<Time>>>> = Rc::new(RefCell::new(vec![None; members]));
    let seen = Rc::clone(&received);
    cluster.watch(move |world: &crate::World, host: usize, observed: &Observation<'_>| {
        if let Observation::Output(Output::Trace(trace)) = observed
            && let Decision::State { member, after: State::Suspect | State::Dead, .. } = &trace.decision
            && **member == *name
        {
            seen.borrow_mut()[host].get_or_insert(world.now());
        }
        None
    });
    cluster.run(PERIOD * 4 + draw.between(Duration::ZERO, PERIOD));
    let reports = reports(&mut cluster);
    let crashed = cluster.now();
    cluster.crash(victim);
    for _ in 0..PERIODS_MAX * STEPS {
        cluster.run(PERIOD / STEPS);
        if variant == Variant::Basic {
            multicast(&mut cluster, &reports, 0.0, &mut draw);
        }
        if received.borrow().iter().flatten().count() + 1 == members {
            break;
        }
    }
    let periods = |later: Time, earlier: Time| later.since(earlier).as_secs_f64() / PERIOD.as_secs_f64();
    let mut times: Vec<Time> = received.borrow().iter().flatten().copied().collect();
    times.sort_unstable();
    let Some(&first) = times.first() else { return Crash { first: f64::INFINITY, heard: Vec::new() } };
    Crash {
        first: periods(first, crashed),
        heard: times.iter().skip(1).map(|at| periods(*at, first)).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_grow_with_the_natural_logarithm() {
        // The timeouts that the paper plots, in periods.
        let table = [(6, 6), (8, 9), (19, 9), (20, 12), (53, 12), (54, 15), (56, 15)];
        for (members, periods) in table {
            assert_eq!(lambda(members), periods, "{members}");
        }
    }

    #[test]
    fn only_multicast_spreads_a_crash_at_once() {
        let [basic, inf, suspected] = Variant::ALL.map(|variant| crash(16, variant, 3));
        assert_eq!(basic.heard.len(), 14, "all but the crashed and the one that found out");
        assert!(basic.heard.iter().all(|periods| *periods <= 1.0 / f64::from(STEPS)), "{basic:?}");
        assert_eq!(inf.heard.len(), 14);
        assert!(inf.heard[13] > 1.0, "{inf:?}");
        assert_eq!(basic.first, inf.first);
        assert_eq!(suspected.first, inf.first);
    }

    #[test]
    fn quiet_members_send_a_ping_and_an_ack_in_a_period() {
        let load = load(28, 1);
        assert!((1.98..=2.02).contains(&load.mean), "{load:?}");
        assert_eq!(load.all, 28 * 40);
        assert!(load.few < load.all && load.few * 100 > load.all * 96, "{load:?}");
    }
}
