//! Small utilities.

pub(crate) mod defaults;
pub(crate) mod files;
pub(crate) mod hash;
pub(crate) mod sliding_max;
pub mod speed;
pub(crate) mod xml;
