//! `tidings-sim paper`: reproduces published experiments.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

use super::{Failure, Printer, write};
use crate::paper::table::Verdict;
use crate::paper::{self, Dissemination, Pool, Record, Scale, Table};

/// A published experiment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Experiment {
    /// SWIM: message load, detection time, dissemination time and the effect of packet loss (Das, Gupta, Motivala
    /// 2002).
    Swim,
    /// Lifeguard: detection time, false positives and message load (Dadgar, Phillips, Currey 2018).
    Lifeguard,
    /// Epidemic algorithms: how fast and how far gossip spreads an update (Demers et al. 1987; Karp et al. 2000).
    Epidemic,
}

#[derive(Debug, Args)]
pub(super) struct Paper {
    /// The experiment to reproduce.
    #[arg(value_enum)]
    experiment: Experiment,
    /// Run a smaller version of the experiment, which takes minutes on two cores. CI uses this flag. Without it,
    /// `lifeguard` tests every parameter combination in the paper, for all five protocol configurations and nine
    /// suspicion timeout settings. The full experiment takes 63,180 runs and about seven hours of CPU time. See also
    /// --times and --runs.
    #[arg(long)]
    reduced: bool,
    /// Use ring gossip (the Tidings default) instead of the paper's random gossip. Applies only to `lifeguard`. The
    /// results are printed in the usual tables, but are not checked against the paper.
    #[arg(long)]
    rings: bool,
    /// Number of runs per parameter combination. Defaults to the number used in the paper.
    #[arg(long, conflicts_with = "reduced", value_parser = clap::value_parser!(u16).range(1..=10_000))]
    times: Option<u16>,
    /// The RNG seed for the first run. Later runs use the following seeds.
    #[arg(long, default_value_t = 1, value_parser = super::seed, allow_hyphen_values = true)]
    seed: u64,
    /// Number of simulations to run in parallel. Defaults to the number of CPUs.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
    /// Save the result of each `lifeguard` run to this file, one per line, so that you can resume an interrupted
    /// experiment. Runs that are already in the file are skipped. Use a new file for each build of the simulator.
    #[arg(long)]
    runs: Option<PathBuf>,
    /// Write the tables as JSON to this file (`-` for stdout).
    #[arg(long)]
    json: Option<PathBuf>,
    /// Write the tables as CSV to this file (`-` for stdout).
    #[arg(long)]
    csv: Option<PathBuf>,
}

impl Paper {
    pub(super) fn run(&self) -> Result<(), Failure> {
        let printer = Printer::creating(self.json.iter().chain(&self.csv))?;
        let tables = self.tables()?;
        for table in &tables {
            printer.print_line(table);
        }
        if let Some(path) = &self.json {
            let records: Vec<_> = tables.iter().map(Table::record).collect();
            write(path, &serde_json::to_string_pretty(&records).map_err(|error| error.to_string())?)?;
        }
        if let Some(path) = &self.csv {
            write(path, &paper::table::csv(&tables))?;
        }
        let count = |verdict| tables.iter().map(|table| table.with(verdict).count()).sum::<usize>();
        let (ok, outside, missed) = (count(Verdict::Ok), count(Verdict::Outside), count(Verdict::Missed));
        printer.print_line(format_args!(
            "results: {ok} within tolerance, {outside} outside for a known reason, {missed} missed"
        ));
        if missed == 0 { Ok(()) } else { Err(Failure::Found) }
    }

    fn tables(&self) -> Result<Vec<Table>, String> {
        if self.runs.is_some() && self.experiment != Experiment::Lifeguard {
            return Err(
                "--runs applies only to `lifeguard`; remove the flag. The other experiments finish in minutes, so \
                 they do not save their progress".into());
        }
        if self.rings && self.experiment != Experiment::Lifeguard {
            return Err(
                "--rings applies only to `lifeguard`; `swim` already includes results for ring gossip".into(),
            );
        }
        let record = self.runs.as_deref().map(Record::open).transpose()?;
        let mut pool = Pool { progress: true, ..Pool::new() };
        if let Some(jobs) = self.jobs {
            pool.threads = jobs.into();
        }
        let scale = match (self.reduced, self.times) {
            (true, _) => Scale::Reduced,
            (false, times) => Scale::Full { times: times.map(u64::from) },
        };
        Ok(match self.experiment {
            Experiment::Swim => paper::swim_tables::tables(scale, self.seed, &pool),
            Experiment::Lifeguard => {
                let dissemination = if self.rings { Dissemination::OnRings } else { Dissemination::AtRandom };
                paper::lifeguard_tables::tables_told(dissemination, scale, self.seed, &pool, record.as_ref())
            }
            Experiment::Epidemic => paper::epidemic::tables(scale, self.seed, &pool),
        })
    }
}
