//! Reads settings from flags and from JSON or HCL files.

mod assignments;
pub(crate) mod file;
pub(crate) mod flags;
pub mod hcl;
pub(crate) mod log_format;
pub(crate) mod sources;
pub(crate) mod unknown;
