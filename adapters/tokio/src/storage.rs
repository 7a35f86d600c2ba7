//! The file in which an actor's storage is durable. The core decides what is written, and when it is compacted.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidings_core::log::HEADER;
use tokio::sync::oneshot;

use crate::error::{Error, os_text};
use crate::files;
use crate::os::{self, Lock};

/// An actor's log, which no other node uses while this exists.
#[derive(Debug)]
pub(crate) struct StorageFile {
    path: PathBuf,
    _lock: Lock,
    /// Dropped after the lock.
    _unlocked: Arc<oneshot::Sender<()>>,
}

impl StorageFile {
    /// Locks the file, which need not exist. `unlocked` is dropped when another node can open it.
    pub(crate) fn open(path: &Path, unlocked: Arc<oneshot::Sender<()>>) -> io::Result<Self> {
        // A symbolic link stays one, and shares the lock of its target.
        let path = fs::canonicalize(path).or_else(|_| std::path::absolute(path))?;
        if fs::metadata(&path).is_ok_and(|found| !found.is_file()) {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "it is not a regular file"));
        }
        // The log itself is replaced by each compaction, and a lock on it would be lost.
        let lock = lock(&files::with_suffix(&path, ".lock"))?;
        Ok(StorageFile { path, _lock: lock, _unlocked: unlocked })
    }

    /// The content; of a file that is no log only enough to see that.
    pub(crate) fn read(&self) -> io::Result<Vec<u8>> {
        let mut content = Vec::new();
        let mut file = match File::open(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(content),
            opened => opened?,
        };
        (&file).take(HEADER.len() as u64).read_to_end(&mut content)?;
        if content == HEADER {
            file.read_to_end(&mut content)?;
        }
        Ok(content)
    }

    /// Blocks until the bytes are on disk. A failed append needs no repair: the node ends, and the next run drops a torn end.
    pub(crate) fn write(&self, bytes: &[u8], replace: bool) -> Result<(), Error> {
        let written = if replace { self.replace(bytes) } else { self.append(bytes) };
        written.map_err(|error| Error::Storage(format!("write {}: {}", self.path.display(), os_text(&error))))
    }

    fn replace(&self, bytes: &[u8]) -> io::Result<()> {
        files::replace(&self.path, bytes).inspect_err(|_| {
            // It would keep a full disk full.
            let _ = fs::remove_file(files::temporary(&self.path));
        })?;
        files::sync_directory(&self.path)
    }

    /// Opens the file each time: through an open one, writes would still be confirmed after it was deleted.
    fn append(&self, bytes: &[u8]) -> io::Result<()> {
        let mut file = OpenOptions::new().append(true).open(&self.path)?;
        file.write_all(bytes)?;
        file.sync_data()
    }
}

/// The system releases the lock when the process ends, so a file that is left does no harm.
fn lock(path: &Path) -> io::Result<Lock> {
    os::lock(path).map_err(|error| match error.kind() {
        io::ErrorKind::WouldBlock => io::Error::new(
            io::ErrorKind::ResourceBusy,
            "another node is using it; give each node its own file",
        ),
        _ => error,
    })
}
