//! Why an agent does not start, or does not take over a changed configuration.
//!
//! Each variant adds its context once, in the words that users of the original know.

use std::fmt;
use std::io;
use std::net::SocketAddr;

use thiserror::Error;
use tidings_tokio::SpawnError;
use tokio::task::JoinError;

use crate::config::ConfigError;
use crate::dns::NamesTooLong;
use crate::errors::{FileError, ListenError, reason};
use crate::persist::DataError;
use crate::tls::CertificateError;

/// Why an agent does not start. Nothing of it is left behind.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StartError {
    /// A setting or a configuration file cannot be used.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The keyring or the file of tags cannot be used.
    #[error("Failed to setup the Serf agent: {0}")]
    Files(ConfigError),
    /// The system keeps no log. No longer returned: the agent starts, and connects when there is one.
    #[error("Syslog setup failed: Unix syslog delivery error")]
    NoSyslog,
    /// Signals cannot be caught.
    #[error("Failed to setup the Serf agent: {0}")]
    Signals(io::Error),
    /// The data directory cannot be used.
    #[error("Failed to start the Serf agent: {0}")]
    Data(#[from] DataError),
    /// Nothing can be served over TLS.
    #[error("Failed to start the Serf agent: {0}")]
    Certificates(#[from] CertificateError),
    /// A node cannot have such settings.
    #[error("Failed to start the Serf agent: Error creating Serf: {0}")]
    Settings(ConfigError),
    /// The node does not start.
    #[error("{}", cause(.0))]
    Node(SpawnError),
    /// A port cannot be opened or served.
    #[error("Error starting {interface}: {error}")]
    Listen {
        /// What was to be served there.
        interface: Interface,
        /// Why that cannot be done.
        error: ListenError,
    },
    /// The services of the configuration files cannot be registered.
    #[error(transparent)]
    Services(#[from] ServicesError),
    /// No member could be joined.
    #[error(transparent)]
    Join(tidings_tokio::Error),
    /// What was started already could not be stopped in order, either.
    #[error("{start}; {stop}")]
    Stop {
        /// Why the agent does not start.
        start: Box<StartError>,
        /// Why it could not be stopped.
        stop: tidings_tokio::Error,
    },
}

impl StartError {
    /// What the words of the original leave out, for a line of its own: what mends it.
    pub(crate) fn hint(&self) -> Option<String> {
        match self {
            StartError::Config(error) | StartError::Files(error) | StartError::Settings(error) => {
                error.hint()
            }
            StartError::Node(SpawnError::Bind { addr, error, .. }) => mend("-bind", *addr, error),
            StartError::Listen { interface, error: ListenError::Bind { addr, source, .. } } => {
                mend(interface.flag(), *addr, source)
            }
            StartError::Listen { error: ListenError::Unix { path, source }, .. } => {
                mend_socket(&path.display().to_string(), source)
            }
            StartError::Stop { start, .. } => start.hint(),
            _ => None,
        }
    }

    /// For `map_err`: the port of this interface is the cause.
    pub(crate) fn listen<E: Into<ListenError>>(interface: Interface) -> impl Fn(E) -> StartError {
        move |error| StartError::Listen { interface, error: error.into() }
    }
}

/// What an agent serves on ports of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interface {
    /// Serf's RPC.
    Rpc,
    /// Consul's API.
    Http,
    /// Blued's interface for apps.
    Rest,
    /// Names.
    Dns,
}

impl Interface {
    /// The flag that says where it is served.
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

/// Why a node does not start, without all that the original was doing then.
fn cause(error: &SpawnError) -> String {
    match error {
        SpawnError::Bind { network, addr, error, .. } => {
            format!("Error starting gossip: listen {network} {addr}: bind: {}", reason(error))
        }
        SpawnError::NoPrivateAddress => {
            format!("{error}: give the address by which others reach this host with -advertise or -bind")
        }
        other => format!("Failed to start the Serf agent: {other}"),
    }
}

/// Which flag mends an address that cannot be had.
fn mend(flag: &str, addr: SocketAddr, error: &io::Error) -> Option<String> {
    let (ip, port) = (addr.ip(), addr.port());
    Some(match error.kind() {
        io::ErrorKind::AddrInUse => format!(
            "Port {port} is taken. If another agent runs here, this one needs -node, -bind and -rpc-addr of its own; \
             else give it another port with {flag}"
        ),
        io::ErrorKind::AddrNotAvailable => {
            format!("This host has no address {ip}: give one that it has with {flag}")
        }
        io::ErrorKind::PermissionDenied => format!(
            "Port {port} is for privileged programs: allow it with the capability CAP_NET_BIND_SERVICE, or give \
             another one with {flag}"
        ),
        _ => return None,
    })
}

/// What mends a socket file that cannot be had.
fn mend_socket(path: &str, error: &io::Error) -> Option<String> {
    Some(match error.kind() {
        io::ErrorKind::AddrInUse => {
            "Another agent listens there: give this one another path with -rpc-addr".to_owned()
        }
        io::ErrorKind::AlreadyExists => format!("Move {path} away, or give another path with -rpc-addr"),
        io::ErrorKind::NotFound => {
            format!("The directory of {path} must be there: make it, or give another path with -rpc-addr")
        }
        io::ErrorKind::PermissionDenied => {
            format!("The directory of {path} must be writable for this user, and a socket there its own")
        }
        _ => return None,
    })
}

/// Why the services and checks of the configuration files are not registered. Those from before are.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ServicesError {
    /// There is nothing to register them with.
    #[error(
        "this agent was started without a registry: services in configuration files need it to be started with \
         them, or with one of -http-addr, -rest-addr, -dns-addr and -data-dir"
    )]
    NoRegistry,
    /// It could not be noted in the data directory what comes from files.
    #[error(transparent)]
    Note(#[from] FileError),
    /// They are more than the agent may hold. Nothing has changed.
    #[error(
        "Services of configuration files: with them the agent would hold {count} registrations (services, checks and \
         its node); at most {max} are allowed (timings.registry.own_records_max)"
    )]
    #[non_exhaustive]
    TooMany {
        /// Records that the agent would own.
        count: usize,
        /// Records that it may own.
        max: usize,
    },
    /// The registry refuses one of them.
    #[error("Services of configuration files: {refused}{}", going_back(.undo.as_deref()))]
    Refused {
        /// The first that it refuses.
        refused: Refused,
        /// What could not be put back as it was.
        undo: Option<Box<Refused>>,
    },
}

