//! The catalog that follows the node, and registrations as clients and configuration files write them.

pub(crate) mod decode;
mod directory;
mod dns_warnings;
pub(crate) mod json;
pub(crate) mod registration;

pub(crate) use self::decode::Fields;
#[doc(hidden)]
pub use self::directory::Directory;
pub use self::directory::{LiveCatalog, Watch};
pub(crate) use self::dns_warnings::{warning_of, warnings};
pub use self::registration::Allowed;
pub(crate) use self::registration::{
    Registration, RegistrationError, SCRIPTS_OFF, check_meta, lone_check, own_service, pairs,
};

/// The check that every member has.
pub(crate) const SERF_HEALTH: &str = "serfHealth";
