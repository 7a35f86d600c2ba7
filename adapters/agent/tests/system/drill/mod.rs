//! A drill of routine operations. Five real agents run services whose true state the test knows. Clients of every agent
//! use DNS, HTTP, blocking queries, a handler and a lock, while the test performs the [operations] in a seeded order.
//! [`expectations`] checks everything that the clients see. The replicated store has a separate drill in [`replicas`],
//! and lasting faults have theirs in [`lookups`].
//!
//! | Variable | Value |
//! |---|---|
//! | `TIDINGS_FAULT_SEEDS` | `7`, or `0..20`. A seed decides the order of the operations, their hosts and their timing |
//! | `TIDINGS_DRILL` | Only these operations, such as `Crash,Reboot` |
//! | `TIDINGS_DRILL_AGENT` | The agent to test, instead of this build |
//! | `TIDINGS_RELEASED` | The agent of the last release. Without it, the drill has no upgrade |

mod clients;
mod expectations;
mod fleet;
mod lookups;
mod operations;
mod replicas;

use std::env;

use self::fleet::Fleet;
use self::operations::Operation;
use crate::consistency::seeds;
use crate::support::{needs, sandbox};

#[test]
fn clients_get_right_answers_during_routine_operations() {
    if sandbox::is_inside() {
        return seeds().for_each(run);
    }
    needs!(SANDBOX);
    let test = "drill::clients_get_right_answers_during_routine_operations";
    let failed: Vec<u64> = seeds().filter(|seed| !sandbox::passes_inside(test, *seed)).collect();
    assert!(failed.is_empty(), "seeds {failed:?} failed; see above");
}

fn run(seed: u64) {
    println!("TIDINGS_FAULT_SEEDS={seed}");
    let mut rng = fastrand::Rng::with_seed(seed);
    let mut operations = Operation::available();
    rng.shuffle(&mut operations);
    if let Ok(only) = env::var("TIDINGS_DRILL") {
        operations.retain(|operation| only.split(',').any(|name| name == format!("{operation:?}")));
        assert_eq!(operations.len(), only.split(',').count(), "choose from {:?}", Operation::available());
    }
    let mut fleet = Fleet::start(seed);
    for operation in operations {
        operation.perform(&mut fleet, &mut rng);
        fleet.settle();
    }
    fleet.check_doctor();
    let (responses, violations) = fleet.expected.results();
    println!("{responses} responses were checked");
    assert!(violations.is_empty(), "seed {seed}:\n{}", violations.join("\n"));
}
