//! A member's data directory, which the checks inspect, age and take away.
//!
//! A driver chooses its own file names and may use its own format. The checks therefore find a file by its content, and skip
//! what depends on a file that they do not recognize.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

#[derive(Debug)]
pub(crate) struct DataDir {
    root: TempDir,
    path: PathBuf,
}

impl DataDir {
    pub(crate) fn new() -> io::Result<Self> {
        let root = tempfile::tempdir()?;
        let path = root.path().join("data");
        fs::create_dir(&path)?;
        Ok(DataDir { root, path })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the files whose content matches, even while the directory is unavailable.
    pub(crate) fn find(&self, matches: impl Fn(&[u8]) -> bool) -> Vec<PathBuf> {
        let (mut dirs, mut found) = (vec![self.root.path().to_owned()], Vec::new());
        while let Some(dir) = dirs.pop() {
            // A running driver may rename files meanwhile.
            for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
                let (path, Ok(kind)) = (entry.path(), entry.file_type()) else { continue };
                if kind.is_dir() {
                    dirs.push(path);
                } else if kind.is_file() && fs::read(&path).is_ok_and(|bytes| matches(&bytes)) {
                    found.push(path);
                }
            }
        }
        found
    }

    /// Returns the file that matches, if there is exactly one.
    pub(crate) fn find_one(&self, matches: impl Fn(&[u8]) -> bool) -> Option<PathBuf> {
        <[_; 1]>::try_from(self.find(matches)).ok().map(|[path]| path)
    }

    pub(crate) fn contains(&self, text: &str) -> bool {
        !self.find(|bytes| contains(bytes, text)).is_empty()
    }

    /// Runs `during` while a plain file takes the directory's place, so that no path in it can be opened. Unlike permissions, that
    /// also works for root. Returns `None` on a system that cannot move a directory with open files.
    pub(crate) fn while_unavailable<T>(&self, during: impl FnOnce() -> T) -> io::Result<Option<T>> {
        let moved = self.root.path().join("moved");
        if fs::rename(&self.path, &moved).is_err() {
            return Ok(None);
        }
        // A driver that recreates its directory may be faster, both times.
        let result = File::create_new(&self.path).is_ok().then(during);
        let mut attempts = 0;
        loop {
            let _ = fs::remove_file(&self.path).or_else(|_| fs::remove_dir_all(&self.path));
            match fs::rename(&moved, &self.path) {
                Err(_) if attempts < 10 => attempts += 1,
                restored => return restored.map(|()| result),
            }
        }
    }
}

pub(crate) fn contains(bytes: &[u8], text: &str) -> bool {
    String::from_utf8_lossy(bytes).contains(text)
}

/// A file that the driver is about to replace.
pub(crate) struct OldFile {
    pub(crate) path: PathBuf,
    /// Keeps the system from reusing the inode. Windows cannot replace an open file.
    #[cfg(unix)]
    file: File,
}

impl OldFile {
    /// Also leaves copies under the usual temporary names, as a crash during an earlier replacement would.
    pub(crate) fn new(path: PathBuf) -> io::Result<Self> {
        let mut suffixed = path.clone().into_os_string();
        suffixed.push(".tmp");
        for temporary in [path.with_extension("tmp"), suffixed.into()] {
            if !temporary.exists() {
                fs::copy(&path, temporary)?;
            }
        }
        Ok(OldFile {
            #[cfg(unix)]
            file: File::open(&path)?,
            path,
        })
    }

    /// Whether the path is known to refer to the same file as before.
    pub(crate) fn is_in_place(&self) -> bool {
        #[cfg(unix)]
        if let (Ok(old), Ok(new)) = (self.file.metadata(), fs::metadata(&self.path)) {
            use std::os::unix::fs::MetadataExt as _;
            return old.ino() == new.ino();
        }
        false
    }
}
