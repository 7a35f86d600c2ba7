//! `lock` and `elect`, and the supervision of the commands that they run.

pub(crate) mod child;
pub(crate) mod elect;
pub(crate) mod gate;
pub(crate) mod guard;
pub(crate) mod leading;
pub(crate) mod lock;
