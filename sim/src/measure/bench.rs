//! Benchmarks of the simulator itself: named, timed scenarios.
//!
//! The simulator's speed depends mostly on memory access. Each simulation event touches a different node, whose data is
//! no longer in the CPU cache.
//!
//! The CPU profile has no single hot spot. The largest items are looking up members in shared tries, allocating and
//! copying packets, and LZW compression. To be much faster, the simulator would have to pass packets between nodes
//! without encoding them, and it would then no longer test the code that runs in production.

use std::time::Duration;

use tidings_core::{Status, Time};

use crate::check::Checks;
use crate::harness::cluster::Cluster;
use crate::net::HostId;
use crate::speed::{Speed, Stopwatch, growth, processor_time, resident_bytes};

/// How often to check whether all members have detected a crash.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Number of progress reports during the quiet phase.
const SLICES: u32 = 50;

/// A benchmark scenario: a cluster that starts converged, stays quiet for a while, and then may lose members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scenario {
    /// The scenario's name on the command line.
    pub name: &'static str,
    /// Number of hosts at the start of the run.
    pub members: usize,
    /// Length of the quiet phase, in virtual time.
    pub quiet: Duration,
    /// Number of members that crash at once after the quiet phase. The run continues until all others
    /// agree that they have failed.
    pub crash: usize,
    /// Virtual time allowed for that agreement.
    pub within: Duration,
}

/// All scenarios.
pub const SCENARIOS: [Scenario; 5] = [
    quiet("quiet-1000", 1_000, 60),
    quiet("quiet-4000", 4_000, 30),
    Scenario { crash: 10, ..quiet("crash-1000", 1_000, 5) },
    Scenario { crash: 100, ..quiet("crash-10000", 10_000, 5) },
    Scenario { crash: 1, ..quiet("quiet-100000", 100_000, 5) },
];

const fn quiet(name: &'static str, members: usize, seconds: u64) -> Scenario {
    let (quiet, within) = (Duration::from_secs(seconds), Duration::from_secs(300));
    Scenario { name, members, quiet, crash: 0, within }
}

/// The measurements of a scenario.
#[derive(Clone, Debug)]
pub struct Measured {
    /// Speed during the quiet phase.
    pub quiet: Speed,
    /// Speed from the crash until all members agreed on it, or `None` if no member crashed.
    pub crash: Option<Speed>,
    /// Wall time taken to create the cluster.
    pub start: Duration,
    /// Whether all members agreed within the time allowed.
    pub agreed: bool,
}

