//! Carries out a node's writes in batches, so that many of them share one sync.

use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use tidings_core::Persist;

use super::{Disk, FileError, RegistrationLog, SnapshotFile};
use crate::persist::{PersistReply, PersistRequest};

/// What an operator should know about the files.
#[derive(Debug)]
pub enum Report {
    /// A file was removed or damaged and is written again, or a saved setting replaces a configured one.
    Repaired(String),
    /// Writes have begun to fail, or fail in another way.
    Failing(String),
    Recovered,
}

#[derive(Debug)]
pub struct KeyringFile {
    pub disk: Disk,
    pub path: PathBuf,
    pub encode: fn(&[Bytes]) -> Vec<u8>,
}

#[derive(Debug)]
pub struct Writer {
    keyring: Option<KeyringFile>,
    registrations: Option<RegistrationLog>,
    snapshot: Option<SnapshotFile>,
    /// Why the last write of the snapshot has failed.
    snapshot_failure: Option<String>,
    /// The last problem that was reported.
    problem: Option<String>,
}

impl Writer {
    /// Capacity of the write queue; further writes fail.
    pub const QUEUE_MAX: usize = 4096;
    /// Maximum requests in a batch, whose records are appended in one write.
    pub const BATCH_MAX: usize = 256;
    /// Time without requests after which removed files are restored and failed writes are retried.
    pub const RECHECK: Duration = Duration::from_secs(3);

    pub const fn new(
        keyring: Option<KeyringFile>,
        registrations: Option<RegistrationLog>,
        snapshot: Option<SnapshotFile>,
    ) -> Self {
        Writer { keyring, registrations, snapshot, snapshot_failure: None, problem: None }
    }

    pub const fn has_files(&self) -> bool {
        self.keyring.is_some() || self.registrations.is_some() || self.snapshot.is_some()
    }

    /// Blocks until a batch is written, and replies to its requests. An empty batch only repairs the files.
    pub fn write(&mut self, batch: Vec<PersistRequest>, report: &dyn Fn(Report)) {
        self.write_batch(batch, report);
        let problem = self.registrations.as_ref().and_then(RegistrationLog::problem);
        let problem = problem.or_else(|| self.snapshot_failure.clone());
        if problem != self.problem {
            report(problem.clone().map_or(Report::Recovered, Report::Failing));
            self.problem = problem;
        }
    }

    /// Why writes are failing, or succeed only thanks to reserved space.
    pub fn problem(&self) -> Option<&str> {
        self.problem.as_deref()
    }

    /// Why the files lack the last changes, if they do.
    pub(crate) fn unsaved(&self) -> Option<String> {
        let registrations = self.registrations.as_ref().and_then(RegistrationLog::unsaved);
        registrations.or_else(|| self.snapshot_failure.clone())
    }

    fn write_batch(&mut self, batch: Vec<PersistRequest>, report: &dyn Fn(Report)) {
        let (mut pending, mut snapshot_batch) = (WriteBatch::default(), WriteBatch::default());
        let (mut snapshot, mut flushes) = (Ok(()), false);
        if let Some(log) = &mut self.registrations {
            if !batch.iter().any(|it| matches!(it.persist, Persist::Registry { .. })) {
                log.retry();
            }
            if log.restore() {
                report(Report::Repaired("registrations.log was removed and has been recreated".into()));
            }
        }
        for PersistRequest { persist, reply, .. } in batch {
            match (persist, &mut self.registrations) {
                (Persist::Append { lines, flush }, _) => {
                    snapshot_batch.bytes.extend_from_slice(&lines);
                    flushes |= flush;
                }
                (Persist::Events { lines, .. }, _) => {
                    snapshot_batch.bytes.extend_from_slice(&lines);
                    snapshot_batch.replies.extend(reply);
                    flushes = true;
                }
                (Persist::Replace { lines }, _) => {
                    // The new content includes the pending appends.
                    snapshot = self.snapshot.as_mut().map_or(Ok(()), |file| file.replace(&lines));
                    std::mem::take(&mut snapshot_batch).finish(&snapshot);
                    flushes = false;
                }
                (Persist::Keyring { keys, .. }, _) => {
                    if let (Some(file), Some(reply)) = (&self.keyring, reply) {
                        let written = file.disk.replace(&file.path, &(file.encode)(&keys));
                        reply.done(written.map_err(|error| error.to_string()));
                    }
                }
                (Persist::Registry { bytes, replace: false, .. }, Some(_)) => {
                    pending.bytes.extend_from_slice(&bytes);
                    pending.replies.extend(reply);
                }
                (Persist::Registry { bytes, replace: true, .. }, Some(log)) => {
                    // The new content includes the pending appends.
                    let result = log.replace(bytes);
                    pending.bytes.clear();
                    pending.replies.drain(..).chain(reply).for_each(|reply| reply.done(result.clone()));
                }
                _ => {}
            }
        }
        // Also without new lines: the file may have been removed, or have missed earlier ones.
        if snapshot.is_ok() || flushes || !snapshot_batch.bytes.is_empty() {
            snapshot = self
                .snapshot
                .as_mut()
                .map_or(Ok(()), |file| file.append(&snapshot_batch.bytes, flushes, report));
            snapshot_batch.finish(&snapshot);
        }
        if let (Some(log), false) = (&mut self.registrations, pending.bytes.is_empty()) {
            let result = log.append(&pending.bytes);
            pending.replies.into_iter().for_each(|reply| reply.done(result.clone()));
        }
        self.snapshot_failure = snapshot.err().map(|error| format!("Cannot write the snapshot: {error}"));
    }
}

/// Records to be appended, and the replies that are due when they are on disk.
#[derive(Default)]
struct WriteBatch {
    bytes: Vec<u8>,
    replies: Vec<PersistReply>,
}

impl WriteBatch {
    fn finish(self, result: &Result<(), FileError>) {
        let result = result.as_ref().map_err(ToString::to_string).copied();
        self.replies.into_iter().for_each(|reply| reply.done(result.clone()));
    }
}
