//! `tidings-sim bench`: measures the simulator's speed.

use std::time::Duration;

use clap::Args;
use indicatif::ProgressBar;

use super::{Failure, pages, print_line};
use crate::bench::{Progress, SCENARIOS, Scenario};
use crate::speed::Speed;

/// Refresh interval of the progress line.
const TICK: Duration = Duration::from_millis(200);

#[derive(Debug, Args)]
pub(super) struct Bench {
    /// Scenarios to run. Defaults to all of them. Each scenario starts with an idle cluster. Then 1% of the members
    /// crash in the `crash-*` scenarios, and one member crashes in `quiet-100000`. After a crash, the scenario
    /// continues until all remaining members have detected the failures.
    #[arg(value_parser = scenario)]
    scenarios: Vec<Scenario>,
    /// Override the scenario's cluster size.
    #[arg(long, value_parser = clap::value_parser!(u32).range(2..=1_000_000))]
    members: Option<u32>,
    /// Override how long the cluster stays idle, in virtual time (for example, `60s`).
    #[arg(long, value_parser = crate::span::parse)]
    quiet: Option<Duration>,
    /// Number of runs per scenario.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    runs: u16,
    /// The RNG seed.
    #[arg(long, default_value_t = 1, value_parser = super::seed, allow_hyphen_values = true)]
    seed: u64,
    /// Check all invariants during the benchmark.
    #[arg(long)]
    checked: bool,
}

fn scenario(name: &str) -> Result<Scenario, String> {
    Scenario::named(name).ok_or_else(|| {
        let known: Vec<&str> = SCENARIOS.iter().map(|scenario| scenario.name).collect();
        format!("unknown scenario `{name}`; valid scenarios: {}", known.join(", "))
    })
}

impl Bench {
    pub(super) fn run(&self) -> Result<(), Failure> {
        let all = SCENARIOS.to_vec();
        let scenarios = if self.scenarios.is_empty() { &all } else { &self.scenarios };
        let members =
            scenarios.iter().map(|scenario| self.members.map_or(scenario.members, |it| it as usize));
        pages::enlarge(members.max().unwrap_or_default());
        let mut disagreed = false;
        let mut first = true;
        for scenario in scenarios {
            let mut scenario = scenario.clone();
            if let Some(members) = self.members {
                // Keep the fraction of members that crash the same.
                scenario.crash = (scenario.crash * members as usize).div_ceil(scenario.members);
                scenario.members = members as usize;
            }
            scenario.quiet = self.quiet.unwrap_or(scenario.quiet);
            for _ in 0..self.runs {
                disagreed |= !self.run_one(&scenario, first);
                first = false;
            }
        }
        if disagreed { Err(Failure::Found) } else { Ok(()) }
    }

    /// Returns whether all members agreed. Prints each figure as soon as it is known. Reports memory for the
    /// first cluster only, since later ones reuse what it freed.
    fn run_one(&self, scenario: &Scenario, first: bool) -> bool {
        let of = |speed: &Speed| Speed { bytes: speed.bytes.filter(|_| first), ..*speed };
        let Scenario { name, members, crash, within, .. } = scenario;
        let bar = ProgressBar::new_spinner();
        bar.set_message(format!("{name}: creating {members} members"));
        bar.enable_steady_tick(TICK);
        let measured = scenario.measure_telling(self.seed, self.checked, &mut |progress| match progress {
            Progress::Made(took) => bar.suspend(|| {
                print_line(format_args!("{name}: {members} members, created in {:.2} s", took.as_secs_f64()));
            }),
            Progress::At(time) => bar.set_message(format!("{name}: at {time} of virtual time")),
            Progress::Quiet(speed) => bar.suspend(|| print_line(format_args!("  quiet     {}", of(speed)))),
            Progress::Crash(speed) => {
                bar.suspend(|| print_line(format_args!("  {crash} crash  {}", of(speed))))
            }
        });
        bar.finish_and_clear();
        if !measured.agreed {
            eprintln!(
                "{name}: {within:?} after the crash, the remaining members still disagree about which members have \
                 failed"
            );
        }
        measured.agreed
    }
}
