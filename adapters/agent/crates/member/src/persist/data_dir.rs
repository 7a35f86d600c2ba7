//! The data directory: its lock, the node's ID, and the store's files.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};
use serde_json::Value;
use tidings_agent_runtime::files;
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::util::errors::FileError;
use tidings_agent_store::announce::HostedStore;
use tidings_agent_store::disk;
use tidings_agent_store::local::Local;
use tidings_agent_store::replicated::files::{KEYLESS_MARKER, ReplicaFiles};
use tidings_agent_store::replicated::{ReplicaConfig, Replicated};

use super::error::DataError;
use super::store_files::{self, Holds};

/// The file of prepared queries in a data directory.
pub const QUERIES: &str = "queries.json";
/// This agent's copy of the prepared queries in the store, for a start while the store is unavailable.
pub(crate) const SHARED_QUERIES: &str = "shared-queries.json";
/// The file of Blued apps.
pub const APPS: &str = "apps.json";

/// The file that an agent locks.
pub(super) const LOCK: &str = "lock";
/// An empty file that marks a restore, until an agent has started in the directory.
pub(super) const RESTORED: &str = "store-restored";
/// The file with the ID of the store in the directory.
pub(super) const STORE_ID: &str = "store-id";
/// The file with the name of the datacenter that the directory's contents come from.
pub(super) const DATACENTER: &str = "datacenter";

/// An exclusively locked data directory.
#[derive(Clone, Debug)]
pub struct DataDir {
    pub(super) path: PathBuf,
    lock: Arc<Flock<File>>,
}

impl DataDir {
    /// Locks a directory, creating it if necessary.
    ///
    /// # Errors
    /// It is inaccessible, or another agent has locked it.
    pub fn open(path: &Path) -> Result<DataDir, DataError> {
        files::create_private_dir(path)?;
        let lock_path = path.join(LOCK);
        let lock = OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(&lock_path);
        let lock = lock.map_err(|error| FileError::new("open", &lock_path, error))?;
        match Flock::lock(lock, FlockArg::LockExclusiveNonblock) {
            Ok(lock) => Ok(DataDir { path: path.to_owned(), lock: Arc::new(lock) }),
            Err((_, Errno::EWOULDBLOCK)) => Err(DataError::InUse(path.to_owned())),
            Err((_, error)) => Err(FileError::new("lock", lock_path, error.into()).into()),
        }
    }

