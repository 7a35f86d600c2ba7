//! The pending events of a world, in the order of virtual time.

pub(crate) mod queue;
pub(crate) mod schedule;
pub(crate) mod ties;
