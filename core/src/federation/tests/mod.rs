//! The border by stories and laws, routes and messages by tables.

mod border;
mod messages;
mod routes;

use core::time::Duration;

const fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}
