//! The store's log (`store.log`). Commits are appended, and a grown log is compacted into a new file.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nix::fcntl::Flock;
use thiserror::Error;
use tidings_agent_runtime::files::{AppendError, AppendFile, DISK};
use tidings_agent_runtime::log::{Level, Log};
use tidings_agent_runtime::util::errors::FileError;
use tidings_agent_runtime::{env, files};
use tidings_core::Time;
use tidings_core::log::{Defect, Fault};
use tidings_core::store::{Commit, Store, log};
use tidings_replica::Space;

/// The log in a data directory.
pub const LOG: &str = "store.log";
/// A log that has grown by less is compacted only on a small disk.
pub(super) const GROWTH_MIN: u64 = 4 << 20;

/// Why a log cannot be opened.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum LogError {
    /// It cannot be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// The log has an unknown version or format. It is not overwritten.
    #[error("cannot read {}: {}; rename the file to start the agent without it", path.display(), unreadable(fault))]
    Unreadable {
        /// The log.
        path: PathBuf,
        /// What is wrong with it.
        fault: Fault,
    },
}

/// An open log. A successful write is durable.
#[derive(Debug)]
pub(super) struct Disk {
    path: PathBuf,
    file: AppendFile,
    /// `path` no longer names `file`.
    is_unlinked: bool,
    /// Bytes that are on disk and can be read back.
    len: u64,
    /// The length after the last compaction.
    compacted_len: u64,
    /// No other agent uses the directory meanwhile.
    _lock: Arc<Flock<File>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum WriteError {
    /// Nothing was written.
    Refused(String),
    /// The commits may appear after a restart.
    Unknown(String),
}

pub(super) struct OpenedLog {
    pub(super) disk: Disk,
    pub(super) store: Store,
    /// A message about damage: an error if acknowledged commits were lost.
    pub(super) damage: Option<(Level, String)>,
}

impl Disk {
    /// Opens or creates the log in a directory.
    ///
    /// # Errors
    /// It cannot be used.
    pub(super) fn open(dir: &Path, lock: Arc<Flock<File>>, now: Time) -> Result<OpenedLog, LogError> {
        let path = dir.join(LOG);
        // The leftover of an interrupted compaction may hold the space that deletes need.
        let _ = fs::remove_file(compaction_path(&path));
        let bytes = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            read => read.map_err(|error| FileError::new("open", &path, error))?,
        };
        let log::LogContents { mut store, good_len, fault } = log::read(&bytes, now);
        let damage = match fault {
            Some(fault) if matches!(fault.defect, Defect::Foreign | Defect::Version(_)) => {
                return Err(LogError::Unreadable { path, fault });
            }
            Some(fault) => {
                let level = if fault.defect == Defect::Torn { Level::Warn } else { Level::Err };
                Some((level, DISK.back_up_damaged(&path, &bytes, good_len, fault).map_err(files::convert)?))
            }
            None => None,
        };
        if store.index() == 0 {
            store = super::types::empty();
        }
        if good_len == 0 {
            let mut header = Vec::new();
            log::start(&mut header, &store.to_commit(now));
            files::replace_now(&path, &header)?;
        }
        let open = || -> io::Result<(File, u64)> {
            let file = OpenOptions::new().read(true).append(true).open(&path)?;
            if good_len != 0 && good_len < bytes.len() {
                file.set_len(good_len as u64)?;
                file.sync_all()?;
            }
            let len = file.metadata()?.len();
            Ok((file, len))
        };
        let (file, len) = open().map_err(|error| FileError::new("write", &path, error))?;
        let compacted_len = store.size();
        Ok(OpenedLog {
            disk: Disk {
                path,
                file: AppendFile::new(DISK, file),
                is_unlinked: false,
                len,
                compacted_len,
                _lock: lock,
            },
            store,
            damage,
        })
    }

