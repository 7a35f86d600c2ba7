//! Applies the log to the copy of the store that serves reads, and takes and installs snapshots.

pub(crate) mod checksums;
pub(crate) mod contents;

use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _};
use openraft::EntryPayload;
use openraft::errors::Fatal;
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use openraft::type_config::alias::SnapshotOf;
use tidings_core::{Time, log};
use tokio::time::Instant;

use self::checksums::Checksums;
use self::contents::{Contents, Effect, Unchecked};
use crate::host::{File, Host, bug, lock, offload};
use crate::snapshot::{self, Identity, Snapshot};
use crate::types::{Entry, LogId, Proposal, SnapshotMeta, StoredMembership, Types, entry_size};

/// A larger batch is applied on another thread.
const INLINE_BYTES_MAX: usize = 32 << 10;

/// A snapshot as the library passes it around.
pub(crate) enum SnapshotData {
    /// The one in this machine's `store.log`. It is read only when a follower fetches it.
    Saved(Machine),
    Decoded(Box<Snapshot>, Bytes),
}

/// Clones share the state.
#[derive(Clone)]
pub(crate) struct Machine(Arc<Inner>);

struct Inner {
    host: Arc<dyn Host>,
    /// As it was at the start.
    identity: Identity,
    /// The node name in the next `store.log`.
    node: Mutex<String>,
    checksums: Checksums,
    /// Zero on the store's clock.
    origin: Instant,
    /// Locked only briefly. A large batch is applied to a clone, which then replaces it.
    contents: Mutex<Arc<Contents>>,
    /// Held until a change of `contents` has been reported to the host.
    applying: Arc<tokio::sync::Mutex<()>>,
    /// What `store.log` holds, and its length.
    saved: Mutex<(SnapshotMeta, usize)>,
    saving: tokio::sync::Mutex<()>,
    /// Bytes of the entries that were applied since the last snapshot.
    unsaved_bytes: AtomicU64,
    /// The size of the store now, and at the last snapshot.
    size: AtomicU64,
    saved_size: AtomicU64,
    /// `store.log` must be written again, even if no entry was applied since.
    is_damaged: AtomicBool,
    /// Why the last snapshot could not be installed.
    install_error: Mutex<Option<String>>,
    /// During this time, entries are applied right after they were committed.
    recent: Mutex<Range<Instant>>,
    /// The store has index 0: it has never served a request.
    is_new: AtomicBool,
    /// Set when the replica stops, because tasks of the library can outlive it.
    is_closed: AtomicBool,
}

impl Machine {
    /// The TTLs in `snapshot` must count from [`Time::ZERO`].
    pub(crate) fn new(host: Arc<dyn Host>, snapshot: Snapshot, file_len: usize) -> Machine {
        let Snapshot { identity, progress, store } = snapshot;
        Machine(Arc::new(Inner {
            host,
            node: Mutex::new(identity.node.clone()),
            identity,
            checksums: Checksums::default(),
            origin: Instant::now(),
            saved: Mutex::new((progress.meta.clone(), file_len)),
            saving: tokio::sync::Mutex::default(),
            unsaved_bytes: AtomicU64::new(0),
            size: AtomicU64::new(store.size()),
            saved_size: AtomicU64::new(store.size()),
            is_damaged: AtomicBool::new(false),
            install_error: Mutex::default(),
            recent: Mutex::new(Instant::now()..Instant::now()),
            is_new: AtomicBool::new(store.index() == 0),
            is_closed: AtomicBool::new(false),
            contents: Mutex::new(Arc::new(Contents::new(store, progress))),
            applying: Arc::default(),
        }))
    }

    pub(crate) fn identity(&self) -> &Identity {
        &self.0.identity
    }

    pub(crate) fn contents(&self) -> Arc<Contents> {
        Arc::clone(&lock(&self.0.contents))
    }

    /// Has `store.log` written again if it has another node name, which version 0.4.0 would reject.
    pub(crate) fn set_node(&self, node: &str) {
        if std::mem::replace(&mut *lock(&self.0.node), node.to_owned()) != node {
            self.0.is_damaged.store(true, Ordering::Relaxed);
        }
    }

    pub(crate) fn checksums(&self) -> &Checksums {
        &self.0.checksums
    }

    /// Asks for a checksum of the applied copy as it is now.
    pub(crate) fn request_checksum(&self) {
        self.0.checksums.request(&*self.0.host, self.contents());
    }

    /// Returns the previous contents, which may take long to drop.
    fn publish(&self, contents: Contents) -> Arc<Contents> {
        std::mem::replace(&mut lock(&self.0.contents), Arc::new(contents))
    }

    pub(crate) fn now(&self) -> Time {
        Time::ZERO + self.0.origin.elapsed()
    }

    pub(crate) fn is_new(&self) -> bool {
        self.0.is_new.load(Ordering::Relaxed)
    }

