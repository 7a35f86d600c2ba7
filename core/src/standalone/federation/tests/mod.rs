//! Scenario and property tests for the border, and table-driven tests for routes and messages.

mod border;
mod messages;
mod routes;

use core::time::Duration;

const fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}
