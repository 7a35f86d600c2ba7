//! Registrations on disk: what is written when, and what a later run reads of it.
//!
//! Each record of this agent is an entry of the [`log`](crate::log). Its key is the record's without the owner; its
//! value is the update, then the definition of a check or nil, then `true` if a client registered it. The log is
//! compacted when the agent starts, when it has doubled in size, and after a failed write.
//!
//! A failed append is retried at once as a compaction, which a driver can often store without free space. If it cannot store
//! all of it, any prefix is safe to keep: no instance comes before its checks.
//!
//! The entries `awake` and `probing` hold wall-clock times in milliseconds. The agent writes `awake` when an
//! application reports the status of a TTL check, but at most once every 10 s.
//!
//! The entry `unconfirmed` exists until a restarted agent meets a peer. It holds the generation and version of the last
//! change that an earlier run saved. While it exists, a second `true` ends each record that has not changed since then.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use super::check::Health;
use super::command::RegistryCommand;
use super::encoding::check_spec::{read_spec, write_spec};
use super::interner::Interner;
use super::own::{LocalRecords, Recovered, SavedRecord};
use super::record::{Key, Kind, Record, Stamp, Update};
use super::table::Table;
use crate::collections::shared_code::{InsertAll as _, sort_by_key};
use crate::context::{Context, timers};
use crate::interface::command::Token;
use crate::interface::error::Malformed;
use crate::interface::input::{StreamId, WriteId};
use crate::interface::output::{Output, Persist};
use crate::interface::time::Time;
use crate::log::{self, Entry};
use crate::wire::msgpack::{Dialect, Reader, Writer};

/// The log may always grow by this much before it is compacted.
const SLACK_BYTES: usize = 64 << 10;
/// How long a caller waits for the disk. Once a write is this late, further callers do not wait at all.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// The error after [`WRITE_TIMEOUT`].
pub(crate) const NOT_RESPONDING: &str = "the disk is not responding";
/// Key of the entry that holds the generation of the last run; the keys of records are longer.
const RUN: &[u8] = b"run";
/// Key of the entry that holds the time of day at which the agent was last known to run.
const AWAKE: &[u8] = b"awake";
/// Key of the entry that holds the time of day at which the results of probes were last known to be current.
const HEARTBEAT: &[u8] = b"probing";
/// Key of the entry that holds the stamp after which peers may know changes that the log lacks.
const UNCONFIRMED: &[u8] = b"unconfirmed";

/// The caller to answer once a change is durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Waiter {
    /// The application, under this token.
    Client(Token),
    /// Another agent, on this stream.
    Peer(StreamId),
}

/// The state of the log, and the callers that wait for pending writes.
#[derive(Clone, Debug)]
pub(crate) struct Journal {
    /// Bytes of the log after the last compaction.
    compact_len: usize,
    /// Bytes of the log now.
    len: usize,
    /// The next write is a compaction.
    rewrite: bool,
    /// The generation recorded in the log.
    generation: u64,
    next_write: u64,
    /// The writes in progress, by number.
    writes: BTreeMap<u64, PendingWrite>,
    /// Set if the next write is due even without a change. It inherits these waiters.
    retry: Option<Vec<Waiter>>,
    /// All changes up to this one are on disk.
    saved: Stamp,
    /// The log has the entry [`UNCONFIRMED`].
    is_unconfirmed: bool,
}

#[derive(Clone, Debug)]
struct PendingWrite {
    waiters: Vec<Waiter>,
    is_compaction: bool,
    /// The last change that it includes.
    stamp: Stamp,
    deadline: Time,
}

fn timer(number: u64) -> timers::Key {
    timers::Key::Persist(WriteId::Registrations(number).into())
}

/// Reads a log as far as it is good. Entries that this version does not understand are skipped.
pub(crate) fn read(bytes: &[u8], seed: u64, texts: &mut Interner) -> Recovered {
    let mut entries: BTreeMap<&[u8], &[u8]> = BTreeMap::new();
    for entry in log::replay(bytes).entries() {
        match entry {
            Entry::Put { key, value } => entries.insert(key, value),
            Entry::Delete { key } => entries.remove(key),
        };
    }
    let mut recovered = Recovered::default();
    for (key, value) in entries {
        let mut reader = Reader::new(value);
        if key == RUN {
            recovered.generation = reader.u64().unwrap_or(0);
        } else if key == AWAKE {
            recovered.last_running = reader.u64().ok();
        } else if key == HEARTBEAT {
            recovered.heartbeat = reader.u64().ok();
        } else if key == UNCONFIRMED {
            let numbers = reader.u64().ok().zip(reader.u64().ok());
            recovered.unconfirmed_after = numbers.map(|(generation, version)| Stamp { generation, version });
        } else if let Ok(record) = read_record(&mut reader, seed, texts) {
            recovered.records.push(record);
        }
    }
    // A torn write can leave checks whose instance was not saved yet, or was already deleted.
    let keys: BTreeSet<Key> = recovered.records.iter().map(|it| it.update.key().clone()).insert_all();
    recovered.records.retain(|it| match &it.update {
        Update::Put(record) => {
            record.subject().is_none_or(|key| key.kind == Kind::Node || keys.contains(&key))
        }
        Update::Delete(..) => true,
    });
    recovered
}

