//! The catalog that follows the node, and registrations as clients and configuration files write them.

pub(crate) mod decode;
pub(crate) mod definition;
mod directory;
mod dns_warnings;
pub(crate) mod join_state;
pub(crate) mod json;
pub(crate) mod mirror;
pub(crate) mod registration;
mod snapshots;
mod target;
pub(crate) mod unsupported;

pub(crate) use self::decode::Fields;
#[doc(hidden)]
pub use self::directory::Directory;
pub(crate) use self::directory::Touched;
pub use self::directory::{LiveCatalog, Watch};
pub(crate) use self::dns_warnings::{warning_of, warnings};
pub use self::registration::Allowed;
pub(crate) use self::registration::{
    Registration, RegistrationError, SCRIPTS_OFF, base_action, check_meta, lone_check, own_service, pairs,
};
pub(crate) use self::target::{NonstandardIpv4, with_default_host};

/// The check that every member has.
pub(crate) const SERF_HEALTH: &str = "serfHealth";
pub(crate) use self::directory::node_named;
