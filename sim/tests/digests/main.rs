//! Prints the digest of each of a few simulated runs. `.ci/platforms` checks that every target prints the same.
//!
//! WebAssembly has no standard output, so `print.mjs` calls the two exported functions instead of `main`.

use tidings_sim::Scenario;
use tidings_sim::federation::{self, FederationScript};

const SCRIPTS: [&str; 6] = [
    include_str!("../../scripts/accidents.toml"),
    include_str!("../../scripts/mixed.toml"),
    include_str!("../../scripts/partition.toml"),
    include_str!("../../scripts/registry.toml"),
    include_str!("../../scripts/services.toml"),
    include_str!("../../scripts/talk.toml"),
];
const DATACENTERS: &str = include_str!("../../scripts/datacenters/lossy.toml");
const SEEDS: usize = 3;

#[unsafe(no_mangle)]
extern "C" fn run_count() -> usize {
    (SCRIPTS.len() + 1) * SEEDS
}

#[unsafe(no_mangle)]
extern "C" fn run_digest(index: usize) -> u64 {
    let seed = (index % SEEDS) as u64;
    let outcome = match SCRIPTS.get(index / SEEDS) {
        Some(script) => Scenario::parse(script).unwrap().run(seed),
        None => federation::run(&FederationScript::parse(DATACENTERS).unwrap(), seed).0,
    };
    assert!(outcome.violation.is_none(), "run {index}: {:?}", outcome.violation);
    u64::from_str_radix(&outcome.digest.to_string(), 16).unwrap()
}

fn main() {
    (0..run_count()).for_each(|index| println!("{index} {:x}", run_digest(index)));
}
