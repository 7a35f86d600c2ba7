//! Replaces whole files, and keeps copies of damaged ones.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use thiserror::Error;
use tidings_core::log::{Defect, Fault};

use super::{sync_directory, temporary, with_suffix};
use crate::error::os_text;

#[derive(Debug, Error)]
#[error("{operation} {}: {}", path.display(), os_text(source))]
pub struct FileError {
    pub operation: &'static str,
    pub path: PathBuf,
    pub source: io::Error,
}

impl FileError {
    pub(crate) fn new(operation: &'static str, path: impl Into<PathBuf>, source: io::Error) -> FileError {
        FileError { operation, path: path.into(), source }
    }
}

/// Why a saved file cannot be loaded. The file is not overwritten.
#[derive(Debug, Error)]
pub enum LoadError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("cannot read {}: {fault}; move the file aside to start without it", path.display())]
    Unreadable { path: PathBuf, fault: Fault },
    #[error("{} is not a snapshot: choose another directory, or move the file aside", .0.display())]
    NoSnapshot(PathBuf),
}

/// The file system, with a hook through which a simulation can fail or tear writes.
#[derive(Clone, Copy, Debug)]
pub struct Disk {
    /// Gets the number of bytes, and the file if they are appended to it.
    pub before_write: fn(usize, Option<&File>) -> io::Result<()>,
}

impl Disk {
    pub(crate) const REAL: Disk = Disk { before_write: |_, _| Ok(()) };

    /// Replaces a file atomically. A file that cannot be renamed over, such as a bind mount in a container, is written in
    /// place, with the temporary file as a backup.
    pub fn replace(self, path: &Path, content: &[u8]) -> Result<(), FileError> {
        // Preserves symbolic links.
        let path = &fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        let temporary = temporary(path);
        let result =
            match (self.before_write)(content.len(), None).and_then(|()| super::replace(path, content)) {
                Err(error) if is_fixed(path, error.kind()) => {
                    let _ = sync_directory(path);
                    write_in_place(path, content).map(|()| drop(fs::remove_file(&temporary)))
                }
                Err(error) => {
                    drop(fs::remove_file(&temporary));
                    Err(error)
                }
                Ok(()) => Ok(()),
            };
        result.map_err(|error| FileError::new("write", path, error))?;
        // The file itself is complete either way.
        let _ = sync_directory(path);
        Ok(())
    }

    /// Copies a damaged file to `<path>.damaged`, and returns that path.
    pub fn set_aside(self, path: &Path) -> Result<PathBuf, FileError> {
        let bytes = fs::read(path).map_err(|error| FileError::new("open", path, error))?;
        let backup = with_suffix(path, ".damaged");
        self.replace(&backup, &bytes).map(|()| backup)
    }

    /// Backs up a log that is damaged after `good_len` bytes, unless only its last write is torn. Returns the message to log.
    pub fn back_up_damaged(
        self,
        path: &Path,
        bytes: &[u8],
        good_len: usize,
        fault: Fault,
    ) -> Result<String, FileError> {
        let path_shown = path.display();
        if fault.defect == Defect::Torn {
            return Ok(format!("{path_shown}: discarded an incomplete last write ({fault})"));
        }
        let backup = path.with_extension("damaged");
        self.replace(&backup, bytes)?;
        let (lost, backup) = (bytes.len() - good_len, backup.display());
        Ok(format!(
            "{path_shown}: {fault}; discarded the remaining {lost} bytes and saved the original file as {backup}"
        ))
    }
}

/// Whether the file exists but cannot be renamed over: it is a mount point, or its directory is read-only.
fn is_fixed(path: &Path, error: io::ErrorKind) -> bool {
    use io::ErrorKind::{CrossesDevices, PermissionDenied, ReadOnlyFilesystem, ResourceBusy};

    matches!(error, ResourceBusy | CrossesDevices | PermissionDenied | ReadOnlyFilesystem) && path.is_file()
}

pub fn write_in_place(path: &Path, content: &[u8]) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).open(path)?;
    file.write_all(content)?;
    file.set_len(content.len() as u64)?;
    file.sync_all()
}
