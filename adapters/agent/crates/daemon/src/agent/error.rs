//! Errors of start-up and reload.
//!
//! Each variant adds its context once, in Serf's wording.

use std::net::SocketAddr;
use std::{fmt, io};

use thiserror::Error;
use tidings_agent_config::ConfigError;
use tidings_agent_dns::NamesTooLong;
use tidings_agent_member::persist::DataError;
use tidings_agent_runtime::util::errors::{FileError, ListenError, reason};
use tidings_agent_web::tls::CertificateError;
use tidings_tokio::SpawnError;
use tokio::task::JoinError;

/// An agent failed to start. None of its parts is left running.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StartError {
    /// A setting or a configuration file is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The keyring file or the tags file is unusable.
    #[error("Failed to setup the Serf agent: {0}")]
    Files(ConfigError),
    /// Syslog is unavailable. No longer returned: the agent starts, and connects later.
    #[error("Syslog setup failed: Unix syslog delivery error")]
    NoSyslog,
    /// Signals cannot be caught.
    #[error("Failed to setup the Serf agent: {0}")]
    Signals(io::Error),
    /// The data directory cannot be used.
    #[error("Failed to start the Serf agent: {0}")]
    Data(#[from] DataError),
    /// The TLS certificates cannot be loaded.
    #[error("Failed to start the Serf agent: {0}")]
    Certificates(#[from] CertificateError),
    /// The node's settings are invalid.
    #[error("Failed to start the Serf agent: Error creating Serf: {0}")]
    Settings(ConfigError),
    /// The node does not start.
    #[error("{}", cause(.0))]
    Node(SpawnError),
    /// A gateway's node in the WAN pool does not start.
    #[error("{}", cause(.0).replace("gossip", "the WAN pool").replace("-advertise or -bind", "-wan-advertise"))]
    Gateway(SpawnError),
    /// A port cannot be opened or served.
    #[error("Error starting {interface}: {error}")]
    Listen {
        /// The affected server.
        interface: Interface,
        /// The cause.
        error: ListenError,
    },
    /// The port of `https_addr` cannot be opened.
    #[error("Error starting HTTPS listener: {0}")]
    ListenHttps(ListenError),
    /// The services of the configuration files cannot be registered.
    #[error(transparent)]
    Services(#[from] ServicesError),
    /// No member could be joined.
    #[error(transparent)]
    Join(tidings_tokio::Error),
    /// The start failed, and so did stopping the node.
    #[error("{start}; {stop}")]
    Stop {
        /// The start-up error.
        start: Box<StartError>,
        /// The shutdown error.
        stop: tidings_tokio::Error,
    },
    /// The thread for gossip and replication cannot be started.
    #[error("Failed to start a thread: {0}. Raise the limits on processes and open files")]
    Thread(io::Error),
    /// The PID file cannot be written.
    #[error("Cannot use 'pid_file': {0}")]
    PidFile(FileError),
}

impl StartError {
    /// How to fix the error. It is printed separately, because Serf's messages have no hints.
    pub(crate) fn hint(&self) -> Option<String> {
        match self {
            StartError::Config(error) | StartError::Files(error) | StartError::Settings(error) => {
                error.hint()
            }
            StartError::Node(SpawnError::Bind { addr, error, .. }) => bind_hint("-bind", *addr, error),
            StartError::Gateway(SpawnError::Bind { addr, error, .. }) => bind_hint("-wan-bind", *addr, error),
            StartError::Listen { interface, error: ListenError::Bind { addr, source, .. } } => {
                bind_hint(interface.flag(), *addr, source)
            }
            StartError::Listen { error: ListenError::Unix { path, source }, .. } => {
                socket_hint(&path.display().to_string(), source)
            }
            StartError::ListenHttps(ListenError::Bind { addr, source, .. }) => {
                bind_hint("-https-addr", *addr, source)
            }
            StartError::Stop { start, .. } => start.hint(),
            _ => None,
        }
    }

    /// Whether another program has one of the agent's ports.
    pub(crate) fn is_port_taken(&self) -> bool {
        match self {
            StartError::Node(SpawnError::Bind { error, .. })
            | StartError::ListenHttps(ListenError::Bind { source: error, .. })
            | StartError::Listen { error: ListenError::Bind { source: error, .. }, .. } => {
                error.kind() == io::ErrorKind::AddrInUse
            }
            _ => false,
        }
    }

    /// For `map_err`: attributes an error to this interface's listener.
    pub(crate) fn listen<E: Into<ListenError>>(interface: Interface) -> impl Fn(E) -> StartError {
        move |error| StartError::Listen { interface, error: error.into() }
    }
}

/// A server of the agent that has its own port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interface {
    /// Serf's RPC.
    Rpc,
    /// Consul's API.
    Http,
    /// Blued's interface for apps.
    Rest,
    /// DNS.
    Dns,
}

impl Interface {
    /// The flag that sets its address.
    const fn flag(self) -> &'static str {
        match self {
            Interface::Rpc => "-rpc-addr",
            Interface::Http => "-http-addr",
            Interface::Rest => "-rest-addr",
            Interface::Dns => "-dns-addr",
        }
    }
}

impl fmt::Display for Interface {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Interface::Rpc => "RPC listener",
            Interface::Http => "HTTP listener",
            Interface::Rest => "REST listener",
            Interface::Dns => "DNS server",
        })
    }
}

