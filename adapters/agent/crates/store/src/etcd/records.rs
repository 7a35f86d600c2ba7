//! The key layout and the record formats in etcd.
//!
//! Keys begin with the configured prefix and the layout version, `/v1/`:
//!
//! | record | holds |
//! |---|---|
//! | `k/<key>` | an entry |
//! | `s/<session>` | a session, on a lease of twice its TTL if it has one |
//! | `h/<session>/<key>` | the session holds this key; what to do with it when `s/` is deleted |
//! | `r/<session>` | rewritten at each renewal of a lease session that holds a key; on the session's lease |
//! | `d/<key>` | a lock delay, for the duration of its lease |
//! | `n/<node>` | the node's agent is alive, for the duration of its lease |
//!
//! A value is a format version byte and a protobuf message, to which later versions may add fields.

use std::time::Duration;

use bytes::{BufMut as _, Bytes, BytesMut};
use chrono::DateTime;
use prost::Message;
use tidings_agent_runtime::env;
use tidings_core::store::{Behavior, Entry, LOCK_DELAY_MAX, Session, SessionId};
use tidings_net::etcd::EtcdError;
use tidings_net::etcd::messages::KeyValue;

use crate::holders::{Holder, Since};
use crate::or_empty::empty_entry;

/// The format version that is written. Earlier ones can be read too.
const FORMAT: u8 = 1;
const LAYOUT: &str = "/v1/";
/// Characters of a session ID.
const ID_LEN: usize = 36;

#[derive(Clone, Debug)]
pub(super) struct KeyLayout {
    root: Bytes,
}

impl KeyLayout {
    pub(super) fn new(prefix: &str) -> KeyLayout {
        KeyLayout { root: format!("{prefix}{LAYOUT}").into() }
    }

    fn at(&self, parts: &[&[u8]]) -> Bytes {
        let mut etcd_key = BytesMut::from(&self.root[..]);
        parts.iter().for_each(|part| etcd_key.put_slice(part));
        etcd_key.freeze()
    }

    pub(super) fn key(&self, key: &[u8]) -> Bytes {
        self.at(&[b"k/", key])
    }

    /// An empty key gives the prefix of all lock delays.
    pub(super) fn delay(&self, key: &[u8]) -> Bytes {
        self.at(&[b"d/", key])
    }

    pub(super) fn session(&self, id: SessionId) -> Bytes {
        self.at(&[b"s/", id.to_string().as_bytes()])
    }

    pub(super) fn sessions(&self) -> Bytes {
        self.at(&[b"s/"])
    }

    pub(super) fn renewal(&self, id: SessionId) -> Bytes {
        self.at(&[b"r/", id.to_string().as_bytes()])
    }

    pub(super) fn renewals(&self) -> Bytes {
        self.at(&[b"r/"])
    }

    pub(super) fn node(&self, node: &str) -> Bytes {
        self.at(&[b"n/", node.as_bytes()])
    }

    pub(super) fn nodes(&self) -> Bytes {
        self.at(&[b"n/"])
    }

    /// An empty key gives the prefix of all locks of the session.
    pub(super) fn hold(&self, session: SessionId, key: &[u8]) -> Bytes {
        self.at(&[b"h/", session.to_string().as_bytes(), b"/", key])
    }

    pub(super) fn holds(&self) -> Bytes {
        self.at(&[b"h/"])
    }

    /// Strips the root and the kind from an etcd key.
    pub(super) fn name<'a>(&self, kind: &[u8; 2], etcd_key: &'a [u8]) -> Option<&'a [u8]> {
        etcd_key.strip_prefix(&self.root[..])?.strip_prefix(kind)
    }

    /// The session whose record this is.
    pub(super) fn session_at(&self, etcd_key: &[u8]) -> Option<SessionId> {
        str::from_utf8(self.name(b"s/", etcd_key)?).ok()?.parse().ok()
    }

    /// The session whose renewal record this is.
    pub(super) fn renewal_at(&self, etcd_key: &[u8]) -> Option<SessionId> {
        str::from_utf8(self.name(b"r/", etcd_key)?).ok()?.parse().ok()
    }

    /// Parses an `h/` key into its session and key.
    pub(super) fn hold_at(&self, etcd_key: &Bytes) -> Option<(SessionId, Bytes)> {
        let name = self.name(b"h/", etcd_key)?;
        let (id, key) = name.split_at_checked(ID_LEN)?;
        let key = key.strip_prefix(b"/")?;
        Some((str::from_utf8(id).ok()?.parse().ok()?, etcd_key.slice_ref(key)))
    }
}

