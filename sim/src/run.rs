//! Runs a script: injects its faults, waits for the cluster to recover, and then checks that the hosts' member lists
//! agree.

use std::any::Any;
use std::panic::{self, AssertUnwindSafe};
use std::time::Duration;

use serde::Serialize;
use tidings_core::{Config, State, Time};

#[cfg(feature = "testing")]
use crate::check::Checks;
use crate::check::former_members;
use crate::check::quiescence::{self, POLL_INTERVAL, SETTLE};
use crate::digest::Digest;
use crate::faults::{Fate, Fault, FaultKind};
use crate::harness::cluster::Cluster;
use crate::harness::evidence::Log;
use crate::harness::failure::panic_text;
use crate::harness::plan::Plan;
use crate::lasting;
use crate::net::HostId;
use crate::rider::Rider;
use crate::script::Script;
use crate::speed::{Speed, Stopwatch, growth, resident_bytes};
use crate::watch::Violation;
use crate::world::Disagreement;

/// Number of members through which an isolated host rejoins.
const CONTACTS: usize = 3;
/// Interval at which an isolated host retries its join, as agents do.
const RETRY: Duration = Duration::from_secs(30);

/// The result of running a simulation script: whether it passed, and statistics such as time and traffic.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The seed of the run.
    pub seed: u64,
    /// The invariant violation that ended the run, or `None` if the run passed.
    pub violation: Option<Violation>,
    /// For debugging a failed run: one line for each of the last packets that involve the members named in
    /// [`violation`](Self::violation). Empty if the run passed.
    pub packets: Vec<String>,
    /// A hash of everything that the nodes output, such as packets and events. Identical runs have the same digest.
    pub digest: Digest,
    /// Virtual time that passed.
    pub virtual_time: Duration,
    /// Real time that passed.
    pub wall_time: Duration,
    /// Number of hosts at the end of the run.
    pub members: usize,
    /// Growth of the process's memory, in bytes. Meaningful only if nothing else runs in the process. `None` on systems
    /// other than Linux.
    pub memory: Option<u64>,
    /// Time from the end of the last fault until the hosts first agreed on the member list and the service registry.
    /// `None` if the script has no faults or the run violated an invariant.
    pub healed_after: Option<Duration>,
    /// Total number of inputs, such as datagrams, timeouts and commands, that the nodes handled.
    pub events: u64,
    /// Number of datagrams that hosts sent.
    pub datagrams: u64,
    /// Total size of the datagrams that hosts sent, in bytes.
    pub bytes: u64,
}

/// A serializable form of an [`Outcome`], as written by `tidings-sim run --json`.
#[derive(Clone, Debug, Serialize)]
#[allow(missing_docs, reason = "as in `Outcome`")]
pub struct Record {
    pub seed: u64,
    /// The ID of the simulator build that produced the run; see [`build::id`](crate::build::id).
    pub build: &'static str,
    pub ok: bool,
    pub invariant: Option<String>,
    pub at_seconds: Option<f64>,
    pub members: Vec<String>,
    pub what: Option<String>,
    pub packets: Vec<String>,
    pub digest: String,
    pub virtual_seconds: f64,
    pub wall_seconds: f64,
    pub healed_after_seconds: Option<f64>,
    pub events: u64,
    pub datagrams: u64,
    pub bytes: u64,
}

impl Outcome {
    /// Converts the outcome to a serializable [`Record`].
    #[must_use]
    pub fn record(&self) -> Record {
        let wrong = self.violation.as_ref();
        Record {
            seed: self.seed,
            build: crate::build::id(),
            ok: wrong.is_none(),
            invariant: wrong.map(|violation| violation.invariant.clone()),
            at_seconds: wrong.map(|violation| violation.at.since(Time::ZERO).as_secs_f64()),
            members: wrong.map(|violation| violation.members.clone()).unwrap_or_default(),
            what: wrong.map(|violation| violation.what.clone()),
            packets: self.packets.clone(),
            digest: self.digest.to_string(),
            virtual_seconds: self.virtual_time.as_secs_f64(),
            wall_seconds: self.wall_time.as_secs_f64(),
            healed_after_seconds: self.healed_after.map(|time| time.as_secs_f64()),
            events: self.events,
            datagrams: self.datagrams,
            bytes: self.bytes,
        }
    }

