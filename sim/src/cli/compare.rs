//! `tidings-sim compare`: runs two scripts with the same seeds and compares the results.

use std::path::PathBuf;

use clap::Args;
use indicatif::ProgressBar;

use super::{Failure, Printer, read, write};
use crate::compare::{Comparison, measure};
use crate::paper::pool::map_parallel;

/// Compare two scripts or configurations over the same seeds: distributions side by side, and the paired
/// difference with its 95 % confidence interval.
#[derive(Debug, Args)]
pub(super) struct Compare {
    /// The first script, a TOML file.
    a: PathBuf,
    /// The second script. It should differ only in what is compared, such as `[config]`.
    b: PathBuf,
    /// The seeds, `A..B` (B excluded).
    #[arg(long, default_value = "0..50", value_parser = super::check::seeds)]
    seeds: (u64, u64),
    /// Number of parallel runs.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: u16,
    /// Write the figures of each run to this file (`-`: print them).
    #[arg(long)]
    csv: Option<PathBuf>,
}

impl Compare {
    pub(super) fn run(&self) -> Result<(), Failure> {
        let scripts = [read(&self.a)?, read(&self.b)?];
        let printer = Printer::creating(self.csv.iter())?;
        let (from, to) = self.seeds;
        let run = |seed| (seed, [0, 1].map(|side| measure(&scripts[side], seed)));
        let runs = map_parallel(from..to, self.jobs.into(), &ProgressBar::new(to - from), || true, run);
        let comparison = Comparison { runs };
        if let Some(path) = &self.csv {
            write(path, comparison.csv().trim_end())?;
        }
        printer.print_line(format_args!("A: {}\nB: {}\n{comparison}", self.a.display(), self.b.display()));
        Ok(())
    }
}