/// A progress report from a running scenario.
#[derive(Clone, Copy, Debug)]
pub enum Progress<'a> {
    /// The cluster was created, which took this much wall time.
    Made(Duration),
    /// The run has reached this virtual time.
    At(Time),
    /// The quiet phase is over.
    Quiet(&'a Speed),
    /// All members agree on the crash, or the wait has timed out.
    Crash(&'a Speed),
}

impl Scenario {
    /// Looks up a scenario by name.
    #[must_use]
    pub fn named(name: &str) -> Option<Scenario> {
        SCENARIOS.into_iter().find(|scenario| scenario.name == name)
    }

    /// Runs the scenario. If `checked` is set, also checks all invariants.
    ///
    /// ```
    /// use std::time::Duration;
    /// use tidings_sim::bench::Scenario;
    ///
    /// let known = Scenario::named("crash-1000").expect("it is one of SCENARIOS");
    /// let small = Scenario { members: 30, crash: 1, quiet: Duration::from_secs(2), ..known };
    /// let measured = small.measure(7, true);
    /// assert!(measured.crash.is_some() && measured.agreed);
    /// println!("quiet {}", measured.quiet);
    /// ```
    ///
    /// # Panics
    /// If an invariant is violated.
    #[must_use]
    pub fn measure(&self, seed: u64, checked: bool) -> Measured {
        self.measure_telling(seed, checked, &mut |_| {})
    }

    /// Like [`measure`](Self::measure), but reports progress, because a run with 100,000 members takes a long time.
    ///
    /// # Panics
    /// If an invariant is violated.
    #[must_use]
    pub fn measure_telling(
        &self,
        seed: u64,
        checked: bool,
        on_progress: &mut dyn FnMut(Progress<'_>),
    ) -> Measured {
        let before = resident_bytes();
        let started = Stopwatch::start();
        let plan = Cluster::lan(self.members).seed(seed).keep_events(false);
        let plan = plan.configure(|_, config| config.trace = checked);
        let mut cluster = plan.start();
        if checked {
            cluster.watch_from_now(Checks::new());
        }
        let start = started.elapsed();
        on_progress(Progress::Made(start));
        let quiet = timed(&mut cluster, before, |cluster| {
            let until = cluster.now() + self.quiet;
            while cluster.now() < until {
                let left = until.since(cluster.now());
                cluster.run((self.quiet / SLICES).max(POLL_INTERVAL).min(left));
                on_progress(Progress::At(cluster.now()));
            }
        });
        on_progress(Progress::Quiet(&quiet));
        let crashed = self.victims();
        let mut agreed = true;
        let crash = (self.crash > 0).then(|| {
            timed(&mut cluster, before, |cluster| {
                for host in &crashed {
                    cluster.crash(*host);
                }
                agreed = know(cluster, &crashed, self.within, on_progress);
            })
        });
        if let Some(crash) = &crash {
            on_progress(Progress::Crash(crash));
        }
        Measured { quiet, crash, start, agreed }
    }

    /// The hosts that crash, spread evenly over the host IDs. Never includes the first host.
    fn victims(&self) -> Vec<HostId> {
        (0..self.crash).map(|nth| (2 * nth + 1) * self.members / (2 * self.crash)).collect()
    }
}

/// Times an operation on a cluster.
fn timed(cluster: &mut Cluster, before: Option<u64>, what: impl FnOnce(&mut Cluster)) -> Speed {
    let (wall, virtual_start, inputs) = (Stopwatch::start(), cluster.now(), cluster.tally().inputs);
    let processor = processor_time();
    what(cluster);
    Speed {
        virtual_time: cluster.now().since(virtual_start),
        wall_time: wall.elapsed(),
        processor_time: processor_time().zip(processor).map(|(after, before)| after.saturating_sub(before)),
        inputs: cluster.tally().inputs - inputs,
        members: cluster.hosts().len(),
        bytes: growth(before),
    }
}

/// Runs until every running host sees the victims as failed and all others as alive. Returns `false` on timeout.
fn know(
    cluster: &mut Cluster,
    crashed: &[HostId],
    within: Duration,
    on_progress: &mut dyn FnMut(Progress<'_>),
) -> bool {
    let until: Time = cluster.now() + within;
    let reported =
        |cluster: &Cluster| crashed.iter().all(|of| cluster.status(0, *of) == Some(Status::Failed));
    while !(reported(cluster) && cluster.converged()) {
        if cluster.now() >= until {
            return false;
        }
        cluster.run(POLL_INTERVAL);
        on_progress(Progress::At(cluster.now()));
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crash_is_measured_until_all_know_of_it() {
        let scenario = Scenario { members: 40, crash: 2, ..quiet("small", 40, 3) };
        assert_eq!(scenario.victims(), [10, 30]);
        let (mut steps, mut reached) = (0, Time::ZERO);
        let measured = scenario.measure_telling(1, true, &mut |progress| match progress {
            Progress::At(time) => reached = time,
            _ => steps += 1,
        });
        assert!(measured.agreed && steps == 3);
        assert!(reached.since(Time::ZERO) > Duration::from_secs(4), "{reached}");
        assert_eq!(measured.quiet.virtual_time, Duration::from_secs(3));
        // Each member probes twice per second, and each probe takes three inputs: the timer, a ping and an ack.
        assert!((600..900).contains(&measured.quiet.inputs), "{}", measured.quiet.inputs);
        let crash = measured.crash.unwrap();
        assert!(crash.virtual_time > Duration::from_secs(1), "{:?}", crash.virtual_time);
    }

    #[test]
    fn names_are_unique() {
        for scenario in SCENARIOS {
            assert_eq!(Scenario::named(scenario.name), Some(scenario));
        }
        assert_eq!(Scenario::named("quiet"), None);
    }
}
