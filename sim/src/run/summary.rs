//! Summarizes what the seeds of a check have tested, and warns of the parts of a script that tested nothing.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use tidings_core::CommandError;

use super::recovery::Recovery;
use crate::expect::{Condition, Excused, Expectation, Finding, Reason, list};
use crate::faults::{FaultKind, LastingFault};
use crate::harness::cluster::Cluster;
use crate::harness::seeds::is_replay;
use crate::net::HostId;
use crate::rider::Rider;
use crate::script::{Scenario, Script};
use crate::streams::kind;
use crate::watch::Exercised;
use crate::workload::Task;
use crate::world::World;

/// Lists are wrapped at this column.
const WIDTH: usize = 110;
/// A `never` that starts this long after the faults have ended has nothing to do with them.
const AFTERMATH: Duration = Duration::from_secs(60);

/// What one run has tested.
#[derive(Debug)]
pub(crate) struct Coverage {
    /// The faults of the expanded script, and whether each has fired.
    faults: Vec<(FaultKind, bool)>,
    work: Vec<Result<(), Option<CommandError>>>,
    pub(crate) findings: Vec<Finding>,
    excused: Vec<Excused>,
    first_fault: Option<Duration>,
    pub(crate) invariants: Exercised,
    recovery: Recovery,
    has_riders: bool,
    has_survivors: bool,
}

impl Coverage {
    pub(crate) fn of<R: Rider>(cluster: &Cluster<R>, expanded: &Script, recovery: Recovery) -> Self {
        Coverage {
            faults: expanded.fault.iter().map(|it| it.what.clone()).zip(cluster.faults_fired()).collect(),
            work: cluster.work_results(),
            findings: cluster.monitor.as_ref().map(|it| it.borrow().findings()).unwrap_or_default(),
            excused: cluster.monitor.as_ref().map(|it| it.borrow().excused()).unwrap_or_default(),
            first_fault: cluster.first_notable_fault(),
            invariants: cluster.exercised.clone(),
            recovery,
            has_riders: World::<R>::has_riders(),
            has_survivors: cluster.living().len() > 1,
        }
    }

    /// The index of the expectation that ended the run, and why it failed.
    pub(crate) fn failed_expectation(&self) -> Option<(usize, &[Reason])> {
        self.findings.iter().enumerate().find_map(|(index, finding)| match finding {
            Finding::Failed(reasons) => Some((index, &**reasons)),
            _ => None,
        })
    }
}

/// What many runs of a scenario have tested. Unless noted otherwise, the numbers count seeds.
#[derive(Debug)]
pub(crate) struct Summary<'a> {
    scenario: &'a Scenario,
    seeds: usize,
    fired: Vec<usize>,
    /// For each kind of random fault, how many have fired, and how many were generated.
    random: BTreeMap<String, (usize, usize)>,
    work: Vec<(usize, Option<CommandError>)>,
    expectations: Vec<Met>,
    invariants: Exercised,
    has_riders: bool,
    survived: usize,
    late: usize,
    needed_operator: usize,
}

#[derive(Clone, Debug, Default)]
struct Met {
    seeds: usize,
    /// The shortest and the longest time to reach the state.
    times: Option<(Duration, Duration)>,
    /// The most in one seed.
    false_failures: usize,
    /// In all seeds together.
    excused_failures: usize,
    unchecked: BTreeMap<HostId, usize>,
    /// Most of the named observers were not checked.
    mostly_unchecked: usize,
    /// The state was reached before the first fault, although that began before the deadline.
    before_faults: usize,
}

impl Met {
    fn add(
        &mut self,
        expected: &Expectation,
        finding: &Finding,
        excused: &Excused,
        first_fault: Option<Duration>,
    ) {
        match *finding {
            Finding::Reached(time) => {
                self.times =
                    Some(self.times.map_or((time, time), |(min, max)| (min.min(time), max.max(time))));
                self.before_faults +=
                    usize::from(first_fault.is_some_and(|at| expected.at + time < at && at < expected.end()));
            }
            Finding::Held { false_failures } => self.false_failures = self.false_failures.max(false_failures),
            _ => return,
        }
        self.seeds += 1;
        self.excused_failures += excused.failures.len();
        self.mostly_unchecked += usize::from(excused.is_majority);
        excused.observers.iter().for_each(|host| *self.unchecked.entry(*host).or_default() += 1);
    }

