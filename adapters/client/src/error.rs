//! Errors of the RPC client.

use std::io;
use std::path::PathBuf;

use tidings_core::Malformed;

/// Why a request, or the connection, failed. The texts are those of Serf's client.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The agent could not be reached.
    #[error(transparent)]
    Dial(#[from] DialError),
    /// The agent refused the request; the connection stays usable.
    #[error("{0}")]
    Agent(String),
    /// A key command failed; the report has each node's response.
    #[error("{error}")]
    Keys {
        /// The overall error.
        error: String,
        /// The answers.
        report: crate::protocol::KeyResponse,
    },
    /// The connection has ended.
    #[error("client closed")]
    Closed,
    /// The agent's data is malformed, or larger than [`Limits::object_bytes_max`](crate::Limits::object_bytes_max); the
    /// connection is closed.
    #[error("client closed: cannot decode data from the agent: {0}")]
    Garbled(Malformed),
    /// The response has an unexpected type; only this request fails.
    #[error("cannot decode the agent's response: {0}")]
    Answer(#[from] Malformed),
    /// The agent accepted the connection, but did not complete the handshake within
    /// [`Limits::connect`](crate::Limits::connect).
    #[error("the agent did not respond: i/o timeout")]
    Silent,
    /// A request was not written within [`Limits::write`](crate::Limits::write); the connection is closed.
    #[error("write tcp: i/o timeout")]
    WriteTimedOut,
    /// The request could not be written.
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
    /// The address is not `host:port`.
    #[error("dial tcp: address {addr}: {problem}")]
    Address {
        /// The address as given.
        addr: String,
        /// What is wrong with it.
        problem: &'static str,
    },
    /// The host name has no address.
    #[error("dial tcp: lookup {host}: no such host")]
    Lookup {
        /// The name.
        host: String,
    },
    /// The connection to a socket file was not made.
    #[error("dial unix {}: {problem}", path.display())]
    Unix {
        /// The file.
        path: PathBuf,
        /// The OS error.
        problem: String,
    },
    /// The connection was not made.
    #[error("dial tcp {addr}: {problem}")]
    Connect {
        /// The address.
        addr: String,
        /// The OS error.
        problem: String,
    },
}
