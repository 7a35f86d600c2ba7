//! Errors of the RPC client.

use std::io;
use std::path::PathBuf;

use tidings_core::Malformed;

/// The reason an RPC request or connection failed. Error messages follow the wording of Serf's client.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The agent could not be reached.
    #[error(transparent)]
    Dial(#[from] DialError),
    /// The agent responded with this error message. The connection is still usable.
    #[error("{0}")]
    Agent(String),
    /// A command to change or list the gossip keys failed.
    #[error("{error}")]
    Keys {
        /// The agent's summary of the failure.
        error: String,
        /// The members' results, including their error messages.
        report: crate::protocol::KeyResponse,
    },
    /// The connection has ended.
    #[error("client closed")]
    Closed,
    /// The agent's data is malformed, or larger than [`Limits::object_bytes_max`](crate::Limits::object_bytes_max); the
    /// connection is closed.
    #[error("client closed: cannot decode data from the agent: {0}")]
    Garbled(Malformed),
    /// The agent's response could not be decoded as the type that the request expects. The connection is still usable.
    #[error("cannot decode the agent's response: {0}")]
    Answer(#[from] Malformed),
    /// The agent accepted the connection, but did not complete the handshake within
    /// [`Limits::connect`](crate::Limits::connect).
    #[error("the agent did not respond: i/o timeout")]
    Silent,
    /// A request was not written within [`Limits::write`](crate::Limits::write); the connection is closed.
    #[error("write tcp: i/o timeout")]
    WriteTimedOut,
    /// An I/O error occurred while sending the request to the agent.
    #[error("write tcp: {0}")]
    Write(#[source] io::Error),
}

/// Why the agent could not be reached.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DialError {
    /// The address is empty.
    #[error("dial tcp: missing address")]
    MissingAddress,
    /// The address is not in the form `host:port`.
    #[error("dial tcp: address {addr}: {problem}")]
    Address {
        /// The invalid address, or only its port if the port is invalid.
        addr: String,
        /// Why the address is invalid, such as `missing port in address`.
        problem: &'static str,
    },
    /// The host name could not be resolved.
    #[error("dial tcp: lookup {host}: no such host")]
    Lookup {
        /// The host name that was looked up.
        host: String,
    },
    /// Connecting to a Unix socket failed.
    #[error("dial unix {}: {problem}", path.display())]
    Unix {
        /// The path of the socket.
        path: PathBuf,
        /// Why the connection failed, such as `connect: connection refused`.
        problem: String,
    },
    /// Connecting over TCP failed.
    #[error("dial tcp {addr}: {problem}")]
    Connect {
        /// The last address that the client tried.
        addr: String,
        /// Why the connection failed, such as `connect: connection refused`.
        problem: String,
    },
}