    /// Writes the log again if its file was removed, and returns whether it was.
    ///
    /// # Errors
    /// It was removed and cannot be written: appended commits would not survive a restart.
    pub(super) fn restore(&mut self) -> Result<bool, FileError> {
        if self.path.exists() && !self.is_unlinked {
            return Ok(false);
        }
        // The path may be there even if a later step fails.
        self.is_unlinked = true;
        let mut bytes = self.file.read().map_err(|error| FileError::new("read", &self.path, error))?;
        // Drops the remains of a failed write.
        bytes.truncate(usize::try_from(self.len).unwrap_or(usize::MAX));
        files::replace_now(&self.path, &bytes)?;
        (self.file, self.is_unlinked) = (files::open_for_append(&self.path)?, false);
        Ok(true)
    }

    /// Appends, and waits until it is on disk.
    ///
    /// # Errors
    /// The write failed. The next one starts at the same offset.
    pub(super) fn append(&mut self, bytes: &[u8]) -> Result<(), WriteError> {
        self.file.append(bytes, true).map_err(|AppendError { source, is_torn }| {
            let reason = FileError::new("write", &self.path, source).to_string();
            if is_torn { WriteError::Unknown(reason) } else { WriteError::Refused(reason) }
        })?;
        self.len += bytes.len() as u64;
        Ok(())
    }

    /// See [`Space::capacity`]. Blocks.
    pub(super) fn capacity(&self) -> Option<u64> {
        env::disk_capacity(self.path.parent()?, &[self.path.clone(), compaction_path(&self.path)])
    }

    pub(super) fn space(&self, capacity: u64, data: u64) -> Space {
        let snapshot = self.compacted_len.min(self.len);
        Space { capacity, snapshot, log: self.len - snapshot, data }
    }

    /// Whether compaction would halve the log, and so free space on a full disk.
    pub(super) fn is_outdated(&mut self, store: &Store) -> bool {
        self.compacted_len = store.size();
        self.len / 2 > self.compacted_len
    }

    /// Begins a compaction. Fill it from a store that has applied this entire log.
    pub(super) fn begin_compaction(&mut self) -> Compaction {
        // If it fails, the log must grow again before the next attempt.
        self.compacted_len = self.len;
        Compaction { old: self.path.clone(), path: compaction_path(&self.path), file: None, seen: self.len }
    }

    /// Bytes that the compaction has yet to copy.
    pub(super) const fn unseen(&self, compaction: &Compaction) -> u64 {
        self.len - compaction.seen
    }

    pub(super) const fn len(&self) -> u64 {
        self.len
    }

    /// Switches to a compacted log that has caught up.
    ///
    /// # Errors
    /// An I/O error. The old log stays in use.
    pub(super) fn switch_to(&mut self, compaction: Compaction) -> Result<(), FileError> {
        let Some(file) = compaction.file else { return Ok(()) };
        let adopted =
            file.metadata().and_then(|meta| fs::rename(&compaction.path, &self.path).map(|()| meta.len()));
        let len = adopted.map_err(|error| FileError::new("rename", &compaction.path, error))?;
        files::sync_directory(&self.path);
        (self.file, self.len, self.compacted_len) = (AppendFile::new(DISK, file), len, len);
        Ok(())
    }
}

/// Truncates a damaged log to its intact part, as a start with a single store does.
///
/// # Errors
/// The log cannot be used.
pub fn repair(dir: &Path, lock: Arc<Flock<File>>, log: &Log) -> Result<(), LogError> {
    if let Some((level, message)) = Disk::open(dir, lock, Time::ZERO)?.damage {
        log.write(level, "store", format_args!("{message}"));
    }
    Ok(())
}

fn compaction_path(log: &Path) -> PathBuf {
    log.with_extension("log.new")
}

fn unreadable(fault: &Fault) -> String {
    match fault.defect {
        Defect::Foreign => format!("byte {}: not a Tidings store log", fault.at),
        _ => fault.to_string(),
    }
}

/// A log that is being written beside the one in use.
#[derive(Debug)]
pub(super) struct Compaction {
    old: PathBuf,
    path: PathBuf,
    file: Option<File>,
    /// The offset up to which the old log is included.
    seen: u64,
}

