//! Paths and types of earlier versions, for programs that use them.

/// Where the start and the operations of an agent were.
#[deprecated(note = "its items are in `start` and `control`")]
#[doc(hidden)]
pub mod agent {
    pub use crate::control::Control;
    pub use crate::start::{Agent, run};
}

/// Where the RPC server was.
#[deprecated(note = "renamed to `rpc`")]
#[doc(hidden)]
pub mod server {
    pub use crate::rpc::{Hub, Server, Setup};

    /// Opens a port.
    ///
    /// # Errors
    /// Why it cannot be opened.
    pub fn bind(address: &str) -> Result<std::net::TcpListener, String> {
        crate::listen::tcp(address).map_err(|error| error.to_string())
    }
}

/// Where the catalog and the HTTP servers were.
#[deprecated(note = "its items are in `catalog`, `web` and `consul`")]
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

    /// What a server serves, setting by setting.
    pub struct Setup {
        /// The catalog.
        pub directory: Directory,
        /// The agent's operations on its node.
        pub control: Control,
        /// The name of the data centre.
        pub datacenter: String,
        /// The port of DNS; `None`: it is off.
        pub dns_port: Option<u16>,
        /// How many questions came there.
        pub dns_counts: Arc<Counts>,
        /// What clients may use.
        pub limits: Limits,
        /// Answers are always indented.
        pub pretty: bool,
        /// The page for people is served, at `/ui/`.
        pub ui: bool,
        /// What may be registered.
        pub allowed: Allowed,
        /// What clients have to show; `None`: nothing.
        pub token: Option<String>,
        /// What is refused and added.
        pub rules: Rules,
        /// What it shows of itself over TLS; `None`: it serves without.
        pub certificates: Option<Arc<Certificates>>,
        /// Where prepared queries outlive the process; `None`: they do not.
        pub queries: Option<PathBuf>,
        /// Who reads the configuration again.
        pub reload: mpsc::Sender<ReloadRequest>,
    }

    impl From<Setup> for crate::consul::Setup {
        fn from(setup: Setup) -> Self {
            let Setup { datacenter, limits, allowed, pretty, ui, token, rules, .. } = setup;
            // The socket is open already, and certificates are loaded.
            let (addr, tls) = (SocketAddr::from(([0, 0, 0, 0], 0)), None);
            // Whoever was let in could change everything.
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
