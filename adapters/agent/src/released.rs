//! Paths and types of earlier versions, for programs that use them.

/// The former path of `Agent` and `Control`.
#[deprecated(note = "use the `start` and `control` modules instead")]
#[doc(hidden)]
pub mod agent {
    pub use crate::control::Control;
    pub use crate::start::{Agent, run};
}

/// The former path of the RPC server.
#[deprecated(note = "renamed to `rpc`")]
#[doc(hidden)]
pub mod server {
    pub use crate::rpc::{Hub, Server, Setup};

    /// Opens a port.
    ///
    /// # Errors
    /// The port cannot be bound.
    pub fn bind(address: &str) -> Result<std::net::TcpListener, String> {
        crate::util::listen::tcp(address).map_err(|error| error.to_string())
    }
}

/// The former path of the catalog and the HTTP server.
#[deprecated(note = "use the `catalog`, `web` and `consul` modules instead")]
#[doc(hidden)]
pub mod http {
    use std::net::SocketAddr;
    use std::path::PathBuf;
    use std::sync::Arc;

    use tokio::sync::mpsc;

    pub use crate::catalog::{Allowed, Directory, Watch};
    use crate::config::{HttpConfig, RegistryConfig};
    pub use crate::consul::{ReloadRequest, Server};
    use crate::control::Control;
    use crate::dns::Counts;
    use crate::store;
    use crate::tls::Certificates;
    pub use crate::web::{Limits, Rules};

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

    impl From<Setup> for crate::consul::Setup {
        fn from(setup: Setup) -> Self {
            let Setup { datacenter, limits, allowed, pretty, ui, token, rules, .. } = setup;
            // The socket is open already, and certificates are loaded.
            let (addr, tls) = (SocketAddr::from(([0, 0, 0, 0], 0)), None);
            // In that version every admitted client had write access.
            let rules = rules.with_access(true, None);
            crate::consul::Setup {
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
