//! Helpers of the `start` tests that both programs use.

pub(crate) mod host;