#[derive(Clone, PartialEq, Message)]
struct KeyRecord {
    #[prost(uint64, tag = "1")]
    flags: u64,
    #[prost(uint64, tag = "2")]
    lock_index: u64,
    /// 16 bytes, or none.
    #[prost(bytes = "bytes", tag = "3")]
    session: Bytes,
    #[prost(bytes = "bytes", tag = "4")]
    value: Bytes,
    /// Revision at which the key was made; 0: this one. etcd's own is older if the key was deleted and made again in one
    /// transaction.
    #[prost(uint64, tag = "5")]
    create_index: u64,
}

#[derive(Clone, PartialEq, Message)]
struct SessionRecord {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    node: String,
    #[prost(uint64, tag = "3")]
    lock_delay_ns: u64,
    #[prost(bool, tag = "4")]
    deletes: bool,
    #[prost(uint64, tag = "5")]
    ttl_ns: u64,
    #[prost(string, tag = "6")]
    ttl_text: String,
    #[prost(string, repeated, tag = "7")]
    node_checks: Vec<String>,
    #[prost(string, repeated, tag = "8")]
    service_checks: Vec<String>,
    #[prost(string, repeated, tag = "9")]
    checks: Vec<String>,
    /// The create revision of the node record that the session depends on; 0: none.
    #[prost(int64, tag = "10")]
    node_revision: i64,
}

#[derive(Clone, PartialEq, Message)]
struct HoldRecord {
    #[prost(uint64, tag = "1")]
    lock_delay_ns: u64,
    #[prost(bool, tag = "2")]
    deletes: bool,
    /// Version 0.2.0 skips this field and applies an ordinary lock delay, which is slower but safe.
    #[prost(bool, tag = "3")]
    is_lease: bool,
    /// The agent through which the key was acquired. Empty up to version 0.2.0.
    #[prost(string, tag = "14")]
    agent: String,
    /// When, in Unix milliseconds by that agent's clock. 0 up to version 0.2.0.
    #[prost(int64, tag = "15")]
    acquired_ms: i64,
}

/// What happens to a key when its session is destroyed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct HeldKey {
    pub(super) lock_delay: Duration,
    pub(super) behavior: Behavior,
    /// The session is a lease: `lock_delay` counts from its last renewal, and the key stays locked until then.
    pub(super) is_lease: bool,
}

/// A session with its etcd metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StoredSession {
    pub(super) session: Session,
    pub(super) node_revision: i64,
    /// 0: none.
    pub(super) lease: i64,
}

fn written(record: &impl Message) -> Bytes {
    let mut value = BytesMut::with_capacity(1 + record.encoded_len());
    value.put_u8(FORMAT);
    record.encode(&mut value).expect("there is room for it");
    value.freeze()
}

