//! FOLDER

pub(crate) mod dial;
pub(crate) mod join;
pub(crate) mod join_table;
pub(crate) mod push_pull;
pub(crate) mod seeds;
pub(crate) mod streams;
