//! The `doctor` tests that need other programs, root or long timers.

mod disk;
mod etcd;
