//! Tests of the simulator, and tests that run the rest of Tidings in it.

mod actors;
mod bugs;
mod determinism;
mod discovery;
mod example;
mod explain;
mod failures;
mod faults;
mod fork;
mod found;
mod hostile;
mod invariants;
mod liveness;
mod lives;
mod packet_size;
mod properties;
mod protocol;
mod replace;
mod report;
mod scenarios;
mod shrink;
mod store;
mod story;
mod support;
mod turmoil;
