//! Runs one seed of an [`ActorTest`], and shrinks it if it fails.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tidings_core::actor::CallId;
use tidings_core::{Actor, Time};

use super::{ActorTest, panics, verdicts};
use crate::actor::ActorRider;
use crate::harness::cluster::Cluster;
use crate::net::HostId;
use crate::report::{Recorder, Report};
use crate::rng::{Purpose, SeededRng};
use crate::run::{Coverage, await_members, broke_down, end_fault_phase, finish_expectations};
use crate::script::{Scenario, Script};
use crate::shrink::{Target, drop_chunks, shrink_among};
use crate::timeline::FAILURE_ENTRIES;
use crate::watch::{Observation, Violation};
use crate::world::World;

/// How long calls continue after the faults, and how long the last call has for its reply.
const TAIL: Duration = Duration::from_secs(5);
/// Calls to each member after the cluster has converged. There are several, because some kinds may need no reply.
const LATE_CALLS: usize = 8;
/// While a member has replied to none of them, all members get twice as many again, and this much more time. A call may wait for
/// another one, as in a queue, or for a timer.
const EXTRA_WAITS: [Duration; 4] =
    [TAIL, Duration::from_secs(15), Duration::from_secs(40), Duration::from_secs(60)];
/// In a large cluster, that many calls go only to the first members.
const LATE_MEMBERS_MAX: usize = 16;
/// The chance that a call closely follows the previous one, so that the two race.
const BURST: f64 = 0.5;
/// The RNG stream of the calls, which no task of a script uses.
const STREAM: u64 = u64::MAX - 1;
/// Maximum number of simulations for shrinking.
const RUNS_MAX: u32 = 2000;

#[derive(Clone)]
struct PlannedCall<C> {
    /// `None` for a call that is made once the cluster has converged.
    at: Option<Time>,
    host: HostId,
    call: C,
    number: u64,
}

/// A finished run.
pub(super) struct Trial<A: Actor> {
    cluster: Cluster<ActorRider<A>>,
    pub(super) result: Result<(), Violation>,
    pub(super) coverage: Coverage,
    /// The source location of the panic that ended the run.
    panicked_at: Option<String>,
}

impl<A: Actor> Trial<A> {
    pub(super) fn has_outcomes(&self) -> bool {
        let timeline = self.cluster.world.timeline.as_ref();
        timeline.is_some_and(|it| {
            it.last_history_check().map_or(it.reply_count() > 0, |check| check.last_known.is_some())
        })
    }
}

impl<A: Actor<Call: Clone, CallReply: Clone>> ActorTest<A> {
    pub(super) fn run_seed(&self, seed: u64) -> Trial<A> {
        let scenario = self.scenario.expand(seed);
        self.trial(&scenario, seed, &self.plan_calls(&scenario.script, seed), None)
    }

    fn plan_calls(&self, script: &Script, seed: u64) -> Vec<PlannedCall<A::Call>> {
        let (mut calls, mut at) = (Vec::new(), Duration::ZERO);
        loop {
            let number = calls.len() as u64 + 1;
            let mut rng = SeededRng::of(seed, Purpose::Work, STREAM).part(number);
            let longest = if rng.chance(BURST) {
                self.interval / 25
            } else {
                self.interval.mul_f64(2.0 / (1.0 - BURST))
            };
            at += rng.between(Duration::ZERO, longest);
            if at > script.time + TAIL {
                break;
            }
            calls.push(PlannedCall {
                at: Some(Time::ZERO + at),
                host: rng.index(script.members),
                call: (self.make_call)(&mut rng, number),
                number,
            });
        }
        calls.extend(self.plan_late_calls(script, seed, calls.len() as u64 + 1, LATE_CALLS));
        calls
    }

