//! The file with a node's own services, checks and properties. The node produces its content.

use std::path::PathBuf;
use std::{fs, io};

use bytes::Bytes;
use tidings_core::log::{self, Defect};

use super::{AppendFile, Disk, FileError, LoadError};

/// The registration log. A successful write is durable.
#[derive(Debug)]
pub struct RegistrationLog {
    path: PathBuf,
    disk: Disk,
    /// `None` until the first `replace`.
    file: Option<AppendFile>,
    /// The error that blocks appends until the next `replace`.
    fault: Option<String>,
}

impl RegistrationLog {
    pub const FILE: &str = "registrations.log";

    /// The caller must hold the lock of the directory for as long as it uses the log.
    pub const fn new(disk: Disk, path: PathBuf) -> Self {
        RegistrationLog { path, disk, file: None, fault: None }
    }

    /// The previous run's registrations, and a warning if their log was damaged.
    ///
    /// # Errors
    /// The log is unreadable or has an unknown format, and must not be overwritten.
    pub fn load(&self) -> Result<(Bytes, Option<String>), LoadError> {
        let path = self.path.clone();
        let mut bytes = match fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok((Bytes::new(), None)),
            Err(error) => return Err(FileError::new("open", path, error).into()),
        };
        let replay = log::replay(&bytes);
        let (good, fault) = (replay.good_len(), replay.fault());
        let warning = match fault {
            None => None,
            Some(fault) if matches!(fault.defect, Defect::Foreign | Defect::Version(_)) => {
                return Err(LoadError::Unreadable { path, fault });
            }
            Some(fault) => Some(self.disk.back_up_damaged(&path, &bytes, good, fault)?),
        };
        bytes.truncate(good);
        Ok((bytes.into(), warning))
    }

    /// Appends, and waits until it is on disk.
    ///
    /// # Errors
    /// The write failed. Later appends fail too until the log is replaced, because it now lacks a record.
    pub(super) fn append(&mut self, bytes: &[u8]) -> Result<(), String> {
        if let Some(fault) = &self.fault {
            return Err(fault.clone());
        }
        let written = match &mut self.file {
            // The node then replaces the log.
            Some(_) if !self.path.exists() => Err(io::Error::other("the file was removed")),
            Some(file) => file.append(bytes, true).map_err(|error| error.source),
            None => Err(io::Error::other("the log file has not been opened")),
        };
        written.map_err(|error| {
            let fault = FileError::new("write", &self.path, error).to_string();
            self.fault = Some(fault.clone());
            fault
        })
    }

    /// Whether nothing can be appended until the log is replaced.
    pub(super) const fn has_failed(&self) -> bool {
        self.fault.is_some() || self.file.is_none()
    }

    /// Writes the log again if it was removed. Returns whether it was.
    ///
    /// # Errors
    /// An I/O error.
    pub(super) fn restore(&mut self) -> Result<bool, String> {
        let is_removed = self.fault.is_none() && !self.path.exists();
        let Some(file) = self.file.as_ref().filter(|_| is_removed) else { return Ok(false) };
        let bytes = file.read().map_err(|error| FileError::new("read", &self.path, error).to_string())?;
        self.replace(&bytes).map(|()| true)
    }

    /// Replaces the log atomically.
    ///
    /// # Errors
    /// An I/O error. The log is unchanged.
    pub(super) fn replace(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.try_replace(bytes).map_err(|error| error.to_string()).inspect_err(|error| {
            if self.file.is_none() {
                self.fault = Some(error.clone());
            }
        })
    }

    fn try_replace(&mut self, bytes: &[u8]) -> Result<(), FileError> {
        self.disk.replace(&self.path, bytes)?;
        // The open file is now unlinked: writes to it would be lost.
        self.file = None;
        self.file = Some(AppendFile::open(self.disk, &self.path)?);
        self.fault = None;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use tidings_core::log::Entry;

    use super::*;

    fn log_in(dir: &Path) -> RegistrationLog {
        RegistrationLog::new(Disk::REAL, dir.join(RegistrationLog::FILE))
    }

    fn entry(key: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        log::append(&mut bytes, Entry::Put { key, value: b"v" }).unwrap();
        bytes
    }

    fn empty_log() -> Vec<u8> {
        let mut bytes = Vec::new();
        log::start(&mut bytes);
        bytes
    }

    #[test]
    fn what_was_written_is_read_back_but_for_a_torn_end() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = log_in(dir.path());
        assert!(log.append(&entry(b"a")).is_err(), "it was not begun");
        log.replace(&empty_log()).unwrap();
        log.append(&entry(b"a")).unwrap();
        log.append(&entry(b"b")[..5]).unwrap();
        drop(log);
        let (bytes, warning) = log_in(dir.path()).load().unwrap();
        assert_eq!(bytes, [empty_log(), entry(b"a")].concat());
        assert!(warning.unwrap().contains("incomplete last write"));
    }

    #[test]
    fn an_append_says_why_the_log_could_not_be_created() {
        let dir = tempfile::tempdir().unwrap();
        let full = Disk { before_write: |_, _| Err(io::ErrorKind::StorageFull.into()) };
        let mut log = RegistrationLog { disk: full, ..log_in(dir.path()) };
        for result in [log.replace(&empty_log()), log.append(&entry(b"a"))] {
            assert!(result.unwrap_err().ends_with("registrations.log: no storage space"));
        }
    }

    #[test]
    fn a_damaged_log_is_kept_aside_and_a_foreign_one_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("registrations.log");
        let mut bytes = [empty_log(), entry(b"a"), entry(b"b")].concat();
        let last = bytes.len() - 1;
        bytes[last] ^= 1;
        fs::write(&path, &bytes).unwrap();
        let (good, warning) = log_in(dir.path()).load().unwrap();
        assert_eq!(good, [empty_log(), entry(b"a")].concat());
        assert!(warning.unwrap().contains("registrations.damaged"));
        assert_eq!(fs::read(dir.path().join("registrations.damaged")).unwrap(), bytes);
        fs::write(&path, "hello, world").unwrap();
        let error = log_in(dir.path()).load().unwrap_err().to_string();
        assert!(error.contains("not a registration log"), "{error}");
    }

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs /dev/full")]
    fn after_a_failed_write_the_log_must_be_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = log_in(dir.path());
        log.replace(&empty_log()).unwrap();
        // A device that is always full.
        log.file = Some(AppendFile::open(Disk::REAL, Path::new("/dev/full")).unwrap());
        let error = log.append(&entry(b"a")).unwrap_err();
        assert!(error.ends_with("no space left on device"), "{error}");
        assert_eq!(log.append(&entry(b"b")), Err(error));
        log.replace(&empty_log()).unwrap();
        assert_eq!(log.append(&entry(b"c")), Ok(()));
    }
}
