//! The agent's configuration: files and flags in, a checked [`AgentConfig`] out.
//!
//! Every setting is a row in `settings.rs`: start there to add one.

mod access;
mod consul;
mod control;
mod definitions;
mod dns;
mod dns_settings;
mod error;
mod file;
mod flags;
pub(crate) mod fuzz;
mod hcl;
mod http;
mod keys;
mod load;
mod mdns;
mod net;
#[cfg(test)]
mod reference;
mod registry;
mod resolve;
mod row;
mod salvage;
mod sections;
mod seeds;
mod settings;
mod sources;
mod tags;
mod timings;
mod unknown;
mod values;
mod wan;

pub use self::access::AccessConfig;
pub use self::control::EncryptionConfig;
pub use self::definitions::{Defined, Definition, DefinitionKind};
pub use self::dns::{DnsConfig, ServiceTtl, Soa, Truncation};
pub use self::dns_settings::DnsSettings;
pub use self::error::ConfigError;
pub(crate) use self::error::hint_of;
pub(crate) use self::file::parse_as;
pub use self::flags::{FlagError, Flags};
pub use self::keys::{decode_key, render_keyring};
pub use self::mdns::MdnsConfig;
pub(crate) use self::net::resolve_with_port;
pub use self::registry::{HttpConfig, RegistryConfig, RestConfig, StoreConfig};
#[doc(hidden)]
#[allow(deprecated)]
pub use self::resolve::Live;
pub use self::resolve::{AgentConfig, ReloadableConfig, resolve};
pub use self::sections::WanSettings;
pub use self::sections::{AccessSettings, ControlSettings, HttpSettings, MdnsSettings};
pub(crate) use self::seeds::{SeedHost, SeedList, seed_host};
pub use self::tags::render_tags;
pub use self::timings::TimingSettings;
pub use self::values::Settings;
pub(crate) use self::wan::GatewayConfig;
pub use self::wan::WanConfig;
