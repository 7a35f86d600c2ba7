//! Runs a script: injects its faults, waits for the cluster to recover, and then checks that the hosts' member lists
//! agree.

mod recovery;
mod summary;

use std::any::Any;
use std::ops::Range;
use std::panic::{self, AssertUnwindSafe};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use serde::Serialize;
use tidings_core::Time;

use self::recovery::{Recovery, run_phases};
pub(crate) use self::recovery::{await_members, end_fault_phase, finish_expectations};
pub(crate) use self::summary::{Coverage, Summary};
#[cfg(feature = "testing")]
use crate::check::Checks;
use crate::digest::Digest;
use crate::expect::Finding;
use crate::harness::cluster::Cluster;
use crate::harness::evidence::Log;
use crate::harness::failure::panic_text;
use crate::harness::plan::Plan;
use crate::harness::seeds::each_seed_parallel;
use crate::rider::Rider;
use crate::script::{Scenario, Script};
use crate::speed::{Speed, Stopwatch, growth, resident_bytes};
use crate::watch::Violation;

/// How long after a missed deadline a second run still waits for the expected state.
const OVERTIME: Duration = Duration::from_secs(300);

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
    Scenario::of(script).run_explained(seed, prepare, |_| {}, |_| {}).outcome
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
    Scenario::of(script)
        .run_once(seed, |plan| plan, watch, |_| {})
        .outcome
        .violation
        .filter(|found| found.invariant == invariant)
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
    Scenario::of(script).run_explained(seed, |plan| plan, before, after).outcome
}

/// An [`Outcome`], and what that type has no fields for.
pub(crate) struct Run {
    pub(crate) outcome: Outcome,
    pub(crate) coverage: Coverage,
    /// The packets before the violation.
    pub(crate) log: Option<Log>,
}

impl Scenario {
    /// Runs the scenario with one seed, as [`run`] does. An unmet expectation is a violation named `expectation`.
    #[must_use]
    pub fn run(&self, seed: u64) -> Outcome {
        self.run_explained(seed, |plan| plan, |_| {}, |_| {}).outcome
    }

    /// Runs the scenario with [many seeds](each_seed_parallel), and prints what they have tested. This is the same as
    /// `tidings-sim check --strict`.
    ///
    /// # Panics
    /// If a seed has a violation, or a part of the scenario has tested nothing in any seed.
    #[track_caller]
    pub fn check(&self, seeds: Range<u64>) {
        let summary = Mutex::new(Summary::new(self));
        each_seed_parallel(seeds, |seed| {
            let run = self.run_explained(seed, |plan| plan, |_| {}, |_| {});
            if let Some(violation) = run.outcome.violation {
                panic!("{violation}");
            }
            summary.lock().unwrap_or_else(PoisonError::into_inner).add(&run.coverage);
        });
        summary.into_inner().unwrap_or_else(PoisonError::into_inner).enforce();
    }

    /// Runs the scenario, and repeats a failed run to collect details.
    pub(crate) fn run_explained<R: Rider>(
        &self,
        seed: u64,
        prepare: impl Fn(Plan) -> Plan<R>,
        before: impl FnOnce(&mut Cluster<R>),
        after: impl FnOnce(&Cluster<R>),
    ) -> Run {
        let mut run = self.run_once(seed, &prepare, before, after);
        let Some(violation) = &mut run.outcome.violation else { return run };
        let mut log = None;
        let record = |cluster: &mut Cluster<R>| log = Some(Log::of(&violation.members, &mut cluster.world));
        run.outcome.packets = match self.run_once(seed, &prepare, record, |_| {}).outcome.violation {
            Some(again) if again == *violation => {
                run.log = log;
                run.log.iter().flat_map(Log::lines).collect()
            }
            // The second run differed, so M17 is violated too. Packets from a different run would be misleading.
            Some(again) => {
                vec![format!("unavailable: rerunning the seed produced a different violation: {again}")]
            }
            None => vec!["unavailable: rerunning the seed produced no violation".into()],
        };
        match self.run_overtime(seed, &prepare, &run.coverage) {
            Some(Finding::Reached(time)) => {
                violation.what += &format!("\nreaching that state took {time:.2?}")
            }
            Some(Finding::Failed(_)) => {
                violation.what += &format!("\nthe expectation was still not met {OVERTIME:?} later")
            }
            _ => {}
        }
        run
    }

