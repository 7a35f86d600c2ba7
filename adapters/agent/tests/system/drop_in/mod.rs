//! The `drop_in` tests that need other programs, root or long timers.

mod api;
mod configuration;
mod reload;
