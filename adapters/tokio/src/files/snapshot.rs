//! The snapshot file, in Serf's format, from which a restarted node learns its previous members.
//!
//! The node produces the content (`core/docs/serf.md#snapshot`). It is written without buffering, so that a node that is
//! killed in a quiet cluster can rejoin too.

use std::fs::{self, File};
use std::io::{self, Read};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidings_core::serf::snapshot::Snapshot;
use tidings_core::serf::told::DeliveredEvents;
use tidings_core::{Config, Restored, Time};
use tokio::sync::oneshot;

use super::{AppendFile, Disk, FileError, LoadError, Report};

/// A larger file is not a snapshot: a million members take less.
const SIZE_MAX: u64 = 256 << 20;
/// Unwritten bytes above which the buffer is compacted.
const UNWRITTEN_MAX: usize = 1 << 20;

/// An append-only file that is occasionally compacted.
#[derive(Debug)]
pub struct SnapshotFile {
    disk: Disk,
    path: PathBuf,
    /// `None`: the file must be rewritten.
    file: Option<AppendFile>,
    /// Lines that could not be written yet.
    unwritten: Vec<u8>,
    rejoin: bool,
    members_max: usize,
    /// A file at the path is not the one that this run has read or written.
    is_detached: bool,
    late_members: Option<oneshot::Sender<Vec<(String, SocketAddr)>>>,
}

impl SnapshotFile {
    /// Opens or creates the file, and reads the previous run's state. Its delivered events go into `config`.
    ///
    /// # Errors
    /// The file is unusable or is not a snapshot. It is not overwritten.
    pub fn open(
        disk: Disk,
        path: &Path,
        config: &mut Config,
        warn: impl FnOnce(String),
    ) -> Result<(SnapshotFile, Restored), LoadError> {
        Self::open_with(disk, path, config, false, warn)
    }

    /// Like [`open`](Self::open). `forgives_leave` turns on `rejoin_after_leave`, but not for a leave after which an earlier
    /// version has started alone: the member may have joined another cluster since.
    pub(crate) fn open_with(
        disk: Disk,
        path: &Path,
        config: &mut Config,
        forgives_leave: bool,
        warn: impl FnOnce(String),
    ) -> Result<(SnapshotFile, Restored), LoadError> {
        let forgives_leave = forgives_leave && !config.rejoin_after_leave;
        config.rejoin_after_leave |= forgives_leave;
        let (rejoin, members_max) = (config.rejoin_after_leave, config.members.max);
        let wrong = |error| FileError::new("open", path, error);
        let (mut file, is_writable) = match AppendFile::options().create(true).open(path) {
            // The node starts anyway: the first write logs the error, and later writes retry.
            Err(error) if is_temporary(&error) => (File::open(path).ok(), false),
            opened => (Some(opened.map_err(wrong)?), true),
        };
        let mut bytes = Vec::new();
        if let Some(file) = &mut file {
            Read::by_ref(file).take(SIZE_MAX + 1).read_to_end(&mut bytes).map_err(wrong)?;
        }
        let mut restored = Restored::read(&bytes, rejoin, members_max);
        if is_foreign(&bytes, &restored) {
            return Err(LoadError::NoSnapshot(path.to_owned()));
        }
        if restored.ignored > 0 || restored.torn {
            let backup = match disk.set_aside(path) {
                Ok(backup) => format!("the original file was saved as {}", backup.display()),
                Err(error) => format!("failed to back up the file: {error}"),
            };
            let lost = match restored.ignored {
                0 => "ignoring the truncated last line".to_owned(),
                ignored => format!("ignoring invalid lines ({ignored} in total)"),
            };
            warn(format!("{}: {lost}; {backup}", path.display()));
            // Forces a rewrite before the next append.
            restored.torn = true;
        }
        if forgives_leave && let Some(forgotten) = forgotten_prefix(&bytes) {
            bytes.drain(..forgotten);
            // The rewrite removes the last leave, which the next start would otherwise take for a forgotten one.
            restored = Restored { torn: true, ..Restored::read(&bytes, rejoin, members_max) };
        }
        config.events.told = Some(Arc::new(DeliveredEvents::read(&bytes, rejoin)));
        let (path, unwritten) = (path.to_owned(), if is_writable { Vec::new() } else { bytes });
        let is_detached = file.is_none();
        let file = file.filter(|_| is_writable).map(|file| AppendFile::new(disk, file));
        Ok((
            SnapshotFile {
                disk,
                path,
                file,
                unwritten,
                rejoin,
                members_max,
                is_detached,
                late_members: None,
            },
            restored,
        ))
    }

    /// Receives the members of a snapshot that appears at the path later, as when its file system is mounted.
    pub fn late_members(&mut self) -> oneshot::Receiver<Vec<(String, SocketAddr)>> {
        let (sender, members) = oneshot::channel();
        self.late_members = Some(sender);
        members
    }