    /// If a run has missed a deadline, repeats it with a much later one.
    pub(crate) fn run_overtime<R: Rider>(
        &self,
        seed: u64,
        prepare: impl Fn(Plan) -> Plan<R>,
        failed: &Coverage,
    ) -> Option<Finding> {
        self.with_overtime(failed)?.run_once(seed, prepare, |_| {}, |_| {}).coverage.findings.pop()
    }

    /// If a run has missed a deadline, returns the scenario with only that expectation, and a much later deadline.
    pub(crate) fn with_overtime(&self, failed: &Coverage) -> Option<Scenario> {
        let mut patient = self.only_expecting(failed.failed_expectation()?.0);
        *patient.expect[0].within.as_mut()? += OVERTIME;
        Some(patient)
    }

    pub(crate) fn only_expecting(&self, index: usize) -> Scenario {
        Scenario { expect: vec![self.expect[index].clone()], ..self.clone() }
    }

    /// Runs the scenario once. `prepare` extends the plan, and the other two are as in [`run_watched`].
    pub(crate) fn run_once<R: Rider>(
        &self,
        seed: u64,
        prepare: impl FnOnce(Plan) -> Plan<R>,
        before: impl FnOnce(&mut Cluster<R>),
        after: impl FnOnce(&Cluster<R>),
    ) -> Run {
        let expanded = self.expand(seed);
        let resident = resident_bytes();
        let wall = Stopwatch::start();
        let mut cluster = expanded.start(seed, prepare);
        before(&mut cluster);
        // Catch panics, so that one panicking node does not discard the outcomes of the other seeds.
        let ended = panic::catch_unwind(AssertUnwindSafe(|| run_phases(&mut cluster, &expanded.script)));
        let (violation, recovery) = match ended {
            Ok(Ok(recovery)) => (None, recovery),
            Ok(Err(violation)) => (Some(violation), Recovery::default()),
            Err(panicked) => (Some(broke_down(cluster.now(), panicked.as_ref())), Recovery::default()),
        };
        let wall_time = wall.elapsed();
        after(&cluster);
        let outcome = Outcome {
            seed,
            violation,
            packets: Vec::new(),
            digest: cluster.digest(),
            virtual_time: cluster.now().since(Time::ZERO),
            wall_time,
            members: cluster.hosts().len(),
            memory: growth(resident),
            healed_after: recovery.healed_after,
            events: cluster.tally().inputs,
            datagrams: cluster.net().datagrams,
            bytes: cluster.net().datagram_bytes,
        };
        Run { outcome, coverage: Coverage::of(&cluster, &expanded.script, recovery), log: None }
    }

    pub(crate) fn stop_at(&self, seed: u64, time: Time) -> (Cluster, Option<Violation>) {
        let expanded = self.expand(seed);
        let mut cluster = expanded.start(seed, |plan| plan);
        cluster.end = Some(time);
        let violation = run_phases(&mut cluster, &expanded.script).err();
        cluster.end = None;
        (cluster, violation.filter(|found| !found.is_end()))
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
    Scenario::of(script).stop_at(seed, time)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::HostId;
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
        let outcome = run_watched(&script, 7, panics, |_| {});
        let found = outcome.violation.unwrap();
        assert_eq!((outcome.seed, found.invariant.as_str(), found.what.as_str()), (7, "panic", "too late"));
        assert!(found.at >= Time::ZERO + Duration::from_secs(2));
    }
}
