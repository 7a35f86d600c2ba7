//! `tidings restore -data-dir`: restores a backup into a data directory that no agent is using.
//!
//! Renaming the new log into place is the only step that changes the store. All that can fail happens before it, and is
//! undone on failure.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, fchown};
use std::path::{Path, PathBuf};

use tidings_agent_runtime::files;
use tidings_agent_runtime::util::errors::FileError;
use tidings_agent_runtime::util::uuid;
use tidings_agent_store::backup::offline::restored_log;
use tidings_agent_store::backup::{Backup, RestoreReport};
use tidings_agent_store::{LogError, disk};
use tidings_core::Time;
use tidings_core::log::Defect;
use tidings_core::store::log;

use super::data_dir::{DATACENTER, DataDir, LOCK, RESTORED, STORE_ID};
use super::{DataError, store_files};

pub struct Restored {
    pub report: RestoreReport,
    /// The datacenter that the directory belonged to before, if it is known.
    pub datacenter: Option<String>,
    /// A warning if the previous log was damaged.
    pub damage: Option<String>,
}

/// Restores a backup from the datacenter `source`, creating the directory if necessary. A store that is already there keeps
/// its ID; otherwise the store is a new one.
///
/// # Errors
/// An agent is using the directory, it cannot be written, or its log has an unknown format. Nothing has changed.
pub fn restore(dir: &Path, backup: Backup, source: Option<&str>) -> Result<Restored, DataError> {
    let missing = |path: &&Path| !path.as_os_str().is_empty() && fs::symlink_metadata(path).is_err();
    let undo =
        Undo { dirs: dir.ancestors().take_while(missing).map(Path::to_owned).collect(), files: Vec::new() };
    let (lock, path) = (dir.join(LOCK), dir.join(disk::LOG));
    let had_lock = lock.exists();
    let data = DataDir::open(dir)?;
    // Declared after `data`, so that the cleanup runs while the directory is still locked.
    let mut undo = undo;
    undo.files.extend((!had_lock).then(|| lock.clone()));
    let owner = fs::metadata(dir).map_err(|error| FileError::new("open", dir, error))?;
    if !had_lock {
        let given = File::open(&lock).and_then(|file| give_to(&owner, &file));
        given.map_err(|error| FileError::new("chown", &lock, error))?;
    }

    store_files::check(dir, false)?;
    let old = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        read => read.map_err(|error| FileError::new("open", &path, error))?,
    };
    let log::LogContents { store, fault, .. } = log::read(&old, Time::ZERO);
    let mut staged = Vec::new();
    let mut stage = |target: PathBuf, bytes: &[u8]| -> Result<(), FileError> {
        staged.push((undo.write_beside(&target, bytes, &owner)?, target));
        Ok(())
    };
    let damage = match fault.filter(|fault| fault.defect != Defect::Torn) {
        Some(fault) if matches!(fault.defect, Defect::Foreign | Defect::Version(_)) => {
            return Err(LogError::Unreadable { path, fault }.into());
        }
        Some(fault) => {
            let copy = path.with_extension("damaged");
            stage(copy.clone(), &old)?;
            Some(format!(
                "the previous {} was damaged ({fault}); a copy was saved as {}",
                disk::LOG,
                copy.display()
            ))
        }
        None => None,
    };
    // Without a log, the agent would discard a leftover ID anyway.
    if old.is_empty() {
        stage(dir.join(STORE_ID), uuid::random()?.as_bytes())?;
    }
    let datacenter = data.datacenter();
    if let Some(source) = source.filter(|_| datacenter.is_none()) {
        // The agent compares it with its configuration when it starts.
        stage(dir.join(DATACENTER), source.as_bytes())?;
    }
    stage(dir.join(RESTORED), &[])?;
    let (bytes, report) = restored_log(store, backup, uuid::random()?.into());
    stage(fs::canonicalize(&path).unwrap_or(path), &bytes)?;

    for (temporary, target) in staged {
        if !target.exists() {
            undo.files.push(target.clone());
        }
        fs::rename(&temporary, &target).map_err(|error| FileError::new("rename", &temporary, error))?;
        files::sync_directory(&target);
    }
    undo.files.clear();
    undo.dirs.clear();
    Ok(Restored { report, datacenter, damage })
}

/// Whether no agent has started in the directory since a restore. Only the first call returns true.
pub fn take_mark(dir: &Path) -> bool {
    fs::remove_file(dir.join(RESTORED)).is_ok()
}

/// Gives a new file to the owner of the directory. The restore usually runs as root, and the agent does not.
pub(super) fn give_to(owner: &Metadata, file: &File) -> io::Result<()> {
    if owner.uid() == 0 || file.metadata()?.uid() != 0 {
        return Ok(());
    }
    fchown(file, Some(owner.uid()), Some(owner.gid()))
}

/// The files and directories that the restore has created. Dropping it removes them.
#[derive(Default)]
pub(super) struct Undo {
    files: Vec<PathBuf>,
    /// Innermost first.
    dirs: Vec<PathBuf>,
}

impl Undo {
    /// Writes and syncs a temporary file beside `target`, and returns its path.
    pub(super) fn write_beside(
        &mut self,
        target: &Path,
        bytes: &[u8],
        owner: &Metadata,
    ) -> Result<PathBuf, FileError> {
        let temporary = tidings_tokio::files::temporary(target);
        // A leftover might have other permissions, or be a link.
        let _ = fs::remove_file(&temporary);
        self.files.push(temporary.clone());
        let write = || -> io::Result<()> {
            let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary)?;
            give_to(owner, &file)?;
            file.write_all(bytes)?;
            file.sync_all()
        };
        write().map_err(|error| FileError::new("write", target, error))?;
        Ok(temporary)
    }
}

impl Drop for Undo {
    fn drop(&mut self) {
        // Some of them were renamed or never created.
        self.files.iter().for_each(|file| _ = fs::remove_file(file));
        self.dirs.iter().for_each(|dir| _ = fs::remove_dir(dir));
    }
}
