//! Actors on simulated members.

#[path = "../../examples/lease.rs"]
mod example;
#[allow(unreachable_pub, reason = "it is written for a crate of its own")]
#[path = "../../../core/examples/actors/hits.rs"]
pub(crate) mod hits;

mod calls;
mod history;
mod lease;
mod replay;
mod timeline;

use std::time::Duration;

use hits::Hits;
use tidings_sim::{ActorRider, Plan};

const fn secs(n: u64) -> Duration {
    Duration::from_secs(n)
}

/// All `size` hosts count hits.
fn with_hits(plan: Plan, size: usize) -> Plan<ActorRider<Hits>> {
    plan.configure(|_, config| config.tags.insert("app", "hits"))
        .actors(move |_| Hits { size, ..Hits::default() })
}

#[test]
fn the_front_page_shows_the_actor_that_is_tested() {
    let source = include_str!("../../../core/examples/actors/hits.rs");
    let docs = include_str!("../../src/lib.rs").replace("//! ", "").replace("//!", "");
    assert!(docs.contains(source), "copy hits.rs to the documentation in lib.rs");
}
