//! `tidings store recover`: turns one replica into a single store (`adapters/agent/docs/recovery.md#recover-from-one-replica`).
//!
//! Renaming the new `store.log` into place is the step that takes effect. After a crash before it, the directory holds
//! the same replica as before, and the command can run again.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::path::{Path, PathBuf};

use thiserror::Error;
use tidings_agent_runtime::util::errors::FileError;
use tidings_agent_runtime::util::uuid;
use tidings_agent_store::first_index;
use tidings_agent_store::replicated::files;
use tidings_replica::{File, Keep, RecoverError, Survivor};
use tidings_tokio::files::sync_directory;

use super::DataError;
use super::data_dir::{DataDir, LOCK, STORE_ID};
use super::offline_restore::Undo;
use super::store_files::{self, Holds, PREDECESSORS};

#[derive(Debug, Error)]
pub enum RecoveryError {
    #[error(transparent)]
    Data(#[from] DataError),
    #[error(transparent)]
    File(#[from] FileError),
    #[error("{}: {reason}", path.display())]
    Unusable { path: PathBuf, reason: RecoverError },
    #[error("{} already holds a single store; start the agent with -store, -store=3 or -store=5", .0.display())]
    SingleStore(PathBuf),
    #[error("{} holds no replica{}", path.display(), suggestion(set_aside.as_deref()))]
    NoReplica { path: PathBuf, set_aside: Option<PathBuf> },
}

fn suggestion(set_aside: Option<&Path>) -> String {
    set_aside.map_or_else(String::new, |dir| {
        format!("; to recover the files that were set aside most recently, add -from={}", dir.display())
    })
}

/// A locked data directory, and the replica that is about to replace its contents.
pub struct Recovery {
    dir: PathBuf,
    _lock: DataDir,
    pub survivor: Survivor,
}

pub struct Recovered {
    pub index: u64,
    pub ended_sessions: usize,
    /// Where the directory's previous files are, if it had any.
    pub saved: Option<PathBuf>,
}

impl Recovery {
    /// Reads the replica in `from`, or else in `dir`. It changes nothing.
    ///
    /// # Errors
    /// An agent is using the directory, or there is no replica with data.
    pub fn prepare(dir: &Path, from: Option<&Path>) -> Result<Recovery, RecoveryError> {
        let source = from.unwrap_or(dir);
        let set_aside = files::set_aside_dirs(dir).pop().filter(|_| from.is_none());
        let no_replica =
            |path: &Path| RecoveryError::NoReplica { path: path.to_owned(), set_aside: set_aside.clone() };
        // Checked before locking, which would create a mistyped directory.
        if !dir.join(LOCK).exists() && !dir.join(File::Store.name()).exists() {
            return Err(no_replica(dir));
        }
        let lock = DataDir::open(dir)?;
        match store_files::check(dir, false) {
            Ok(Holds::SingleStore) => return Err(RecoveryError::SingleStore(dir.to_owned())),
            Ok(_) | Err(DataError::Replica(_)) => {}
            Err(error) => return Err(error.into()),
        }
        let store = files::read(&source.join(File::Store.name()))?.ok_or_else(|| no_replica(source))?;
        let log = files::read(&source.join(File::Log.name()))?.unwrap_or_default();
        let survivor = Survivor::read(&store, &log);
        let survivor =
            survivor.map_err(|reason| RecoveryError::Unusable { path: source.to_owned(), reason })?;
        Ok(Recovery { dir: dir.to_owned(), _lock: lock, survivor })
    }

    /// # Errors
    /// A write failed.
    pub fn finish(self) -> Result<Recovered, RecoveryError> {
        self.finish_with(&mut || Ok(()))
    }

    /// `before_step` can interrupt the recovery.
    fn finish_with(
        self,
        before_step: &mut dyn FnMut() -> Result<(), FileError>,
    ) -> Result<Recovered, RecoveryError> {
        let (dir, id) = (&self.dir, uuid::random().map_err(DataError::from)?);
        let owner = fs::metadata(dir).map_err(|error| FileError::new("open", dir, error))?;
        let ids: String =
            [&id].into_iter().chain(&self.survivor.predecessors).map(|id| format!("{id}\n")).collect();
        let tidings_replica::Recovered { file, index, ended_sessions } = self.survivor.recover(first_index());
        before_step()?;
        let has_files = [File::Store, File::Log].iter().any(|file| dir.join(file.name()).exists());
        let saved = has_files.then(|| files::set_aside(dir, Keep::Recent)).transpose()?;
        for path in saved.iter().flat_map(|saved| saved.ancestors().take(2)).chain([&*dir.join(LOCK)]) {
            // The command usually runs as root, and the agent does not. Any other user already owns what it creates.
            let _ = chown(path, Some(owner.uid()), Some(owner.gid()));
        }
        let mut undo = Undo::default();
        for (name, bytes) in
            [(STORE_ID, id.as_bytes()), (PREDECESSORS, ids.as_bytes()), (File::Store.name(), &file)]
        {
            before_step()?;
            let target = dir.join(name);
            let temporary = undo.write_beside(&target, bytes, &owner)?;
            before_step()?;
            let renamed = fs::rename(&temporary, &target).and_then(|()| sync_directory(&target));
            renamed.map_err(|error| FileError::new("rename", &temporary, error))?;
        }
        before_step()?;
        files::remove(&dir.join(File::Log.name()))?;
        Ok(Recovered { index, ended_sessions, saved })
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use tidings_core::Time;
    use tidings_core::store::log;

    use super::*;

    const FILES: [&str; 2] = [File::Store.name(), File::Log.name()];

    fn stored(name: &str) -> Vec<u8> {
        fs::read(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/stored/replica/a").join(name))
            .unwrap()
    }

    fn replica() -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        FILES.iter().for_each(|name| fs::write(dir.path().join(name), stored(name)).unwrap());
        dir
    }

    fn assert_recovered(dir: &Path) {
        let read = log::read(&fs::read(dir.join(FILES[0])).unwrap(), Time::ZERO);
        assert_eq!((read.fault, read.store.len(), read.store.sessions().count()), (None, 3, 0));
        let id = fs::read_to_string(dir.join(STORE_ID)).unwrap();
        assert_eq!(
            store_files::predecessors(dir, &id).len(),
            2,
            "the replicated store, and the single one before it"
        );
        let saved = files::set_aside_dirs(dir).pop().unwrap();
        assert!(FILES.iter().all(|name| fs::read(saved.join(name)).unwrap() == stored(name)));
    }

    #[test]
    fn an_interruption_at_any_step_leaves_the_replica_or_the_recovered_store() {
        for interrupted_at in 0.. {
            let (dir, mut steps) = (replica(), 0..);
            let mut interrupt = || match steps.next() == Some(interrupted_at) {
                true => Err(FileError::new("write", "", io::ErrorKind::Interrupted.into())),
                false => Ok(()),
            };
            let result = Recovery::prepare(dir.path(), None).unwrap().finish_with(&mut interrupt);
            match Recovery::prepare(dir.path(), None) {
                Ok(again) => {
                    assert!(
                        FILES.iter().all(|name| fs::read(dir.path().join(name)).unwrap() == stored(name))
                    );
                    again.finish().unwrap();
                }
                Err(error) => assert!(matches!(error, RecoveryError::SingleStore(_)), "{error}"),
            }
            assert_recovered(dir.path());
            if result.is_ok() {
                return assert_eq!(interrupted_at, 8);
            }
        }
    }

    #[test]
    fn files_that_were_set_aside_are_recovered_only_on_request() {
        let dir = replica();
        let saved = files::set_aside(dir.path(), Keep::Recent).unwrap();
        FILES.iter().for_each(|name| fs::remove_file(dir.path().join(name)).unwrap());
        fs::write(dir.path().join(LOCK), "").unwrap();
        let error = Recovery::prepare(dir.path(), None).err().unwrap().to_string();
        assert!(error.ends_with(&format!("add -from={}", saved.display())), "{error}");
        Recovery::prepare(dir.path(), Some(&saved)).unwrap().finish().unwrap();
        assert_recovered(dir.path());
        assert!(
            Recovery::prepare(&dir.path().join("mistyped"), None).is_err()
                && !dir.path().join("mistyped").exists()
        );
    }
}
