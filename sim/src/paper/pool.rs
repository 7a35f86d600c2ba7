//! Distributes runs across threads. The results do not depend on the number of threads.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Mutex;

/// Settings for executing runs in parallel.
#[derive(Clone, Copy, Debug)]
pub struct Pool {
    /// Number of threads. Each executes one run at a time.
    pub threads: usize,
    /// Whether to show a progress bar (only on a terminal, and with the `cli` feature).
    pub progress: bool,
}

impl Pool {
    /// Creates a pool with one thread per CPU.
    #[must_use]
    pub fn new() -> Self {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        Pool { threads, progress: false }
    }

    /// Runs every job, and returns the results in the order of `jobs`.
    pub fn map<J: Sync, T: Send>(&self, what: &str, jobs: &[J], run: impl Fn(&J) -> T + Sync) -> Vec<T> {
        let threads = self.threads.clamp(1, jobs.len().max(1));
        let advance = self.progress.then(|| progress_bar(what, jobs.len() as u64));
        let run = |index| {
            let result = run(&jobs[index as usize]);
            advance.iter().for_each(|advance| advance());
            result
        };
        map_parallel(0..jobs.len() as u64, threads, || true, run)
    }
}

impl Default for Pool {
    fn default() -> Self {
        Self::new()
    }
}

/// Returns a function that advances a new progress bar by one job. The bar disappears when the function is dropped.
#[cfg(feature = "cli")]
fn progress_bar(what: &str, jobs: u64) -> impl Fn() + Sync + use<> {
    use indicatif::{ProgressBar, ProgressStyle};

    let style = ProgressStyle::with_template("{msg:24} {wide_bar} {pos}/{len} {elapsed} (eta {eta})");
    let style = style.unwrap_or_else(|_| ProgressStyle::default_bar());
    let bar = ProgressBar::new(jobs).with_style(style).with_message(what.to_owned());
    bar.tick();
    move || bar.inc(1)
}

#[cfg(not(feature = "cli"))]
fn progress_bar(_what: &str, _jobs: u64) -> impl Fn() + Sync + use<> {
    || {}
}

/// The results of `run` for `numbers`, in their order. No run starts once `may_start` is false.
pub(crate) fn map_parallel<T: Send>(
    numbers: Range<u64>,
    threads: usize,
    may_start: impl Fn() -> bool + Sync,
    run: impl Fn(u64) -> T + Sync,
) -> Vec<T> {
    let (numbers, results) = (Mutex::new(numbers), Mutex::new(BTreeMap::new()));
    let next =
        || numbers.lock().expect("the lock is never held during a run, so it cannot be poisoned").next();
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                while may_start()
                    && let Some(number) = next()
                {
                    let result = run(number);
                    results
                        .lock()
                        .expect("the lock is never held during a run, so it cannot be poisoned")
                        .insert(number, result);
                }
            });
        }
    });
    results
        .into_inner()
        .expect("the lock is never held during a run, so it cannot be poisoned")
        .into_values()
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_come_in_the_order_of_the_jobs() {
        let jobs: Vec<u64> = (0..100).collect();
        let squares: Vec<u64> = jobs.iter().map(|job| job * job).collect();
        for threads in [1, 3, 200] {
            assert_eq!(Pool { threads, progress: false }.map("squares", &jobs, |job| job * job), squares);
        }
    }
}
