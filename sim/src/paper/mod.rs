//! The published experiments, run with our own core.
//!
//! Each prints the published figure beside ours, with its confidence interval and the band in
//! which it has to lie. The SWIM of the papers is the same core with mechanisms switched off.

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
    /// Members drawn at random, as in the papers.
    AtRandom,
    /// Successors on rings, the default. A member declares no other dead until it has been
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
            // Digests follow from it.
            config.gossip.interval = gossip.interval;
        }
    }
}

/// How much of an experiment is run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scale {
    /// Few seeds, and for Lifeguard a part of the grid: minutes on two cores.
    Reduced,
    /// The paper's set-up.
    Full {
        /// Runs of each combination; `None`: as many as the paper's.
        times: Option<u64>,
    },
}

impl Scale {
    /// Runs of each combination, where a reduced experiment has `reduced` and the paper's `full`.
    #[must_use]
    pub fn runs(self, reduced: u64, full: u64) -> u64 {
        match self {
            Scale::Reduced => reduced,
            Scale::Full { times } => times.unwrap_or(full),
        }
    }
}
