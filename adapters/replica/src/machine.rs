//! Applies the log to the copy of the store that serves reads, and takes and installs snapshots.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _};
use openraft::EntryPayload;
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use openraft::type_config::alias::SnapshotOf;
use tidings_core::store::{self, Change, Commit, Store};
use tidings_core::{Malformed, Time, log};
use tokio::sync::RwLock;
use tokio::time::Instant;

use crate::host::{File, Host, bug, lock, offload};
use crate::snapshot::{self, Identity, Progress, SKIPPED_MAX, Snapshot};
use crate::types::{Entry, LogId, Proposal, SnapshotMeta, StoredMembership, Types, entry_size};

/// Changes that are reported to the host at a time, so that it never holds its locks for long.
const CHANGES_PER_REPORT: usize = 1024;

/// The store as far as the log has been applied.
#[derive(Default)]
pub struct Contents {
    pub(crate) store: Store,
    pub(crate) progress: Progress,
    /// The pieces of a batch whose last piece has not arrived yet.
    incomplete: Vec<Bytes>,
}

/// What an entry means for the store.
pub(crate) enum Effect {
    None,
    /// The piece belongs to an earlier epoch, or follows a hole.
    Skipped,
    /// These pieces form a complete batch.
    Batch(Vec<Bytes>),
}

/// The checks of a piece that a deliberate bug disables.
#[derive(Clone, Copy, Default)]
pub(crate) struct Unchecked {
    epoch: bool,
    sequence: bool,
}

impl Contents {
    pub(crate) const fn new(store: Store, progress: Progress) -> Contents {
        Contents { store, progress, incomplete: Vec::new() }
    }

    #[must_use]
    pub const fn store(&self) -> &Store {
        &self.store
    }

    /// Whether a commit has skipped this index, so that a client must have it from another store.
    #[must_use]
    pub fn has_skipped(&self, index: u64) -> bool {
        self.progress.skipped.iter().any(|range| range.contains(&index))
    }

    /// Takes the next entry. The caller passes a complete batch to [`apply_batch`](Self::apply_batch).
    ///
    /// # Errors
    /// The entry does not come after the previous one.
    pub(crate) fn accept(&mut self, entry: Entry, unchecked: Unchecked) -> io::Result<Effect> {
        let (progress, id) = (&mut self.progress, entry.log_id);
        if progress.meta.last_log_id.is_some_and(|last| last.index >= id.index) {
            return Err(io::Error::other(format!("log entry {} is out of order", id.index)));
        }
        progress.meta.last_log_id = Some(id);
        match entry.payload {
            EntryPayload::Blank => {}
            EntryPayload::Membership(it) => {
                progress.meta.last_membership = StoredMembership::new(Some(id), it)
            }
            EntryPayload::Normal(Proposal::Takeover) => {
                (progress.epoch, progress.sequence) = (id.index, 0);
                self.incomplete.clear();
            }
            EntryPayload::Normal(Proposal::Piece(piece)) => {
                let is_next = (piece.epoch == progress.epoch || unchecked.epoch)
                    && (piece.sequence == progress.sequence || unchecked.sequence);
                if !is_next {
                    return Ok(Effect::Skipped);
                }
                progress.sequence += 1;
                self.incomplete.push(piece.bytes);
                if piece.is_last {
                    return Ok(Effect::Batch(std::mem::take(&mut self.incomplete)));
                }
            }
        }
        Ok(Effect::None)
    }

    /// # Errors
    /// The batch cannot be decoded. Nothing has changed.
    pub(crate) fn apply_batch(
        &mut self,
        pieces: &[Bytes],
        now: Time,
        mut report: impl FnMut(&[Change]),
    ) -> io::Result<()> {
        let commits = decode_batch(pieces).map_err(|error| {
            io::Error::other(format!(
                "cannot decode a commit, which a newer version may have written: {error}"
            ))
        })?;
        for Commit { index, changes } in commits {
            self.raise(index - u64::from(!changes.is_empty() && index > 0));
            let mut changes = changes.into_iter().peekable();
            while changes.peek().is_some() {
                let changes: Vec<Change> = changes.by_ref().take(CHANGES_PER_REPORT).collect();
                report(&changes);
                self.store.apply(now, Commit { index, changes });
            }
        }
        Ok(())
    }

    /// Skips all indexes up to this one.
    pub(crate) fn raise(&mut self, index: u64) {
        if index > self.store.index() {
            let skipped = &mut self.progress.skipped;
            skipped.push(self.store.index() + 1..=index);
            skipped.drain(..skipped.len().saturating_sub(SKIPPED_MAX));
            self.store.apply(Time::ZERO, Commit { index, changes: Vec::new() });
        }
    }
}

