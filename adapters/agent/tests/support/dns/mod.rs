//! Helpers of the `dns` tests that both programs use.

pub(crate) mod client;
