//! The published experiments, run with our own core.
//!
//! Each experiment prints the published figure next to ours, with our confidence interval and the band (the acceptable
//! range) that our figure must fall in. The papers' SWIM is the same core with features disabled.

pub mod epidemic;
pub mod lifeguard;
pub mod lifeguard_grid;
mod lifeguard_published;
pub mod lifeguard_tables;
pub mod pool;
pub mod record;
pub mod stats;
pub mod swim;
pub mod swim_loss;
pub mod swim_tables;
pub mod table;

use tidings_core::Config;

pub use pool::Pool;
pub use record::Record;
pub use table::{Band, Row, Table};

/// How members choose gossip targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dissemination {
    /// Randomly chosen members, as in the papers.
    AtRandom,
    /// Successors on the rings, which is the default. A member does not declare another dead until it has been
    /// [receiving](tidings_core::config::Suspicion::hearing) for a while.
    OnRings,
}

#[doc(hidden)]
pub use self::Dissemination as Told;

impl Dissemination {
    fn configure(self, config: &mut Config) {
        let Config { gossip, suspicion, .. } = Config::lan("", ([0, 0, 0, 0], 0).into());
        let ours = self == Dissemination::OnRings;
        config.gossip.rings = ours;
        config.suspicion.hearing = suspicion.hearing.filter(|_| ours);
        if ours {
            // The timing of digests is derived from the gossip interval.
            config.gossip.interval = gossip.interval;
        }
    }
}

/// How much of an experiment is run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scale {
    /// Few seeds, and for Lifeguard only part of the grid. Takes minutes on two cores.
    Reduced,
    /// The paper's full setup.
    Full {
        /// Runs per combination, or `None` for as many as in the paper.
        times: Option<u64>,
    },
}

impl Scale {
    /// Number of runs per combination, given the counts for the reduced and the full experiment.
    #[must_use]
    pub fn runs(self, reduced: u64, full: u64) -> u64 {
        match self {
            Scale::Reduced => reduced,
            Scale::Full { times } => times.unwrap_or(full),
        }
    }
}
