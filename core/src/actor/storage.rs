//! The storage of an actor: a map in memory, and its changes in a [log].
//!
//! The first entry of the log has the key `actor`, and the number of this format as its value, in one byte. All others
//! are the actor's own keys and values.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use bytes::Bytes;
use thiserror::Error;

use crate::log::{self, Defect, Entry, Fault, KEY_BYTES_MAX, VALUE_BYTES_MAX};

/// Maximum total size of an actor's stored keys and values, in bytes (64 MiB).
pub const STORAGE_MAX: usize = 64 << 20;

const MARKER: &[u8] = b"actor";
const FORMAT: u8 = 1;
/// The log is compacted when it exceeds twice the size of its content by this much.
const SLACK_BYTES: usize = 64 << 10;

/// Why [`Context::persist`](super::Context::persist) could not store a value. The actor's storage is unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum PersistError {
    /// The actor was started without a storage file.
    #[error("the actor has no storage file: set `actor_storage` in the driver's options")]
    NoStorage,
    /// The key is larger than 4 KiB, or the value is larger than 1 MiB.
    #[error(
        "the entry is too large: the key is {key_bytes} bytes (limit {KEY_BYTES_MAX}) and the value is \
         {value_bytes} bytes (limit {VALUE_BYTES_MAX})"
    )]
    #[non_exhaustive]
    TooLarge {
        /// Size of the key in bytes.
        key_bytes: usize,
        /// Size of the value in bytes.
        value_bytes: usize,
    },
    /// All keys and values together would exceed [`STORAGE_MAX`].
    #[error(
        "the actor's keys and values would exceed the storage limit of {STORAGE_MAX} bytes: delete some keys first"
    )]
    Full,
}

/// Why an actor's storage file could not be opened. Do not write to the file after this error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum StorageError {
    /// The file is not an actor storage file.
    #[error("not an actor storage file: choose another file")]
    Foreign,
    /// The file was written by a newer release. Contains the file's format version.
    #[error(
        "the file has format version {0}, but this release only reads version {FORMAT}: use the \
         release that wrote it"
    )]
    Version(u8),
    /// The file is corrupt in a way that an interrupted write cannot explain.
    #[error(
        "the file is damaged at byte {at}: restore a backup, or delete the file to start with empty storage"
    )]
    #[non_exhaustive]
    Damaged {
        /// The byte offset of the first invalid entry.
        at: usize,
    },
}

/// At most one write is under way; changes made meanwhile go into the next one together.
#[derive(Debug, Default)]
pub(super) struct Storage {
    is_open: bool,
    entries: BTreeMap<Vec<u8>, Bytes>,
    /// Bytes of all keys and values.
    bytes: usize,
    /// Log entries for the next write, unless it is a compaction.
    unwritten: Vec<u8>,
    /// Bytes of the log, with `unwritten`; `None`: the next write is a compaction. So is the first, since the file may
    /// be missing or torn.
    log_bytes: Option<usize>,
    /// Counts of changes: made, handed to the driver, and confirmed by it.
    changes: u64,
    written: u64,
    durable: u64,
}

impl Storage {
    pub(super) fn open(bytes: &[u8]) -> Result<Self, StorageError> {
        let replay = log::replay(bytes);
        let mut entries = replay.entries();
        match entries.next() {
            None | Some(Entry::Put { key: MARKER, value: [FORMAT] }) => {}
            Some(Entry::Put { key: MARKER, value: [format] }) => return Err(StorageError::Version(*format)),
            Some(_) => return Err(StorageError::Foreign),
        }
        match replay.fault() {
            None | Some(Fault { defect: Defect::Torn, .. }) => {}
            Some(Fault { defect: Defect::Foreign, .. }) => return Err(StorageError::Foreign),
            Some(Fault { defect: Defect::Version(format), .. }) => return Err(StorageError::Version(format)),
            // After a power loss some file systems show the length of the last write, but not its data.
            Some(Fault { at, .. }) if bytes[at..].iter().all(|byte| *byte == 0) => {}
            Some(Fault { at, .. }) => return Err(StorageError::Damaged { at }),
        }
        let mut storage = Storage { is_open: true, ..Storage::default() };
        for entry in entries {
            match entry {
                Entry::Put { key, value } => {
                    storage.entries.insert(key.to_vec(), Bytes::copy_from_slice(value))
                }
                Entry::Delete { key } => storage.entries.remove(key),
            };
        }
        storage.bytes = storage.entries.iter().map(|(key, value)| key.len() + value.len()).sum();
        Ok(storage)
    }

    pub(super) const fn entries(&self) -> &BTreeMap<Vec<u8>, Bytes> {
        &self.entries
    }

    /// How many changes were made in this run.
    pub(super) const fn changes(&self) -> u64 {
        self.changes
    }

    /// How many of them are on disk.
    pub(super) const fn durable(&self) -> u64 {
        self.durable
    }

    pub(super) fn put(&mut self, key: &[u8], value: Bytes) -> Result<(), PersistError> {
        if !self.is_open {
            return Err(PersistError::NoStorage);
        }
        if key.len() > KEY_BYTES_MAX || value.len() > VALUE_BYTES_MAX {
            return Err(PersistError::TooLarge { key_bytes: key.len(), value_bytes: value.len() });
        }
        let replaced = self.entries.get(key).map_or(0, |old| key.len() + old.len());
        let bytes = self.bytes - replaced + key.len() + value.len();
        if bytes > STORAGE_MAX {
            return Err(PersistError::Full);
        }
        self.bytes = bytes;
        self.entries.insert(key.to_vec(), value.clone());
        self.record(Entry::Put { key, value: &value });
        Ok(())
    }

    /// Returns whether the key existed.
    pub(super) fn delete(&mut self, key: &[u8]) -> bool {
        let Some(old) = self.entries.remove(key) else { return false };
        self.bytes -= key.len() + old.len();
        self.record(Entry::Delete { key });
        true
    }

    /// Adds a change to the next write. Compaction also bounds what waits for a slow disk.
    fn record(&mut self, entry: Entry<'_>) {
        self.changes += 1;
        let Some(log_bytes) = self.log_bytes else { return };
        let before = self.unwritten.len();
        append(&mut self.unwritten, entry);
        let content = self.bytes + self.entries.len() * log::ENTRY_OVERHEAD;
        let log_bytes = log_bytes + self.unwritten.len() - before;
        self.log_bytes = (log_bytes <= 2 * content + SLACK_BYTES).then_some(log_bytes);
        if self.log_bytes.is_none() {
            self.unwritten = Vec::new();
        }
    }

    /// The next write, and whether it replaces the log.
    pub(super) fn poll_write(&mut self) -> Option<(Bytes, bool)> {
        if self.written > self.durable || self.written == self.changes {
            return None;
        }
        self.written = self.changes;
        let (mut bytes, replace) = (core::mem::take(&mut self.unwritten), self.log_bytes.is_none());
        if replace {
            log::start(&mut bytes);
            append(&mut bytes, Entry::Put { key: MARKER, value: &[FORMAT] });
            self.entries.iter().for_each(|(key, value)| append(&mut bytes, Entry::Put { key, value }));
            self.log_bytes = Some(bytes.len());
        }
        Some((bytes.into(), replace))
    }

    pub(super) const fn on_persisted(&mut self) {
        self.durable = self.written;
    }
}

fn append(out: &mut Vec<u8>, entry: Entry<'_>) {
    log::append(out, entry).expect("sizes are checked before an entry is stored");
}
