//! Runs a test with many seeds, which environment variables can override.

use std::cell::RefCell;
use std::fmt::Write as _;
use std::ops::Range;
use std::panic::{self, AssertUnwindSafe};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use super::failure::panic_text;
use crate::paper::pool::{Pool, map_parallel};
use crate::span;
use crate::speed::Stopwatch;

const SEED: &str = "TIDINGS_SIM_SEED";
const SEEDS: &str = "TIDINGS_SIM_SEEDS";
const JOBS: &str = "TIDINGS_SIM_JOBS";
const BUDGET: &str = "TIDINGS_SIM_BUDGET";
const JOBS_MAX: usize = 1024;

thread_local! {
    /// The seed that this thread is running, and the command that reruns it.
    static PRESENT: RefCell<Option<(u64, String)>> = const { RefCell::new(None) };
}

/// Runs a test once per seed, and stops at the first failure.
///
/// A failure reports its seed and how to rerun only that seed. Environment variables override the test's settings:
///
/// | variable | meaning |
/// |---|---|
/// | `TIDINGS_SIM_SEED=17` | Runs only this seed. |
/// | `TIDINGS_SIM_SEEDS=0..10000` | Runs this range of seeds. |
/// | `TIDINGS_SIM_BUDGET=10m` | Each call stops starting seeds after this much real time. At least one seed runs. |
/// | `TIDINGS_SIM_JOBS=4` | Number of threads for [`each_seed_parallel`], 1 to 1024. Default: one per CPU core. |
///
/// ```
/// use std::time::Duration;
/// use tidings_sim::{Cluster, each_seed};
///
/// each_seed(0..5, |seed| {
///     let mut cluster = Cluster::lan(5).seed(seed).start();
///     cluster.loss(0.05).event(0, "deploy", b"v2");
///     cluster.eventually(Duration::from_secs(10), |c| c.user_events(4, "deploy").len() == 1);
/// });
/// ```
///
/// # Panics
/// If the test panics, or one of the variables is malformed.
#[track_caller]
pub fn each_seed(seeds: Range<u64>, test: impl FnMut(u64)) {
    Campaign::of_environment(seeds).run(test);
}

/// Like [`each_seed`], but with one thread per core, or `TIDINGS_SIM_JOBS` threads.
///
/// Continues after a failure, and reports all failing seeds at the end in ascending order.
///
/// ```
/// use std::time::Duration;
/// use tidings_sim::{Cluster, each_seed_parallel};
///
/// each_seed_parallel(0..8, |seed| {
///     let mut cluster = Cluster::lan(5).seed(seed).start();
///     cluster.loss(0.05).event(0, "deploy", b"v2");
///     cluster.eventually(Duration::from_secs(10), |c| c.user_events(4, "deploy").len() == 1);
/// });
/// ```
///
/// # Panics
/// If the test panics with any seed, or one of the variables is malformed.
#[track_caller]
pub fn each_seed_parallel(seeds: Range<u64>, test: impl Fn(u64) + Sync) {
    if let Err(report) = Campaign::of_environment(seeds).run_parallel(test) {
        panic!("{report}");
    }
}

/// Which seeds to run, for how long, and on how many threads.
#[derive(Debug, PartialEq, Eq)]
struct Campaign {
    seeds: Range<u64>,
    budget: Option<Duration>,
    jobs: Option<usize>,
}

impl Campaign {
    #[track_caller]
    fn of_environment(seeds: Range<u64>) -> Self {
        let variable = |name: &str| Some(std::env::var_os(name)?.to_string_lossy().into_owned());
        match Self::read(seeds, variable) {
            Ok(campaign) => campaign,
            Err(wrong) => panic!("{wrong}"),
        }
    }

