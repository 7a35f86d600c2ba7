//! Measurements of the protocol and of the simulator itself.

pub mod bench;
pub mod compare;
pub(crate) mod detection;
pub mod spread;
pub mod statistics;
pub(crate) mod storm;