impl Journal {
    /// The first write is a compaction, since the file may be damaged.
    pub(crate) const fn new() -> Self {
        Journal {
            compact_len: 0,
            len: 0,
            rewrite: true,
            generation: 0,
            next_write: 0,
            writes: BTreeMap::new(),
            retry: None,
            saved: Stamp { generation: 0, version: 0 },
            is_unconfirmed: false,
        }
    }

    /// Whether a command only renews a TTL, and so need not wait for the disk. The caller of a repeated failure still waits
    /// until the first one is saved.
    pub(crate) fn is_renewal(&self, own: &LocalRecords, table: &Table, command: &RegistryCommand) -> bool {
        let RegistryCommand::Report { check, status, .. } = command else { return false };
        table.get(&own.key(Kind::Check, check)).is_some_and(|record| {
            record.check().is_some_and(|it| it.status == *status)
                && (*status == Health::Passing || record.stamp() <= self.saved)
        })
    }

    /// Whether there is something to write although no record has changed.
    pub(crate) fn is_write_due(&self, own: &LocalRecords) -> bool {
        // Timestamps must not pile up behind a disk that hangs.
        let has_timestamp = (own.heartbeat_unsaved || own.awake_unsaved) && self.writes.is_empty();
        self.retry.is_some() || has_timestamp || self.is_newly_confirmed(own)
    }

    fn is_newly_confirmed(&self, own: &LocalRecords) -> bool {
        self.is_unconfirmed && own.unconfirmed_after().is_none()
    }

    /// Persists the changes, and holds `waiter` until they are durable. Returns `false` if there is nothing to wait
    /// for.
    pub(crate) fn save(
        &mut self,
        cx: &mut Context,
        own: &mut LocalRecords,
        table: &Table,
        waiter: Option<Waiter>,
    ) -> bool {
        let mut changed = core::mem::take(&mut own.unsaved);
        changed.retain(|key| !key.is_transient());
        let awake = core::mem::take(&mut own.awake_unsaved);
        let heartbeat = core::mem::take(&mut own.heartbeat_unsaved);
        if changed.is_empty() && !awake && !heartbeat && !self.rewrite && !self.is_newly_confirmed(own) {
            // What an earlier command has changed may still be on its way to the disk.
            let Some((waiter, mut last)) = waiter.zip(self.writes.last_entry()) else { return false };
            last.get_mut().waiters.push(waiter);
            self.set_timer(cx);
            return true;
        }
        let compact = self.rewrite || self.len > 2 * self.compact_len + SLACK_BYTES;
        let mut bytes = Vec::new();
        if compact {
            log::start(&mut bytes);
        }
        if compact || self.generation != own.generation() {
            put_number(RUN, own.generation(), &mut bytes);
            self.generation = own.generation();
        }
        if heartbeat || compact {
            put_number(HEARTBEAT, own.on_stepped_clock(own.heartbeat), &mut bytes);
        }
        if awake || compact && own.last_running > 0 {
            put_number(AWAKE, own.on_stepped_clock(own.last_running), &mut bytes);
        }
        if let Some(Stamp { generation, version }) = own.unconfirmed_after().filter(|_| compact) {
            let mut value = Vec::new();
            Writer::new(&mut value, Dialect::Gossip).uint(generation).uint(version);
            append(&mut bytes, Entry::Put { key: UNCONFIRMED, value: &value });
        } else if self.is_newly_confirmed(own) && !compact {
            append(&mut bytes, Entry::Delete { key: UNCONFIRMED });
        }
        self.is_unconfirmed = own.unconfirmed_after().is_some();
        if compact {
            let mut stored = Vec::from_iter(table.of_owner(&own.me).filter(|it| !it.key().is_transient()));
            stored.sort_by_cached_key(|record| position(table, record));
            stored.iter().for_each(|record| put_record(own, table, record.key(), &mut bytes));
            self.compact_len = bytes.len();
            self.len = 0;
        } else {
            // A crash can tear the write at any entry, and must not leave an instance without its checks.
            let mut changed = Vec::from_iter(changed);
            sort_by_key(&mut changed, |key| match key.kind {
                Kind::Node => 0,
                Kind::Check if table.get(key).is_some() => 1,
                Kind::Service => 2,
                Kind::Check => 3,
            });
            changed.iter().for_each(|key| put_record(own, table, key, &mut bytes));
        }
        self.len += bytes.len();
        self.rewrite = false;
        let number = self.next_write;
        self.next_write += 1;
        let waiters = self.retry.take().into_iter().flatten().chain(waiter).collect();
        let (stamp, deadline) = (own.last_stamp(), cx.now + WRITE_TIMEOUT);
        self.writes.insert(number, PendingWrite { waiters, is_compaction: compact, stamp, deadline });
        self.set_timer(cx);
        let id = WriteId::Registrations(number).into();
        let persist = Persist::Registry { id, bytes: Bytes::from(bytes), replace: compact };
        cx.outputs.push_back(Output::Persist(persist));
        true
    }

