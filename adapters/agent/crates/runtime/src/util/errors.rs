//! File and socket errors, worded as in Serf.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use thiserror::Error;
pub use tidings_net::errors::FileError;
pub use tidings_net::errors::{not_started, reason};

/// Why a port cannot be opened.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ListenError {
    /// The address has no port.
    #[error("listen tcp: address {address}: missing port in address")]
    MissingPort {
        /// The address as configured.
        address: String,
    },
    /// The port is not a number from 0 to 65535.
    #[error("listen tcp: address {address}: invalid port")]
    InvalidPort {
        /// The address as configured.
        address: String,
    },
    /// The host name does not resolve.
    #[error("listen tcp: lookup {host}: no such host")]
    UnknownHost {
        /// The host name.
        host: String,
    },
    /// Binding failed: the port is in use, or permission is denied.
    #[error("listen {protocol} {addr}: bind: {}", reason(source))]
    Bind {
        /// `tcp` or `udp`.
        protocol: &'static str,
        /// The address and port.
        addr: SocketAddr,
        /// The underlying error.
        source: io::Error,
    },
    /// The socket file cannot be created, or another file is at its path.
    #[error("listen unix {}: bind: {}", path.display(), reason(source))]
    Unix {
        /// The file.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The port is open, and the socket cannot be used.
    #[error("{}", reason(.0))]
    Socket(#[from] io::Error),
}