    pub(crate) fn saved_position(&self) -> Option<LogId> {
        lock(&self.0.saved).0.last_log_id
    }

    pub(crate) fn file_len(&self) -> usize {
        lock(&self.0.saved).1
    }

    pub(crate) fn size(&self) -> u64 {
        self.0.size.load(Ordering::Relaxed)
    }

    /// Bytes that were logged or deleted since the last snapshot.
    pub(crate) fn outdated_bytes(&self) -> u64 {
        let deleted = self.0.saved_size.load(Ordering::Relaxed).saturating_sub(self.size());
        self.0.unsaved_bytes.load(Ordering::Relaxed) + deleted
    }

    pub(crate) fn is_damaged(&self) -> bool {
        self.0.is_damaged.load(Ordering::Relaxed)
    }

    /// Takes the news that the applied copy was up to date `at` that time, which holds for `time`. After a gap, that news
    /// may itself have been delayed, so it counts only after `delay`.
    pub(crate) fn on_current(&self, at: Instant, time: Duration, delay: Duration) {
        let mut recent = lock(&self.0.recent);
        *recent = if recent.end < at { at + delay } else { recent.start.min(at + delay) }..at + time;
    }

    /// Why the library has stopped. Its own message for a failed installation is a dump of its state.
    pub(crate) fn explain(&self, fatal: Fatal<Types>) -> io::Error {
        lock(&self.0.install_error).clone().map_or_else(|| io::Error::other(fatal), io::Error::other)
    }

    /// After this returns, the machine starts no write and reports no change.
    pub(crate) async fn close(&self) {
        self.0.is_closed.store(true, Ordering::Relaxed);
        drop(self.0.applying.lock().await);
    }

    pub(crate) fn check_open(&self) -> io::Result<()> {
        if self.0.is_closed.load(Ordering::Relaxed) {
            Err(io::Error::other("the replica has stopped"))
        } else {
            Ok(())
        }
    }

    /// Reads `store.log`, and verifies its checksums. A failure marks the file as damaged.
    pub(crate) async fn read_file(&self) -> io::Result<Bytes> {
        let _saving = self.0.saving.lock().await;
        let read = async {
            let (file, len) = (self.0.host.read(File::Store).await?.unwrap_or_default(), self.file_len());
            let verify = move || match log::replay(&file).fault() {
                Some(fault) => Err(io::Error::other(fault.to_string())),
                None if file.len() != len => {
                    Err(io::Error::other(format!("it has {} of its {len} bytes", file.len())))
                }
                None => Ok(file),
            };
            offload(&*self.0.host, verify).await?
        };
        read.await.inspect_err(|_| self.0.is_damaged.store(true, Ordering::Relaxed))
    }

    /// Writes the applied copy to `store.log`. Does nothing in the middle of a batch.
    pub(crate) async fn take_snapshot(&self) -> io::Result<()> {
        let applying = self.0.applying.lock().await;
        let (contents, now) = (self.contents(), self.now());
        if !contents.incomplete.is_empty() {
            return Ok(());
        }
        let (unsaved, size) = (self.0.unsaved_bytes.load(Ordering::Relaxed), contents.store.size());
        drop(applying);
        let encode = move || {
            let Contents { store, progress, .. } = &*contents;
            (snapshot::encode_body(progress, store, now), progress.meta.clone())
        };
        let (body, meta) = offload(&*self.0.host, encode).await?;
        self.save(&meta, body.into()).await?;
        let rest = self.0.unsaved_bytes.load(Ordering::Relaxed).saturating_sub(unsaved);
        self.0.unsaved_bytes.store(rest, Ordering::Relaxed);
        self.0.saved_size.store(size, Ordering::Relaxed);
        Ok(())
    }

    /// Decodes another replica's `store.log`.
    pub(crate) async fn decode(&self, file: Bytes) -> io::Result<(Box<Snapshot>, Bytes)> {
        let (now, bytes) = (self.now(), file.clone());
        let snapshot = offload(&*self.0.host, move || snapshot::read(&bytes, now)).await?;
        let snapshot = snapshot.map_err(|error| io::Error::other(format!("invalid snapshot: {error}")))?;
        let body = file.slice(snapshot::encode_head(&snapshot.identity).len()..);
        Ok((Box::new(snapshot), body))
    }