    /// Returns the simulator's performance in this run: virtual and real time, inputs handled and memory used.
    #[must_use]
    pub const fn speed(&self) -> Speed {
        let Outcome { virtual_time, wall_time, events: inputs, members, memory, .. } = *self;
        Speed { virtual_time, wall_time, processor_time: None, inputs, members, bytes: memory }
    }
}

/// Runs a script and returns the outcome. `seed` determines all random choices. If an invariant is violated, repeats
/// the run to capture the packets that led up to the violation, in [`Outcome::packets`].
#[must_use]
pub fn run(script: &Script, seed: u64) -> Outcome {
    run_watched(script, seed, |_| {}, |_| {})
}

/// Runs a script as [`run`] does, with your application code on each host.
///
/// `prepare` receives the cluster's builder, a [`Plan`]. Use it to add your code (an [actor](Plan::actors) or a
/// [`Rider`]) and any [invariants](Plan::invariant) to check. A failed run is repeated to capture its packets, so
/// `prepare` must build the same plan on every call.
///
/// To pass, the hosts must agree on the member list after the last fault. The cluster must then become idle, unless
/// your code keeps sending commands to the nodes.
#[must_use]
pub fn run_with<R: Rider>(script: &Script, seed: u64, prepare: impl Fn(Plan) -> Plan<R>) -> Outcome {
    let mut outcome = run_prepared(script, seed, &prepare, |_| {}, |_| {});
    if let Some(violation) = &outcome.violation {
        outcome.packets = packets_of(script, seed, prepare, violation);
    }
    outcome
}

/// Runs a script and returns the violation of one invariant, if any. Other invariants are ignored as long
/// as the run can continue.
#[cfg(feature = "testing")]
#[must_use]
pub fn run_for(script: &Script, seed: u64, invariant: &'static str) -> Option<Violation> {
    let watch = |cluster: &mut Cluster| {
        cluster.world.unwatch();
        cluster.watch_from_now(Checks::only(invariant));
    };
    run_once(script, seed, watch, |_| {}).violation.filter(|found| found.invariant == invariant)
}

/// Runs a script as [`run`] does, with two callbacks for observing the cluster.
///
/// `before` is called before the simulation begins, for example to attach a [`Recorder`](crate::Recorder). `after` is
/// called at the end, to inspect the final state. Neither is called again when a failed run is repeated to capture its
/// packets.
#[must_use]
pub fn run_watched(
    script: &Script,
    seed: u64,
    before: impl FnOnce(&mut Cluster),
    after: impl FnOnce(&Cluster),
) -> Outcome {
    let mut outcome = run_once(script, seed, before, after);
    if let Some(violation) = &outcome.violation {
        outcome.packets = packets_of(script, seed, |plan| plan, violation);
    }
    outcome
}

/// Repeats the run and returns the last packets that involve the violation's members.
fn packets_of<R: Rider>(
    script: &Script,
    seed: u64,
    prepare: impl FnOnce(Plan) -> Plan<R>,
    violation: &Violation,
) -> Vec<String> {
    let mut log = None;
    let record = |cluster: &mut Cluster<R>| log = Some(Log::of(&violation.members, &mut cluster.world));
    match run_prepared(script, seed, prepare, record, |_| {}).violation {
        Some(again) if again == *violation => log.map(|log| log.lines()).unwrap_or_default(),
        // The second run differed, so M17 is violated too. Packets from a different run would be misleading.
        Some(again) => {
            vec![format!("unavailable: rerunning the seed produced a different violation: {again}")]
        }
        None => vec!["unavailable: rerunning the seed produced no violation".into()],
    }
}

/// Like [`run_watched`], but does not record the packets.
pub(crate) fn run_once(
    script: &Script,
    seed: u64,
    before: impl FnOnce(&mut Cluster),
    after: impl FnOnce(&Cluster),
) -> Outcome {
    run_prepared(script, seed, |plan| plan, before, after)
}