    /// Appends lines. With `flush` they also survive a power loss.
    ///
    /// # Errors
    /// An I/O error. The next append retries the lines.
    pub(super) fn append(
        &mut self,
        lines: &[u8],
        flush: bool,
        report: &dyn Fn(Report),
    ) -> Result<(), FileError> {
        self.unwritten.extend_from_slice(lines);
        if let Some(file) = self.file.take_if(|file| !file.is_at(&self.path)) {
            let path = self.path.display();
            report(Report::Repaired(format!(
                "The snapshot {path} was removed or replaced: writing it again"
            )));
            self.unwritten.splice(..0, file.read().unwrap_or_default());
            self.is_detached = true;
        }
        let Some(file) = &mut self.file else { return self.replace_all() };
        if let Err(error) = file.append(&self.unwritten, flush) {
            self.compact_unwritten();
            return Err(FileError::new("write", &self.path, error.source));
        }
        self.unwritten.clear();
        Ok(())
    }

    /// Replaces the file atomically.
    ///
    /// # Errors
    /// An I/O error. The next append retries.
    pub(super) fn replace(&mut self, content: &[u8]) -> Result<(), FileError> {
        self.unwritten = content.to_vec();
        self.file = None;
        self.replace_all()
    }

    /// Merges the members of a file that has appeared at the path, before it is overwritten.
    ///
    /// # Errors
    /// The file is unreadable or is not a snapshot.
    fn adopt(&mut self) -> Result<(), FileError> {
        if !self.is_detached {
            return Ok(());
        }
        let mut bytes = Vec::new();
        match File::open(&self.path).and_then(|file| file.take(SIZE_MAX + 1).read_to_end(&mut bytes)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            read => read.map_err(|error| FileError::new("open", &self.path, error))?,
        };
        let found = Restored::read(&bytes, self.rejoin, self.members_max);
        if is_foreign(&bytes, &found) {
            return Err(FileError::new(
                "write",
                &self.path,
                io::Error::other("the existing file is not a snapshot"),
            ));
        }
        let lines =
            found.alive.iter().flat_map(|(name, addr)| format!("alive: {name} {addr}\n").into_bytes());
        self.unwritten.splice(..0, lines);
        self.is_detached = false;
        if let Some(sender) = self.late_members.take() {
            // The agent may be stopping.
            let _ = sender.send(found.alive);
        }
        Ok(())
    }

    fn replace_all(&mut self) -> Result<(), FileError> {
        if let Err(error) = self.adopt().and_then(|()| self.disk.replace(&self.path, &self.unwritten)) {
            self.compact_unwritten();
            return Err(error);
        }
        (self.unwritten, self.is_detached) = (Vec::new(), false);
        self.file = Some(AppendFile::open(self.disk, &self.path)?);
        Ok(())
    }

    /// Bounds the buffer of unwritten lines, because a disk may be full for days.
    fn compact_unwritten(&mut self) {
        if self.unwritten.len() > UNWRITTEN_MAX {
            let mut content =
                if self.file.is_some() { fs::read(&self.path).unwrap_or_default() } else { Vec::new() };
            content.append(&mut self.unwritten);
            let restored = Restored::read(&content, self.rejoin, self.members_max);
            let mut snapshot = Snapshot::new(&restored, self.rejoin, self.members_max, Time::ZERO);
            snapshot.note_events(DeliveredEvents::read(&content, self.rejoin));
            self.unwritten = snapshot.compact().to_vec();
            self.file = None;
        }
    }
}

/// The length of the lines up to the last leave that a later run has followed. `None` if the file has no leave at all.
fn forgotten_prefix(bytes: &[u8]) -> Option<usize> {
    let (mut end, mut last_leave, mut forgotten) = (0, None, 0);
    for line in bytes.split_inclusive(|byte| *byte == b'\n') {
        end += line.len();
        if line == b"leave\n" {
            last_leave = Some(end);
        } else if line.starts_with(b"alive: ") {
            forgotten = last_leave.unwrap_or(0);
        }
    }
    last_leave.map(|_| forgotten)
}

/// Whether a file belongs to another program. One that a power cut has zeroed counts as a snapshot.
pub fn is_foreign(bytes: &[u8], restored: &Restored) -> bool {
    let clocks = [restored.clock, restored.event_clock, restored.query_clock];
    let is_blank = restored.alive.is_empty() && !restored.left && clocks.iter().all(|time| time.0 == 0);
    let is_wiped = bytes.iter().all(|byte| *byte == 0);
    bytes.len() as u64 > SIZE_MAX || restored.ignored > 0 && is_blank && !is_wiped
}

/// Whether a write error may be temporary. A missing directory may be mounted later.
fn is_temporary(error: &io::Error) -> bool {
    use io::ErrorKind::{NotFound, PermissionDenied, QuotaExceeded, ReadOnlyFilesystem, StorageFull};

    matches!(error.kind(), NotFound | PermissionDenied | QuotaExceeded | ReadOnlyFilesystem | StorageFull)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_that_was_removed_is_there_again_with_all_it_had() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("serf.snapshot");
        let mut config = Config::lan("b", "10.0.0.2:7946".parse().unwrap());
        let (mut file, _) = SnapshotFile::open(Disk::REAL, &path, &mut config, drop).unwrap();
        file.append(b"alive: a 10.0.0.1:7946\n", false, &drop).unwrap();
        fs::remove_file(&path).unwrap();
        file.append(b"clock: 7\n", false, &drop).unwrap();
        file.append(b"clock: 8\n", false, &drop).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "alive: a 10.0.0.1:7946\nclock: 7\nclock: 8\n");
    }
}
