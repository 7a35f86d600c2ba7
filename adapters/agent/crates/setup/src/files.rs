//! Writes files and directories with their final owners and modes.

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{
    DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown,
};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};
use nix::unistd::{Gid, Uid};
use tidings_agent_access::sha256;
use tidings_agent_command::terminal::Failure;
use tidings_agent_runtime::files::{create_dir, parent, sync_directory};
use tidings_agent_runtime::util::errors::FileError;
use tidings_agent_runtime::util::text::{self, hex};

use crate::error;

const CHECKSUM_LINE: &str = "# Checksum: ";

pub(crate) fn digest(text: &str) -> String {
    hex(sha256(&[text.as_bytes()]))
}

/// Who may read a file.
#[derive(Clone, Copy)]
pub(crate) struct Access {
    /// The user and group. `None`: those of this process.
    pub(crate) owner: Option<(u32, u32)>,
    pub(crate) mode: u32,
}

impl Access {
    pub(crate) const PRIVATE: Access = Access { owner: None, mode: 0o600 };

    fn apply(self, file: &File) -> io::Result<()> {
        let (user, group) = self.owner.unzip();
        fchown(file, user, group)?;
        file.set_permissions(Permissions::from_mode(self.mode))
    }

    fn of_directory(self) -> Access {
        Access { mode: self.mode | (self.mode & 0o444) >> 2, ..self }
    }

    fn matches(self, found: &fs::Metadata) -> bool {
        found.mode() & 0o7777 == self.mode
            && self.owner.is_none_or(|owner| owner == (found.uid(), found.gid()))
    }

    /// Whether [`Access::make_dir`] would change nothing.
    pub(crate) fn has_dir(self, path: &Path) -> bool {
        path.metadata().is_ok_and(|found| found.is_dir() && self.of_directory().matches(&found))
    }

    /// Creates a directory for such files, or corrects its owner and mode.
    pub(crate) fn make_dir(self, path: &Path) -> Result<(), Failure> {
        // Another user must get through new parents, whatever root's umask is.
        if self.owner.is_some() && !parent(path).exists() {
            let creator = (Uid::effective().as_raw(), Gid::effective().as_raw());
            Access { owner: Some(creator), mode: 0o644 }.make_dir(parent(path))?;
        }
        let make = || {
            create_dir(parent(path))?;
            DirBuilder::new().recursive(true).mode(0o700).create(path)?;
            self.of_directory().apply(&File::open(path)?)
        };
        make().map_err(failed("mkdir", path))?;
        sync_directory(path);
        Ok(())
    }

    /// Whether [`Access::write`] would change nothing.
    pub(crate) fn has_file(self, path: &Path, text: &str) -> bool {
        path.symlink_metadata().is_ok_and(|found| found.is_file() && self.matches(&found))
            && has_text(path, text)
    }

    /// Replaces a file atomically, unless it is right already. This never follows a link, because root also writes to a
    /// directory that the agent's user controls.
    pub(crate) fn write(self, path: &Path, text: &str) -> Result<(), Failure> {
        let temporary = temporary(path);
        // An interrupted run may have left it behind.
        let _ = fs::remove_file(&temporary);
        if self.has_file(path, text) {
            return Ok(());
        }
        let replace = || {
            let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary)?;
            self.apply(&file)?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            fs::rename(&temporary, path)
        };
        replace().inspect_err(|_| _ = fs::remove_file(&temporary)).map_err(failed("write", path))?;
        sync_directory(path);
        Ok(())
    }
}

pub(crate) fn has_text(path: &Path, text: &str) -> bool {
    path.metadata().is_ok_and(|found| found.len() == text.len() as u64)
        && fs::read(path).is_ok_and(|bytes| bytes == text.as_bytes())
}

/// Hidden, so that the agent does not warn about it.
pub(crate) fn temporary(path: &Path) -> PathBuf {
    path.with_file_name(format!(".{}.tmp", path.file_name().unwrap_or_default().display()))
}

pub(crate) fn failed(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Failure {
    move |source| error(FileError::new(operation, path, source))
}

/// Generated files contain the path, so it must be text.
pub(crate) fn absolute(path: &str) -> Result<PathBuf, Failure> {
    let path = Path::new(path);
    let path = path.canonicalize().or_else(|_| std::path::absolute(path)).map_err(failed("open", path))?;
    match path.to_str() {
        Some(text) if !text.contains(char::is_control) => Ok(path.components().collect()),
        _ => Err(error("the directory's path must be UTF-8, without control characters")),
    }
}

/// Keeps other runs out of a directory until the result is dropped.
pub(crate) fn lock(dir: &Path) -> Result<Option<Flock<File>>, Failure> {
    match Flock::lock(File::open(dir).map_err(failed("open", dir))?, FlockArg::LockExclusiveNonblock) {
        Err((_, Errno::EWOULDBLOCK)) => Err(error(format_args!(
            "another command is changing {}. Try again when it has finished",
            dir.display()
        ))),
        // Some network file systems cannot lock a directory.
        locked => Ok(locked.ok()),
    }
}

/// Appends a comment by which [`is_edited`] recognizes a generated file.
pub(crate) fn with_checksum(text: &str) -> String {
    format!("{text}\n{CHECKSUM_LINE}{}\n", &digest(text)[..16])
}

/// Whether replacing this file would lose something that a person wrote.
pub(crate) fn is_edited(path: &Path) -> bool {
    let Ok(bytes) = fs::read(path) else { return path.exists() };
    let text = text::decode_lossy(&bytes).replace("\r\n", "\n");
    let generated = text.rsplit_once(&format!("\n{CHECKSUM_LINE}")).map(|(body, _)| with_checksum(body));
    generated.is_none_or(|it| it.trim_end() != text.trim_end())
}
