//! Small utilities.

pub(crate) mod defaults;
pub(crate) mod files;
pub(crate) mod hash;
pub mod speed;
pub(crate) mod xml;
