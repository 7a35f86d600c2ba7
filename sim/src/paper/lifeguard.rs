//! Lifeguard's two experiments: detection latency and false positives.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidings_core::{Config, Event, MemberEventKind, Time};

use super::Dissemination;
use crate::faults::{Fault, FaultKind, Pick};
use crate::net::{HostId, Latency};
use crate::rng::{Purpose, SeededRng};
use crate::{Cluster, Machine, Plan};

/// Number of agents in every run.
pub const AGENTS: usize = 128;
/// Quiet period before the first anomaly.
const QUIET: Duration = Duration::from_secs(15);
/// Maximum length of a threshold run and minimum length of an interval run, measured from the start of the run.
const LENGTH: Duration = Duration::from_secs(120);
/// Interval at which a threshold run polls for recovery.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Lifeguard's K: the number of confirmations that reduce the suspicion timeout to its lower bound.
const CONFIRMATIONS: u32 = 3;
/// Lifeguard's S: the maximum local health score.
const HIGHEST_SCORE: u32 = 8;

/// Models the paper's machine, to the extent that it matters while agents are blocked or catching up.
///
/// The socket buffer has the size that memberlist got from Linux. memberlist requests 2 MiB and is granted `rmem_max`
/// (212,992 bytes), which the kernel doubles for its own bookkeeping.
///
/// Handling a packet takes 100 microseconds of CPU time. This value is measured, not fitted: Serf 0.8.2, which includes
/// the paper's memberlist, was sent packets at full speed on a modern CPU. It spent 95 us on a ping and its ack, 67 us
/// on a plain packet of 272 bytes, and 115 to 137 us on a compressed packet of 348 bytes, the paper's mean size. The
/// value determines how much of its backlog a member can read when it is unblocked for one or four milliseconds, and
/// therefore how many false positives these shortest pauses cause.
pub(crate) const MACHINE: Machine =
    Machine { socket_buffer: 425_984, blocked_sends: 2, service: Duration::from_micros(100) };

/// Which Lifeguard components are enabled.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Setup {
    /// LHA-Probe: the health score scales the probe interval and timeout, and nacks are enabled.
    pub probe: bool,
    /// LHA-Suspicion: confirmations shorten the suspicion timeout.
    pub suspicion: bool,
    /// Buddy system: the next ping to a suspected member tells it about the suspicion.
    pub buddy: bool,
    /// Multiplier that sets the lower bound of the suspicion timeout.
    pub alpha: f64,
    /// Upper bound of the suspicion timeout, as a multiple of the lower bound.
    pub beta: f64,
}

impl Setup {
    /// The five configurations of the paper's tables, in their order.
    pub const ALL: [(&'static str, Setup); 5] = [
        ("SWIM", Setup::with(false, false, false)),
        ("LHA-Probe", Setup::with(true, false, false)),
        ("LHA-Suspicion", Setup::with(false, true, false)),
        ("Buddy", Setup::with(false, false, true)),
        ("Lifeguard", Setup::with(true, true, true)),
    ];

    const fn with(probe: bool, suspicion: bool, buddy: bool) -> Self {
        Setup { probe, suspicion, buddy, alpha: 5.0, beta: 6.0 }
    }

    /// Full Lifeguard with different bounds for the suspicion timeout.
    #[must_use]
    pub const fn tuned(alpha: f64, beta: f64) -> Self {
        Setup { probe: true, suspicion: true, buddy: true, alpha, beta }
    }

    /// Configures the core to match the paper. Features that memberlist lacks are disabled: eager gossip, coordinates
    /// and Serf's reconnects. Compression is disabled for speed; it only affects absolute byte counts.
    ///
    /// Periodic push/pull is disabled too. The paper's agents were started for each run, and with 128 agents
    /// memberlist's first push/pull happens after 90 to 120 s. That is later than all measured latencies, and in the
    /// last quarter of an interval run. A long-running cluster has 1.4 push/pulls per second, and since each side
    /// adopts the other's suspicions, they confirm suspicions that no other member has raised yet.
    fn configure(&self, config: &mut Config) {
        config.probe.nacks = self.probe;
        config.awareness.max = if self.probe { HIGHEST_SCORE + 1 } else { 1 };
        config.awareness.scale_timeout = self.probe;
        config.suspicion.mult = self.alpha;
        config.suspicion.max_mult = if self.suspicion { self.beta } else { 1.0 };
        config.suspicion.confirmations = Some(if self.suspicion { CONFIRMATIONS } else { 0 });
        config.suspicion.buddy = self.buddy;
        config.gossip.eager = false;
        config.coordinates = false;
        config.push_pull.interval = None;
        config.packet.compression = false;
        config.members.reconnect_interval = Duration::from_secs(24 * 60 * 60);
    }

    /// Models loopback on a single host: latency is well below a millisecond, and no messages are lost.
    fn plan(&self, seed: u64) -> Plan {
        let (min, max) = (Duration::from_micros(20), Duration::from_micros(60));
        let plan = Cluster::lan(AGENTS).machine(MACHINE).seed(seed).latency(Latency::Uniform { min, max });
        plan.configure(|_, config| self.configure(config))
    }
}

/// The parameters of one run: how many members are blocked, for how long, and how often.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Anomaly {
    /// Number of members that are blocked, all at the same time.
    pub members: usize,
    /// How long they are blocked.
    pub lasts: Duration,
    /// The healthy time between repetitions; `None`: no repetition.
    pub pause: Option<Duration>,
    /// Seed for all randomness in the run.
    pub seed: u64,
}

