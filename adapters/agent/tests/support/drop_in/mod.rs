//! Helpers of the `drop_in` tests that both programs use.

pub(crate) mod listeners;
pub(crate) mod reload;
pub(crate) mod site;
