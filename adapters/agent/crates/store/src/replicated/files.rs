//! The files of a replica in the data directory.

use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use nix::fcntl::Flock;
use tidings_agent_runtime::env;
use tidings_agent_runtime::files::{AppendFile, open_for_append};
use tidings_agent_runtime::util::errors::FileError;
use tidings_agent_runtime::util::unix_time;
use tidings_replica::{File, Keep};
use tidings_tokio::files::{sync_directory, temporary};
use tokio::sync::Mutex;

/// The subdirectory with the files of earlier replicas, each in a directory that is named after the Unix time in
/// milliseconds.
pub const SET_ASIDE: &str = "set-aside";
/// Follows the time in the name of a directory whose files have differed from the store. No version deletes such a directory.
pub const DIVERGED: &str = "-diverged";
/// An empty file in the data directory of a replica that has never been able to admit another one. Only such a replica
/// may restart without a required `store_key`.
pub const KEYLESS_MARKER: &str = "store-keyless";
/// Older directories in [`SET_ASIDE`] are deleted, unless they have diverged.
const SET_ASIDE_MAX: usize = 3;
/// A large file is synced in steps of this size. One long sync would also stall the syncs of the log.
const SYNC_BYTES: usize = 8 << 20;

/// Each file has a fair lock, which a blocking task holds until it is done. Operations therefore keep their order, even
/// if their futures are dropped.
pub struct ReplicaFiles {
    dir: Arc<Directory>,
    store: Arc<Mutex<Option<AppendFile>>>,
    /// Holds the log while it is open for appending.
    log: Arc<Mutex<Option<AppendFile>>>,
    peers: Arc<Mutex<Option<AppendFile>>>,
}

struct Directory {
    path: PathBuf,
    has_set_aside: AtomicBool,
    /// No other agent uses the directory until the last write has finished.
    _lock: Arc<Flock<fs::File>>,
}

impl ReplicaFiles {
    pub fn new(path: &Path, lock: Arc<Flock<fs::File>>) -> ReplicaFiles {
        let has_set_aside = AtomicBool::new(!set_aside_dirs(path).is_empty());
        let dir = Arc::new(Directory { path: path.to_owned(), has_set_aside, _lock: lock });
        ReplicaFiles { dir, store: Arc::default(), log: Arc::default(), peers: Arc::default() }
    }

    async fn with<T: Send + 'static>(
        &self,
        file: File,
        work: impl FnOnce(&Path, &mut Option<AppendFile>) -> Result<T, FileError> + Send + 'static,
    ) -> io::Result<T> {
        let open = match file {
            File::Store => &self.store,
            File::Log => &self.log,
            File::Peers => &self.peers,
        };
        let mut open = Arc::clone(open).lock_owned().await;
        let dir = Arc::clone(&self.dir);
        env::spawn_blocking(move || work(&dir.path.join(file.name()), &mut open))
            .await?
            .map_err(io::Error::other)
    }

    pub(super) async fn read(&self, file: File) -> io::Result<Option<Bytes>> {
        self.with(file, |path, _| {
            // The leftover of an interrupted replacement would take the space of the next one.
            let _ = fs::remove_file(temporary(path));
            Ok(read(path)?.map(Bytes::from))
        })
        .await
    }

    pub(super) async fn capacity(&self) -> Option<u64> {
        let dir = self.dir.path.clone();
        let [store, log] = [File::Store, File::Log].map(|file| dir.join(file.name()));
        env::spawn_blocking(move || {
            env::disk_capacity(&dir, &[temporary(&store), temporary(&log), store, log])
        })
        .await
        .ok()?
    }

    pub(super) async fn reuse_log(&self, len: u64) -> io::Result<()> {
        self.with(File::Log, move |path, open| {
            *open = None;
            let rewrite = || {
                env::before_write(0, None)?;
                let mut file = OpenOptions::new().write(true).open(path)?;
                file.set_len(len)?;
                file.write_all(&fs::read(path)?)?;
                file.sync_all().and_then(|()| sync_directory(path))
            };
            rewrite().map_err(|error| FileError::new("write", path, error))
        })
        .await
    }

    pub(super) async fn append(&self, bytes: Bytes) -> io::Result<()> {
        self.with(File::Log, move |path, open| {
            let mut file = open.take().map_or_else(|| open_for_append(path), Ok)?;
            file.append(&bytes, true).map_err(|error| FileError::new("write", path, error.source))?;
            // Otherwise the write would be acknowledged, and lost in a restart.
            if !file.is_at(path) {
                return Err(FileError::new("write", path, io::Error::other("the file was removed")));
            }
            *open = Some(file);
            Ok(())
        })
        .await
    }

    pub(super) async fn replace(&self, file: File, parts: Vec<Bytes>) -> io::Result<()> {
        self.with(file, move |path, open| {
            *open = None;
            replace(path, &parts).map_err(|error| {
                // On a full disk, the partial file would take the space that the log needs.
                let _ = fs::remove_file(temporary(path));
                FileError::new("write", path, error)
            })
        })
        .await
    }

    pub(super) async fn clear(&self, keep: Keep) -> io::Result<()> {
        let (mut log, dir) = (Arc::clone(&self.log).lock_owned().await, Arc::clone(&self.dir));
        self.with(File::Store, move |_, _| {
            *log = None;
            if keep != Keep::Nothing {
                set_aside(&dir.path, keep)?;
                dir.has_set_aside.store(true, Ordering::Relaxed);
                for old in
                    set_aside_dirs(&dir.path).iter().filter(|it| !has_diverged(it)).rev().skip(SET_ASIDE_MAX)
                {
                    fs::remove_dir_all(old).map_err(|error| FileError::new("remove", old, error))?;
                }
            }
            [File::Store, File::Log].iter().try_for_each(|file| remove(&dir.path.join(file.name())))
        })
        .await
    }

    pub(super) fn has_set_aside(&self) -> bool {
        self.dir.has_set_aside.load(Ordering::Relaxed)
    }

    /// An operator can remove them at any time. Returns `None` if they cannot be counted.
    pub(super) async fn diverged_copies(&self) -> Option<usize> {
        if !self.has_set_aside() {
            return Some(0);
        }
        let dir = self.dir.path.clone();
        let dirs = env::spawn_blocking(move || read_set_aside(&dir)).await.ok()?.ok()?;
        Some(dirs.iter().filter(|it| has_diverged(it)).count())
    }

    /// Waits for the operations that have started.
    pub(super) async fn idle(&self) {
        drop(self.log.lock().await);
        drop(self.store.lock().await);
        drop(self.peers.lock().await);
    }
}