    /// Plans `count` calls for each member, numbered from `first`.
    fn plan_late_calls(
        &self,
        script: &Script,
        seed: u64,
        first: u64,
        count: usize,
    ) -> Vec<PlannedCall<A::Call>> {
        let hosts = (0..count).flat_map(|_| 0..script.members.min(LATE_MEMBERS_MAX));
        let plan = |(host, number)| {
            let mut rng = SeededRng::of(seed, Purpose::Work, STREAM).part(number);
            PlannedCall { at: None, host, call: (self.make_call)(&mut rng, number), number }
        };
        hosts.zip(first..).map(plan).collect()
    }

    fn trial(
        &self,
        scenario: &Scenario,
        seed: u64,
        calls: &[PlannedCall<A::Call>],
        recorder: Option<&Recorder>,
    ) -> Trial<A> {
        let mut cluster = scenario.start(seed, &*self.prepare);
        cluster.record_history();
        recorder.into_iter().for_each(|recorder| recorder.attach(&mut cluster));
        let clock = self.watchdog.watch(seed);
        // The cluster outlives the run, so it must not keep the clock alive.
        let shared = Arc::downgrade(&clock);
        cluster.watch_from_now(move |world: &World<_>, _: HostId, observed: &Observation<'_>| {
            if let Observation::Input(_) = observed {
                shared.upgrade()?.store(world.now().as_nanos(), Ordering::Relaxed);
            }
            None
        });
        let end = Time::ZERO + scenario.script.time;
        let (timed, late) = calls.split_at(calls.partition_point(|call| call.at.is_some()));
        let (during, after) = timed.split_at(timed.partition_point(|call| call.at <= Some(end)));
        let (result, panicked_at) = panics::catch(|| {
            self.make_calls(&mut cluster, during)?;
            cluster.try_run(end.since(cluster.now()))?;
            let core = end_fault_phase(&mut cluster, &scenario.script);
            self.make_calls(&mut cluster, after)?;
            await_members(&mut cluster, &scenario.script, core.clone())?;
            let mut next = late.last().map_or(0, |call| call.number + 1);
            let mut late = self.make_calls(&mut cluster, late)?;
            cluster.try_run(TAIL)?;
            // The hosts outside a script's core keep their faults.
            let requires_replies = self.requires_replies && core.is_none();
            for wait in EXTRA_WAITS {
                if !requires_replies || verdicts::silent_members(&cluster, &late, &scenario.script).is_empty()
                {
                    break;
                }
                let more = self.plan_late_calls(&scenario.script, seed, next, 2 * LATE_CALLS);
                next += more.len() as u64;
                late.extend(self.make_calls(&mut cluster, &more)?);
                cluster.try_run(wait)?;
            }
            finish_expectations(&mut cluster)?;
            let result = (self.check)(&cluster);
            if requires_replies && result.as_ref().err().is_none_or(Violation::is_unknown) {
                verdicts::recovery(&cluster, &late, &scenario.script)?;
            }
            result
        });
        let result = result.unwrap_or_else(|panicked| Err(broke_down(cluster.now(), panicked.as_ref())));
        Trial {
            coverage: Coverage::of(&cluster, &scenario.script, Default::default()),
            cluster,
            result,
            panicked_at,
        }
    }

    /// Returns the host and the ID of each call.
    fn make_calls(
        &self,
        cluster: &mut Cluster<ActorRider<A>>,
        calls: &[PlannedCall<A::Call>],
    ) -> Result<Vec<(HostId, CallId)>, Violation> {
        let make = |PlannedCall { at, host, call, .. }: &PlannedCall<A::Call>| {
            cluster.try_run(at.map_or(self.interval, |at| at.since(cluster.now())))?;
            Ok((*host, cluster.call(*host, call.clone())))
        };
        calls.iter().map(make).collect()
    }

    /// Runs a seed twice, and returns the test's failure message if the runs differ.
    pub(super) fn find_difference(&self, seed: u64, command: &str) -> Option<String> {
        let difference =
            verdicts::difference(seed, [&self.run_seed(seed).cluster, &self.run_seed(seed).cluster])?;
        Some(format!("{difference}\nto reproduce: {command}"))
    }

    /// Shrinks a failed seed, writes the report, and returns the test's failure message. `first` is the seed's violation.
    pub(super) fn explain(&self, seed: u64, first: &Violation, command: &str) -> String {
        let unstable = || {
            let why = self.find_difference(seed, command).unwrap_or_else(|| {
                format!("The actor or the test is not deterministic.\nto reproduce: {command}")
            });
            format!(
                "seed {seed} failed: {first}\n\nThe failure did not repeat exactly, so it was not shrunk. {why}"
            )
        };
        let Trial { result, coverage, panicked_at, .. } = self.run_seed(seed);
        if !result.is_err_and(|again| again.at == first.at && verdicts::is_same_failure(&again, first)) {
            return unstable();
        }
        let expanded = self.scenario.expand(seed);
        let mut script = expanded.script.clone();
        let mut calls = self.plan_calls(&script, seed);
        let target = Target::of(&expanded, &coverage, |it| self.trial(it, seed, &calls, None).coverage);
        let (all_calls, all_faults) = (calls.len(), script.fault.len());
        self.shrink(seed, (&target, first, &panicked_at), &mut script, &mut calls);
        let (scenario, recorder) = (target.with(&script), Recorder::new());
        let Trial { cluster, result: Err(found), .. } = self.trial(&scenario, seed, &calls, Some(&recorder))
        else {
            return unstable();
        };
        let mut text = format!(
            "seed {seed} failed: {first}\n\nshrunk to {} of {all_calls} calls, and {} of {all_faults} faults:\n{}\n\
             the shrunk test fails with: {found}\n\n{}\nto reproduce: {command}",
            calls.len(),
            script.fault.len(),
            scenario.to_text(),
            cluster.timeline().until(found.at).last(FAILURE_ENTRIES),
        );
        if let Some(path) = &self.report {
            let report = Report {
                violation: Some(found),
                command: command.into(),
                ..recorder.report(&script.name, &cluster)
            };
            text += &format!(
                "\n{}",
                report.write_html(path).err().unwrap_or_else(|| format!("report: {}", path.display()))
            );
        }
        text
    }

    /// Removes calls and shrinks the script in turn, since each can make room for the other. The number of members
    /// stays the same, because actors often depend on it.
    fn shrink(
        &self,
        seed: u64,
        (target, first, location): (&Target, &Violation, &Option<String>),
        script: &mut Script,
        calls: &mut Vec<PlannedCall<A::Call>>,
    ) {
        let (mut runs_left, members) = (RUNS_MAX, script.members);
        let mut fails = |script: &Script, calls: &[_]| {
            runs_left = runs_left.checked_sub(1)?;
            let candidate = target.with(script);
            let run = |it: &Scenario| panics::quietly(|| self.trial(it, seed, calls, None));
            let Trial { result, coverage, panicked_at, .. } = run(&candidate);
            result.err().filter(|found| {
                verdicts::is_same_failure(found, first)
                    && panicked_at == *location
                    && target.matches(&candidate, &coverage, |it| run(it).coverage)
            })
        };
        let earlier = calls.partition_point(|call| call.at.is_some_and(|at| at <= first.at));
        if first.invariant != verdicts::RECOVERY && fails(script, &calls[..earlier]).is_some() {
            calls.truncate(earlier);
        }
        loop {
            // With fewer calls after the recovery, even a correct member could stay silent.
            let is_optional =
                |call: &PlannedCall<_>| call.at.is_some() || first.invariant != verdicts::RECOVERY;
            let has_fewer_calls = drop_chunks(calls.partition_point(is_optional), |chunk| {
                let fewer = [&calls[..chunk.start], &calls[chunk.end..]].concat();
                fails(script, &fewer).map(|_| *calls = fewer).is_some()
            });
            let is_allowed = |it: &Script| it.members == members && target.allows(it);
            let Some(shrunk) =
                shrink_among(script.clone(), RUNS_MAX / 8, &is_allowed, &mut |it| fails(it, calls))
            else {
                return;
            };
            if std::mem::replace(script, shrunk.script).to_text() == script.to_text() && !has_fewer_calls {
                return;
            }
        }
    }
}