impl Compaction {
    /// Writes the store's contents.
    ///
    /// # Errors
    /// An I/O error. The new file is removed.
    pub(super) fn fill(mut self, store: &Store, now: Time) -> Result<Compaction, FileError> {
        let write = || -> io::Result<File> {
            match fs::remove_file(&self.path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
            let mut file =
                OpenOptions::new().read(true).append(true).create_new(true).mode(0o600).open(&self.path)?;
            let mut bytes = Vec::new();
            log::start(&mut bytes, &Commit { index: store.index(), changes: Vec::new() });
            for commit in log::dump_commits(store, now) {
                log::append(&mut bytes, &commit);
                env::before_write(bytes.len(), None)?;
                file.write_all(&bytes)?;
                bytes.clear();
            }
            file.write_all(&bytes)?;
            file.sync_all()?;
            Ok(file)
        };
        match write() {
            Ok(file) => {
                self.file = Some(file);
                Ok(self)
            }
            Err(error) => Err(self.abandon(error)),
        }
    }

    /// Copies the old log's new records, up to offset `len`.
    ///
    /// # Errors
    /// An I/O error. The new file is removed.
    pub(super) fn follow(mut self, len: u64) -> Result<Compaction, FileError> {
        let copy = |file: &mut File| -> io::Result<()> {
            env::before_write((len - self.seen) as usize, None)?;
            let mut old = File::open(&self.old)?;
            old.seek(SeekFrom::Start(self.seen))?;
            io::copy(&mut old.take(len - self.seen), file)?;
            file.sync_all()
        };
        match self.file.as_mut().map(copy) {
            Some(Err(error)) => Err(self.abandon(error)),
            _ => {
                self.seen = len;
                Ok(self)
            }
        }
    }

    fn abandon(&self, error: io::Error) -> FileError {
        // The next attempt replaces a leftover.
        let _ = fs::remove_file(&self.path);
        FileError::new("write", &self.path, error)
    }
}

#[cfg(test)]
mod tests {
    use tidings_core::store::{Condition, Operation};

    use super::*;

    /// Opens a log, also one that is open.
    fn open(dir: &Path) -> Result<OpenedLog, LogError> {
        let lock = Flock::lock(tempfile::tempfile().unwrap(), nix::fcntl::FlockArg::LockExclusive).unwrap();
        Disk::open(dir, Arc::new(lock), Time::ZERO)
    }

    /// Writes a value durably.
    fn put(opened: &mut OpenedLog, key: &str, value: &[u8]) {
        let (key, value) = (key.to_owned().into(), value.to_vec().into());
        let put = Operation::Put { key, value, flags: 0, condition: Condition::Always };
        let commit = opened.store.transact(Time::ZERO, &[put]).1.unwrap();
        let mut bytes = Vec::new();
        log::append(&mut bytes, &commit);
        opened.disk.append(&bytes).unwrap();
    }

    fn keys(opened: &OpenedLog) -> Vec<String> {
        opened.store.with_prefix(b"").map(|entry| String::from_utf8_lossy(&entry.key).into_owned()).collect()
    }

    fn has_grown(disk: &Disk) -> bool {
        let space = disk.space(Space::UNKNOWN, disk.compacted_len);
        space.is_compaction_due(space.log, GROWTH_MIN)
    }

    #[test]
    fn a_write_that_was_cut_short_is_dropped_and_what_follows_is_kept() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("store.log");
        let mut opened = open(dir.path()).unwrap();
        put(&mut opened, "a", b"1");
        put(&mut opened, "b", b"2");
        let len = fs::metadata(&path).unwrap().len();
        drop(opened);
        OpenOptions::new().write(true).open(&path).unwrap().set_len(len - 1).unwrap();
        let mut opened = open(dir.path()).unwrap();
        assert!(opened.damage.as_ref().unwrap().1.contains("incomplete last write"), "{:?}", opened.damage);
        put(&mut opened, "c", b"3");
        drop(opened);
        let opened = open(dir.path()).unwrap();
        assert_eq!((keys(&opened), opened.damage), (vec!["a".to_owned(), "c".to_owned()], None));
    }