fn decode_batch(pieces: &[Bytes]) -> Result<Vec<Commit>, Malformed> {
    let mut bytes = Vec::with_capacity(log::HEADER.len() + pieces.iter().map(Bytes::len).sum::<usize>());
    log::start(&mut bytes);
    pieces.iter().for_each(|piece| bytes.extend_from_slice(piece));
    let replay = log::replay(&bytes);
    if replay.fault().is_some() {
        return Err(Malformed::Truncated);
    }
    store::log::decode_commits(replay.entries())
}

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
    identity: Identity,
    /// Zero on the store's clock.
    origin: Instant,
    /// An async lock, because other threads hold it for work that grows with the store.
    contents: Arc<RwLock<Contents>>,
    /// What `store.log` holds, and its length.
    saved: Mutex<(SnapshotMeta, usize)>,
    saving: tokio::sync::Mutex<()>,
    /// Bytes of the entries that were applied since the last snapshot.
    unsaved_bytes: AtomicUsize,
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
            identity,
            origin: Instant::now(),
            saved: Mutex::new((progress.meta.clone(), file_len)),
            saving: tokio::sync::Mutex::default(),
            unsaved_bytes: AtomicUsize::new(0),
            is_new: AtomicBool::new(store.index() == 0),
            is_closed: AtomicBool::new(false),
            contents: Arc::new(RwLock::new(Contents::new(store, progress))),
        }))
    }

    pub(crate) fn identity(&self) -> &Identity {
        &self.0.identity
    }

    pub(crate) fn contents(&self) -> &Arc<RwLock<Contents>> {
        &self.0.contents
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

    /// Whether the log since the last snapshot is larger than both that snapshot and `bytes_min`.
    pub(crate) fn needs_snapshot(&self, bytes_min: usize) -> bool {
        self.0.unsaved_bytes.load(Ordering::Relaxed) > bytes_min.max(self.file_len())
    }

    /// After this returns, the machine starts no write and reports no change.
    pub(crate) async fn close(&self) {
        self.0.is_closed.store(true, Ordering::Relaxed);
        drop(self.0.contents.write().await);
    }

    fn check_open(&self) -> io::Result<()> {
        if self.0.is_closed.load(Ordering::Relaxed) {
            Err(io::Error::other("the replica has stopped"))
        } else {
            Ok(())
        }
    }

    pub(crate) async fn read_file(&self) -> io::Result<Bytes> {
        self.0.host.read(File::Store).await?.ok_or_else(|| io::Error::other("store.log was removed"))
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
        if lock(&self.0.saved).0.last_log_id < meta.last_log_id {
            let head = snapshot::encode_head(&self.0.identity);
            let len = head.len() + body.len();
            self.0.host.replace(File::Store, vec![head.into(), body]).await?;
            *lock(&self.0.saved) = (meta.clone(), len);
        }
        Ok(())
    }

    /// Returns whether the entry took effect.
    async fn apply_entry(&self, entry: Entry) -> io::Result<bool> {
        let (host, now) = (&self.0.host, self.now());
        let mut contents = Arc::clone(&self.0.contents).write_owned().await;
        self.check_open()?;
        self.0.unsaved_bytes.fetch_add(entry_size(&entry), Ordering::Relaxed);
        let unchecked = Unchecked { epoch: bug!(host, NoEpochCheck), sequence: bug!(host, NoSequenceCheck) };
        match contents.accept(entry, unchecked)? {
            Effect::None => return Ok(true),
            Effect::Skipped => return Ok(false),
            Effect::Batch(pieces) if pieces.len() == 1 => {
                contents.apply_batch(&pieces, now, |it| host.on_changes(it))?
            }
            Effect::Batch(pieces) => {
                let observer = Arc::clone(host);
                offload(&**host, move || contents.apply_batch(&pieces, now, |it| observer.on_changes(it)))
                    .await??;
            }
        }
        self.0.is_new.store(false, Ordering::Relaxed);
        Ok(true)
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let meta = self.0.contents.read().await.progress.meta.clone();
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
        let is_between_batches = self.0.contents.read().await.incomplete.is_empty();
        if is_between_batches || force { Some(self.get_snapshot_builder().await) } else { None }
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        let (contents, now) = (Arc::clone(&self.0.contents).read_owned().await, self.now());
        self.0.unsaved_bytes.store(0, Ordering::Relaxed);
        let dump = move || {
            contents.incomplete.is_empty().then(|| (contents.progress.clone(), contents.store.to_commit(now)))
        };
        Builder { machine: self.clone(), dump: offload(&*self.0.host, dump).await.ok().flatten() }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, data: SnapshotData) -> io::Result<()> {
        let (snapshot, body) = match data {
            SnapshotData::Decoded(snapshot, body) => (snapshot, body),
            SnapshotData::Saved(machine) => self.decode(machine.read_file().await?).await?,
        };
        self.save(meta, body).await?;
        let (mut contents, host) =
            (Arc::clone(&self.0.contents).write_owned().await, Arc::clone(&self.0.host));
        self.check_open()?;
        self.0.unsaved_bytes.store(0, Ordering::Relaxed);
        self.0.is_new.store(snapshot.store.index() == 0, Ordering::Relaxed);
        offload(&*self.0.host, move || {
            *contents = Contents::new(snapshot.store, snapshot.progress);
            host.on_loaded(&contents.store);
        })
        .await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, SnapshotData>>> {
        let meta = Some(lock(&self.0.saved).0.clone()).filter(|meta| meta.last_log_id.is_some());
        Ok(meta.map(|meta| openraft::Snapshot { meta, snapshot: SnapshotData::Saved(self.clone()) }))
    }
}

/// Encodes and saves a snapshot while the log is being applied.
pub(crate) struct Builder {
    machine: Machine,
    dump: Option<(Progress, Commit)>,
}

impl RaftSnapshotBuilder<Types> for Builder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, SnapshotData>> {
        let (progress, dump) =
            self.dump.take().ok_or_else(|| io::Error::other("cannot take a snapshot now"))?;
        let meta = progress.meta.clone();
        let body = offload(&*self.machine.0.host, move || snapshot::encode_body(&progress, dump)).await?;
        self.machine.save(&meta, body.into()).await?;
        Ok(openraft::Snapshot { meta, snapshot: SnapshotData::Saved(self.machine.clone()) })
    }
}
