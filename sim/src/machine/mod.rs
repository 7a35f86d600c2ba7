//! A simulated machine: its process, clock and disk.

pub(crate) mod clock;
pub(crate) mod disk;
pub(crate) mod host;
pub(crate) mod stalls;
pub(crate) mod wake;
