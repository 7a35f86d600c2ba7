//! The addresses on which an HTTP server listens.

use std::fmt;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use tidings_agent_runtime::util::errors::ListenError;
use tidings_agent_runtime::util::listen::{self, RpcListener};
use tidings_agent_runtime::util::socket::Listener;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Endpoint {
    /// A port in `http_addr`.
    Http(SocketAddr),
    /// A Unix socket in `http_addr`.
    Socket(PathBuf),
    /// A port in `https_addr`.
    Https(SocketAddr),
}

/// A socket that is open, but not served yet.
pub struct BoundEndpoint {
    pub configured: Endpoint,
    /// Has the port that the system chose, if the configured port is 0.
    pub(super) actual: Endpoint,
    pub(super) listener: Listener,
}

impl BoundEndpoint {
    pub fn new(configured: Endpoint, listener: Listener) -> std::io::Result<BoundEndpoint> {
        let mut actual = configured.clone();
        if let Endpoint::Http(addr) | Endpoint::Https(addr) = &mut actual {
            *addr = listener.local_addr()?;
        }
        Ok(BoundEndpoint { configured, actual, listener })
    }
}

impl Endpoint {
    pub const fn is_https(&self) -> bool {
        matches!(self, Endpoint::Https(_))
    }

    /// The configuration key that lists this address.
    pub const fn key(&self) -> &'static str {
        if self.is_https() { "https_addr" } else { "http_addr" }
    }

    pub const fn tcp_addr(&self) -> Option<SocketAddr> {
        match self {
            Endpoint::Http(addr) | Endpoint::Https(addr) => Some(*addr),
            Endpoint::Socket(_) => None,
        }
    }

    /// The address, if other hosts can reach it.
    pub fn exposed_addr(&self) -> Option<SocketAddr> {
        self.tcp_addr().filter(|addr| !addr.ip().is_loopback())
    }

    pub fn socket_path(&self) -> Option<&Path> {
        if let Endpoint::Socket(path) = self { Some(path) } else { None }
    }

    pub fn bind(&self, socket_mode: u32) -> Result<BoundEndpoint, ListenError> {
        let listener = match self {
            Endpoint::Http(addr) | Endpoint::Https(addr) => RpcListener::Tcp(listen::tcp(&addr.to_string())?),
            Endpoint::Socket(path) => listen::unix(path, socket_mode)?,
        };
        Ok(BoundEndpoint::new(self.clone(), Listener::new(listener)?)?)
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Endpoint::Http(addr) | Endpoint::Https(addr) => addr.fmt(f),
            Endpoint::Socket(path) => write!(f, "unix://{}", path.display()),
        }
    }
}