/// The results of a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Outcome {
    /// For each anomalous member that was detected, the seconds from the start of the anomaly until another agent
    /// reported it as failed.
    pub first: Vec<f64>,
    /// Like `first`, but until every healthy agent had reported the failure.
    pub full: Vec<f64>,
    /// Number of failure events about healthy agents (FP).
    pub false_positives: u64,
    /// Number of false positives reported by healthy agents (FP-).
    pub at_healthy: u64,
    /// Datagrams sent by all agents. A compound message counts as one.
    pub messages: u64,
    /// Bytes sent in datagrams and on streams.
    pub bytes: u64,
}

/// Runs one anomaly, or a series of them, against a cluster.
#[must_use]
pub fn run(setup: &Setup, anomaly: &Anomaly) -> Outcome {
    run_with(setup, Dissemination::AtRandom, anomaly)
}

/// Like [`run`], for either dissemination mode.
pub(super) fn run_with(setup: &Setup, dissemination: Dissemination, anomaly: &Anomaly) -> Outcome {
    let mut cluster = setup.plan(anomaly.seed).configure(|_, config| dissemination.configure(config)).start();
    let mut draw = SeededRng::of(anomaly.seed, Purpose::Work, 0);
    let mut anomalous = draw.choose(AGENTS, anomaly.members);
    anomalous.sort_unstable();
    let block = |cluster: &mut Cluster, at: Duration| {
        let what = FaultKind::BlockIo { members: Pick::These(anomalous.clone()) };
        cluster.fault(Fault::new(at, anomaly.lasts, what));
    };
    block(&mut cluster, QUIET);
    cluster.run(QUIET + anomaly.lasts);
    if let Some(pause) = anomaly.pause {
        while cluster.now().since(Time::ZERO) < LENGTH {
            let next = cluster.now().since(Time::ZERO) + pause;
            block(&mut cluster, next);
            cluster.run(pause + anomaly.lasts);
        }
    } else {
        while cluster.now().since(Time::ZERO) < LENGTH && !cluster.converged() {
            cluster.run(POLL_INTERVAL);
        }
    }
    outcome(&cluster, &anomalous)
}

fn outcome(cluster: &Cluster, anomalous: &[HostId]) -> Outcome {
    let is_anomalous = |host: HostId| anomalous.binary_search(&host).is_ok();
    let index = |name: &str| name.trim_start_matches('n').parse::<HostId>().unwrap_or(usize::MAX);
    let start = Time::ZERO + QUIET;
    let mut result = Outcome::default();
    let mut found: Vec<Vec<Option<f64>>> = vec![vec![None; AGENTS]; AGENTS];
    for (at, host) in cluster.hosts().iter().enumerate() {
        for (when, event) in host.events() {
            let Event::Members(member_event) = event else { continue };
            if member_event.kind != MemberEventKind::Failed {
                continue;
            }
            for of in member_event.members.iter().map(|member| index(member.name())) {
                if is_anomalous(of) {
                    found[of][at].get_or_insert(when.since(start).as_secs_f64());
                } else {
                    result.false_positives += 1;
                    result.at_healthy += u64::from(!is_anomalous(at));
                }
            }
        }
        if let Some(node) = host.node() {
            result.bytes += node.metrics().stream_bytes_out;
        }
    }
    for of in anomalous {
        result.first.extend(found[*of].iter().flatten().copied().min_by(f64::total_cmp));
        let healthy = (0..AGENTS).filter(|at| !is_anomalous(*at));
        let all: Option<Vec<f64>> = healthy.map(|at| found[*of][at]).collect();
        result.full.extend(all.and_then(|times| times.into_iter().max_by(f64::total_cmp)));
    }
    result.messages = cluster.net().datagrams;
    result.bytes += cluster.net().datagram_bytes;
    result
}