/// Describes a node's start-up error, without Serf's chain of contexts.
fn cause(error: &SpawnError) -> String {
    match error {
        SpawnError::Bind { network, addr, error, .. } => {
            format!("Error starting gossip: listen {network} {addr}: bind: {}", reason(error))
        }
        SpawnError::NoPrivateAddress => {
            format!("{error}: specify an address that other members can reach with -advertise or -bind")
        }
        other => format!("Failed to start the Serf agent: {other}"),
    }
}

fn bind_hint(flag: &str, addr: SocketAddr, error: &io::Error) -> Option<String> {
    let (ip, port) = (addr.ip(), addr.port());
    Some(match error.kind() {
        io::ErrorKind::AddrInUse => format!(
            "Port {port} is already in use: choose another port with {flag}. Each agent on a host also needs \
             its own -node name, addresses and files"
        ),
        io::ErrorKind::AddrNotAvailable => {
            format!("{ip} is not an address of this host: specify a local address with {flag}")
        }
        io::ErrorKind::PermissionDenied => format!(
            "Port {port} is privileged: grant the agent the CAP_NET_BIND_SERVICE capability, or choose another \
             port with {flag}"
        ),
        _ => return None,
    })
}

fn socket_hint(path: &str, error: &io::Error) -> Option<String> {
    Some(match error.kind() {
        io::ErrorKind::AddrInUse => {
            "Another agent is listening on that socket: choose another path with -rpc-addr".to_owned()
        }
        io::ErrorKind::AlreadyExists => {
            format!("Move or delete {path}, or choose another path with -rpc-addr")
        }
        io::ErrorKind::NotFound => {
            format!(
                "The parent directory of {path} does not exist: create it, or choose another path with -rpc-addr"
            )
        }
        io::ErrorKind::PermissionDenied => {
            format!(
                "The user that runs the agent must be able to write to the parent directory of {path}, and must own \
                 the socket if it already exists"
            )
        }
        _ => return None,
    })
}

/// The services and checks of the configuration files could not be registered. The previous ones remain.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ServicesError {
    /// The registry is disabled.
    #[error(
        "cannot register the services in the configuration files because this agent was started with the catalog \
         disabled: restart the agent. The catalog is enabled if the agent starts with services defined, or with \
         -http-addr, -rest-addr, -dns-addr or -data-dir"
    )]
    NoRegistry,
    /// The list of definitions could not be written to the data directory.
    #[error(transparent)]
    Note(#[from] FileError),
    /// The definitions exceed the agent's record limit. Nothing has changed.
    #[error(
        "Cannot register the services in the configuration files: the agent would have {count} registrations \
         (services, checks and its node); at most {max} are allowed (timings.registry.own_records_max)"
    )]
    #[non_exhaustive]
    TooMany {
        /// Records that the agent would own.
        count: usize,
        /// Records that it may own.
        max: usize,
    },
    /// The registry refuses one of them.
    #[error(
        "Cannot register the services in the configuration files: {refused}{}", describe_rollback(.undo.as_deref()))]
    Refused {
        /// The first refused definition.
        refused: Refused,
        /// The error of the rollback, if that failed too.
        undo: Option<Box<Refused>>,
    },
}

fn describe_rollback(undo: Option<&Refused>) -> String {
    undo.map(|refused| format!("; rollback failed: {refused}")).unwrap_or_default()
}

/// A service or check that the registry refuses.
#[derive(Debug, Error)]
#[error("{what}: {error}")]
pub struct Refused {
    /// `service "web"`
    pub what: String,
    /// The registry's error.
    pub error: tidings_tokio::Error,
}

/// A reload failed. The previous configuration stays in effect.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ReloadError {
    /// A setting or a configuration file is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The task that reads the configuration panicked or was cancelled.
    #[error(transparent)]
    Task(#[from] JoinError),
    /// The certificate of the HTTP server cannot be used.
    #[error(transparent)]
    Certificates(#[from] CertificateError),
    /// The DNS names would be too long.
    #[error(transparent)]
    Names(#[from] NamesTooLong),
    /// The services of the configuration files cannot be registered.
    #[error(transparent)]
    Services(#[from] ServicesError),
    /// A new address cannot be opened.
    #[error("Cannot apply '{key}': {error}")]
    #[non_exhaustive]
    Listen {
        /// The configuration key that lists the address.
        key: &'static str,
        /// The cause.
        error: ListenError,
    },
    /// Changed settings would restrict access, but only a restart applies them.
    #[error(
        "The changes to these settings restrict access, and only a restart applies them: {}. Nothing was reloaded. \
         Restart the agent, or undo these changes and reload",
        .keys.join(", ")
    )]
    #[non_exhaustive]
    Unprotected {
        /// The configuration keys.
        keys: Vec<&'static str>,
    },
    /// The agent has no gossip key, and the new configuration requires encryption at once.
    #[error(
        "Cannot apply 'encrypt_key': it would cut this agent off from members that have no gossip key. Nothing was \
         reloaded. Set encrypt_verify_incoming and encrypt_verify_outgoing to false first, or restart the agent"
    )]
    FirstGossipKey,
    /// The configured gossip key is not the one that the cluster uses.
    #[error(
        "Cannot apply 'encrypt_key': a reload cannot change gossip keys. Nothing was reloaded. Use `tidings keys` to \
         change the key on all members first"
    )]
    ChangedGossipKey,
}

impl ReloadError {
    /// How to fix the error.
    pub(crate) fn hint(&self) -> Option<String> {
        if let ReloadError::Config(error) = self { error.hint() } else { None }
    }
}

/// Errors were strings in earlier versions.
impl From<StartError> for String {
    fn from(error: StartError) -> Self {
        error.to_string()
    }
}
