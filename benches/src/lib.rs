//! What the benchmarks share.
//!
//! * [`node`]: a node by itself, for the benchmarks of the core; [`pair`]: two of them.
//! * [`packets`], [`states`]: what it is sent.
//! * [`fleet`]: real agents on this machine, for the programs that measure them.
//! * [`cluster`]: three servers and their clients, of Tidings or Consul.
//! * [`crowd`]: thousands of members in one process, for an agent among them.
//! * [`web`], [`srv`]: clients of an agent's HTTP and DNS that cost little themselves.
#![forbid(unsafe_code)]
#![deny(missing_docs)]

pub mod cluster;
pub mod crowd;
pub mod fleet;
pub mod node;
pub mod packets;
pub mod pair;
pub mod results;
pub mod srv;
pub mod states;
pub mod usage;
pub mod web;
