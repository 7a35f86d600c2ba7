//! What the benchmarks share: our node and what it is sent, the very same as in our own benchmarks, and
//! members as foca has them.
#![forbid(unsafe_code)]

#[path = "../../src/node.rs"]
pub mod node;
#[path = "../../src/packets.rs"]
pub mod packets;
#[path = "../../src/results.rs"]
pub mod results;
#[path = "../../src/states.rs"]
pub mod states;

pub mod named;
