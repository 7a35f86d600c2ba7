//! The replicated store with real processes, commands and released files. `tests/simulation` covers the rest.

mod failover;
mod fixture;
mod membership;
mod operations;
mod outage;
mod released;
mod startup;
mod stored;

pub(crate) use self::fixture::{REPLICAS, Replicas};

/// What `store status` prints once the voters have compared their data.
const COMPARED: &str = "Data: equal on all voters";
