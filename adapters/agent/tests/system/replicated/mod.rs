//! The `replicated` tests that need other programs, root or long timers.

mod failover;
mod membership;
mod operations;
mod outage;
