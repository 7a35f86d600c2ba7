//! Whole agents under turmoil, in virtual time and on simulated disks (`.github/ARCHITECTURE.md#the-agents-simulation`).
//!
//! This is a separate program, because its hooks apply to the whole process. To try more seeds, run
//! `TIDINGS_SIM_SEEDS=0..100 cargo test -p tidings --test simulation survive_random_faults`.

mod acls;
mod harness;
#[path = "../support/program.rs"]
mod program;
mod random;
mod replicas;
mod single;
