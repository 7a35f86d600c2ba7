//! The store on disk: atomic commits in a [log].
//!
//! ```
//! use tidings_core::Time;
//! use tidings_core::store::{Condition, Operation, Store, log};
//!
//! let mut store = Store::new();
//! let mut bytes = Vec::new();
//! log::start(&mut bytes, &store.to_commit(Time::ZERO));
//! let put = |key: &'static str| {
//!     Operation::Put { key: key.into(), value: "v".into(), flags: 0, condition: Condition::Always }
//! };
//! let (_, commit) = store.transact(Time::ZERO, &[put("a"), put("b")]);
//! log::append(&mut bytes, &commit.expect("something has changed"));
//!
//! // A write that was cut short is lost entirely.
//! let read = log::read(&bytes[..bytes.len() - 1], Time::ZERO);
//! assert_eq!(read.store.len(), 0);
//! assert_eq!(log::read(&bytes, Time::ZERO).store.len(), 2);
//! ```
//!
//! # The format
//! The first entry has the key `store`, and the format version as its value. The commits follow. Each consists of its
//! changes and then a `commit` marker, without which the changes are ignored. An entry's key is its kind. Its value is
//! a MessagePack number or array, and later versions may append elements to an array.
//!
//! | key | value |
//! |---|---|
//! | `put` | key, value, flags, lock index, session or nil, create index, modify index |
//! | `delete` | key, index |
//! | `begin` | the fields of the session, listed below |
//! | `end` | id |
//! | `delay` | key, time in ns |
//! | `indexes` | index of the last key change, of the last session change, and of the newest dropped tombstone |
//! | `commit` | index |
//!
//! The fields of a session are: ID, name, node, lock-delay in ns, 1 if its keys are deleted when it ends, TTL in ns,
//! TTL as text, three lists of checks (node checks, service checks, and both kinds mixed), and create index.
//!
//! A replica's log can also have `range` entries, with the first and the last key to delete. A store's file never does.

use alloc::string::String;
use alloc::vec::Vec;
use core::ops::RangeInclusive;
use core::time::Duration;

use bytes::Bytes;

use super::{Behavior, Change, Commit, ENTRY_BYTES_MAX, Entry, SESSION_BYTES_MAX, Session, SessionId, Store};
use crate::interface::error::Malformed;
use crate::interface::time::{Time, nanos};
use crate::log::{self, Defect, Fault};
use crate::wire::msgpack::{Dialect, Reader, Writer};

/// The format version that is written. All versions up to this one can be read.
pub const FORMAT: u64 = 1;

const STORE: &[u8] = b"store";
const PUT: &[u8] = b"put";
const DELETE: &[u8] = b"delete";
const RANGE: &[u8] = b"range";
const BEGIN: &[u8] = b"begin";
const END: &[u8] = b"end";
const DELAY: &[u8] = b"delay";
const INDEXES: &[u8] = b"indexes";
const COMMIT: &[u8] = b"commit";

/// What a log holds.
#[derive(Clone, Debug)]
pub struct LogContents {
    /// The store as its last complete commit left it.
    pub store: Store,
    /// Length up to the end of that commit. Truncate the log to it before appending; if it is 0, call [`start`] again.
    pub good_len: usize,
    /// What is wrong with the bytes after `good_len`, if there are any. With [`Defect::Foreign`] or
    /// [`Defect::Version`], the log belongs to another program or a later version, and must be left alone.
    pub fault: Option<Fault>,
}

#[doc(hidden)]
#[deprecated(note = "renamed to `LogContents`")]
pub type Read = LogContents;

/// Starts a log with a full dump of the store.
pub fn start(out: &mut Vec<u8>, dump: &Commit) {
    log::start(out);
    entry(out, &mut Vec::new(), STORE, |writer| {
        writer.uint(FORMAT);
    });
    append(out, dump);
}

/// Appends a commit.
pub fn append(out: &mut Vec<u8>, commit: &Commit) {
    let buffer = &mut Vec::new();
    for change in &commit.changes {
        write(out, buffer, change);
    }
    entry(out, buffer, COMMIT, |writer| {
        writer.uint(commit.index);
    });
}

