//! `tidings-sim explain`: why a member sees another as suspect, failed, left or alive.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use tidings_core::Time;

use super::{Failure, print_line, read};

/// Explain why a member sees another as suspect, failed, left or alive: from the last update it received back
/// to the failed probe, and to the cause of each lost ping and ack.
#[derive(Debug, Args)]
pub(super) struct Explain {
    /// The script, a TOML file.
    script: PathBuf,
    /// The RNG seed.
    #[arg(long, default_value_t = 1, value_parser = super::seed, allow_hyphen_values = true)]
    seed: u64,
    /// Time since the start of the run; capped at its end.
    #[arg(long, value_parser = crate::span::parse)]
    at: Duration,
    /// The member whose view is explained.
    #[arg(long)]
    member: String,
    /// The member whose state is explained.
    #[arg(long)]
    about: String,
}

impl Explain {
    pub(super) fn run(&self) -> Result<(), Failure> {
        let script = read(&self.script)?;
        let at = Time::ZERO + self.at;
        let why = crate::explain::explain(&script, self.seed, at, &self.member, &self.about)?;
        print_line(why.to_string().trim_end());
        Ok(())
    }
}