fn read<R: Message + Default>(kv: &KeyValue) -> Result<R, EtcdError> {
    let wrong = |what: String| {
        let etcd_key = String::from_utf8_lossy(&kv.key);
        EtcdError::Record(format!("the record {etcd_key:?} in etcd {what}"))
    };
    match kv.value.first() {
        Some(1..=FORMAT) => {
            R::decode(kv.value.slice(1..)).map_err(|error| wrong(format!("is damaged: {error}")))
        }
        Some(later) => {
            Err(wrong(format!("has format version {later}, which requires a newer version of Tidings")))
        }
        None => Err(wrong("is damaged: it is empty".to_owned())),
    }
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

fn behavior(deletes: bool) -> Behavior {
    if deletes { Behavior::Delete } else { Behavior::Release }
}

/// A create index of 0 is that of the write.
pub(super) fn write_entry(entry: &Entry) -> Bytes {
    let session = entry.session.map_or(Bytes::new(), |id| Bytes::copy_from_slice(&id.to_bytes()));
    let value = entry.value.clone();
    let &Entry { flags, lock_index, create_index, .. } = entry;
    written(&KeyRecord { flags, lock_index, session, value, create_index })
}

pub(super) fn read_entry(layout: &KeyLayout, kv: &KeyValue) -> Result<Entry, EtcdError> {
    let KeyRecord { flags, lock_index, session, value, create_index } = read(kv)?;
    let key = layout.name(b"k/", &kv.key).map_or(Bytes::new(), |key| kv.key.slice_ref(key));
    let session = match (<[u8; 16]>::try_from(&session[..]), session.len()) {
        (Ok(id), _) => Some(SessionId::from_bytes(id)),
        (Err(_), 0) => None,
        (Err(_), len) => {
            let etcd_key = String::from_utf8_lossy(&kv.key);
            let what = format!("the record {etcd_key:?} in etcd is damaged: invalid session ID length {len}");
            return Err(EtcdError::Record(what));
        }
    };
    Ok(Entry {
        key,
        value,
        flags,
        lock_index,
        session,
        create_index: if create_index == 0 { kv.mod_revision.unsigned_abs() } else { create_index },
        modify_index: kv.mod_revision.unsigned_abs(),
    })
}

/// An entry that was read without its value: only the key is set.
pub(super) fn read_name(layout: &KeyLayout, kv: &KeyValue) -> Entry {
    let key = layout.name(b"k/", &kv.key).map_or(Bytes::new(), |key| kv.key.slice_ref(key));
    empty_entry(key)
}

/// The entry that an `h/` record refers to: only the key and the session are set.
pub(super) fn read_lock(layout: &KeyLayout, kv: &KeyValue) -> Option<Entry> {
    layout.hold_at(&kv.key).map(|(session, key)| Entry { session: Some(session), ..empty_entry(key) })
}

pub(super) fn write_session(session: &Session, node_revision: i64) -> Bytes {
    written(&SessionRecord {
        name: session.name.clone(),
        node: session.node.clone(),
        lock_delay_ns: nanos(session.lock_delay),
        deletes: session.behavior == Behavior::Delete,
        ttl_ns: nanos(session.ttl),
        ttl_text: session.ttl_text.clone(),
        node_checks: session.node_checks.clone(),
        service_checks: session.service_checks.clone(),
        checks: session.checks.clone(),
        node_revision,
    })
}

pub(super) fn read_session(layout: &KeyLayout, kv: &KeyValue) -> Result<StoredSession, EtcdError> {
    let record: SessionRecord = read(kv)?;
    let no_id = || {
        EtcdError::Record(format!(
            "the etcd key {:?} does not contain a valid session ID",
            String::from_utf8_lossy(&kv.key)
        ))
    };
    let session = Session {
        id: layout.session_at(&kv.key).ok_or_else(no_id)?,
        name: record.name,
        node: record.node,
        lock_delay: Duration::from_nanos(record.lock_delay_ns),
        behavior: behavior(record.deletes),
        ttl: Duration::from_nanos(record.ttl_ns),
        ttl_text: record.ttl_text,
        node_checks: record.node_checks,
        service_checks: record.service_checks,
        checks: record.checks,
        create_index: kv.create_revision.unsigned_abs(),
        modify_index: kv.mod_revision.unsigned_abs(),
    };
    Ok(StoredSession { session, node_revision: record.node_revision, lease: kv.lease })
}

/// Whether the session was created with `Lease`. Every other session belongs to a node.
pub(super) fn is_lease(session: &Session) -> bool {
    session.node.is_empty() && !session.ttl.is_zero()
}

fn lock_delay_ns(session: &Session) -> u64 {
    // A session expires after twice its TTL.
    let lock_delay = if is_lease(session) { session.ttl * 2 } else { session.lock_delay };
    nanos(lock_delay.min(LOCK_DELAY_MAX))
}

pub(super) fn write_hold(session: &Session, agent: &str) -> Bytes {
    let (lock_delay_ns, is_lease) = (lock_delay_ns(session), is_lease(session));
    written(&HoldRecord {
        lock_delay_ns,
        deletes: session.behavior == Behavior::Delete,
        is_lease,
        agent: agent.to_owned(),
        acquired_ms: env::now().timestamp_millis(),
    })
}

/// Marks a hold record that version 0.2.0 wrote as that of a lease. `None`: it is marked already, or unreadable.
pub(super) fn upgrade_hold(kv: &KeyValue, session: &Session) -> Option<Bytes> {
    let record = read::<HoldRecord>(kv).ok().filter(|record| !record.is_lease)?;
    Some(written(&HoldRecord { lock_delay_ns: lock_delay_ns(session), is_lease: true, ..record }))
}

/// An empty record: only its existence matters.
pub(super) fn write_mark() -> Bytes {
    written(&())
}

pub(super) fn read_hold(kv: &KeyValue) -> Result<HeldKey, EtcdError> {
    let HoldRecord { lock_delay_ns, deletes, is_lease, .. } = read(kv)?;
    Ok(HeldKey { lock_delay: Duration::from_nanos(lock_delay_ns), behavior: behavior(deletes), is_lease })
}

pub(super) fn read_holder(kv: &KeyValue) -> Result<Holder, EtcdError> {
    let HoldRecord { agent, acquired_ms, .. } = read(kv)?;
    let time = DateTime::from_timestamp_millis(acquired_ms).filter(|_| acquired_ms > 0);
    Ok(Holder {
        agent: Some(agent).filter(|agent| !agent.is_empty()),
        since: time.map_or(Since::Unknown, Since::At),
    })
}

#[cfg(test)]
mod tests {
    use quickcheck::quickcheck;

    use super::*;

    fn kv(key: Bytes, value: Bytes) -> KeyValue {
        KeyValue { key, value, create_revision: 3, mod_revision: 4, lease: 5 }
    }

    quickcheck! {
        fn what_is_written_is_read(key: Vec<u8>, value: Vec<u8>, flags: u64, held: Option<u64>) -> bool {
            let layout = KeyLayout::new("a/b");
            let id = SessionId::from_bytes([7; 16]);
            let session = held.map(|_| id);
            let (key, value) = (Bytes::from(key), Bytes::from(value));
            let entry = Entry {
                key: key.clone(), value, flags, lock_index: held.unwrap_or(0), session, create_index: 3, modify_index: 4,
            };
            let hold = layout.hold(id, &key);
            read_entry(&layout, &kv(layout.key(&key), write_entry(&entry))).unwrap() == entry
                && layout.hold_at(&hold) == Some((id, key))
        }

        fn bytes_that_are_no_record_are_refused_or_read(bytes: Vec<u8>) -> bool {
            let layout = KeyLayout::new("a");
            let kv = kv(layout.session(SessionId::from_bytes([1; 16])), bytes.into());
            let _ = (read_entry(&layout, &kv), read_session(&layout, &kv), read_hold(&kv), layout.hold_at(&kv.key));
            true
        }
    }

    #[test]
    fn a_session_is_read_as_it_was_written() {
        let layout = KeyLayout::new("a");
        let session = Session {
            id: SessionId::from_bytes([9; 16]),
            name: "n".into(),
            node: "web-1".into(),
            lock_delay: Duration::from_secs(61),
            behavior: Behavior::Delete,
            ttl: Duration::from_secs(10),
            ttl_text: "10s".into(),
            node_checks: vec!["serfHealth".into()],
            service_checks: vec!["a".into(), "b".into()],
            checks: vec!["c".into()],
            create_index: 3,
            modify_index: 4,
        };
        let read = read_session(&layout, &kv(layout.session(session.id), write_session(&session, 8)));
        assert_eq!(read.unwrap(), StoredSession { session: session.clone(), node_revision: 8, lease: 5 });
        let hold = read_hold(&kv(Bytes::new(), write_hold(&session, "web-1"))).unwrap();
        assert_eq!(hold, HeldKey { lock_delay: LOCK_DELAY_MAX, behavior: Behavior::Delete, is_lease: false });
        let lease = Session { node: String::new(), lock_delay: Duration::ZERO, ..session };
        let hold = read_hold(&kv(Bytes::new(), write_hold(&lease, "web-1"))).unwrap();
        assert_eq!((hold.lock_delay, hold.is_lease), (Duration::from_secs(20), true));
    }

    #[test]
    fn records_of_a_later_version_are_refused_by_name() {
        let layout = KeyLayout::new("a");
        let error = read_entry(&layout, &kv(layout.key(b"x"), Bytes::from_static(&[2, 0])));
        assert_eq!(
            error.unwrap_err().to_string(),
            r#"the record "a/v1/k/x" in etcd has format version 2, which requires a newer version of Tidings"#
        );
    }
}