    /// Whether an agent is using a directory. Creates nothing.
    ///
    /// # Errors
    /// The directory is inaccessible.
    pub fn is_locked(path: &Path) -> io::Result<bool> {
        match File::open(path.join(LOCK)).map(|file| Flock::lock(file, FlockArg::LockSharedNonblock)) {
            Ok(Ok(_)) => Ok(false),
            Ok(Err((_, Errno::EWOULDBLOCK))) => Ok(true),
            Ok(Err((_, error))) => Err(error.into()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// The node's ID: the same at every start.
    ///
    /// # Errors
    /// It can be neither read nor written.
    pub(crate) fn node_id(&self) -> Result<String, DataError> {
        self.id("node-id", false)
    }

    /// The datacenter of the agent that last used the directory, or of the backup that was restored into a new one.
    pub(super) fn datacenter(&self) -> Option<String> {
        let text = fs::read_to_string(self.path.join(DATACENTER)).ok()?;
        Some(text.trim().to_owned()).filter(|name| !name.is_empty())
    }

    /// Records this agent's datacenter for offline restores, and warns if the directory holds a store from another one.
    pub fn record_datacenter(&self, datacenter: &str, log: &Log) {
        let before = self.datacenter();
        if before.as_deref() == Some(datacenter) {
            return;
        }
        if let Some(before) = before.filter(|_| self.path.join(disk::LOG).exists()) {
            let path = self.path.display();
            log.warn(
                "store",
                format_args!(
                    "The store in {path} is from datacenter {before:?}, but this agent is in {datacenter:?}"
                ),
            );
        }
        if let Err(error) = files::replace_now(&self.path.join(DATACENTER), datacenter.as_bytes()) {
            log.warn(
                "agent",
                format_args!("Failed to save the datacenter name in the data directory: {error}"),
            );
        }
    }

    /// Reads an ID from a file. Generates a new one if there is none, or with `regenerate`.
    fn id(&self, file: &str, regenerate: bool) -> Result<String, DataError> {
        let path = self.path.join(file);
        let saved = if regenerate { Ok(String::new()) } else { fs::read_to_string(&path) };
        match saved {
            Ok(text) if text.trim().len() == 36 => Ok(text.trim().to_owned()),
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(FileError::new("open", path, error).into())
            }
            _ => {
                let id = tidings_agent_runtime::util::uuid::random()?;
                files::replace_now(&path, id.as_bytes())?;
                Ok(id)
            }
        }
    }

    /// Renames an invalid file of prepared queries, which the next change would overwrite. Returns a warning.
    ///
    /// # Errors
    /// The file cannot be read or renamed.
    pub(crate) fn check_queries(&self) -> Result<Option<String>, DataError> {
        let path = self.path.join(QUERIES);
        let bytes = match fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(FileError::new("open", path, error).into()),
        };
        let reason = match serde_json::from_slice::<Vec<Value>>(&bytes) {
            Ok(queries) if queries.iter().all(|query| query["ID"].is_string()) => return Ok(None),
            Ok(_) => "a query has no ID".to_owned(),
            Err(error) => error.to_string(),
        };
        let saved = self.path.join("queries.damaged");
        fs::rename(&path, &saved).map_err(|error| FileError::new("rename", &path, error))?;
        Ok(Some(format!(
            "{}: {reason}; starting without prepared queries, and the damaged file was moved to {}",
            path.display(),
            saved.display()
        )))
    }

    fn mark_keyless(&self, is_keyless: bool) -> Result<(), FileError> {
        let marker = self.path.join(KEYLESS_MARKER);
        match (is_keyless, marker.exists()) {
            (true, false) => files::replace_now(&marker, b""),
            (false, true) => {
                fs::remove_file(&marker).map_err(|error| FileError::new("remove", marker, error))
            }
            _ => Ok(()),
        }
    }

    /// Opens the key-value store. Also returns its ID, which is new if the store is.
    ///
    /// # Errors
    /// Its log is unusable. The log is not overwritten.
    pub fn store(&self, log: &Log) -> Result<(Local, HostedStore), DataError> {
        let path = self.path.join(disk::LOG);
        let has_content = store_files::check(&self.path, false)? != Holds::Nothing;
        if !has_content && self.path.join(STORE_ID).exists() {
            let path = path.display();
            log.warn("store", format_args!("{path} is missing or empty: starting with an empty store"));
        }
        let id = self.id(STORE_ID, !has_content)?;
        let hosted = HostedStore {
            predecessors: store_files::predecessors(&self.path, &id),
            id,
            ..HostedStore::default()
        };
        Ok((Local::open(&self.path, Arc::clone(&self.lock), log.clone())?, hosted))
    }

    /// Prepares the replica of `node`, which converts a single store when it starts.
    ///
    /// # Errors
    /// The files belong to a newer version, or are not those of a store.
    pub fn replica(&self, node: &str, config: &ReplicaConfig, log: &Log) -> Result<Replicated, DataError> {
        let mut predecessors = Vec::new();
        if store_files::check(&self.path, true)? == Holds::SingleStore {
            // With a replica's log beside it, the file may be a damaged snapshot, which must not be truncated.
            if !self.path.join(tidings_replica::File::Log.name()).exists() {
                disk::repair(&self.path, Arc::clone(&self.lock), log)?;
            }
            let id = self.id(STORE_ID, false)?;
            predecessors = store_files::predecessors(&self.path, &id);
            predecessors.insert(0, id);
        }
        self.mark_keyless(config.is_keyless)?;
        let mut config = config.clone();
        if config.is_keyless {
            // No other agent has this key, so none can join the store or read from it.
            config.set_key(tidings_agent_runtime::util::uuid::random()?.as_bytes());
        }
        let files = ReplicaFiles::new(&self.path, Arc::clone(&self.lock));
        Ok(Replicated::new(node, &config, files, predecessors, log.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_has_one_holder_and_one_id() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a").join("b");
        let held = DataDir::open(&path).unwrap();
        let error = DataDir::open(&path).unwrap_err();
        assert_eq!(
            error.to_string(),
            format!("data directory {} is in use by another agent", path.display())
        );
        let id = held.node_id().unwrap();
        drop(held);
        assert_eq!(DataDir::open(&path).unwrap().node_id().unwrap(), id);
    }

    #[test]
    fn a_directory_that_is_none_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        fs::write(&path, "").unwrap();
        let error = DataDir::open(&path).unwrap_err().to_string();
        assert!(error.contains(&path.display().to_string()), "{error}");
    }

    #[test]
    fn prepared_queries_that_cannot_be_read_are_kept_aside() {
        let dir = tempfile::tempdir().unwrap();
        let (path, saved) = (dir.path().join("queries.json"), dir.path().join("queries.damaged"));
        let data = DataDir::open(dir.path()).unwrap();
        assert_eq!(data.check_queries().unwrap(), None, "there are none");
        fs::write(&path, r#"[{"ID":"a","Name":"web"}]"#).unwrap();
        assert_eq!(data.check_queries().unwrap(), None);
        assert!(path.exists() && !saved.exists());
        for damaged in ["", r#"[{"ID":"a""#, r#"[{"Name":"web"}]"#] {
            fs::write(&path, damaged).unwrap();
            let warning = data.check_queries().unwrap().unwrap();
            assert!(warning.contains("queries.damaged"), "{warning}");
            assert!(!path.exists() && fs::read_to_string(&saved).unwrap() == damaged);
        }
    }
}