/// Like [`run_once`], but lets `prepare` extend the plan.
pub(crate) fn run_prepared<R: Rider>(
    script: &Script,
    seed: u64,
    prepare: impl FnOnce(Plan) -> Plan<R>,
    before: impl FnOnce(&mut Cluster<R>),
    after: impl FnOnce(&Cluster<R>),
) -> Outcome {
    let script = script.expand(seed);
    let resident = resident_bytes();
    let wall = Stopwatch::start();
    let mut cluster = script.start_planned(seed, prepare);
    before(&mut cluster);
    // Catch panics, so that one panicking node does not discard the outcomes of the other seeds.
    let ended = panic::catch_unwind(AssertUnwindSafe(|| run_phases(&mut cluster, &script)));
    let (violation, healed_after) = match ended {
        Ok(Ok(healed)) => (None, healed),
        Ok(Err(violation)) => (Some(violation), None),
        Err(panicked) => (Some(broke_down(cluster.now(), panicked.as_ref())), None),
    };
    let wall_time = wall.elapsed();
    after(&cluster);
    Outcome {
        seed,
        violation,
        packets: Vec::new(),
        digest: cluster.digest(),
        virtual_time: cluster.now().since(Time::ZERO),
        wall_time,
        members: cluster.hosts().len(),
        memory: growth(resident),
        healed_after,
        events: cluster.tally().inputs,
        datagrams: cluster.net().datagrams,
        bytes: cluster.net().datagram_bytes,
    }
}

/// Converts a panic into a violation.
pub(crate) fn broke_down(at: Time, panicked: &dyn Any) -> Violation {
    Violation { invariant: "panic".into(), at, members: Vec::new(), what: panic_text(panicked).to_owned() }
}

/// Runs a script partway. `time` is the virtual time at which to stop, inclusive. Returns the cluster, to inspect or
/// [fork](Cluster::fork), and any invariant violation found so far.
#[must_use]
pub fn stop_at(script: &Script, seed: u64, time: Time) -> (Cluster, Option<Violation>) {
    let script = script.expand(seed);
    let mut cluster = script.start(seed);
    cluster.end = Some(time);
    let violation = run_phases(&mut cluster, &script).err();
    cluster.end = None;
    (cluster, violation.filter(|found| !found.is_end()))
}

/// Runs all phases: faults, healing, convergence, quiescence. Returns the time from the last fault, if any,
/// to convergence.
fn run_phases<R: Rider>(cluster: &mut Cluster<R>, script: &Script) -> Result<Option<Duration>, Violation> {
    if let Some(setup) = script.lasting() {
        return lasting::run(cluster, &setup, script.time, Err).map(|_| None);
    }
    let apart = !script.converged && script.seeds > 1;
    let mut healed = Healed { core: None, tainted: script.has_lies(), apart, agreed: None };
    let (start, fault_over) = (cluster.now(), last_fault_over(script));
    // If the script has a core, it can converge only once it is healed, so there is no point in polling earlier.
    let watched = fault_over.filter(|_| script.core.is_none()).unwrap_or(script.time);
    cluster.try_run(watched)?;
    healed.pass(cluster, script.time - watched)?;
    match &script.core {
        Some(core) => healed.core = Some(cluster.heal_core(core)),
        None => cluster.end_faults(),
    }
    cluster.end_work();
    // Lets pending leaves and restarts finish.
    healed.pass(cluster, Duration::from_secs(20))?;
    if script.core.as_ref().is_some_and(|core| matches!(core.others, Fate::Deaf | Fate::Mixed)) {
        healed.pass(cluster, exhaustion(cluster))?;
    }
    healed.pass(cluster, aftermath(script))?;
    healed.rejoin(cluster);
    healed.agree(cluster, script.quiet)?;
    let agreed = healed.agreed.unwrap_or(cluster.now());
    if !healed.tainted {
        let living = healed.living(cluster);
        former_members::agree(cluster, &living)?;
    }
    let quiet_from = cluster.now();
    if let Err(violation) = healed.silence(cluster) {
        // Riders that keep issuing commands keep the cluster busy, which is not the protocol's fault.
        let is_busy = cluster.riders.intervened_at.is_some_and(|at| at > quiet_from);
        if !is_busy || cluster.violations().contains(&violation) {
            return Err(violation);
        }
    }
    Ok(fault_over.map(|over| agreed.since(start + over)))
}