    #[test]
    fn a_damaged_log_is_kept_aside_and_one_of_a_later_version_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("store.log");
        let mut opened = open(dir.path()).unwrap();
        put(&mut opened, "a", b"1");
        put(&mut opened, "b", b"2");
        drop(opened);
        let mut bytes = fs::read(&path).unwrap();
        let offset = bytes.len() - 30;
        bytes[offset] ^= 1;
        fs::write(&path, &bytes).unwrap();
        let opened = open(dir.path()).unwrap();
        assert!(opened.damage.as_ref().unwrap().1.contains("store.damaged"), "{:?}", opened.damage);
        assert_eq!(keys(&opened), ["a"]);
        assert_eq!(fs::read(dir.path().join("store.damaged")).unwrap(), bytes);
        drop(opened);
        for (text, expected) in
            [(&b"tdg-log\x02"[..], "version 2"), (b"hello, world", "not a Tidings store log")]
        {
            fs::write(&path, text).unwrap();
            let error = open(dir.path()).err().unwrap().to_string();
            assert!(error.contains(expected) && error.contains("store.log"), "{error}");
            assert_eq!(fs::read(&path).unwrap(), text);
        }
    }

    #[test]
    fn compaction_includes_concurrent_writes() {
        let dir = tempfile::tempdir().unwrap();
        let mut opened = open(dir.path()).unwrap();
        let large = vec![b'x'; 500_000];
        let mut count = 0_u8;
        while !has_grown(&opened.disk) {
            put(&mut opened, "a", &[large.as_slice(), &[count]].concat());
            count += 1;
        }
        put(&mut opened, "b", b"before");
        let compaction = opened.disk.begin_compaction();
        assert!(!has_grown(&opened.disk), "one at a time");
        let contents = opened.store.clone();
        put(&mut opened, "c", b"meanwhile");
        let compaction = compaction.fill(&contents, Time::ZERO).unwrap();
        put(&mut opened, "a", b"small");
        let compaction = compaction.follow(opened.disk.len()).unwrap();
        assert_eq!(opened.disk.unseen(&compaction), 0);
        opened.disk.switch_to(compaction).unwrap();
        put(&mut opened, "d", b"after");
        let len = fs::metadata(dir.path().join("store.log")).unwrap().len();
        assert!(len < 600_000 + 1000, "outdated records are dropped: {len}");
        let (store, again) = (opened.store.clone(), open(dir.path()).unwrap());
        assert_eq!(again.store.to_commit(Time::ZERO), store.to_commit(Time::ZERO));
        assert_eq!(again.damage, None);
    }

    #[test]
    fn what_was_deleted_makes_a_log_outdated_that_is_small() {
        let dir = tempfile::tempdir().unwrap();
        let mut opened = open(dir.path()).unwrap();
        put(&mut opened, "a", &[b'x'; 100_000]);
        let OpenedLog { disk, store, .. } = &mut opened;
        assert!(!disk.is_outdated(store));
        let delete = Operation::Delete { key: "a".into(), index: None };
        let commit = store.transact(Time::ZERO, &[delete]).1.unwrap();
        let mut bytes = Vec::new();
        log::append(&mut bytes, &commit);
        disk.append(&bytes).unwrap();
        assert!(disk.is_outdated(store) && !has_grown(disk));
    }

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs /dev/full")]
    fn a_write_that_failed_leaves_nothing_behind() {
        let dir = tempfile::tempdir().unwrap();
        let mut opened = open(dir.path()).unwrap();
        put(&mut opened, "a", b"1");
        // A device that is always full, and cannot be truncated.
        let full = files::open_for_append(Path::new("/dev/full")).unwrap();
        let file = std::mem::replace(&mut opened.disk.file, full);
        let Err(WriteError::Unknown(reason)) = opened.disk.append(b"lost") else { panic!("it is full") };
        assert!(reason.ends_with("no space left on device"), "{reason}");
        opened.disk.file = file;
        put(&mut opened, "b", b"2");
        assert_eq!(keys(&open(dir.path()).unwrap()), ["a", "b"]);
    }
}
