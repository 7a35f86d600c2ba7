//! The snapshot: a file from which an agent that starts again learns whom it knew, in the format of Serf's.
//!
//! What stands there is up to the node (`core/docs/serf.md#snapshot`). Here it is written as soon as the node says so: an
//! agent that is killed in a quiet cluster finds its way back, too.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use tidings_core::serf::snapshot::Snapshot;
use tidings_core::serf::told::DeliveredEvents;
use tidings_core::{Restored, Time};
use tokio::sync::oneshot;

use super::DataError;
use crate::append_file::AppendFile;
use crate::errors::FileError;
use crate::files;
use crate::log::Log;

/// A larger file is none: a million members take less.
const SIZE_MAX: u64 = 256 << 20;
/// Bytes that are kept for a disk that does not take them.
const MISSED_MAX: usize = 1 << 20;

/// A file that is only appended to, and now and then written afresh.
pub(super) struct SnapshotFile {
    path: PathBuf,
    /// `None`: it has to be written afresh.
    file: Option<AppendFile>,
    /// What the disk did not take.
    missed: Vec<u8>,
    rejoin: bool,
    members_max: usize,
    /// A file at the path is not the one that this run has read or written.
    is_detached: bool,
    late_members: Option<oneshot::Sender<Vec<(String, SocketAddr)>>>,
    log: Log,
}

impl SnapshotFile {
    /// Opens the file, which is made if it is not there, and reads what an earlier run left.
    ///
    /// # Errors
    /// It cannot be used, or is another program's: it is not overwritten.
    pub(super) fn open(
        path: &Path,
        rejoin: bool,
        members_max: usize,
        log: &Log,
    ) -> Result<(SnapshotFile, Restored, DeliveredEvents), DataError> {
        let wrong = |error| FileError::new("open", path, error);
        let mut options = OpenOptions::new();
        let (mut file, is_writable) = match options.read(true).append(true).create(true).open(path) {
            // The agent goes on without: the first write says so, and later ones are tried.
            Err(error) if is_for_the_disk(&error) => (File::open(path).ok(), false),
            opened => (Some(opened.map_err(wrong)?), true),
        };
        let mut bytes = Vec::new();
        if let Some(file) = &mut file {
            Read::by_ref(file).take(SIZE_MAX + 1).read_to_end(&mut bytes).map_err(wrong)?;
        }
        let mut restored = Restored::read(&bytes, rejoin, members_max);
        if is_foreign(&bytes, &restored) {
            return Err(DataError::NoSnapshot(path.to_owned()));
        }
        if restored.ignored > 0 || restored.torn {
            let kept = match files::set_aside(path) {
                Ok(kept) => format!("the file is kept as {}", kept.display()),
                Err(error) => format!("the file cannot be kept: {error}"),
            };
            let lost = match restored.ignored {
                0 => "its end is cut off and passed over".to_owned(),
                ignored => format!("{ignored} lines mean nothing and are passed over"),
            };
            log.warn("serf", format_args!("{}: {lost}; {kept}", path.display()));
            // Written afresh before anything is appended.
            restored.torn = true;
        }
        if restored.left && rejoin {
            log.info("serf", format_args!("Ignoring previous leave in snapshot"));
        } else if restored.left {
            let advice = "join it with -join or -retry-join; -rejoin keeps the members across a leave";
            log.warn(
                "agent",
                format_args!("The snapshot is void, since this agent left its cluster: {advice}"),
            );
        }
        let told = DeliveredEvents::read(&bytes, rejoin);
        let (path, missed) = (path.to_owned(), if is_writable { Vec::new() } else { bytes });
        let (is_detached, log) = (file.is_none(), log.clone());
        let file = file.filter(|_| is_writable).map(AppendFile::new);
        Ok((
            SnapshotFile { path, file, missed, rejoin, members_max, is_detached, late_members: None, log },
            restored,
            told,
        ))
    }

    /// Receives the members of a snapshot that appears at the path later, as when its file system is mounted.
    pub(super) fn late_members(&mut self) -> oneshot::Receiver<Vec<(String, SocketAddr)>> {
        let (sender, members) = oneshot::channel();
        self.late_members = Some(sender);
        members
    }