/// Appends a commit that deletes all keys in a range. Only [`decode_runs`] can read it.
#[doc(hidden)]
pub fn append_range(out: &mut Vec<u8>, index: u64, keys: &RangeInclusive<Bytes>) {
    entry(out, &mut Vec::new(), RANGE, |writer| {
        writer.array(2).bytes(keys.start()).bytes(keys.end());
    });
    append(out, &Commit { index, changes: Vec::new() });
}

/// Changes per commit in a dump.
#[doc(hidden)]
pub const DUMP_CHANGES: usize = 64;

/// Appends a dump as short commits, so that a reader never buffers all of it.
#[doc(hidden)]
pub fn append_dump(out: &mut Vec<u8>, Commit { index, changes }: Commit) {
    short_commits(index, changes.into_iter()).for_each(|commit| append(out, &commit));
}

/// A full dump of the store, as the commits of [`append_dump`]. Only one of them is in memory at a time.
#[doc(hidden)]
pub fn dump_commits(store: &Store, now: Time) -> impl Iterator<Item = Commit> {
    short_commits(store.index(), store.dump(now))
}

fn short_commits(index: u64, mut changes: impl Iterator<Item = Change>) -> impl Iterator<Item = Commit> {
    let next = move || Commit { index, changes: changes.by_ref().take(DUMP_CHANGES).collect() };
    core::iter::repeat_with(next).take_while(|commit| !commit.changes.is_empty())
}

/// Appends an entry. Its value is assembled in `buffer`.
fn entry(out: &mut Vec<u8>, buffer: &mut Vec<u8>, key: &[u8], write: impl FnOnce(&mut Writer<'_, Vec<u8>>)) {
    buffer.clear();
    write(&mut Writer::new(buffer, Dialect::Rpc));
    log::append(out, log::Entry::Put { key, value: buffer })
        .expect("the store takes nothing larger than a log does");
}

fn write(out: &mut Vec<u8>, buffer: &mut Vec<u8>, change: &Change) {
    match change {
        Change::Put(it) => entry(out, buffer, PUT, |writer| {
            writer.array(7).bytes(&it.key).bytes(&it.value).uint(it.flags).uint(it.lock_index);
            match it.session {
                Some(session) => writer.bytes(&session.to_bytes()),
                None => writer.nil(),
            };
            writer.uint(it.create_index).uint(it.modify_index);
        }),
        Change::Delete { key, index } => entry(out, buffer, DELETE, |writer| {
            writer.array(2).bytes(key).uint(*index);
        }),
        Change::Begin(it) => entry(out, buffer, BEGIN, |writer| {
            writer.array(11).bytes(&it.id.to_bytes()).str(&it.name).str(&it.node).uint(nanos(it.lock_delay));
            writer.uint(u64::from(it.behavior == Behavior::Delete)).uint(nanos(it.ttl)).str(&it.ttl_text);
            for checks in [&it.node_checks, &it.service_checks, &it.checks] {
                writer.array(checks.len());
                for check in checks {
                    writer.str(check);
                }
            }
            writer.uint(it.create_index);
        }),
        Change::End(id) => entry(out, buffer, END, |writer| {
            writer.array(1).bytes(&id.to_bytes());
        }),
        Change::Delay { key, time } => entry(out, buffer, DELAY, |writer| {
            writer.array(2).bytes(key).uint(nanos(*time));
        }),
        Change::Indexes { keys, sessions, forgotten } => entry(out, buffer, INDEXES, |writer| {
            writer.array(3).uint(*keys).uint(*sessions).uint(*forgotten);
        }),
    }
}

/// Reads a log up to its last complete commit. An empty log is valid: it was about to be started.
#[must_use]
pub fn read(bytes: &[u8], now: Time) -> LogContents {
    let replay = log::replay(bytes);
    let mut read = LogContents { store: Store::new(), good_len: 0, fault: replay.fault() };
    let fault = |at, defect| Some(Fault { at, defect });
    let mut entries = replay.entries();
    let first = entries.next();
    match first.map(format) {
        None if read.fault.is_none() && !bytes.is_empty() => {
            return LogContents { fault: fault(0, Defect::Torn), ..read };
        }
        None => return read,
        Some(Some(1..=FORMAT)) => {}
        Some(Some(later)) => {
            let version = u8::try_from(later).unwrap_or(u8::MAX);
            return LogContents { fault: fault(0, Defect::Version(version)), ..read };
        }
        Some(None) => return LogContents { fault: fault(0, Defect::Foreign), ..read },
    }
    let mut changes = Vec::new();
    let mut at = replay.good_len() - entries.bytes_left();
    while let Some(entry) = entries.next() {
        let end = replay.good_len() - entries.bytes_left();
        match decode(entry, &mut changes) {
            Ok(Some(index)) => {
                read.store.apply(now, Commit { index, changes: core::mem::take(&mut changes) });
                read.good_len = end;
            }
            Ok(None) => {}
            Err(_) => return LogContents { fault: fault(at, Defect::Form), ..read },
        }
        at = end;
    }
    if read.fault.is_none() && read.good_len < bytes.len() {
        read.fault = fault(read.good_len, Defect::Torn);
    }
    read
}

/// Decodes the entries that [`append`] has written. Unlike [`read`] it skips nothing, because a replica that ignored a
/// change would differ from the others.
///
/// # Errors
/// An entry is unknown or invalid, or the last commit is incomplete.
#[doc(hidden)]
pub fn decode_commits<'a>(entries: impl Iterator<Item = log::Entry<'a>>) -> Result<Vec<Commit>, Malformed> {
    let mut commits = Vec::new();
    for_each_commit(entries, |commit| commits.push(commit)).map(|()| commits)
}

