//! Helpers of the `cluster` tests that both programs use.

pub(crate) mod agents;
pub(crate) mod channel;
pub(crate) mod early;
pub(crate) mod elsewhere;
