//! Simulates several datacenters that query each other over a WAN. Each datacenter is a cluster of agents, some of
//! which are gateways to the other datacenters. The agents run the production code for cross-datacenter queries,
//! [`Border`](tidings_core::federation::Border). See `sim/docs/simulating-datacenters.md` for a guide.
//!
//! ```
//! use tidings_sim::federation::{Figure, FederationScript, run};
//!
//! let script = FederationScript::parse(
//!     r#"
//!     time = "40s"
//!     datacenter = [{ name = "east" }, { name = "west" }]
//!     "#,
//! )?;
//! let (outcome, figures) = run(&script, 7);
//! assert_eq!(outcome.violation, None);
//! assert!(figures.max(Figure::FirstQuestion).is_some_and(|round_trips| round_trips < 3.2));
//! # Ok::<(), String>(())
//! ```
//!
//! # Invariants
//!
//! D1 to D6 are in the [table of invariants](crate::check).
//!
//! The time limits for remote requests apply only if, for the last 30 s, the WAN link has been up and at least one
//! gateway has been running on each side. While the link drops packets, the simulator measures the response times but
//! does not enforce the limits.
//!
//! The 2 s limit of D2 assumes round trips of up to 200 ms. An agent waits up to 1.2 s for a gateway to respond before
//! it tries other gateways. The retried request then takes three round trips, which together take at most 0.6 s.
//!
//! # Files
//!
//! | file | purpose |
//! |---|---|
//! | `layout` | clusters, agents and their hosts, and the RTTs between clusters |
//! | `mailbox` | the adapter between a simulated host and its agent |
//! | `agent`, `gateway` | what the agent's process does with its nodes and its `Border` |
//! | `outages` | the faults of a script, and how long each link and agent has been up |
//! | `simulation` | the event loop |
//! | `clients`, `checks`, `figures` | the workload of queries and changes, the invariants, and the measurements |

mod agent;
mod checks;
mod clients;
mod figures;
mod gateway;
mod layout;
mod mailbox;
mod outages;
mod simulation;

use std::panic::{self, AssertUnwindSafe};

use tidings_core::Time;

pub use self::figures::{Figure, Figures};
use self::simulation::Simulation;
use crate::run::{Outcome, broke_down};
pub use crate::script::federation::FederationScript;
use crate::speed::Stopwatch;

/// Runs a multi-datacenter script until it ends or violates an invariant. Returns the outcome and the measured
/// durations.
#[must_use]
pub fn run(script: &FederationScript, seed: u64) -> (Outcome, Figures) {
    let wall = Stopwatch::start();
    let mut simulation = Simulation::new(script, seed);
    let ended = panic::catch_unwind(AssertUnwindSafe(|| simulation.run()));
    let Simulation { world, figures, .. } = simulation;
    let outcome = Outcome {
        seed,
        violation: ended
            .map_or_else(|panicked| Some(broke_down(world.now(), panicked.as_ref())), Result::err),
        packets: Vec::new(),
        digest: world.digest(),
        virtual_time: world.now().since(Time::ZERO),
        wall_time: wall.elapsed(),
        members: world.hosts().len(),
        memory: None,
        healed_after: None,
        events: world.tally().inputs,
        datagrams: world.net().datagrams,
        bytes: world.net().datagram_bytes,
    };
    (outcome, figures)
}