/// When the last fault ends, measured from the start of the run. `None` if the script has no faults.
fn last_fault_over(script: &Script) -> Option<Duration> {
    let over = |fault: &Fault| fault.lasts.map_or(script.time, |lasts| script.time.min(fault.at + lasts));
    script.fault.iter().map(over).max()
}

/// How long replayed packets may keep arriving after the replay fault has ended.
fn aftermath(script: &Script) -> Duration {
    let longest = script.fault.iter().map(|fault| match &fault.what {
        FaultKind::Replay { until, .. } => *until,
        _ => Duration::ZERO,
    });
    longest.max().unwrap_or_default()
}

/// How long a member that receives nothing keeps accusing the core's members before it considers them all dead: one
/// probe of each member at the slowest rate, plus the longest suspicion timeout.
fn exhaustion<R: Rider>(cluster: &Cluster<R>) -> Duration {
    let n = cluster.hosts().len();
    let scale = libm::log10(n as f64).max(1.0);
    let of_one = |config: &Config| {
        let suspicion = scale * config.suspicion.mult * config.suspicion.max_mult.max(1.0);
        config.probe.interval * config.awareness.max * n as u32 + config.probe.interval.mul_f64(suspicion)
    };
    cluster.hosts().iter().map(|host| of_one(host.config())).max().unwrap_or_default()
}

/// The hosts that must converge: the script's core if it has one, and otherwise all hosts.
struct Healed {
    core: Option<Vec<HostId>>,
    tainted: bool,
    /// Whether the hosts joined through several seed hosts that do not know about each other.
    apart: bool,
    /// When the hosts first agreed after the last fault.
    agreed: Option<Time>,
}

impl Healed {
    /// The hosts that must converge and are running.
    fn living<R: Rider>(&self, cluster: &Cluster<R>) -> Vec<HostId> {
        let mut living = cluster.living();
        if let Some(core) = &self.core {
            living.retain(|host| core.contains(host));
        }
        living
    }

    /// Retries joins as agents do. Each restarted or isolated host joins through some of the oldest members, since
    /// restarted hosts may know only each other. All other hosts that ever knew each other must reconnect without help.
    fn rejoin<R: Rider>(&self, cluster: &mut Cluster<R>) {
        let came_back = |cluster: &Cluster<R>, host| cluster.host(host).life() > 0;
        self.join(cluster, |cluster, host| {
            self.apart || is_isolated(cluster, host) || came_back(cluster, host)
        });
    }

    fn join<R: Rider>(&self, cluster: &mut Cluster<R>, who: impl Fn(&Cluster<R>, HostId) -> bool) {
        let living = self.living(cluster);
        let mut via = living.clone();
        via.sort_by_key(|host| cluster.host(*host).life());
        via.truncate(CONTACTS);
        for host in living {
            if who(cluster, host) {
                cluster.join(host, &via);
            }
        }
    }

    fn agreement<R: Rider>(&self, cluster: &Cluster<R>) -> Result<(), Disagreement> {
        self.agreement_on_members(cluster)?;
        let living = self.living(cluster);
        let has_registry = living.iter().any(|host| cluster.host(*host).config().registry.enabled);
        if has_registry { cluster.registry_agreement_among(&living) } else { Ok(()) }
    }

    fn agreement_on_members<R: Rider>(&self, cluster: &Cluster<R>) -> Result<(), Disagreement> {
        let living = self.living(cluster);
        if living.is_empty() {
            // That is no fault of the protocol, and random scripts can cause it.
            return Ok(());
        }
        if self.tainted { cluster.agreement_among_lies(&living) } else { cluster.agreement_among(&living) }
    }

