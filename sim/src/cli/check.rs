//! `tidings-sim check`: runs a script with many seeds, in parallel.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};

use super::federation::{self, AnyScript};
use super::{Failure, Printer, describe, is_printed, junit, pages, print_line, run_again, warn, write};
use crate::federation::Figures;
use crate::paper::pool::{Pool, map_parallel};
use crate::report::Recording;
use crate::run::{Coverage, Outcome, Run, Summary};
use crate::statistics::Statistics;

#[derive(Debug, Args)]
pub(super) struct Check {
    /// Path to the script (TOML).
    script: PathBuf,
    /// Range of seeds to run, as `A..B` (B is exclusive).
    #[arg(long, default_value = "0..100", value_parser = seeds)]
    seeds: (u64, u64),
    /// Number of simulations to run in parallel. The results and their order do not depend on it. Default: one per CPU
    /// core.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
    /// Do not start any more seeds after this much wall-clock time (for example, `60s`).
    #[arg(long, value_parser = crate::span::parse)]
    budget: Option<Duration>,
    /// Keep going after a violation, and report every seed that fails.
    #[arg(long)]
    collect: bool,
    /// Run each seed twice and check that both runs are identical.
    #[arg(long)]
    twice: bool,
    /// Exit with status 1 if a part of the script tests nothing in any seed, such as a fault that never fires.
    #[arg(long)]
    strict: bool,
    /// Write the outcomes as JSON to this file (`-` for stdout).
    #[arg(long)]
    json: Option<PathBuf>,
    /// Write the outcomes as JUnit XML to this file (`-` for stdout).
    #[arg(long)]
    junit: Option<PathBuf>,
    /// Write statistics for all seeds combined as JSON to this file, or pass `-` to print them as a table. The
    /// statistics cover false positives, traffic, and the times for failure detection, dissemination and convergence.
    #[arg(long)]
    stats: Option<PathBuf>,
}

/// What one seed has produced.
struct Finished {
    outcome: Outcome,
    /// The description of its violation.
    violation: Option<String>,
    coverage: Option<Coverage>,
    recording: Option<Recording>,
    figures: Figures,
}

/// Combines the seeds in their order, so that the results do not depend on the number of threads.
#[derive(Default)]
struct Results<'a> {
    /// The seeds that have finished before an earlier one.
    waiting: BTreeMap<u64, Finished>,
    /// A violation has ended the check. Seeds that were already running do not count.
    is_over: bool,
    outcomes: Vec<Outcome>,
    statistics: Statistics,
    figures: Figures,
    summary: Option<Summary<'a>>,
}

impl Results<'_> {
    /// Takes one seed, and prints the violations whose turn has come.
    fn add(&mut self, check: &Check, finished: Finished, print: impl Fn(String)) {
        self.waiting.insert(finished.outcome.seed, finished);
        while !self.is_over
            && let Some(next) = self.waiting.remove(&(check.seeds.0 + self.outcomes.len() as u64))
        {
            if let (Some(summary), Some(coverage)) = (&mut self.summary, &next.coverage) {
                summary.add(coverage);
            }
            next.recording.iter().for_each(|recording| self.statistics.add(&next.outcome, recording));
            self.figures.merge(next.figures);
            self.is_over = next.violation.is_some() && !check.collect;
            next.violation.into_iter().for_each(&print);
            self.outcomes.push(next.outcome);
        }
    }
}

/// Parses a seed range of the form `A..B`.
pub(super) fn seeds(text: &str) -> Result<(u64, u64), String> {
    let wrong = || format!("`{text}` is not a seed range; expected `A..B`, such as `0..1000`");
    let (from, to) = text.split_once("..").ok_or_else(wrong)?;
    let (from, to) = (from.parse().map_err(|_| wrong())?, to.parse().map_err(|_| wrong())?);
    if from >= to {
        return Err(format!("the seed range `{text}` is empty; the start must be less than the end"));
    }
    Ok((from, to))
}

impl Check {
    pub(super) fn run(&self) -> Result<(), Failure> {
        let script = AnyScript::read(&self.script)?;
        match &script {
            AnyScript::Cluster(scenario) => pages::enlarge(scenario.script.members),
            AnyScript::Federation(_) if self.stats.is_some() => {
                return Err(federation::unsupported(&self.script).into());
            }
            AnyScript::Federation(_) => {}
        }
        if self.budget.is_some_and(|most| most.is_zero()) {
            return Err("--budget must be greater than zero, such as `60s`".to_owned().into());
        }
        let printer = Printer::creating(self.json.iter().chain(&self.junit).chain(&self.stats))?;
        let wall = Instant::now();
        let (outcomes, statistics, warnings) = self.run_all(&script, wall, printer);
        self.report(&outcomes, &warnings)?;
        self.report_statistics(&statistics)?;
        let violations = outcomes.iter().filter(|outcome| outcome.violation.is_some()).count();
        let events: u64 = outcomes.iter().map(|outcome| outcome.events).sum();
        let virtual_time: Duration = outcomes.iter().map(|outcome| outcome.virtual_time).sum();
        let seconds = wall.elapsed().as_secs_f64().max(1e-9);
        let over = self.budget.is_some_and(|most| wall.elapsed() >= most);
        if over && violations == 0 && (outcomes.len() as u64) < self.seeds.1 - self.seeds.0 {
            let next = outcomes.last().map_or(self.seeds.0, |outcome| outcome.seed + 1);
            printer.print_line(format_args!(
                "reached the --budget time limit, so seeds {next}..{} were not run",
                self.seeds.1
            ));
        }
        printer.print_line(format_args!(
            "{} seeds in {seconds:.1} s ({:.1}x real time), {:.2} M events/s: {violations} with violations",
            outcomes.len(),
            virtual_time.as_secs_f64() / seconds,
            events as f64 / seconds / 1e6,
        ));
        if violations == 0 { warn(&warnings, self.strict) } else { Err(Failure::Found) }
    }

