//! Helpers that the tests of several crates share. This crate is not published.

pub mod conformance;
#[cfg(feature = "driver")]
pub mod driver;
#[cfg(feature = "linear")]
pub mod linear;
pub mod loopback;
pub mod process;
pub mod reference;
pub mod replay;
pub mod seeds;
pub mod skip;
pub mod wait;