    /// Reads the environment variables. Falls back to the test's own `seeds` if they select none.
    fn read(seeds: Range<u64>, variable: impl Fn(&str) -> Option<String>) -> Result<Self, String> {
        let one = parse(&variable, SEED, "a whole number", |text| {
            let seed: u64 = text.parse().ok()?;
            Some(seed..seed.checked_add(1)?)
        })?;
        let seeds = match one {
            Some(one) => one,
            None => {
                parse(&variable, SEEDS, "a range `A..B` where A is less than B, such as `0..1000`", |text| {
                    let (from, to) = text.split_once("..")?;
                    Some(from.parse().ok()?..to.parse().ok()?).filter(|range: &Range<u64>| !range.is_empty())
                })?
                .unwrap_or(seeds)
            }
        };
        let budget =
            parse(&variable, BUDGET, "a duration greater than zero, such as `90s`, `10m` or `2h`", |text| {
                span::parse(text).ok().filter(|budget| !budget.is_zero())
            })?;
        let jobs = parse(&variable, JOBS, &format!("a number of threads from 1 to {JOBS_MAX}"), |text| {
            text.parse().ok().filter(|jobs| (1..=JOBS_MAX).contains(jobs))
        })?;
        Ok(Campaign { seeds, budget, jobs })
    }

    /// Returns a predicate that says whether the next seed may start. The first seed always may, because a test that
    /// runs no seeds would pass vacuously.
    fn gate(&self) -> impl Fn() -> bool + Sync {
        let (began, is_first) = (Stopwatch::start(), AtomicBool::new(true));
        move || {
            is_first.swap(false, Ordering::Relaxed) || self.budget.is_none_or(|most| began.elapsed() < most)
        }
    }

    /// Prints the seeds that were skipped because the budget ran out after `ran` seeds.
    fn report_budget(&self, ran: usize) {
        let rest = self.seeds.start + ran as u64..self.seeds.end;
        if !rest.is_empty() {
            eprintln!("reached the {BUDGET} time limit, so seeds {rest:?} were not run");
        }
    }

    fn run(&self, mut test: impl FnMut(u64)) {
        let (command, may_start, mut ran) = (test_command(), self.gate(), 0);
        for seed in self.seeds.clone().take_while(|_| may_start()) {
            let _described = SeedGuard::new(seed, &command);
            test(seed);
            ran += 1;
        }
        self.report_budget(ran);
    }

    /// Returns the report of the failures, if there are any.
    fn run_parallel(&self, test: impl Fn(u64) + Sync) -> Result<(), String> {
        let command = test_command();
        let jobs = self.jobs.unwrap_or_else(|| Pool::new().threads);
        let threads = self.seeds.clone().take(jobs).count();
        let results = map_parallel(self.seeds.clone(), threads, self.gate(), |seed| {
            let _described = SeedGuard::new(seed, &command);
            let panicked = panic::catch_unwind(AssertUnwindSafe(|| test(seed))).err()?;
            Some((seed, panic_text(panicked.as_ref()).to_owned()))
        });
        let ran = results.len();
        self.report_budget(ran);
        let failures: Vec<(u64, String)> = results.into_iter().flatten().collect();
        let Some((first, text)) = failures.first() else { return Ok(()) };
        let mut report = format!("the test failed for {} of {ran} seeds\n", failures.len());
        for (seed, text) in &failures {
            // Writing to a string cannot fail.
            let _ = writeln!(report, "  seed {seed}: {}", text.lines().next().unwrap_or_default());
        }
        Err(format!("{report}to reproduce the first failure: {SEED}={first} {command}\n{text}"))
    }
}

/// Parses an environment variable. Returns `None` if it is not set.
fn parse<T>(
    variable: &impl Fn(&str) -> Option<String>,
    name: &str,
    allowed: &str,
    read: impl Fn(&str) -> Option<T>,
) -> Result<Option<T>, String> {
    variable(name)
        .map(|text| read(&text).ok_or_else(|| format!("{name}={text}: expected {allowed}")))
        .transpose()
}

/// Records which seed the current thread is running, and prints it if the test panics.
struct SeedGuard {
    before: Option<(u64, String)>,
}

impl SeedGuard {
    fn new(seed: u64, command: &str) -> Self {
        SeedGuard { before: PRESENT.replace(Some((seed, format!("{SEED}={seed} {command}")))) }
    }
}

