//! The Tidings agent and command-line tool. The agent provides cluster membership, user events, queries and service
//! discovery through the same interfaces as HashiCorp Serf and Consul.
//!
//! Most users run this crate as a program: try `tidings agent -dev`, then `tidings members`. To join a cluster from
//! Rust without an agent, use `tidings-tokio`. To talk to a running agent, use
//! [`tidings-client`](tidings_client).
//!
//! You can also use this crate as a library, to embed a complete agent in a program or a test:
//!
//! ```no_run
//! use tidings::config::{Flags, resolve};
//! use tidings::log::{Level, Log};
//! use tidings::start::Agent;
//!
//! # async fn run() -> Result<(), Box<dyn std::error::Error>> {
//! let flags = Flags::parse(["-dev", "-node=web-1"]).map_err(|error| format!("{error:?}"))?;
//! let mut config = resolve(&flags.read()?, &mut |notice| eprintln!("{notice}"))?;
//! config.load_files(&mut |line| eprintln!("{line}"))?;
//! let agent = Agent::start(&config, Log::new(Level::Info, None)).await?;
//! agent.control().user_event("deploy".into(), "v1.2".into(), false).await?;
//! agent.shutdown(false).await;
//! # Ok(())
//! # }
//! ```
//!
//! # Modules
//!
//! The public API consists of [`start`], [`config`], [`control`] and [`log`]. This crate re-exports it from the internal
//! `tidings-agent-*` crates, which have no stable API themselves, and adds the command line.
#![forbid(unsafe_code)]

#[doc(hidden)]
pub mod cli;
#[doc(hidden)]
pub mod fuzz;
mod hidden;
mod released;

/// The agent's configuration: [`resolve`](config::resolve) turns files and flags into a validated
/// [`AgentConfig`](config::AgentConfig).
pub mod config {
    #[doc(inline)]
    pub use tidings_agent_config::{
        AccessConfig, AccessSettings, AgentConfig, ConfigError, ControlSettings, Defined, Definition,
        DefinitionKind, DnsConfig, DnsSettings, EncryptionConfig, FlagError, Flags, HttpConfig, HttpSettings,
        MdnsConfig, MdnsSettings, RegistryConfig, ReloadableConfig, RestConfig, ServiceTtl, Settings, Soa,
        StoreConfig, TimingSettings, Truncation, WanConfig, WanSettings, WatchConfig, decode_key,
        render_keyring, render_tags, resolve,
    };
    #[doc(hidden)]
    #[allow(deprecated)]
    pub use tidings_agent_config::{ConsulMode, Live, SeedCommand};
}

/// Commands to a running agent's node. Each logs the same lines as Serf.
pub mod control {
    #[doc(inline)]
    pub use tidings_agent_member::control::Control;
}

/// The agent's log, in Serf's format or as JSON.
pub mod log {
    #[doc(inline)]
    pub use tidings_agent_runtime::log::{Console, Facility, Level, Line, Log, Renderer, Subscription};
}

/// Starts an agent, either inside a program or as the command `tidings agent`.
pub mod start {
    #[doc(inline)]
    pub use tidings_agent_daemon::start::{
        Agent, DataError, Interface, Refused, ReloadError, ServicesError, StartError, run,
    };
}

#[doc(hidden)]
pub use hidden::{
    blued, catalog, checks, consul, dns, duration, errors, filter, handlers, quote, rpc, store, tls, web,
};
#[expect(deprecated)]
pub use released::{agent, http, server};
#[doc(hidden)]
pub use tidings_agent_runtime::util::child_process::restore_huge_pages_in_children;

/// Runs the README's examples as doctests.
#[cfg(doctest)]
#[doc = include_str!("../../../README.md")]
struct ReadMe;