fn going_back(undo: Option<&Refused>) -> String {
    undo.map(|refused| format!("; going back: {refused}")).unwrap_or_default()
}

/// A service or check that the registry refuses.
#[derive(Debug, Error)]
#[error("{what}: {error}")]
pub struct Refused {
    /// `service "web"`
    pub what: String,
    /// Why.
    pub error: tidings_tokio::Error,
}

/// Why a changed configuration is not taken over. The one before is in force.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ReloadError {
    /// A setting or a configuration file cannot be used.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// Reading it ended early.
    #[error(transparent)]
    Task(#[from] JoinError),
    /// The certificate of the HTTP server cannot be used.
    #[error(transparent)]
    Certificates(#[from] CertificateError),
    /// Names cannot be served as it says.
    #[error(transparent)]
    Names(#[from] NamesTooLong),
    /// The services of the configuration files cannot be registered.
    #[error(transparent)]
    Services(#[from] ServicesError),
}

impl ReloadError {
    /// What the words of the original leave out, for a line of its own.
    pub(crate) fn hint(&self) -> Option<String> {
        if let ReloadError::Config(error) = self { error.hint() } else { None }
    }
}

/// Errors were texts in earlier versions.
impl From<StartError> for String {
    fn from(error: StartError) -> Self {
        error.to_string()
    }
}
