//! Keeps a node's state in files. The agent shares this code with `Options::data_dir`; it is not for other programs.

mod append;
mod disk;
mod registrations;
mod snapshot;
mod writer;

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

pub use self::append::{AppendError, AppendFile};
pub use self::disk::{Disk, FileError, LoadError, write_in_place};
pub use self::registrations::RegistrationLog;
pub use self::snapshot::{SnapshotFile, is_foreign};
pub use self::writer::{KeyringFile, Report, Writer};
use crate::os;

/// The file beside `path` that [`replace`] writes first.
#[must_use]
pub fn temporary(path: &Path) -> PathBuf {
    with_suffix(path, ".tmp")
}

pub(crate) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// Writes and syncs the temporary file, with permissions for its owner only, then renames it. The new name is durable after
/// [`sync_directory`].
///
/// # Errors
/// The OS error. The old file is unchanged, and the temporary one may be left.
pub fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let temporary = temporary(path);
    // A leftover might have other permissions or be a link.
    match fs::remove_file(&temporary) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mut file = os::create_private(&temporary)?;
    file.write_all(content)?;
    file.sync_all()?;
    // Windows cannot rename the file while it is open.
    drop(file);
    fs::rename(&temporary, path)
}

/// Like [`fs::create_dir_all`], but the new directories survive a power loss.
///
/// # Errors
/// The OS error.
pub fn create_dir(path: &Path) -> io::Result<()> {
    create_and_sync(path, |path| fs::create_dir_all(path))
}

/// Like [`create_dir`], but only the owner can access the new directories.
///
/// # Errors
/// The OS error.
pub fn create_private_dir(path: &Path) -> io::Result<()> {
    create_and_sync(path, os::create_private_dir)
}

/// Syncing a file does not make the names of the directories above it durable. Each name is stored in the parent.
fn create_and_sync(path: &Path, create: fn(&Path) -> io::Result<()>) -> io::Result<()> {
    let missing = Vec::from_iter(path.ancestors().take_while(|dir| !dir.exists()));
    create(path)?;
    missing.into_iter().try_for_each(sync_directory)
}

/// Syncs the directory that contains `path`, if its file system can do that.
///
/// # Errors
/// The OS error.
pub fn sync_directory(path: &Path) -> io::Result<()> {
    use io::ErrorKind::{InvalidInput, PermissionDenied, Unsupported};

    let Some(dir) = path.parent() else { return Ok(()) };
    let dir = if dir.as_os_str().is_empty() { Path::new(".") } else { dir };
    match File::open(dir).and_then(|dir| dir.sync_all()) {
        Err(error) if matches!(error.kind(), InvalidInput | PermissionDenied | Unsupported) => Ok(()),
        result => result,
    }
}