/// As [`decode_commits`], but passes on each commit as soon as it is complete.
///
/// # Errors
/// As for [`decode_commits`]. The commits before the error have been passed on.
#[doc(hidden)]
pub fn for_each_commit<'a>(
    entries: impl Iterator<Item = log::Entry<'a>>,
    mut receive: impl FnMut(Commit),
) -> Result<(), Malformed> {
    let mut changes = Vec::new();
    for entry in entries {
        let count = changes.len();
        match decode(entry, &mut changes)? {
            Some(index) => receive(Commit { index, changes: core::mem::take(&mut changes) }),
            None if changes.len() == count => return Err(Malformed::Type),
            None => {}
        }
    }
    if changes.is_empty() { Ok(()) } else { Err(Malformed::Truncated) }
}

/// Consecutive changes of a commit.
#[doc(hidden)]
pub enum Run {
    /// As [`Change`]s, these would take several times the memory.
    Deletes {
        index: u64,
        keys: Vec<Bytes>,
    },
    /// See [`append_range`].
    Range(RangeInclusive<Bytes>),
    Others(Vec<Change>),
}

/// As [`decode_commits`], for a log that has only commits. Returns the index and the changes of each. Deleted keys share
/// the memory of `bytes`.
///
/// # Errors
/// The log is damaged, an entry is unknown or invalid, or the last commit is incomplete.
#[doc(hidden)]
pub fn decode_runs(bytes: &Bytes) -> Result<Vec<(u64, Vec<Run>)>, Malformed> {
    let (replay, mut commits, mut runs, mut decoded) =
        (log::replay(bytes), Vec::new(), Vec::new(), Vec::new());
    for entry in replay.entries() {
        if let log::Entry::Put { key: DELETE, value } = entry {
            let (key, next) = delete(&mut Reader::new(value))?;
            match runs.last_mut() {
                Some(Run::Deletes { index, keys }) if *index == next => keys.push(bytes.slice_ref(key)),
                _ => runs.push(Run::Deletes { index: next, keys: alloc::vec![bytes.slice_ref(key)] }),
            }
            continue;
        }
        if let log::Entry::Put { key: RANGE, value } = entry {
            runs.push(Run::Range(range(&mut Reader::new(value))?));
            continue;
        }
        match (decode(entry, &mut decoded)?, runs.last_mut()) {
            (Some(index), _) => commits.push((index, core::mem::take(&mut runs))),
            _ if decoded.is_empty() => return Err(Malformed::Type),
            (None, Some(Run::Others(changes))) => changes.append(&mut decoded),
            (None, _) => runs.push(Run::Others(core::mem::take(&mut decoded))),
        }
    }
    if runs.is_empty() && replay.fault().is_none() { Ok(commits) } else { Err(Malformed::Truncated) }
}

/// The key and the index of a `delete` entry.
fn delete<'a>(reader: &mut Reader<'a>) -> Result<(&'a [u8], u64), Malformed> {
    reader.array_len()?;
    let (key, index) = (reader.bytes()?, reader.u64()?);
    if key.len() <= ENTRY_BYTES_MAX { Ok((key, index)) } else { Err(Malformed::TooLarge) }
}