    /// Why the expectation has tested less than it seems to. `time` is the script's.
    fn problem(&self, expected: &Expectation, time: Duration) -> Option<&'static str> {
        let forbids = expected.never.is_some() || expected.false_failures_max.is_some();
        Some(if self.seeds == 0 {
            "never applied, because too few members were running"
        } else if self.times.is_some_and(|(_, longest)| longest.is_zero()) {
            "was already met at its start, so its deadline was not tested; change `at`, or use `always`"
        } else if self.before_faults == self.seeds {
            "was always met before the first fault; move `at` to the fault, or end `within` before it"
        } else if self.mostly_unchecked == self.seeds {
            "did not check most members in `seen_by`, because they were down or frozen"
        } else if expected.never.as_ref().is_some_and(Condition::is_impossible) {
            "cannot fail, because there are never more healthy instances than registered ones"
        } else if forbids && expected.at >= time + AFTERMATH {
            "starts a minute or more after `time`, when nothing happens anymore; lower `at`, or raise `time`"
        } else {
            return None;
        })
    }

    fn describe_excused(&self) -> String {
        let mut text = String::new();
        if self.excused_failures > 0 {
            text += &format!("; excused failures of stalled or cut-off members: {}", self.excused_failures);
        }
        if !self.unchecked.is_empty() {
            let hosts = self
                .unchecked
                .iter()
                .map(|(host, seeds)| format!("n{host} ({seeds} of {} seeds)", self.seeds));
            text += &format!("; not checked: {}", list(hosts));
        }
        text
    }
}

impl<'a> Summary<'a> {
    pub(crate) fn new(scenario: &'a Scenario) -> Self {
        // A random lasting fault becomes several faults, so the later ones lose their positions.
        let listed = scenario
            .script
            .fault
            .iter()
            .take_while(|it| !matches!(it.what, FaultKind::Lasting { kind: LastingFault::Random, .. }));
        Summary {
            scenario,
            seeds: 0,
            fired: vec![0; listed.count()],
            random: BTreeMap::new(),
            work: vec![(0, None); scenario.script.work.len()],
            expectations: vec![Met::default(); scenario.expect.len()],
            invariants: Exercised::default(),
            has_riders: false,
            survived: 0,
            late: 0,
            needed_operator: 0,
        }
    }

    pub(crate) fn add(&mut self, run: &Coverage) {
        self.seeds += 1;
        for (index, (fault, has_fired)) in run.faults.iter().enumerate() {
            let fired = self.fired.get_mut(index).unwrap_or_else(|| {
                let (fired, generated) = self.random.entry(fault_name(fault)).or_default();
                *generated += 1;
                fired
            });
            *fired += usize::from(*has_fired);
        }
        for ((succeeded, error), result) in self.work.iter_mut().zip(&run.work) {
            match result {
                Ok(()) => *succeeded += 1,
                Err(first) => *error = error.take().or(first.clone()),
            }
        }
        for (index, (finding, excused)) in run.findings.iter().zip(&run.excused).enumerate() {
            self.expectations[index].add(&self.scenario.expect[index], finding, excused, run.first_fault);
        }
        self.invariants.merge(&run.invariants);
        self.has_riders |= run.has_riders;
        self.survived += usize::from(run.has_survivors);
        self.late += usize::from(run.recovery.is_late);
        self.needed_operator += usize::from(run.recovery.needed_operator);
    }

    /// The reasons why the seeds prove less than the script suggests. Meaningful only if all of them have passed.
    pub(crate) fn warnings(&self) -> Vec<String> {
        if self.seeds == 0 {
            return vec!["no seed was run".into()];
        }
        let script = &self.scenario.script;
        let random = script.random.clone().unwrap_or_default();
        let has_faults =
            !script.fault.is_empty() || !self.random.is_empty() || script.core.is_some() || random.core > 0.0;
        let has_work = !script.work.is_empty()
            || random.work + random.registry > 0
            || !script.converged
            || script.known.is_some();
        let has_own_checks = self.has_riders || self.expectations.iter().any(|met| met.seeds > 0);
        let selects_faults = random.groups.is_some()
            || !random.exclude.is_empty() && random.accidents + random.replacements == 0.0;
        let general = [
            (
                selects_faults && random.faults == 0,
                "`random` selects faults, but generates none; set `random.faults`",
            ),
            (
                !self.random.is_empty() && self.random.values().all(|(fired, _)| *fired == 0),
                "no random fault fired; run more seeds, or select other groups",
            ),
            (
                !has_faults && !has_work && !has_own_checks,
                "nothing happened; add a fault, a task or an expectation",
            ),
            (
                self.survived == 0 && !has_own_checks,
                "fewer than two members were running at the end, so no recovery was checked",
            ),
            (
                self.late > 0,
                "the cluster met `quiet` only with the extra time for leaves and restarts; raise `quiet`",
            ),
            (
                self.needed_operator == self.seeds,
                "the simulator had to join members that restarted alone; real agents would stay alone",
            ),
        ];
        let mut warnings = Vec::from_iter(
            general.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.to_owned()),
        );
        self.warn_of_sections(&mut warnings);
        warnings
    }

    fn warn_of_sections(&self, warnings: &mut Vec<String>) {
        let Scenario { script, expect, .. } = self.scenario;
        for (index, _) in self.fired.iter().enumerate().filter(|(_, seeds)| **seeds == 0) {
            let why = match &script.fault[index] {
                fault if fault.at >= script.time => "it starts at `time`, when all faults end",
                fault
                    if fault.what.is_aimed()
                        || matches!(fault.what, FaultKind::CrashAt { .. } | FaultKind::FreezeAt { .. }) =>
                {
                    "no selected member reached that step while the fault lasted"
                }
                _ => "it affected no packet, disk write or running process",
            };
            warnings.push(format!("{} never fired: {why}", self.fault(index)));
        }
        for (index, (_, error)) in self.work.iter().enumerate().filter(|(_, (seeds, _))| *seeds == 0) {
            let is_intended = expect.iter().any(|it| match (&it.never, &script.work[index].what) {
                (Some(Condition::Event { name: unwanted, .. }), Task::Event { name, .. }) => {
                    name == unwanted && error.is_some()
                }
                _ => false,
            });
            let why =
                error.as_ref().map_or("no selected member could perform it".into(), ToString::to_string);
            warnings.extend((!is_intended).then(|| format!("{} never succeeded: {why}", self.task(index))));
        }
        for (expected, met) in expect.iter().zip(&self.expectations) {
            let problem = met.problem(expected, script.time);
            warnings
                .extend(problem.map(|problem| format!("line {}: the expectation {problem}", expected.line)));
        }
    }

    /// Prints the summary of a test, and fails the test if there are warnings. One replayed seed need not cover it all.
    #[track_caller]
    pub(crate) fn enforce(&self) {
        eprintln!("{self}");
        let warnings = self.warnings();
        assert!(
            warnings.is_empty() || is_replay(),
            "a part of the script tested nothing:\n{}",
            warnings.join("\n")
        );
    }

    fn fault(&self, index: usize) -> String {
        format!(
            "{}fault `{}`",
            line(&self.scenario.fault_lines, index),
            fault_name(&self.scenario.script.fault[index].what)
        )
    }

    fn task(&self, index: usize) -> String {
        let name = match &self.scenario.script.work[index].what {
            Task::Registry(task) => kind(task),
            task => kind(task),
        };
        format!("{}task `{name}`", line(&self.scenario.work_lines, index))
    }
}

