//! `tidings-sim compare`: runs two scripts with the same seeds and compares the results.

use std::path::PathBuf;

use clap::Args;
use indicatif::ProgressBar;

use super::{Failure, Printer, read, write};
use crate::compare::{Comparison, figures};
use crate::paper::pool::map_parallel;

/// Compare two scripts or configurations by running both with the same seeds.
///
/// For each measurement, prints the distribution of each script's results, and the mean difference between the scripts
/// for the same seed, with a 95% confidence interval.
#[derive(Debug, Args)]
pub(super) struct Compare {
    /// Path to the first script (TOML).
    a: PathBuf,
    /// Path to the second script. It should differ from the first script only in what you want to compare, such as
    /// `[config]`.
    b: PathBuf,
    /// Range of seeds to run, as `A..B` (B is exclusive).
    #[arg(long, default_value = "0..50", value_parser = super::check::seeds)]
    seeds: (u64, u64),
    /// Number of simulations to run in parallel.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: u16,
    /// Write each run's measurements as CSV to this file (`-` for stdout).
    #[arg(long)]
    csv: Option<PathBuf>,
}

impl Compare {
    pub(super) fn run(&self) -> Result<(), Failure> {
        let scripts = [read(&self.a)?, read(&self.b)?];
        let printer = Printer::creating(self.csv.iter())?;
        let (from, to) = self.seeds;
        let bar = ProgressBar::new(to - from);
        let run = |seed| {
            let measured = [0, 1].map(|side| {
                let (run, recording) = crate::report::record(&scripts[side], seed);
                figures(&recording, &run.outcome)
            });
            bar.inc(1);
            (seed, measured)
        };
        let runs = map_parallel(from..to, self.jobs.into(), || true, run);
        bar.finish_and_clear();
        let comparison = Comparison { runs };
        if let Some(path) = &self.csv {
            write(path, comparison.csv().trim_end())?;
        }
        printer.print_line(format_args!("A: {}\nB: {}\n{comparison}", self.a.display(), self.b.display()));
        Ok(())
    }
}