fn range(reader: &mut Reader<'_>) -> Result<RangeInclusive<Bytes>, Malformed> {
    reader.array_len()?;
    Some(bytes(reader)?..=bytes(reader)?).filter(|keys| !keys.is_empty()).ok_or(Malformed::Range)
}

/// The format version, if `entry` is the header entry of a store's log.
fn format(entry: log::Entry<'_>) -> Option<u64> {
    match entry {
        log::Entry::Put { key: STORE, value } => Reader::new(value).u64().ok(),
        _ => None,
    }
}

/// Appends the entry's change to `changes`. For a `commit` marker, returns its index instead.
fn decode(entry: log::Entry<'_>, changes: &mut Vec<Change>) -> Result<Option<u64>, Malformed> {
    let log::Entry::Put { key, value } = entry else { return Err(Malformed::Type) };
    let reader = &mut Reader::new(value);
    if key == COMMIT {
        // Leave room for later indexes.
        let index = reader.u64()?;
        return if index < u64::MAX / 2 { Ok(Some(index)) } else { Err(Malformed::Range) };
    }
    if key == DELETE {
        let (key, index) = delete(reader)?;
        changes.push(Change::Delete { key: Bytes::copy_from_slice(key), index });
        return Ok(None);
    }
    if ![PUT, BEGIN, END, DELAY, INDEXES].contains(&key) {
        // Skip unknown kinds, which are optional entries from a later version.
        return Ok(None);
    }
    reader.array_len()?;
    let change = match key {
        PUT => Change::Put(Entry {
            key: bytes(reader)?,
            value: bytes(reader)?,
            flags: reader.u64()?,
            lock_index: reader.u64()?,
            session: if reader.take_nil() { None } else { Some(id(reader)?) },
            create_index: reader.u64()?,
            modify_index: reader.u64()?,
        }),
        BEGIN => Change::Begin(session(reader)?),
        END => Change::End(id(reader)?),
        DELAY => Change::Delay { key: bytes(reader)?, time: Duration::from_nanos(reader.u64()?) },
        _ => Change::Indexes { keys: reader.u64()?, sessions: reader.u64()?, forgotten: reader.u64()? },
    };
    // The store never accepts larger records, and could not write them again.
    let fits = match &change {
        Change::Put(Entry { key, value, .. }) => key.len() + value.len() <= ENTRY_BYTES_MAX,
        Change::Delay { key, .. } => key.len() <= ENTRY_BYTES_MAX,
        Change::Begin(session) => session.size() <= SESSION_BYTES_MAX,
        Change::Delete { .. } | Change::End(_) | Change::Indexes { .. } => true,
    };
    if !fits {
        return Err(Malformed::TooLarge);
    }
    changes.push(change);
    Ok(None)
}

fn session(reader: &mut Reader<'_>) -> Result<Session, Malformed> {
    let mut session = Session {
        id: id(reader)?,
        name: reader.str()?.into(),
        node: reader.str()?.into(),
        lock_delay: Duration::from_nanos(reader.u64()?),
        behavior: if reader.u64()? == 0 { Behavior::Release } else { Behavior::Delete },
        ttl: Duration::from_nanos(reader.u64()?),
        ttl_text: reader.str()?.into(),
        node_checks: checks(reader)?,
        service_checks: checks(reader)?,
        checks: checks(reader)?,
        create_index: reader.u64()?,
        modify_index: 0,
    };
    session.modify_index = session.create_index;
    Ok(session)
}

fn checks(reader: &mut Reader<'_>) -> Result<Vec<String>, Malformed> {
    (0..reader.array_len()?).map(|_| reader.str().map(String::from)).collect()
}

/// Copies the bytes, so that a few live entries do not keep the entire log in memory.
fn bytes(reader: &mut Reader<'_>) -> Result<Bytes, Malformed> {
    reader.bytes().map(Bytes::copy_from_slice)
}

fn id(reader: &mut Reader<'_>) -> Result<SessionId, Malformed> {
    let bytes = reader.bytes()?;
    bytes.try_into().map(SessionId::from_bytes).map_err(|_| Malformed::Truncated)
}