/// Whether a data directory holds a replica, or has held one and has not been used for a single store since.
pub fn is_replica_dir(dir: &Path) -> bool {
    let exists = |file: File| dir.join(file.name()).exists();
    exists(File::Log) || exists(File::Peers) && !exists(File::Store)
}

/// The contents of a file, if it exists.
pub fn read(path: &Path) -> Result<Option<Vec<u8>>, FileError> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some).map_err(|error| FileError::new("open", path, error)),
    }
}

/// Removes a file durably, if it exists.
pub fn remove(path: &Path) -> Result<(), FileError> {
    match env::before_write(0, None).and_then(|()| fs::remove_file(path)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => {
            removed.and_then(|()| sync_directory(path)).map_err(|error| FileError::new("remove", path, error))
        }
    }
}

/// Unlike the agent's other files, these are never written in place, and a failed sync of the directory is an error.
fn replace(path: &Path, parts: &[Bytes]) -> io::Result<()> {
    env::before_write(parts.iter().map(Bytes::len).sum(), None)?;
    let temporary = temporary(path);
    // A leftover might have other permissions, or be a link.
    let _ = fs::remove_file(&temporary);
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary)?;
    for step in parts.iter().flat_map(|part| part.chunks(SYNC_BYTES)) {
        file.write_all(step)?;
        if step.len() == SYNC_BYTES {
            file.sync_data()?;
        }
    }
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    sync_directory(path)
}

/// Saves both files in a new directory below [`SET_ASIDE`], and returns that directory. The originals stay, and must be
/// replaced or removed instead of being changed.
pub fn set_aside(dir: &Path, keep: Keep) -> Result<PathBuf, FileError> {
    let parent = dir.join(SET_ASIDE);
    // Later than all others, even if the clock has gone back.
    let after =
        set_aside_dirs(dir).last().and_then(|last| time_of(last)).map_or(0, |last| last.saturating_add(1));
    let suffix = if keep == Keep::Diverged { DIVERGED } else { "" };
    let target = parent.join(format!("{}{suffix}", unix_time::millis().max(after)));
    let save = || -> io::Result<()> {
        env::before_write(0, None)?;
        DirBuilder::new().recursive(true).mode(0o700).create(&target)?;
        for name in [File::Store.name(), File::Log.name()].into_iter().filter(|name| dir.join(name).exists())
        {
            let (from, to) = (dir.join(name), target.join(name));
            // A link needs no space, but some file systems lack them.
            fs::hard_link(&from, &to).or_else(|_| fs::copy(&from, &to).map(drop))?;
            fs::File::open(&to)?.sync_all()?;
            sync_directory(&to)?;
        }
        sync_directory(&target).and_then(|()| sync_directory(&parent))
    };
    save().map_err(|error| FileError::new("write", &target, error))?;
    Ok(target)
}

/// Oldest first.
pub fn set_aside_dirs(dir: &Path) -> Vec<PathBuf> {
    read_set_aside(dir).unwrap_or_default()
}

fn read_set_aside(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut dirs: Vec<PathBuf> = match fs::read_dir(dir.join(SET_ASIDE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        entries => entries?.map(|entry| Ok(entry?.path())).collect::<io::Result<_>>()?,
    };
    dirs.retain(|path| time_of(path).is_some());
    dirs.sort_by_key(|path| time_of(path));
    Ok(dirs)
}

fn time_of(path: &Path) -> Option<u64> {
    path.file_name()?.to_str()?.trim_end_matches(DIVERGED).parse().ok()
}

fn has_diverged(path: &Path) -> bool {
    path.to_string_lossy().ends_with(DIVERGED)
}
