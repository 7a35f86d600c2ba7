//! The `datacenters` tests that need other programs, root or long timers.

mod border;