    /// Replaces `store.log`, unless it already holds a later snapshot.
    async fn save(&self, meta: &SnapshotMeta, body: Bytes) -> io::Result<()> {
        let _saving = self.0.saving.lock().await;
        self.check_open()?;
        let saved = self.saved_position();
        if saved < meta.last_log_id || saved == meta.last_log_id && self.is_damaged() {
            let node = lock(&self.0.node).clone();
            let head = snapshot::encode_head(&Identity { node: node.clone(), ..self.0.identity.clone() });
            let len = head.len() + body.len();
            self.0.host.replace(File::Store, vec![head.into(), body]).await?;
            *lock(&self.0.saved) = (meta.clone(), len);
            self.0.is_damaged.store(*lock(&self.0.node) != node, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Returns whether the entry took effect.
    async fn apply_entry(&self, entry: Entry) -> io::Result<bool> {
        let (host, now) = (&self.0.host, self.now());
        let applying = Arc::clone(&self.0.applying).lock_owned().await;
        self.check_open()?;
        self.0.unsaved_bytes.fetch_add(entry_size(&entry) as u64, Ordering::Relaxed);
        let unchecked = Unchecked { epoch: bug!(host, NoEpochCheck), sequence: bug!(host, NoSequenceCheck) };
        let is_large = matches!(&entry.payload, EntryPayload::Normal(Proposal::Piece(piece))
            if piece.is_last && (piece.bytes.len() > INLINE_BYTES_MAX || !self.contents().incomplete.is_empty()));
        let (machine, is_recent) = (self.clone(), lock(&self.0.recent).contains(&Instant::now()));
        let apply = move || {
            let (mut changes, mut old, mut is_marker) = (Vec::new(), None, false);
            let step = |contents: &mut Contents| match contents.accept(entry, unchecked)? {
                Effect::None => io::Result::Ok(true),
                Effect::Skipped => Ok(false),
                Effect::Marker => {
                    is_marker = true;
                    Ok(true)
                }
                Effect::Batch(_) if bug!(machine.0.host, SkipsWrite) => Ok(true),
                Effect::Batch(pieces) => {
                    changes = contents.apply_batch(&pieces, now)?;
                    Ok(true)
                }
            };
            let took_effect = if is_large {
                let mut contents = Contents::clone(&machine.contents());
                step(&mut contents).inspect(|_| old = Some(machine.publish(contents)))
            } else {
                step(Arc::make_mut(&mut lock(&machine.0.contents)))
            }?;
            if is_marker {
                machine.request_checksum();
            }
            let store = &machine.contents().store;
            machine.0.size.store(store.size(), Ordering::Relaxed);
            machine.0.is_new.store(store.index() == 0, Ordering::Relaxed);
            for run in changes {
                contents::report(run, &*machine.0.host, is_recent);
            }
            machine.0.host.on_applied(store.sessions_index());
            drop(applying);
            // Later writes need not wait until the deleted entries are freed.
            old.into_iter().for_each(|old| machine.0.host.offload(Box::new(move || drop(old))));
            Ok(took_effect)
        };
        if is_large { offload(&**host, apply).await? } else { apply() }
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let meta = self.contents().progress.meta.clone();
        Ok((meta.last_log_id, meta.last_membership))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + Send,
    {
        while let Some((entry, responder)) = entries.next().await.transpose()? {
            let took_effect = self.apply_entry(entry).await?;
            responder.into_iter().for_each(|responder| responder.send(took_effect));
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<Builder> {
        Some(Builder { machine: self.clone(), is_forced: force })
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder { machine: self.clone(), is_forced: true }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, data: SnapshotData) -> io::Result<()> {
        let (snapshot, body) = match data {
            SnapshotData::Decoded(snapshot, body) => (snapshot, body),
            SnapshotData::Saved(machine) => self.decode(machine.read_file().await?).await?,
        };
        self.save(meta, body)
            .await
            .inspect_err(|error| *lock(&self.0.install_error) = Some(error.to_string()))?;
        let (applying, machine) = (Arc::clone(&self.0.applying).lock_owned().await, self.clone());
        self.check_open()?;
        self.0.unsaved_bytes.store(0, Ordering::Relaxed);
        self.0.size.store(snapshot.store.size(), Ordering::Relaxed);
        self.0.saved_size.store(snapshot.store.size(), Ordering::Relaxed);
        self.0.is_new.store(snapshot.store.index() == 0, Ordering::Relaxed);
        offload(&*self.0.host, move || {
            let _old = machine.publish(Contents::new(snapshot.store, snapshot.progress));
            machine.0.checksums.clear(&*machine.0.host);
            machine.0.host.on_loaded(&machine.contents().store);
            drop(applying);
        })
        .await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, SnapshotData>>> {
        let meta = Some(lock(&self.0.saved).0.clone()).filter(|meta| meta.last_log_id.is_some());
        Ok(meta.map(|meta| openraft::Snapshot { meta, snapshot: SnapshotData::Saved(self.clone()) }))
    }
}

/// Tells the library about the saved snapshot. An error here would stop the replica, so `compaction` saves it beforehand.
pub(crate) struct Builder {
    machine: Machine,
    /// The library itself needs a new snapshot.
    is_forced: bool,
}

impl RaftSnapshotBuilder<Types> for Builder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, SnapshotData>> {
        if self.is_forced {
            self.machine.take_snapshot().await?;
        }
        let meta = lock(&self.machine.0.saved).0.clone();
        Ok(openraft::Snapshot { meta, snapshot: SnapshotData::Saved(self.machine.clone()) })
    }
}
