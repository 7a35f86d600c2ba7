//! `tidings-sim explain`: why a member sees another as suspect, failed, left or alive.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use tidings_core::Time;

use super::{Failure, print_line, read};

/// Explain why one member considers another suspect, failed, left or alive.
///
/// Follows the chain of events backward, from the last update that the member received to the probe that failed,
/// and shows why each ping or ack was lost.
#[derive(Debug, Args)]
pub(super) struct Explain {
    /// Path to the script (TOML).
    script: PathBuf,
    /// The RNG seed.
    #[arg(long, default_value_t = 1, value_parser = super::seed, allow_hyphen_values = true)]
    seed: u64,
    /// Explain the state at this virtual time (for example, `30s`). If the simulation ends earlier, the final state is
    /// explained.
    #[arg(long, value_parser = crate::span::parse)]
    at: Duration,
    /// The member whose view of the cluster you want explained (for example, `n0`).
    #[arg(long)]
    member: String,
    /// The member that --member considers suspect, failed, left or alive (for example, `n3`).
    #[arg(long)]
    about: String,
}

impl Explain {
    pub(super) fn run(&self) -> Result<(), Failure> {
        let script = read(&self.script)?;
        let at = Time::ZERO + self.at;
        let why =
            crate::explain::explain_scenario(&script, self.seed, at, (&self.member, &self.about), |plan| {
                plan
            })?;
        print_line(why.to_string().trim_end());
        Ok(())
    }
}
