//! The file with a node's own services, checks and properties. The node produces its content.
//!
//! An outdated log is worse than none, because a restart would revive instances that were removed, drained or failing. So
//! the log contains padding, and is overwritten in place if it cannot be replaced. If the content does not fit even then, the
//! log keeps a prefix, which the node has ordered to be safe. If nothing can be written, the log is emptied.

use std::fs::{self, OpenOptions};
use std::io;
use std::path::PathBuf;

use bytes::Bytes;
use tidings_core::log::{self, Defect, Entry};

use super::{AppendFile, Disk, FileError, LoadError};

/// The key of the entries that reserve space. All versions skip entries that they do not understand.
const PADDING: &[u8] = b"padding";
/// The size of such an entry without its value.
const PADDING_OVERHEAD: usize = 15 + PADDING.len();
/// A log reserves this many bytes, plus the size of its content.
const RESERVE_MIN: usize = 64 << 10;

/// The registration log. A successful write is durable.
#[derive(Debug)]
pub struct RegistrationLog {
    path: PathBuf,
    disk: Disk,
    /// `None` until the first `replace`.
    file: Option<AppendFile>,
    /// The error that blocks appends until the file has been replaced.
    fault: Option<String>,
    /// The content with which the file could not be replaced.
    retry: Option<Retry>,
    /// The last write is not on disk.
    is_behind: bool,
}

#[derive(Debug)]
struct Retry {
    content: Bytes,
    is_saved_in_place: bool,
}

impl RegistrationLog {
    pub const FILE: &str = "registrations.log";

    /// The caller must hold the lock of the directory for as long as it uses the log.
    pub const fn new(disk: Disk, path: PathBuf) -> Self {
        RegistrationLog { path, disk, file: None, fault: None, retry: None, is_behind: false }
    }

    /// The previous run's registrations, and a warning if their log was damaged.
    ///
    /// # Errors
    /// The log is unreadable or has an unknown format, and must not be overwritten.
    pub fn load(&self) -> Result<(Bytes, Option<String>), LoadError> {
        let path = self.path.clone();
        let bytes = match fs::read(&path) {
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
            // A full disk must not keep the node from starting.
            Some(fault) => {
                Some(self.disk.back_up_damaged(&path, &bytes, good, fault).unwrap_or_else(|error| {
                    format!(
                        "{}: {fault}; discarded the rest, and failed to back up the file: {error}",
                        path.display()
                    )
                }))
            }
        };
        Ok((without_padding(&bytes[..good]), warning))
    }

    /// Appends, and waits until it is on disk.
    ///
    /// # Errors
    /// The write failed. Later appends fail too until the log is replaced, because it now lacks a record.
    pub(super) fn append(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.is_behind = true;
        if let Some(fault) = &self.fault {
            return Err(fault.clone());
        }
        let written = match &mut self.file {
            // The node then replaces the log.
            Some(_) if !self.path.exists() => Err(io::Error::other("the file was removed")),
            Some(file) => file.append(bytes, true).map_err(|error| error.source),
            None => Err(io::Error::other("the log file has not been opened")),
        };
        self.is_behind = written.is_err();
        written.map_err(|error| {
            let fault = FileError::new("write", &self.path, error).to_string();
            self.fault = Some(fault.clone());
            fault
        })
    }

    /// Why the last write is not on disk, if it is not.
    pub(super) fn unsaved(&self) -> Option<String> {
        self.fault
            .as_ref()
            .filter(|_| self.is_behind)
            .map(|fault| format!("Cannot write registrations: {fault}"))
    }

    /// What an operator should know. A failed append alone is nothing yet, because the node then replaces the log.
    pub(super) fn problem(&self) -> Option<String> {
        let (retry, fault) = self.retry.as_ref().zip(self.fault.as_ref())?;
        Some(match retry.is_saved_in_place {
            true => format!("Registrations are being saved in reserved space: {fault}"),
            false => format!("Cannot write registrations: {fault}"),
        })
    }

    /// Writes the log again if it was removed. Returns whether that has succeeded.
    pub(super) fn restore(&mut self) -> bool {
        let is_removed = self.fault.is_none() && !self.path.exists();
        let bytes = self.file.as_ref().filter(|_| is_removed).and_then(|file| file.read().ok());
        bytes.is_some_and(|bytes| self.replace(without_padding(&bytes)).is_ok())
    }

    /// Repeats a failed replacement, so that the log recovers without waiting for another change.
    pub(super) fn retry(&mut self) {
        match &self.retry {
            Some(Retry { content, is_saved_in_place: true }) => _ = self.replace_file(&content.clone()),
            Some(Retry { content, .. }) => _ = self.replace(content.clone()),
            None => {}
        }
    }

    /// Replaces the log: atomically if possible, and otherwise in place.
    ///
    /// # Errors
    /// An I/O error. The log then has a prefix of `content`, unless the disk accepts no change at all.
    pub(super) fn replace(&mut self, content: Bytes) -> Result<(), String> {
        let Err(error) = self.replace_file(&content) else {
            self.is_behind = false;
            return Ok(());
        };
        let is_saved_in_place = self.overwrite(&content).unwrap_or_else(|_| {
            self.discard();
            false
        });
        self.is_behind = !is_saved_in_place;
        (self.fault, self.retry) = (Some(error.to_string()), Some(Retry { content, is_saved_in_place }));
        if is_saved_in_place { Ok(()) } else { Err(error.to_string()) }
    }