    /// Appends lines. With `flush` they outlive a loss of power, and not only the end of the process.
    ///
    /// # Errors
    /// What failed. The lines are tried again with the next ones.
    pub(super) fn append(&mut self, lines: &[u8], flush: bool) -> Result<(), FileError> {
        self.missed.extend_from_slice(lines);
        if let Some(file) = self.file.take_if(|file| !file.is_at(&self.path)) {
            let path = self.path.display();
            self.log
                .warn("agent", format_args!("The snapshot {path} was removed or replaced: writing it again"));
            self.missed.splice(..0, file.read().unwrap_or_default());
            self.is_detached = true;
        }
        let Some(file) = &mut self.file else { return self.replace_all() };
        if let Err(error) = file.append(&self.missed, flush) {
            self.keep_short();
            return Err(FileError::new("write", &self.path, error.source));
        }
        self.missed.clear();
        Ok(())
    }

    /// Writes the file afresh, as a whole or not at all.
    ///
    /// # Errors
    /// What failed. It is tried again with the next lines.
    pub(super) fn replace(&mut self, content: &[u8]) -> Result<(), FileError> {
        self.missed = content.to_vec();
        self.file = None;
        self.replace_all()
    }

    /// Takes over the members of a file that has appeared at the path, before it is overwritten.
    ///
    /// # Errors
    /// It is another program's, or cannot be read.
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
                io::Error::other("the file there is no snapshot"),
            ));
        }
        let lines =
            found.alive.iter().flat_map(|(name, addr)| format!("alive: {name} {addr}\n").into_bytes());
        self.missed.splice(..0, lines);
        self.is_detached = false;
        if let Some(sender) = self.late_members.take() {
            // The agent may be stopping.
            let _ = sender.send(found.alive);
        }
        Ok(())
    }

    fn replace_all(&mut self) -> Result<(), FileError> {
        if let Err(error) = self.adopt().and_then(|()| files::replace_now(&self.path, &self.missed)) {
            self.keep_short();
            return Err(error);
        }
        (self.missed, self.is_detached) = (Vec::new(), false);
        self.file = Some(AppendFile::open(&self.path)?);
        Ok(())
    }

    /// A disk may be full for days: of what it has missed only the outcome counts.
    fn keep_short(&mut self) {
        if self.missed.len() > MISSED_MAX {
            let mut whole =
                if self.file.is_some() { fs::read(&self.path).unwrap_or_default() } else { Vec::new() };
            whole.append(&mut self.missed);
            let restored = Restored::read(&whole, self.rejoin, self.members_max);
            let mut snapshot = Snapshot::new(&restored, self.rejoin, self.members_max, Time::ZERO);
            snapshot.note_events(DeliveredEvents::read(&whole, self.rejoin));
            self.missed = snapshot.compact().to_vec();
            self.file = None;
        }
    }
}

/// Whether a file is no snapshot, but another program's. One that a power cut has filled with zeros is.
pub(crate) fn is_foreign(bytes: &[u8], restored: &Restored) -> bool {
    let clocks = [restored.clock, restored.event_clock, restored.query_clock];
    let says_nothing = restored.alive.is_empty() && !restored.left && clocks.iter().all(|time| time.0 == 0);
    let is_wiped = bytes.iter().all(|byte| *byte == 0);
    bytes.len() as u64 > SIZE_MAX || restored.ignored > 0 && says_nothing && !is_wiped
}

/// Whether a file cannot be written for a reason that may pass. A missing directory may be mounted later.
fn is_for_the_disk(error: &io::Error) -> bool {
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
        let log = Log::new(crate::log::Level::Info, None);
        let (mut file, ..) = SnapshotFile::open(&path, false, 100, &log).unwrap();
        file.append(b"alive: a 10.0.0.1:7946\n", false).unwrap();
        fs::remove_file(&path).unwrap();
        file.append(b"clock: 7\n", false).unwrap();
        file.append(b"clock: 8\n", false).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "alive: a 10.0.0.1:7946\nclock: 7\nclock: 8\n");
    }
}
