//! Whole agents under turmoil, in virtual time and on simulated disks (`.github/ARCHITECTURE.md#the-agents-simulation`).
//!
//! This is a module of the agent's unit tests, because it needs the hooks in `util::env`. To try more seeds, run
//! `TIDINGS_SIM_SEEDS=0..100 cargo test -p tidings --lib survive_random_faults`.

mod harness;
mod random;
mod replicas;
mod single;
