//! FOLDER

pub(crate) mod address_change;
pub(crate) mod address_conflict;
pub(crate) mod incarnation_limit;
pub(crate) mod merge;
pub(crate) mod precedence;
pub(crate) mod refutations;
