//! The agent's configuration: files and flags in, a checked [`AgentConfig`] out.
//!
//! Every setting is a row in `settings/mod.rs`: start there to add one.
//!
//! This crate is internal to the `tidings` agent, and has no stable API.
#![forbid(unsafe_code)]
#![allow(rustdoc::private_intra_doc_links)]

mod access;
mod backup;
mod consul;
mod control;
mod definitions;
mod dns;
mod error;
pub mod fuzz;
pub mod handlers;
mod http;
mod input;
mod keys;
mod listeners;
mod load;
mod log_file;
mod mdns;
mod net;
mod registry;
mod resolve;
mod salvage;
mod seeds;
mod settings;
mod store_tls;
mod tags;
mod template;
mod wan;

pub use self::access::AccessConfig;
pub use self::access::POLICY_BYTES_MAX;
pub use self::control::EncryptionConfig;
pub use self::definitions::{Defined, Definition, DefinitionKind};
pub use self::dns::{DnsConfig, ServiceTtl, Soa, Truncation};
pub use self::error::ConfigError;
pub use self::error::RejectedSource;
pub use self::input::file::parse_as;
pub use self::input::flags::watched::{LoadedFiles, WatchedFiles};
pub use self::input::flags::{FlagError, Flags};
pub use self::input::flags::{Invocation, RejectedFlags};
pub use self::input::hcl;
pub use self::input::log_format::LogFormatArguments;
pub use self::input::sources::configuration_files;
pub use self::keys::has_key_size;
pub use self::keys::{decode_key, generate_key, read_intact_keyring, render_keyring};
pub use self::listeners::{HttpConfig, RestConfig};
pub use self::mdns::MdnsConfig;
pub use self::net::resolve_with_port;
pub use self::registry::{GENERATION_META, RegistryConfig, StoreConfig};
#[doc(hidden)]
#[allow(deprecated)]
pub use self::resolve::Live;
pub use self::resolve::resolve_with_levels;
pub use self::resolve::{AgentConfig, ReloadableConfig, resolve};
#[doc(hidden)]
pub use self::seeds::SeedCommand;
pub use self::seeds::{SeedHost, SeedList, host_and_port, seed_host};
pub use self::settings::DEFAULT_DATACENTER;
pub use self::settings::changes::Reach;
pub use self::settings::dns_settings::DnsSettings;
#[doc(hidden)]
pub use self::settings::sections::ConsulMode;
pub use self::settings::sections::{
    AccessSettings, ControlSettings, HttpSettings, MdnsSettings, WanSettings,
};
pub use self::settings::timings::TimingSettings;
pub use self::settings::values::Settings;
pub use self::tags::render_tags;
pub use self::template::expand as expand_address_template;
pub use self::template::{AddressOrigins, AddressTemplate};
pub use self::template::{names_existing_interface, template_for};
pub use self::wan::GatewayConfig;
pub use self::wan::WanConfig;
pub use crate::handlers::watch::WatchConfig;