fn line(lines: &[usize], index: usize) -> String {
    lines.get(index).map(|line| format!("line {line}: ")).unwrap_or_default()
}

fn fault_name(fault: &FaultKind) -> String {
    match fault {
        FaultKind::Lasting { kind, .. } => serde_json::to_string(kind).unwrap_or_default().replace('"', ""),
        other => kind(other),
    }
}

/// Writes a wrapped list, unless it is empty.
fn write_list(f: &mut fmt::Formatter<'_>, title: &str, items: impl Iterator<Item = String>) -> fmt::Result {
    let mut line = title.to_owned();
    for item in items {
        if line.len() + item.len() + 2 > WIDTH {
            writeln!(f, "{}", std::mem::replace(&mut line, " ".into()))?;
        }
        line += &format!(" {item},");
    }
    line.strip_suffix(',').map_or(Ok(()), |line| writeln!(f, "{line}"))
}

impl fmt::Display for Summary<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let share = |count: usize| format!("in {count} of {} seeds", self.seeds);
        for (index, fired) in self.fired.iter().enumerate() {
            let (fault, time) = (&self.scenario.script.fault[index], self.scenario.script.time);
            let is_cut = fault.lasts.is_some_and(|lasts| lasts > time.saturating_sub(fault.at));
            let remark = if is_cut && *fired > 0 { ", but ended early, at `time`" } else { "" };
            writeln!(f, "{} fired {}{remark}", self.fault(index), share(*fired))?;
        }
        for (index, (succeeded, _)) in self.work.iter().enumerate() {
            writeln!(f, "{} succeeded {}", self.task(index), share(*succeeded))?;
        }
        for (expected, met) in self.scenario.expect.iter().zip(&self.expectations) {
            let detail = match (met.times, expected.within) {
                (Some((min, max)), Some(within)) => format!(
                    ", after {:.3}s to {:.3}s (deadline: {within:?})",
                    min.as_secs_f64(),
                    max.as_secs_f64()
                ),
                _ if expected.false_failures_max.is_some() && met.seeds > 0 => {
                    format!(", with at most {} false failures", met.false_failures)
                }
                _ => String::new(),
            };
            writeln!(
                f,
                "line {}: expectation met {}{detail}{}",
                expected.line,
                share(met.seeds),
                met.describe_excused()
            )?;
        }
        let random =
            self.random.iter().map(|(name, (fired, generated))| format!("{name} {fired}/{generated}"));
        write_list(f, "random faults (fired/generated):", random)?;
        write_list(
            f,
            "excused checks:",
            self.invariants.excused().map(|(id, count)| format!("{id} {count}")),
        )?;
        if self.needed_operator > 0 {
            writeln!(
                f,
                "the simulator joined members that had restarted alone {}",
                share(self.needed_operator)
            )?;
        }
        write!(
            f,
            "invariants exercised: {}\ninvariants not exercised: {}",
            self.invariants,
            self.invariants.complement()
        )
    }
}
