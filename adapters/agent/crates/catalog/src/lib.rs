//! The catalog that follows the node, and registrations as clients and configuration files write them.
//!
//! This crate is internal to the `tidings` agent, and has no stable API.
#![forbid(unsafe_code)]
#![allow(rustdoc::private_intra_doc_links)]

mod backlog;
pub mod decode;
pub mod definition;
mod dns_warnings;
pub mod filter;
pub mod join_state;
pub mod json;
mod live;
pub mod mirror;
pub mod registration;
mod snapshots;
mod target;
pub mod unsupported;

pub use self::decode::Fields;
pub use self::dns_warnings::{warning_of, warnings};
#[doc(hidden)]
pub use self::live::Directory;
pub use self::live::Touched;
pub use self::live::{LiveCatalog, Watch};
pub use self::registration::Allowed;
pub use self::registration::{
    Registration, RegistrationError, SCRIPTS_OFF, base_action, check_meta, lone_check, own_service, pairs,
};
pub use self::target::{NonstandardIpv4, with_default_host};

/// The check that every member has.
pub const SERF_HEALTH: &str = "serfHealth";
pub use self::live::node_named;
