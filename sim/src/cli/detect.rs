//! `tidings-sim detect`: measures failure detection with and without fast detection, using the same seeds.

use std::time::Duration;

use clap::{Args, ValueEnum};

use super::print_line;
use crate::measure::detection::Setup;

/// How long members are blocked, and how long they run in between, in milliseconds.
const BLOCKED: [u64; 5] = [512, 2048, 8192, 16_384, 32_768];
const PAUSES: [u64; 6] = [1, 16, 256, 1024, 4096, 16_384];
/// One in this many members is blocked.
const SHARES: [usize; 4] = [32, 16, 8, 4];

/// Compare failure detection with the fast detection feature turned on and off. Measures the detection time for `crash`
/// and `power-loss`, and counts false positives for `blocked`.
#[derive(Debug, Args)]
pub(super) struct Detect {
    /// The fault to inject.
    fault: Scenario,
    /// Cluster sizes to measure, separated by commas.
    #[arg(long, value_delimiter = ',', default_value = "128", value_parser = clap::value_parser!(u32).range(2..=100_000))]
    members: Vec<u32>,
    /// Number of crashes or power losses to simulate for each cluster size.
    #[arg(long, default_value_t = 40, value_parser = clap::value_parser!(u16).range(1..))]
    failures: u16,
    /// Fraction of packets to drop, from 0 to 0.9. Applies only to `crash` and `power-loss`.
    #[arg(long, default_value_t = 0.0, value_parser = super::spread::share)]
    loss: f64,
    /// The RNG seed.
    #[arg(long, default_value_t = 1, value_parser = super::seed, allow_hyphen_values = true)]
    seed: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Scenario {
    /// A process exits. Its host stays up and refuses connections.
    Crash,
    /// A host stops responding.
    PowerLoss,
    /// Up to a quarter of the members are repeatedly blocked from sending and receiving.
    Blocked,
}

impl Detect {
    pub(super) fn run(&self) {
        let sizes = self.members.iter().map(|members| *members as usize);
        if self.fault == Scenario::Blocked {
            print_line(
                "false positives, with and without fast detection (the numbers in parentheses count only the false \
                 positives that healthy members reported)",
            );
            print_line("members  blocked for            fast         without");
            for (members, millis) in sizes.flat_map(|members| BLOCKED.map(|millis| (members, millis))) {
                let [fast, without] =
                    [true, false].map(|is_fast| self.false_positives(members, is_fast, millis));
                print_line(format_args!("{members:>7} {millis:>9} ms {fast:>15} {without:>15}"));
            }
        } else {
            print_line(
                "seconds until all members detect a failure, with and without fast detection (median / maximum)",
            );
            print_line("members            fast         without");
            for members in sizes {
                let [fast, without] = [true, false].map(|is_fast| self.times(members, is_fast));
                print_line(format_args!("{members:>7} {fast:>15} {without:>15}"));
            }
        }
    }

    fn times(&self, members: usize, is_fast: bool) -> String {
        // Each cluster loses at most 2% of its members, but at least one.
        let (failures, is_power_loss) = (usize::from(self.failures), self.fault == Scenario::PowerLoss);
        let each = (members / 50).clamp(1, failures);
        let setups = (0..).map(|run| Setup { members, is_fast, seed: self.seed.wrapping_add(run) });
        let mut times: Vec<Duration> = setups
            .flat_map(|setup| setup.detection_times(each, is_power_loss, self.loss))
            .take(failures)
            .collect();
        times.sort_unstable();
        format!("{:.1} / {:.1}", times[failures / 2].as_secs_f64(), times[failures - 1].as_secs_f64())
    }

    fn false_positives(&self, members: usize, is_fast: bool, millis: u64) -> String {
        let (setup, blocked) = (Setup { members, is_fast, seed: self.seed }, Duration::from_millis(millis));
        let (mut all, mut by_healthy) = (0, 0);
        for (share, pause) in SHARES.into_iter().flat_map(|share| PAUSES.map(|pause| (share, pause))) {
            let counts =
                setup.false_positives(members.div_ceil(share), blocked, Duration::from_millis(pause));
            (all, by_healthy) = (all + counts.0, by_healthy + counts.1);
        }
        format!("{all} ({by_healthy})")
    }
}
