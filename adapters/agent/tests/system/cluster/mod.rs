//! The `cluster` tests that need other programs, root or long timers.

mod channel;
mod early;
mod recorded;