    fn replace_file(&mut self, content: &[u8]) -> Result<(), FileError> {
        self.disk.replace(&self.path, &padded(content, 2 * content.len() + RESERVE_MIN))?;
        // The open file is now unlinked: writes to it would be lost. Without a file, the next append fails.
        self.file = None;
        self.file = self.open().ok();
        (self.fault, self.retry) = (None, None);
        Ok(())
    }

    fn open(&self) -> io::Result<AppendFile> {
        Ok(AppendFile::new(self.disk, OpenOptions::new().read(true).write(true).open(&self.path)?))
    }

    /// Returns whether all of `content` is on disk. The file keeps its size, or another program could take the space.
    fn overwrite(&mut self, content: &[u8]) -> io::Result<bool> {
        let file = match self.file.take().filter(|file| file.is_at(&self.path)) {
            Some(file) => file,
            // There may be room for a log without padding.
            None if !self.path.exists() => return Ok(self.disk.replace(&self.path, content).is_ok()),
            None => self.open()?,
        };
        let file = self.file.insert(file);
        let size = usize::try_from(file.size()?).map_err(io::Error::other)?;
        Ok(file.overwrite(&padded(content, size))? >= content.len() as u64)
    }

    /// Empties the log, if the disk allows that. The file stays, because it also marks the directory as used.
    fn discard(&mut self) {
        if self.file.as_mut().is_none_or(|file| file.clear().is_err()) {
            let _ = self.disk.replace(&self.path, &[]);
        }
    }
}

/// Extends a log to `size` bytes, or up to one empty entry less.
fn padded(content: &[u8], size: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(size.max(content.len()));
    bytes.extend_from_slice(content);
    while let Some(room) = size.checked_sub(bytes.len() + PADDING_OVERHEAD).filter(|_| !content.is_empty()) {
        let value = vec![0; room.min(log::VALUE_BYTES_MAX)];
        log::append(&mut bytes, Entry::Put { key: PADDING, value: &value })
            .expect("the value is within the limit");
    }
    bytes
}

fn without_padding(bytes: &[u8]) -> Bytes {
    let mut content = Vec::new();
    if !bytes.is_empty() {
        log::start(&mut content);
    }
    for entry in log::replay(bytes).entries().filter(|it| !matches!(it, Entry::Put { key: PADDING, .. })) {
        log::append(&mut content, entry).expect("the entry was read from a log");
    }
    content.into()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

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
        log.replace(empty_log().into()).unwrap();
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
        for result in [log.replace(empty_log().into()), log.append(&entry(b"a"))] {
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
        log.replace(empty_log().into()).unwrap();
        // A device that is always full.
        log.file = Some(AppendFile::open(Disk::REAL, Path::new("/dev/full")).unwrap());
        let error = log.append(&entry(b"a")).unwrap_err();
        assert!(error.ends_with("no space left on device"), "{error}");
        assert_eq!(log.append(&entry(b"b")), Err(error));
        log.replace(empty_log().into()).unwrap();
        assert_eq!(log.append(&entry(b"c")), Ok(()));
    }

    /// Fails the writes that need free space.
    const FULL: Disk =
        Disk { before_write: |len, _| if len > 0 { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) } };

    fn log_of(keys: &[&str]) -> Bytes {
        keys.iter().fold(empty_log(), |log, key| [log, entry(key.as_bytes())].concat()).into()
    }

    #[test]
    fn a_full_disk_takes_changes_in_place_until_it_has_room_again() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = log_in(dir.path());
        log.replace(log_of(&["a", "b"])).unwrap();
        let size = |log: &RegistrationLog| fs::metadata(&log.path).unwrap().len();
        let reserved = size(&log);
        log.disk = FULL;
        for content in [log_of(&["b"]), log_of(&["b"; 2000]), log_of(&[])] {
            assert_eq!(log.replace(content.clone()), Ok(()));
            assert_eq!(log_in(dir.path()).load().unwrap(), (content, None));
            assert_eq!((size(&log), log.unsaved()), (reserved, None));
            log.retry();
            assert!(log.problem().unwrap().contains("reserved space"));
        }
        log.disk = Disk::REAL;
        log.retry();
        assert_eq!((log.problem(), log.append(&entry(b"c"))), (None, Ok(())));
        assert_eq!(log_in(dir.path()).load().unwrap().0, log_of(&["c"]));
    }

    #[test]
    fn a_log_that_cannot_be_written_is_emptied_and_later_restored() {
        let dir = tempfile::tempdir().unwrap();
        let failing = Disk { before_write: |_, _| Err(io::Error::other("I/O error")) };
        let mut log = RegistrationLog { disk: failing, ..log_in(dir.path()) };
        fs::write(&log.path, log_of(&["removed", "kept"])).unwrap();
        assert!(log.replace(log_of(&["kept"])).is_err() && log.unsaved().is_some());
        assert_eq!(log_in(dir.path()).load().unwrap(), (Bytes::new(), None));
        log.disk = Disk::REAL;
        log.retry();
        assert_eq!((log.problem(), log.unsaved()), (None, None));
        assert_eq!(log_in(dir.path()).load().unwrap().0, log_of(&["kept"]));
    }

    #[test]
    fn a_damaged_log_opens_on_a_full_disk() {
        let dir = tempfile::tempdir().unwrap();
        let log = RegistrationLog { disk: FULL, ..log_in(dir.path()) };
        fs::write(&log.path, [&log_of(&["a"])[..], &[1; 20]].concat()).unwrap();
        let (content, warning) = log.load().unwrap();
        assert!(content == log_of(&["a"]) && warning.unwrap().contains("failed to back up"));
    }
}
