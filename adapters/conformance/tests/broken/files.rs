//! The driver's files.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use tidings_core::{Config, Input, Persist, Restored};

use crate::bugs::Bug;
use crate::driver::Outcome;

const SNAPSHOT: &str = "snapshot";
const LOG: &str = "log";
const KEYS: &str = "keys";

pub(crate) struct Files {
    bug: Bug,
    dir: PathBuf,
    /// The files that are open for appending.
    open: BTreeMap<&'static str, File>,
    delayed: Vec<(&'static str, Vec<u8>, bool)>,
}

impl Files {
    pub(crate) fn load(dir: &Path, config: &mut Config, bug: Bug) -> Outcome<(Files, Restored)> {
        let [mut snapshot, mut log, keys] =
            [SNAPSHOT, LOG, KEYS].map(|it| fs::read(dir.join(it)).unwrap_or_default());
        match bug {
            Bug::IgnoresSnapshot => snapshot.clear(),
            Bug::LoadsPartOfSnapshot => snapshot.truncate(1 << 16),
            Bug::LoadsPartOfLog => log.truncate(1 << 16),
            Bug::TruncatesAtStart => drop(File::create(dir.join(SNAPSHOT))?),
            _ => {}
        }
        if !keys.is_empty() && bug != Bug::ForgetsKeys {
            config.security.keys = keys.chunks(16).map(|key| key.to_vec().into()).collect();
        }
        let restored = Restored { registrations: log.into(), ..Restored::read(&snapshot, false, 100) };
        Ok((Files { bug, dir: dir.into(), open: BTreeMap::new(), delayed: Vec::new() }, restored))
    }

    /// Returns the input that reports the result.
    pub(crate) fn save(&mut self, write: Persist) -> Outcome<Option<Input<'static>>> {
        let bug = self.bug;
        let (name, bytes, replace, id) = match write {
            Persist::Append { .. } if bug == Bug::DropsAppends => return Ok(None),
            Persist::Append { lines, .. } if bug == Bug::IgnoresFlush => {
                self.delayed.push((SNAPSHOT, lines.into(), false));
                return Ok(None);
            }
            Persist::Replace { .. } if bug == Bug::IgnoresReplace => return Ok(None),
            Persist::Append { lines, .. } => (SNAPSHOT, lines, false, None),
            Persist::Replace { lines } => (SNAPSHOT, lines, true, None),
            Persist::Events { lines, id } => {
                (SNAPSHOT, lines, false, (bug != Bug::OmitsPersistedForEvents).then_some(id))
            }
            Persist::Registry { bytes, replace, id } => {
                (LOG, bytes, replace || bug == Bug::OverwritesRegistrations, Some(id))
            }
            Persist::Keyring { keys, id } => (KEYS, keys.concat().into(), true, Some(id)),
            other => panic!("unexpected {other:?}"),
        };
        self.delayed.push((name, bytes.into(), replace));
        let result = match (bug, if bug == Bug::ConfirmsBeforeWriting { Ok(()) } else { self.flush() }) {
            (Bug::OmitsPersisted, _) | (Bug::OmitsFailedWrites, Err(_)) if name == LOG => return Ok(None),
            (Bug::StopsOnDiskError, Err(error)) => return Err(error.into()),
            (Bug::HidesWriteErrors, _) => Ok(()),
            (_, result) => result.map_err(|error| error.to_string()),
        };
        Ok(id.map(|id| Input::Persisted { id, result }))
    }

    pub(crate) fn close(mut self) -> Outcome {
        Ok(self.flush()?)
    }

    fn flush(&mut self) -> io::Result<()> {
        for (name, bytes, replace) in std::mem::take(&mut self.delayed) {
            if replace { self.replace(name, &bytes) } else { self.append(name, &bytes) }?;
        }
        Ok(())
    }

    fn append(&mut self, name: &'static str, bytes: &[u8]) -> io::Result<()> {
        if !self.open.contains_key(name) {
            self.open.insert(name, File::options().create(true).append(true).open(self.dir.join(name))?);
        }
        (&self.open[name]).write_all(bytes)
    }

    fn replace(&mut self, name: &'static str, bytes: &[u8]) -> io::Result<()> {
        let path = self.dir.join(name);
        let temporary = path.with_extension("tmp");
        let overwrite =
            |path| File::options().create(true).write(true).truncate(false).open(path)?.write_all(bytes);
        if self.bug == Bug::AppendsToReplacedFile && name == SNAPSHOT {
            self.append(name, &[])?;
        } else {
            self.open.remove(name);
        }
        match (self.bug, name) {
            (Bug::KeepsTailOfLog, LOG) | (Bug::KeepsTailOfSnapshot, SNAPSHOT) => return overwrite(&path),
            (Bug::ReplacesInPlace, _) => return fs::write(&path, bytes),
            (Bug::KeepsTailOfTemporaryFile, _) => overwrite(&temporary)?,
            _ => fs::write(&temporary, bytes)?,
        }
        fs::rename(&temporary, &path)
    }
}
