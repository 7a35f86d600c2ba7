//! The pending events of a world, ordered by virtual time.

pub(crate) mod queue;
pub(crate) mod schedule;
pub(crate) mod ties;