    /// Runs for `time`, and records when the hosts first agree.
    fn pass<R: Rider>(&mut self, cluster: &mut Cluster<R>, time: Duration) -> Result<(), Violation> {
        let (start, until) = (cluster.now(), cluster.now() + time);
        while self.agreed.is_none() && cluster.now() < until {
            let interval = next_poll(cluster.now().since(start));
            cluster.try_run(interval.min(until.since(cluster.now())))?;
            self.agreed = self.agreement(cluster).is_ok().then(|| cluster.now());
        }
        cluster.try_run(until.since(cluster.now()))
    }

    /// Checks L1 to L4: all hosts agree within the time allowed.
    fn agree<R: Rider>(&self, cluster: &mut Cluster<R>, within: Duration) -> Result<(), Violation> {
        let start = cluster.now();
        let mut retry = RETRY;
        while let Err(wrong) = self.agreement(cluster) {
            let waited = cluster.now().since(start);
            if waited > within {
                return Err(self.violation(cluster, &wrong, within));
            }
            if waited >= retry {
                // When hundreds of hosts join at once, the contacts reject some of them.
                self.join(cluster, is_isolated);
                retry = waited + RETRY;
            }
            cluster.try_run(next_poll(waited))?;
        }
        Ok(())
    }

    fn violation<R: Rider>(&self, cluster: &Cluster<R>, wrong: &Disagreement, within: Duration) -> Violation {
        // No host may consider an unreachable member alive.
        let living = self.living(cluster);
        let held = |at: HostId, of: HostId| {
            matches!(cluster.state(at, of), Some(State::Alive | State::Suspect)) && !living.contains(&of)
        };
        let ghost = living
            .iter()
            .find_map(|at| (0..cluster.hosts().len()).find(|of| held(*at, *of)).map(|of| (*at, of)));
        let name = |host: HostId| cluster.host(host).name().to_owned();
        let (invariant, members) = match ghost {
            Some((at, of)) => ("L1 completeness", vec![name(at), name(of)]),
            None => ("L2 convergence", vec![wrong.at.clone(), wrong.about.clone()]),
        };
        let what = format!("{within:?} after all faults and workloads ended, {wrong}\n{}", cluster.picture());
        Violation { invariant: invariant.into(), at: cluster.now(), members, what }
    }

    /// Checks L2: the views stay equal, and nothing happens unless requested.
    fn silence<R: Rider>(&self, cluster: &mut Cluster<R>) -> Result<(), Violation> {
        cluster.try_run(SETTLE)?;
        let living = self.living(cluster);
        if let Err(wrong) = self.agreement_on_members(cluster) {
            return Err(self.violation(cluster, &wrong, SETTLE));
        }
        // A TTL may have just expired, and the update may still be spreading.
        self.agree(cluster, SETTLE)?;
        quiescence::last(cluster, &living, self.tainted)
    }
}

/// The pause before the next convergence check. Comparing all views is expensive, so long waits poll less often.
const fn next_poll(waited: Duration) -> Duration {
    if waited.as_nanos() < SETTLE.as_nanos() { POLL_INTERVAL } else { Duration::from_secs(5) }
}

fn is_isolated<R: Rider>(cluster: &Cluster<R>, host: HostId) -> bool {
    cluster.host(host).node().is_some_and(|node| quiescence::is_alone(&node.stats()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::watch::Observation;
    use crate::world::World;

    #[test]
    fn a_panic_is_an_outcome() {
        let script = Script::parse("members = 3\ntime = '5s'").unwrap();
        let panics = |cluster: &mut Cluster| {
            cluster.watch(|world: &World, _: HostId, _: &Observation<'_>| {
                assert!(world.now() < Time::ZERO + Duration::from_secs(2), "too late");
                None
            });
        };
        let outcome = run_once(&script, 7, panics, |_| {});
        let found = outcome.violation.unwrap();
        assert_eq!((outcome.seed, found.invariant.as_str(), found.what.as_str()), (7, "panic", "too late"));
        assert!(found.at >= Time::ZERO + Duration::from_secs(2));
    }
}
