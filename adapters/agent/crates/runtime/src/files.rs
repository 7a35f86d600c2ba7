//! The agent's access to files, through the driver's code and a disk that the simulation can fail.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;
use std::{fs, io};

use nix::unistd::{AccessFlags, access};
pub use tidings_tokio::files::{AppendError, AppendFile, create_dir};
use tidings_tokio::files::{Disk, temporary, write_in_place};
use tokio::task::AbortHandle;
use tokio::time::timeout;

use crate::env;
use crate::util::errors::FileError;
use crate::util::mutex::lock;
use crate::util::text;

pub const DISK: Disk = Disk { before_write: env::before_write };
/// How long a caller waits for a write in the background.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// The writes that have timed out, by file. They cannot be canceled.
static OVERDUE: Mutex<BTreeMap<PathBuf, AbortHandle>> = Mutex::new(BTreeMap::new());

/// The agent's released errors contain the type from `tidings-net`, on which the driver does not depend.
pub fn convert(error: tidings_tokio::files::FileError) -> FileError {
    FileError::new(error.operation, error.path, error.source)
}

pub fn open_for_append(path: &Path) -> Result<AppendFile, FileError> {
    AppendFile::open(DISK, path).map_err(convert)
}

/// Replaces a file: writes and syncs a temporary file beside it, then renames that.
///
/// # Errors
/// An I/O error, with the path. The old file is unchanged, unless the write has timed out and finishes later.
pub async fn replace(path: PathBuf, text: String) -> Result<(), FileError> {
    write_in_background(path, move |path| replace_now(path, text.as_bytes())).await
}

/// Runs a write to `path` on a thread that may block.
///
/// # Errors
/// The write has failed or timed out. After a timeout, further writes to the file fail until that one has ended, because it
/// could overwrite them.
pub async fn write_in_background(
    path: PathBuf,
    write: impl FnOnce(&Path) -> Result<(), FileError> + Send + 'static,
) -> Result<(), FileError> {
    let hung = |path, why: &str| FileError::new("write", path, io::Error::other(why));
    lock(&OVERDUE).retain(|_, task| !task.is_finished());
    if lock(&OVERDUE).contains_key(&path) {
        return Err(hung(path, "the disk is not responding"));
    }
    let file = path.clone();
    let mut task = env::spawn_blocking(move || write(&file));
    let Ok(result) = timeout(WRITE_TIMEOUT, &mut task).await else {
        lock(&OVERDUE).insert(path.clone(), task.abort_handle());
        return Err(hung(path, "the disk is not responding, but may still finish the write"));
    };
    result.unwrap_or_else(|error| Err(FileError::new("write", path, error.into())))
}

/// Blocking version of [`replace`].
pub fn replace_now(path: &Path, content: &[u8]) -> Result<(), FileError> {
    DISK.replace(path, content).map_err(convert)
}

/// Copies a damaged file to `<path>.damaged`, and returns that path.
pub fn set_aside(path: &Path) -> Result<PathBuf, FileError> {
    DISK.set_aside(path).map_err(convert)
}

/// Creates a directory and any missing parents, for their owner only. They survive a power loss.
pub fn create_private_dir(path: &Path) -> Result<(), FileError> {
    tidings_tokio::files::create_private_dir(path).map_err(|error| FileError::new("mkdir", path, error))
}

/// Syncs the directory that contains `path`.
pub fn sync_directory(path: &Path) {
    // The file itself is complete either way.
    let _ = tidings_tokio::files::sync_directory(path);
}

/// Recovers from a crash during an in-place write, if the temporary file passes `is_complete`.
pub fn restore(path: &Path, is_complete: impl Fn(&str) -> bool) {
    let Ok(path) = fs::canonicalize(path) else { return };
    let temporary = temporary(&path);
    let read_complete = |path: &Path| {
        let bytes = fs::read(path).ok()?;
        let is_complete = text::decode(&bytes).is_ok_and(|text| is_complete(&text));
        is_complete.then_some(bytes)
    };
    if let Some(bytes) = read_complete(&temporary)
        && (read_complete(&path).is_some() || write_in_place(&path, &bytes).is_ok())
    {
        remove(&temporary);
    }
}

/// Reads a file that the user has named, which may be a device or a pipe that never ends.
///
/// # Errors
/// The file cannot be read, or has more than `mib_max` MiB.
pub fn read_at_most(path: &Path, mib_max: u64) -> io::Result<Vec<u8>> {
    let (mut bytes, max) = (Vec::new(), mib_max << 20);
    if fs::File::open(path)?.take(max + 1).read_to_end(&mut bytes)? as u64 > max {
        return Err(io::Error::other(format!("the file is too large (the limit is {mib_max} MiB)")));
    }
    Ok(bytes)
}

/// Checks that a path can be written or created.
pub fn writable(path: &Path) -> Result<(), FileError> {
    let existing = if path.exists() { path } else { parent(path) };
    access(existing, AccessFlags::W_OK).map_err(|error| FileError::new("write", path, error.into()))
}

pub fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Ignores errors: the file may not exist, and the next attempt replaces a leftover.
fn remove(temporary: &Path) {
    let _ = fs::remove_file(temporary);
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_file_is_replaced_atomically_and_is_private() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("tags.json");
        fs::write(&path, "old").unwrap();
        fs::write(dir.path().join("tags.json.tmp"), "left over").unwrap();
        replace_now(&path, b"new").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "new");
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "no temporary file is left");
    }

    #[test]
    fn a_write_that_was_cut_short_is_brought_back() {
        let dir = tempfile::tempdir().unwrap();
        let (path, copy) = (dir.path().join("tags.json"), dir.path().join("tags.json.tmp"));
        let is_complete = |text: &str| text.starts_with('{') && text.ends_with('}');
        for (there, beside, expected) in [
            ("{new}ld}x", "{new}", "{new}"),
            ("{old}", "{new", "{old}"),
            ("{edited}", "{new}", "{edited}"),
            ("damaged", "damaged, too", "damaged"),
        ] {
            fs::write(&path, there).unwrap();
            fs::write(&copy, beside).unwrap();
            restore(&path, is_complete);
            assert_eq!(fs::read_to_string(&path).unwrap(), expected, "{there}");
            assert_eq!(copy.exists(), !is_complete(beside), "{there}");
        }
    }

    #[test]
    fn a_file_that_cannot_be_written_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("missing").join("tags.json");
        let error = replace_now(&path, b"new").unwrap_err();
        assert_eq!(error.to_string(), format!("write {}: no such file or directory", path.display()));
    }
}
