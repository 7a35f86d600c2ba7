//! The machines that simulated agents run on.

mod agent;
mod agreement;
pub(super) mod disk;
pub(super) mod hooks;
pub(super) mod http;
pub(super) mod images;
mod network;
pub(super) mod process;
pub(super) mod store;
mod world;

use std::time::Duration;

pub(super) use self::world::World;

pub(super) const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

pub(super) const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}
