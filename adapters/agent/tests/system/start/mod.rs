//! The `start` tests that need other programs, root or long timers.

mod check_config;
mod host;
mod ipv6;
mod secrets;
mod seeds;
mod templates;
mod watchdog;