    /// Only the oldest write has a timer, because the others queue behind it.
    fn set_timer(&self, cx: &mut Context) {
        if let Some((number, oldest)) = self.writes.first_key_value() {
            cx.timers.set(timer(*number), oldest.deadline.max(cx.now));
        }
    }

    pub(crate) const fn has_write_failed(&self) -> bool {
        self.rewrite
    }

    /// Returns the waiters that get the result of a write that has ended.
    pub(crate) fn on_persisted(&mut self, cx: &mut Context, number: u64, failed: bool) -> Vec<Waiter> {
        let Some(write) = self.writes.remove(&number) else { return Vec::new() };
        cx.timers.cancel(&timer(number));
        self.set_timer(cx);
        if !failed {
            if !self.rewrite {
                self.saved = self.saved.max(write.stamp);
            } else if self.writes.is_empty() {
                // The disk has caught up, but a later write was dropped meanwhile.
                self.retry.get_or_insert_default();
            }
            return write.waiters;
        }
        if write.is_compaction {
            self.rewrite = true;
            return write.waiters;
        }
        if let Some((_, later)) = self.writes.range_mut(number..).find(|(_, it)| it.is_compaction) {
            later.waiters.extend(write.waiters);
        } else {
            self.rewrite = true;
            self.retry.get_or_insert_default().extend(write.waiters);
        }
        Vec::new()
    }

    /// Returns all waiters, because the oldest write is overdue. The writes continue.
    pub(crate) fn on_overdue(&mut self) -> Vec<Waiter> {
        self.writes.values_mut().flat_map(|it| core::mem::take(&mut it.waiters)).collect()
    }
}

/// The order of a compacted log: nodes and their checks, and then the instances from the oldest on, each after its checks.
fn position(table: &Table, record: &Record) -> (Option<u64>, Key, bool) {
    let subject = record.subject().unwrap_or_else(|| record.key().clone());
    let age = (subject.kind == Kind::Service).then(|| table.get(&subject).map_or(0, Record::registered_at));
    (age, subject, record.service().is_some())
}

fn put_number(key: &[u8], number: u64, out: &mut Vec<u8>) {
    let mut value = Vec::new();
    Writer::new(&mut value, Dialect::Gossip).uint(number);
    append(out, Entry::Put { key, value: &value });
}

/// Appends the current state of a record.
fn put_record(own: &LocalRecords, table: &Table, key: &Key, out: &mut Vec<u8>) {
    let name = log_key(key);
    let Some(record) = table.get(key) else {
        return append(out, Entry::Delete { key: &name });
    };
    let mut value = Vec::with_capacity(256);
    Update::Put(record.clone()).encode(&mut value);
    let check = (key.kind == Kind::Check && key.node == own.me).then(|| own.check(&key.id)).flatten();
    match check {
        Some(check) => write_spec(&mut value, check.spec),
        None => {
            Writer::new(&mut value, Dialect::Gossip).nil();
        }
    }
    if own.is_unconfirmed(key) {
        Writer::new(&mut value, Dialect::Gossip).bool(own.is_by_client(key)).bool(true);
    } else if own.is_by_client(key) {
        Writer::new(&mut value, Dialect::Gossip).bool(true);
    }
    append(out, Entry::Put { key: &name, value: &value });
}

fn append(out: &mut Vec<u8>, entry: Entry<'_>) {
    let appended = log::append(out, entry);
    debug_assert!(appended.is_ok(), "what is too large for the log is refused when it is registered");
}

fn log_key(key: &Key) -> Vec<u8> {
    let mut out = Vec::with_capacity(64);
    Writer::new(&mut out, Dialect::Gossip).array(3).str(&key.node).uint(key.kind as u64).str(&key.id);
    out
}

fn read_record(r: &mut Reader<'_>, seed: u64, texts: &mut Interner) -> Result<SavedRecord, Malformed> {
    let update = Update::decode(r, seed, texts)?;
    let spec = if r.take_nil() { None } else { Some(read_spec(r, texts)?) };
    let is_by_client = r.bool().unwrap_or(false);
    Ok(SavedRecord { update, spec, is_by_client, is_unconfirmed: r.bool().unwrap_or(false) })
}
