//! An append-only file: the snapshot, the registration log and the store's log.
//!
//! A failed write, as on a full disk, is truncated, because records that follow a partial one could not be read.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;

use tidings_core::log::{Defect, Fault};

use super::errors::FileError;
use super::files;
use crate::env;
use crate::log::Level;

#[derive(Debug)]
pub struct AppendFile {
    file: File,
    /// The offset of a failed write that could not be truncated yet.
    torn_at: Option<u64>,
}

impl AppendFile {
    /// Wraps a file that was opened in append mode.
    pub const fn new(file: File) -> AppendFile {
        AppendFile { file, torn_at: None }
    }

    pub fn open(path: &Path) -> Result<AppendFile, FileError> {
        let file = OpenOptions::new().read(true).append(true).open(path);
        file.map(AppendFile::new).map_err(|error| FileError::new("open", path, error))
    }

    /// Appends all bytes or none. With `sync` they survive a power loss, not only the end of the process.
    pub fn append(&mut self, bytes: &[u8], sync: bool) -> Result<(), AppendError> {
        let len = self
            .repair()
            .and_then(|()| env::before_write(bytes.len(), Some(&self.file)))
            .and_then(|()| self.file.metadata());
        let len = len.map_err(|source| AppendError { source, is_torn: false })?.len();
        let written =
            self.file.write_all(bytes).and_then(|()| if sync { self.file.sync_data() } else { Ok(()) });
        written.map_err(|source| {
            self.torn_at = Some(len);
            AppendError { source, is_torn: self.repair().is_err() }
        })
    }

    fn repair(&mut self) -> io::Result<()> {
        if let Some(len) = self.torn_at {
            self.file.set_len(len)?;
            self.file.sync_all()?;
            self.torn_at = None;
        }
        Ok(())
    }

    /// Whether `path` still refers to this file.
    pub fn is_at(&self, path: &Path) -> bool {
        let (Ok(open), Ok(named)) = (self.file.metadata(), fs::metadata(path)) else { return false };
        (open.dev(), open.ino()) == (named.dev(), named.ino())
    }

    /// Reads the file, even if it was unlinked.
    pub fn read(&self) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; usize::try_from(self.file.metadata()?.len()).map_err(io::Error::other)?];
        self.file.read_exact_at(&mut bytes, 0)?;
        Ok(bytes)
    }
}

#[derive(Debug)]
pub struct AppendError {
    pub source: io::Error,
    /// Truncating failed too: the bytes may be read after a restart. The next append retries the truncation.
    pub is_torn: bool,
}

/// Backs up a log that is damaged after `good_len` bytes, unless only its last write is torn. Returns the message to log.
pub fn back_up_damaged(
    path: &Path,
    bytes: &[u8],
    good_len: usize,
    fault: Fault,
) -> Result<(Level, String), FileError> {
    let path_shown = path.display();
    if fault.defect == Defect::Torn {
        let message = format!("{path_shown}: discarded an incomplete last write ({fault})");
        return Ok((Level::Warn, message));
    }
    let backup = path.with_extension("damaged");
    files::replace_now(&backup, bytes)?;
    let (lost, backup) = (bytes.len() - good_len, backup.display());
    let message = format!(
        "{path_shown}: {fault}; discarded the remaining {lost} bytes and saved the original file as {backup}"
    );
    Ok((Level::Err, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_torn_write_is_truncated_before_the_next_one() {
        let path = tempfile::NamedTempFile::new().unwrap();
        fs::write(&path, "one\ntw").unwrap();
        let mut file = AppendFile { torn_at: Some(4), ..AppendFile::open(path.path()).unwrap() };
        file.append(b"two\n", true).unwrap();
        file.append(b"three\n", false).unwrap();
        assert_eq!(file.read().unwrap(), b"one\ntwo\nthree\n");
    }
}
