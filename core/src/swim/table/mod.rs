//! FOLDER

pub(crate) mod claim;
pub mod member;
pub(crate) mod members;
pub(crate) mod meta;
pub(crate) mod ring_order;
pub(crate) mod successors;
pub mod tags;
pub(crate) mod version_counts;
