//! The simulator as its users see it, one file a topic.

mod actors;
mod bugs;
mod determinism;
mod example;
mod explain;
mod failures;
mod faults;
mod fork;
mod found;
mod hostile;
mod liveness;
mod properties;
mod shrink;
mod story;
