//! The task that writes the node's snapshot, keyring and registration log.

use std::path::PathBuf;
use std::time::Duration;

use tidings_agent_config::render_keyring;
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::util::errors::FileError;
use tidings_agent_runtime::util::files;
use tidings_agent_runtime::{env, task};
use tidings_core::Persist;
use tidings_tokio::{Options, PersistReply, PersistRequest};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::data_dir::RegistrationLog;
use super::snapshot::SnapshotFile;

/// Capacity of the write queue; further writes fail.
const WRITES: usize = 4096;
/// Maximum requests in a batch, whose records are appended in one write.
const BATCH: usize = 256;
/// Time without requests after which removed files are restored and failed writes of the snapshot are retried.
const RECHECK: Duration = Duration::from_secs(3);

pub struct Writer {
    pub(super) keyring: Option<PathBuf>,
    pub(super) registrations: Option<RegistrationLog>,
    pub(super) snapshot: Option<SnapshotFile>,
    pub(super) log: Log,
}

impl Writer {
    /// Spawns the writer and connects the node to it, if there is any file to write. It ends after the node.
    pub fn spawn(self, options: &mut Options) -> Option<JoinHandle<()>> {
        (self.keyring.is_some() || self.registrations.is_some() || self.snapshot.is_some()).then(|| {
            let (sender, requests) = mpsc::channel(WRITES);
            options.persist = Some(sender);
            task::spawn(self.write_all(requests))
        })
    }

    /// Writes until the node stops. A request that is dropped counts as failed for the node.
    async fn write_all(mut self, mut requests: mpsc::Receiver<PersistRequest>) {
        let mut batch = Vec::new();
        let mut failing = false;
        while timeout(RECHECK, requests.recv_many(&mut batch, BATCH)).await != Ok(0) {
            let taken = std::mem::take(&mut batch);
            // A disk may be slow, and the agent must not wait for it.
            let written = env::spawn_blocking(move || {
                let failure = self.write(taken);
                (self, failure)
            });
            let Ok((writer, failure)) = written.await else { return };
            self = writer;
            match failure {
                Some(failure) if !failing => {
                    self.log.error("agent", format_args!("{failure}"));
                    failing = true;
                }
                Some(_) => {}
                None if failing && !self.registrations.as_ref().is_some_and(RegistrationLog::has_failed) => {
                    self.log.info("agent", format_args!("Writes to disk are succeeding again"));
                    failing = false;
                }
                None => {}
            }
        }
    }

    /// Writes a batch. Returns an error to log, if any.
    fn write(&mut self, batch: Vec<PersistRequest>) -> Option<String> {
        let (mut pending, mut snapshot_batch) = (WriteBatch::default(), WriteBatch::default());
        let (mut failure, mut snapshot, mut flushes) = (None, Ok(()), false);
        match self.registrations.as_mut().map_or(Ok(false), RegistrationLog::restore) {
            Ok(true) => {
                self.log.warn("agent", format_args!("registrations.log was removed and has been recreated"))
            }
            Ok(false) => {}
            Err(error) => failure = Some(error),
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
                    if let (Some(path), Some(reply)) = (&self.keyring, reply) {
                        let written = files::replace_now(path, render_keyring(&keys).as_bytes());
                        reply.done(written.map_err(|error| error.to_string()));
                    }
                }
                (Persist::Registry { bytes, replace: false, .. }, Some(_)) => {
                    pending.bytes.extend_from_slice(&bytes);
                    pending.replies.extend(reply);
                }
                (Persist::Registry { bytes, replace: true, .. }, Some(log)) => {
                    // The new content includes the pending appends.
                    let result = log.replace(&bytes);
                    failure = result.clone().err().or(failure);
                    pending.bytes.clear();
                    pending.replies.drain(..).chain(reply).for_each(|reply| reply.done(result.clone()));
                }
                _ => {}
            }
        }
        // Also without new lines: the file may have been removed, or have missed earlier ones.
        if snapshot.is_ok() || flushes || !snapshot_batch.bytes.is_empty() {
            snapshot =
                self.snapshot.as_mut().map_or(Ok(()), |file| file.append(&snapshot_batch.bytes, flushes));
            snapshot_batch.finish(&snapshot);
        }
        if let (Some(log), false) = (&mut self.registrations, pending.bytes.is_empty()) {
            let result = log.append(&pending.bytes);
            failure = result.clone().err().or(failure);
            pending.replies.into_iter().for_each(|reply| reply.done(result.clone()));
        }
        let failure = failure.map(|error| format!("Cannot write registrations: {error}"));
        failure.or(snapshot.err().map(|error| format!("Cannot write the snapshot: {error}")))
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
