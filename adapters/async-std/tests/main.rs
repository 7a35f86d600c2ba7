//! The driver conformance tests on each executor.

#[cfg(feature = "async-std")]
mod conformance;
mod on_smol;
