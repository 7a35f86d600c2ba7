//! Data structures that the checkers share.

pub(crate) mod claim;
pub(crate) mod expiring_map;
pub(crate) mod names;
