//! Paths and types of earlier versions, for programs that use them.

/// The former path of `Agent` and `Control`.
#[deprecated(note = "use the `start` and `control` modules instead")]
#[doc(hidden)]
pub mod agent {
    pub use tidings_agent_daemon::start::{Agent, run};
    pub use tidings_agent_member::control::Control;
}

/// The former path of the RPC server.
#[deprecated(note = "renamed to `rpc`")]
#[doc(hidden)]
pub mod server {
    pub use tidings_agent_api::rpc::{Hub, Server, Setup};

    /// Opens a port.
    ///
    /// # Errors
    /// The port cannot be bound.
    pub fn bind(address: &str) -> Result<std::net::TcpListener, String> {
        tidings_agent_runtime::util::listen::tcp(address).map_err(|error| error.to_string())
    }
}

/// The former path of the catalog and the HTTP server.
#[deprecated(note = "use the `catalog`, `web` and `consul` modules instead")]
#[doc(hidden)]
pub mod http {
    use std::net::SocketAddr;
    use std::path::PathBuf;
    use std::sync::Arc;

    pub use tidings_agent_api::consul::{ReloadRequest, Server};
    pub use tidings_agent_catalog::{Allowed, Directory, Watch};
    use tidings_agent_config::{HttpConfig, RegistryConfig};
    use tidings_agent_dns::Counts;
    use tidings_agent_member::control::Control;
    use tidings_agent_store as store;
    use tidings_agent_web::tls::Certificates;
    pub use tidings_agent_web::{Limits, Rules};
    use tokio::sync::mpsc;

    /// The HTTP server's settings, as separate fields.
    pub struct Setup {
        /// The catalog.
        pub directory: Directory,
        /// The agent's operations on its node.
        pub control: Control,
        /// The name of the datacenter.
        pub datacenter: String,
        /// The port of DNS; `None`: it is off.
        pub dns_port: Option<u16>,
        /// The DNS server's query counters.
        pub dns_counts: Arc<Counts>,
        /// Limits on clients.
        pub limits: Limits,
        /// Answers are always indented.
        pub pretty: bool,
        /// Whether the web UI is served at `/ui/`.
        pub ui: bool,
        /// What may be registered.
        pub allowed: Allowed,
        /// The token that clients must present, if any.
        pub token: Option<String>,
        /// Access rules and extra headers.
        pub rules: Rules,
        /// TLS certificates; `None`: plain HTTP.
        pub certificates: Option<Arc<Certificates>>,
        /// The file that persists prepared queries, if any.
        pub queries: Option<PathBuf>,
        /// The channel for reload requests.
        pub reload: mpsc::Sender<ReloadRequest>,
    }

    impl From<Setup> for tidings_agent_api::consul::Setup {
        fn from(setup: Setup) -> Self {
            let Setup { datacenter, limits, allowed, pretty, ui, token, rules, .. } = setup;
            // The socket is open already, and certificates are loaded.
            let (addr, tls) = (SocketAddr::from(([0, 0, 0, 0], 0)), None);
            // In that version every admitted client had write access.
            let rules = rules.with_access(true, None);
            tidings_agent_api::consul::Setup {
                config: HttpConfig { addr, token, tls, pretty, ui, rules },
                registry: RegistryConfig { datacenter, limits, allowed, ..RegistryConfig::default() },
                directory: setup.directory,
                control: setup.control,
                dns_port: setup.dns_port,
                dns_counts: setup.dns_counts,
                certificates: setup.certificates,
                queries: setup.queries,
                reload: setup.reload,
                store: store::StoreHandle::default(),
            }
        }
    }
}
