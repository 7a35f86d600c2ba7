//! The errors of a data directory.

use std::path::PathBuf;

use thiserror::Error;
use tidings_agent_runtime::files;
use tidings_agent_runtime::util::errors::FileError;
use tidings_agent_runtime::util::uuid::NoRandomBytes;
use tidings_agent_store::LogError;
use tidings_core::registry::log::Fault;
use tidings_tokio::files::LoadError;

/// Why a data directory cannot be used.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum DataError {
    /// A file in it cannot be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// Another agent has locked the directory.
    #[error("data directory {} is in use by another agent", .0.display())]
    InUse(PathBuf),
    /// The registration log has an unknown version or format. It is not overwritten.
    #[error("cannot read {}: {fault}; move the file aside to start without it", path.display())]
    Unreadable {
        /// The log.
        path: PathBuf,
        /// What is wrong with it.
        fault: Fault,
    },
    /// The file at the snapshot path is not a snapshot. It is not overwritten.
    #[error("{} is not a snapshot: choose another path, or move the file aside", .0.display())]
    NoSnapshot(PathBuf),
    /// The log of keys and sessions cannot be used.
    #[error(transparent)]
    Store(#[from] LogError),
    /// The directory holds a replica, but was to be used for a single store. It is not changed.
    #[error(
        "data directory {} holds a replica of a replicated store: start the agent with -store=3 or -store=5, or with \
         -store=1 to shrink the store to one voter. If the other replicas are lost, see `tidings store recover`",
        .0.display()
    )]
    Replica(PathBuf),
    /// The directory holds a replica from a newer version. It is not changed.
    #[error("cannot use data directory {}: {reason}", path.display())]
    UnusableReplica {
        /// The directory.
        path: PathBuf,
        /// Why, and what to do.
        reason: String,
    },
    /// No random ID could be generated.
    #[error(transparent)]
    NoId(#[from] NoRandomBytes),
}

pub(super) fn from_load_error(error: LoadError) -> DataError {
    match error {
        LoadError::File(error) => DataError::File(files::convert(error)),
        LoadError::Unreadable { path, fault } => DataError::Unreadable { path, fault },
        LoadError::NoSnapshot(path) => DataError::NoSnapshot(path),
    }
}
