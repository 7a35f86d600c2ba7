//! An append-only file: the snapshot, the registration log and the store's log.
//!
//! A failed write, as on a full disk, is truncated, because records that follow a partial one could not be read.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Seek as _, Write as _};
use std::path::Path;

use super::{Disk, FileError};
use crate::os;

#[derive(Debug)]
pub struct AppendFile {
    disk: Disk,
    file: File,
    /// The offset of a failed write that could not be truncated yet.
    torn_at: Option<u64>,
}

impl AppendFile {
    /// Wraps a file that was opened in append mode.
    pub const fn new(disk: Disk, file: File) -> AppendFile {
        AppendFile { disk, file, torn_at: None }
    }

    /// Windows cannot truncate a file in append mode, so each append seeks to the end instead.
    pub(super) fn options() -> OpenOptions {
        let mut options = OpenOptions::new();
        options.read(true).write(true).append(cfg!(unix));
        options
    }

    pub fn open(disk: Disk, path: &Path) -> Result<AppendFile, FileError> {
        let file = Self::options().open(path);
        file.map(|file| AppendFile::new(disk, file)).map_err(|error| FileError::new("open", path, error))
    }

    /// Appends all bytes or none. With `sync` they survive a power loss, not only the end of the process.
    pub fn append(&mut self, bytes: &[u8], sync: bool) -> Result<(), AppendError> {
        let len = self
            .repair()
            .and_then(|()| (self.disk.before_write)(bytes.len(), Some(&self.file)))
            .and_then(|()| self.file.seek(io::SeekFrom::End(0)));
        let len = len.map_err(|source| AppendError { source, is_torn: false })?;
        let written =
            self.file.write_all(bytes).and_then(|()| if sync { self.file.sync_data() } else { Ok(()) });
        written.map_err(|source| {
            self.torn_at = Some(len);
            AppendError { source, is_torn: self.repair().is_err() }
        })
    }

    /// Replaces the content in place, which needs no free space on most file systems. Keeps as much of `bytes` as fits, and
    /// returns that length. The file must not be in append mode.
    pub(super) fn overwrite(&mut self, bytes: &[u8]) -> io::Result<u64> {
        (self.disk.before_write)(0, None)?;
        self.torn_at = None;
        self.file.rewind()?;
        // The position tells how far a failed write has come.
        let _ = self.file.write_all(bytes);
        let written = self.file.stream_position()?;
        self.file.set_len(written)?;
        self.file.sync_all()?;
        // A copy-on-write file system may have room now that the old content is gone.
        if let Some(rest) = bytes.get(written as usize..).filter(|rest| !rest.is_empty()) {
            let _ = self.file.write_all(rest);
            self.file.sync_all()?;
        }
        self.file.stream_position()
    }

    pub(super) fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    pub(super) fn clear(&mut self) -> io::Result<()> {
        self.file.set_len(0).and_then(|()| self.file.sync_all())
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
        os::is_same_file(&open, &named)
    }

    /// Reads the file, even if it was unlinked.
    pub fn read(&self) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; usize::try_from(self.file.metadata()?.len()).map_err(io::Error::other)?];
        (&self.file).rewind()?;
        (&self.file).read_exact(&mut bytes)?;
        Ok(bytes)
    }
}

#[derive(Debug)]
pub struct AppendError {
    pub source: io::Error,
    /// Truncating failed too: the bytes may be read after a restart. The next append retries the truncation.
    pub is_torn: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_torn_write_is_truncated_before_the_next_one() {
        let path = tempfile::NamedTempFile::new().unwrap();
        fs::write(&path, "one\ntw").unwrap();
        let mut file = AppendFile { torn_at: Some(4), ..AppendFile::open(Disk::REAL, path.path()).unwrap() };
        file.append(b"two\n", true).unwrap();
        file.append(b"three\n", false).unwrap();
        assert_eq!(file.read().unwrap(), b"one\ntwo\nthree\n");
    }
}