    /// Runs the seeds in parallel. A run depends only on its seed, not on the thread that picks it up. Also returns
    /// the warnings, unless a violation has cut a run short.
    fn run_all(
        &self,
        script: &AnyScript,
        wall: Instant,
        printer: Printer,
    ) -> (Vec<Outcome>, Statistics, Vec<String>) {
        let (from, to) = self.seeds;
        let stop = AtomicBool::new(false);
        let summary = match script {
            AnyScript::Cluster(scenario) => Some(Summary::new(scenario)),
            AnyScript::Federation(_) => None,
        };
        let results = Mutex::new(Results { summary, ..Results::default() });
        let bar = ProgressBar::new(to - from);
        if let Ok(style) =
            ProgressStyle::with_template("{elapsed} [{bar:40}] {pos}/{len} seeds, {eta} remaining {msg}")
        {
            bar.set_style(style);
        }
        let may_start =
            || !stop.load(Ordering::Relaxed) && self.budget.is_none_or(|most| wall.elapsed() < most);
        let jobs = self.jobs.map_or_else(|| Pool::new().threads, usize::from);
        map_parallel(from..to, jobs, may_start, |seed| {
            let finished = self.run_seed(script, seed);
            stop.fetch_or(finished.violation.is_some() && !self.collect, Ordering::Relaxed);
            let print = |text| bar.suspend(|| printer.print_line(text));
            results.lock().unwrap_or_else(PoisonError::into_inner).add(self, finished, print);
            bar.inc(1);
        });
        bar.finish_and_clear();
        let Results { outcomes, statistics, figures, summary, .. } =
            results.into_inner().unwrap_or_else(PoisonError::into_inner);
        let has_passed = outcomes.iter().all(|outcome| outcome.violation.is_none());
        let mut warnings = Vec::new();
        if let AnyScript::Federation(script) = script {
            warnings = federation::warnings(script, &figures);
            printer.print_line(figures);
        }
        if let Some(summary) = summary {
            warnings = summary.warnings();
            if has_passed || self.collect {
                Printer::STDERR.print_line(summary);
            }
        }
        warnings.retain(|_| has_passed);
        (outcomes, statistics, warnings)
    }

    fn run_seed(&self, script: &AnyScript, seed: u64) -> Finished {
        let scenario = match script {
            AnyScript::Cluster(scenario) => scenario,
            AnyScript::Federation(script) => {
                let (outcome, figures) = federation::run_seed(script, seed, self.twice);
                let violation = federation::describe(&self.script, &outcome);
                return Finished { outcome, violation, coverage: None, recording: None, figures };
            }
        };
        let (mut run, recording) = if self.stats.is_some() {
            let (run, recording) = crate::report::record(scenario, seed);
            (run, Some(recording))
        } else {
            (scenario.run_explained(seed, |plan| plan, |_| {}, |_| {}), None)
        };
        if self.twice && run.outcome.violation.is_none() {
            run_again(scenario, &mut run);
        }
        let Run { outcome, coverage, .. } = run;
        let violation = describe(&self.script, &outcome);
        Finished { outcome, violation, coverage: Some(coverage), recording, figures: Figures::default() }
    }

    fn report_statistics(&self, statistics: &Statistics) -> Result<(), String> {
        let Some(path) = &self.stats else { return Ok(()) };
        if is_printed(path) {
            print_line(statistics.to_string().trim_end());
            return Ok(());
        }
        let json = serde_json::to_string_pretty(&statistics.figures());
        write(path, &json.map_err(|error| error.to_string())?)
    }

    fn report(&self, outcomes: &[Outcome], warnings: &[String]) -> Result<(), String> {
        if let Some(path) = &self.json {
            let records: Vec<_> = outcomes.iter().map(Outcome::record).collect();
            write(path, &serde_json::to_string_pretty(&records).map_err(|error| error.to_string())?)?;
        }
        match &self.junit {
            Some(path) => write(
                path,
                &junit::write(
                    &self.script.display().to_string(),
                    outcomes,
                    if self.strict { warnings } else { &[] },
                ),
            ),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::seeds;

    #[test]
    fn ranges_of_seeds_are_read_and_wrong_ones_explained() {
        assert_eq!(seeds("3..7"), Ok((3, 7)));
        for wrong in ["7..3", "3..3"] {
            assert!(seeds(wrong).unwrap_err().contains("less than"), "{wrong}");
        }
        for wrong in ["", "7", "a..b", "1..-2"] {
            assert!(seeds(wrong).unwrap_err().contains("A..B"), "{wrong}");
        }
    }
}