impl Drop for SeedGuard {
    fn drop(&mut self) {
        if let Some((seed, again)) = PRESENT.replace(self.before.take())
            && thread::panicking()
        {
            eprintln!("the test failed for seed {seed}; to reproduce: {again}");
        }
    }
}

/// The command that runs the current test. Relies on the test harness naming each thread after its test.
fn test_command() -> String {
    let here = thread::current();
    let test = here.name().filter(|name| *name != "main").map(|name| format!(" {name} -- --exact"));
    format!("cargo test{}", test.unwrap_or_default())
}

/// Whether the environment selects a single seed, to reproduce a failure.
pub(crate) fn is_replay() -> bool {
    std::env::var_os(SEED).is_some()
}

/// Returns a function that gives the command to rerun one seed of the current test, on any thread.
pub(crate) fn replay_commands() -> impl Fn(u64) -> String + Sync {
    let command = test_command();
    move |seed| format!("{SEED}={seed} {command}")
}

/// The command that reruns the current test, whose cluster has this seed.
pub(crate) fn replay(seed: u64) -> String {
    let present = PRESENT.with_borrow(Clone::clone).filter(|(present, _)| *present == seed);
    present.map_or_else(test_command, |(_, again)| again)
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::{Barrier, Mutex};

    use super::*;

    fn read(variables: &[(&str, &str)]) -> Result<Campaign, String> {
        Campaign::read(0..6, |name| Some(variables.iter().find(|(known, _)| *known == name)?.1.to_owned()))
    }

    #[test]
    fn the_environment_overrides_the_test() {
        assert_eq!(read(&[]), Ok(Campaign { seeds: 0..6, budget: None, jobs: None }));
        assert_eq!(read(&[(SEED, "7"), (SEEDS, "5..9")]).unwrap().seeds, 7..8);
        assert_eq!(
            read(&[(SEEDS, "5..9"), (BUDGET, "10m"), (JOBS, "3")]),
            Ok(Campaign { seeds: 5..9, budget: Some(Duration::from_secs(600)), jobs: Some(3) })
        );
    }

    #[test]
    fn bad_values_are_refused_by_name() {
        let table: [(&str, &[&str]); 4] = [
            (SEED, &["x", "", "-1", "18446744073709551615"]),
            (SEEDS, &["9..5", "5", "a..b"]),
            (JOBS, &["0", "1025", "all", "1.5"]),
            (BUDGET, &["10", "0s", "-1m", "soon"]),
        ];
        for (name, values) in table {
            for value in values {
                let wrong = read(&[(name, value)]).unwrap_err();
                assert!(wrong.starts_with(&format!("{name}={value}: expected")), "{wrong}");
            }
        }
    }

    #[test]
    fn each_seed_runs_once_and_as_many_at_a_time_as_there_are_jobs() {
        let (together, ran) = (Barrier::new(3), Mutex::new(Vec::new()));
        let result = read(&[(JOBS, "3")]).unwrap().run_parallel(|seed| {
            together.wait();
            ran.lock().unwrap().push((seed, thread::current().id()));
        });
        assert_eq!(result, Ok(()));
        let (mut seeds, threads): (Vec<u64>, HashSet<_>) = ran.into_inner().unwrap().into_iter().unzip();
        seeds.sort_unstable();
        assert_eq!((seeds, threads.len()), (vec![0, 1, 2, 3, 4, 5], 3));
    }

    #[test]
    fn no_seed_but_the_first_starts_after_the_budget() {
        let campaign = read(&[(BUDGET, "1ns"), (JOBS, "1")]).unwrap();
        let ran = Mutex::new(Vec::new());
        let test = |seed| {
            ran.lock().unwrap().push(seed);
            thread::sleep(Duration::from_millis(1));
        };
        campaign.run(test);
        assert_eq!(campaign.run_parallel(test), Ok(()));
        assert_eq!(*ran.lock().unwrap(), [0, 0]);
        read(&[(BUDGET, "1h")]).unwrap().run(test);
        assert_eq!(ran.lock().unwrap()[2..], [0, 1, 2, 3, 4, 5]);
    }
}
