//! Errors of starting and running a node.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use thiserror::Error;
use tidings_core::{CommandError, ConfigError};

/// The reason a node failed to start. A failed start leaves no open sockets or running tasks.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SpawnError {
    /// The configuration is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A socket could not be opened.
    #[error(
        "Failed to start {kind} listener on \"{ip}\" port {port}: listen {network} {addr}: bind: {reason}",
        kind = .network.to_uppercase(), ip = .addr.ip(), port = .addr.port(), reason = os_text(.error)
    )]
    Bind {
        /// The socket's protocol: `tcp` or `udp`.
        network: &'static str,
        /// The address that could not be bound.
        addr: SocketAddr,
        /// The OS error.
        error: io::Error,
    },
    /// A socket setup step other than binding failed, such as registering a socket with the async runtime.
    #[error("cannot set up the sockets: {0}")]
    Socket(io::Error),
    /// The node listens on a wildcard address such as `0.0.0.0`, and found no IP address on this host to advertise to
    /// other members. Set one in [`Config::advertise`](tidings_core::Config::advertise).
    #[error("No private IP address found, and explicit IP not provided")]
    NoPrivateAddress,
    /// [`Options::seed`](crate::Options::seed) is set together with gossip keys. A fixed seed is unsafe with
    /// encryption, because the node would reuse nonces.
    #[error(
        "a fixed RNG seed must not be used with gossip encryption: nonces are generated from the seed, and reusing a \
         nonce exposes the encrypted data; leave `Options::seed` unset"
    )]
    SeedWithKeys,
    /// A setting requires persistence, but [`Options::persist`](crate::Options::persist) is not set. Contains the name
    /// of the setting.
    #[error(
        "{0} is enabled, but `Options::persist` is not set, so nothing would be saved; set it, or `Options::data_dir`"
    )]
    NoPersist(&'static str),
    /// The operating system could not provide a random seed.
    #[error("cannot get a random seed from the operating system: {0}")]
    Random(io::Error),
    /// The node was spawned outside a tokio runtime.
    #[error("a node must be spawned within a tokio runtime")]
    NoRuntime,
    /// The [`Options::actor_storage`](crate::Options::actor_storage) file could not be opened or read. The file was not
    /// modified.
    #[error("cannot open the actor's storage {}: {}", .path.display(), os_text(.error))]
    Storage {
        /// The path of the storage file.
        path: PathBuf,
        /// The I/O error. Its kind is `ResourceBusy` if another node is using the file, or `InvalidData` if the file is
        /// corrupt.
        error: io::Error,
    },
    /// [`Options::requests`](crate::Options::requests) is set for a node with an actor. Leave it unset, because the
    /// actor handles all requests from other members.
    #[error("the actor already handles all requests from other members: leave `Options::requests` unset")]
    TwoResponders,
    /// [`Options::data_dir`](crate::Options::data_dir) could not be opened. No saved data was modified.
    #[error("cannot use the data directory {}: {}", .path.display(), os_text(.error))]
    DataDir {
        /// The path of the directory.
        path: PathBuf,
        /// The I/O error. Its kind is `ResourceBusy` if another node is using the directory, `InvalidData` if a file is
        /// unusable, or `InvalidInput` if the options conflict.
        error: io::Error,
    },
}

/// Why a request to a running node failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Error {
    /// The node rejected the command, or the command failed.
    #[error(transparent)]
    Command(#[from] CommandError),
    /// The node has been shut down.
    #[error("the node has been shut down")]
    Stopped,
    /// The node has stopped because its task panicked. This indicates a bug in Tidings or in your actor.
    #[error("the node's task panicked: {0}")]
    Panicked(String),
    /// The node has stopped because a write to the [`Options::actor_storage`](crate::Options::actor_storage) file
    /// failed. Acknowledged data is safe: if a caller received a reply from the actor, everything that the actor wrote
    /// before that reply is on disk.
    #[error("the actor's storage failed, and the node has stopped: {0}")]
    Storage(String),
    /// The node has stopped, but its last write failed or did not finish within 30 seconds. Acknowledged data is safe.
    #[error("the node has stopped without saving its latest state: {0}")]
    NotSaved(String),
}

/// An OS error as Serf prints it: in lower case, without its number.
pub(crate) fn os_text(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::TimedOut => return "connection timed out".into(),
        io::ErrorKind::AddrInUse => return "address already in use".into(),
        io::ErrorKind::ConnectionRefused if error.raw_os_error().is_some() => {
            return "connection refused".into();
        }
        _ => {}
    }
    let text = error.to_string();
    let text = text.split(" (os error").next().unwrap_or_default();
    let mut chars = text.chars();
    match chars.next() {
        Some(first) => first.to_lowercase().chain(chars).collect(),
        None => "unknown error".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_port_is_named_in_the_words_of_serf() {
        let error = SpawnError::Bind {
            network: "tcp",
            addr: "127.0.0.45:7946".parse().unwrap(),
            error: io::ErrorKind::AddrInUse.into(),
        };
        assert_eq!(
            error.to_string(),
            "Failed to start TCP listener on \"127.0.0.45\" port 7946: \
             listen tcp 127.0.0.45:7946: bind: address already in use"
        );
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn system_errors_lose_their_number_and_their_capital() {
        for (errno, text) in [
            (111, "connection refused"),
            (113, "no route to host"),
            (101, "network is unreachable"),
            (110, "connection timed out"),
            (98, "address already in use"),
            (13, "permission denied"),
        ] {
            assert_eq!(os_text(&io::Error::from_raw_os_error(errno)), text);
        }
    }
}
