//! The binary encoding of registry updates, used both on the network and on disk.
//!
//! An [`Update`] is a MessagePack array with values in a fixed order. Its body is a nested array that holds the fields
//! of a [node](super::node::NodeInfo), [service](super::service::Service) or [check](super::check::Check). The table
//! lists the values of each array. Decoders ignore extra trailing values, so that later releases can add fields.
//! An update's kind is 0 for a node, 1 for a service and 2 for a check.
//!
//! | array | values |
//! |---|---|
//! | update | owner, node (nil: the owner), kind, id, generation, version, body (nil: the record is deleted), registration time (of instances; may be left out), milliseconds left (of a property with a TTL, only on streams) |
//! | node | id, address, tagged addresses (map), meta (map), datacenter, claimed, floor, answers DNS (omitted if false) |
//! | service | name, tags, meta (map), address, port, tagged addresses (map to [address, port]), weight passing, weight warning, tag override |
//! | check | name, status, notes, output, service id, service name, service tags, kind, definition (may be left out) |
//! | definition | http, method, header (map to lists), body, tls skip verify, tcp, interval, timeout, deregister after (nanoseconds) |

use alloc::vec::Vec;
use core::num::NonZeroU64;
use core::time::Duration;

use bytes::BufMut;

use self::body::{read_body, write_body};
use super::interner::Interner;
use super::record::{Body, Key, Kind, LentKey, Record, Stamp, Update};
use crate::collections::hash;
use crate::interface::error::Malformed;
use crate::wire::limits::{NAME_MAX, REGISTRY_RECORD_MAX};
use crate::wire::msgpack::{Dialect, Reader, Writer};

mod body;
pub(super) mod check_spec;
mod told;

#[doc(hidden)]
#[allow(deprecated, reason = "programs may still name it")]
pub use self::told::Told;

/// Maximum size of an encoded record in bytes. Larger registrations are rejected.
pub const RECORD_MAX: usize = REGISTRY_RECORD_MAX;
/// Maximum length in bytes of a service instance ID, check ID or service name.
pub const ID_MAX: usize = 1024;

/// The stamp whose encoding is the longest.
const LARGEST_STAMP: Stamp = Stamp { generation: u64::MAX, version: u64::MAX };

impl Record {
    /// Creates a record. `stamp` is its version, and `body` is its content. `seed` is used to hash the key for lookups,
    /// so it must equal the [hash seed](crate::Config::hash_seed) of the node that will store the record.
    ///
    /// # Panics
    /// Panics if `key.kind` differs from `body.kind()`.
    #[must_use]
    pub fn of(seed: u64, key: Key, stamp: Stamp, body: Body) -> Self {
        Record::with_registration_time(seed, key, stamp, body, 0)
    }

    /// The same with [`registered_at`](Self::registered_at), which only instances have; 0: it is unknown.
    pub(super) fn with_registration_time(seed: u64, key: Key, stamp: Stamp, body: Body, time: u64) -> Self {
        assert_eq!(key.kind, body.kind(), "the key of another kind of record");
        let mut encoded = Vec::with_capacity(256);
        write_body(&mut Writer::new(&mut encoded, Dialect::Gossip), &body);
        let time = NonZeroU64::new(time).filter(|_| key.kind == Kind::Service);
        Record::new(seed, key, stamp, hash::bytes(0, &encoded), body, time)
    }
}

impl Update {
    /// Encodes the update and appends it to `out`.
    pub fn encode(&self, out: &mut impl BufMut) {
        self.encode_timed(None, out);
    }

    /// Also encodes how long a property has left.
    pub(super) fn encode_timed(&self, left: Option<Duration>, out: &mut impl BufMut) {
        let (body, registered_at) = match self {
            Update::Put(record) => (Some(record.body()), record.entry().registered_at),
            Update::Delete(..) => (None, None),
        };
        write_update(self.key(), self.stamp(), body, registered_at, left, out);
    }

    /// Bytes of the encoded update.
    #[must_use]
    pub(super) fn encoded_len(&self) -> usize {
        let mut out = Vec::with_capacity(256);
        self.encode(&mut out);
        out.len()
    }

    /// Reads one, for tables of this hash seed.
    ///
    /// # Errors
    /// What is malformed. That includes names, IDs and records beyond their limits.
    pub(crate) fn decode(r: &mut Reader<'_>, seed: u64, texts: &mut Interner) -> Result<Self, Malformed> {
        Ok(Self::decode_timed(r, seed, texts)?.0)
    }

    /// Also returns how long a property has left, if the sender has said so.
    pub(super) fn decode_timed(
        r: &mut Reader<'_>,
        seed: u64,
        texts: &mut Interner,
    ) -> Result<(Self, Option<Duration>), Malformed> {
        let start = r.position();
        let Front { key, stamp, mut extra } = Front::read(r)?;
        let LentKey { owner, node, kind, id } = key;
        let owner = texts.intern(owner);
        let node = if *node == *owner { owner.clone() } else { texts.intern(node) };
        let key = Key { owner, node, kind, id: texts.find(id) };
        let update = if r.take_nil() {
            Update::Delete(key, stamp)
        } else {
            let body = read_body(r, kind, texts)?;
            if matches!(&body, Body::Node(info) if key.node == key.owner && info.floor > stamp.generation) {
                // Such a record would void itself, and its owner could not replace it.
                return Err(Malformed::Range);
            }
            let has_time = kind == Kind::Service && extra > 0;
            let time = if has_time { r.u64()? } else { 0 };
            extra -= usize::from(has_time);
            Update::Put(Record::with_registration_time(seed, key, stamp, body, time))
        };
        let is_timed = extra > 0 && matches!(&update, Update::Put(record) if record.ttl().is_some());
        let left = if is_timed { Some(Duration::from_millis(r.u64()?)) } else { None };
        r.skip_many(extra - usize::from(is_timed))?;
        if r.position() - start > RECORD_MAX { Err(Malformed::TooLarge) } else { Ok((update, left)) }
    }
}

/// The values of an update before its body.
pub(super) struct Front<'a> {
    pub(super) key: LentKey<'a>,
    pub(super) stamp: Stamp,
    /// How many values follow the body.
    pub(super) extra: usize,
}

impl<'a> Front<'a> {
    pub(super) fn read(r: &mut Reader<'a>) -> Result<Self, Malformed> {
        let extra = r.array_len()?.checked_sub(7).ok_or(Malformed::Empty)?;
        let owner = short(r.str()?, NAME_MAX)?;
        let node = if r.take_nil() { owner } else { short(r.str()?, NAME_MAX)? };
        let kind = Kind::from_u8(r.u8()?).ok_or(Malformed::Range)?;
        let id = short(r.str()?, ID_MAX)?;
        if owner.is_empty() || node.is_empty() || (kind == Kind::Node) != id.is_empty() {
            return Err(Malformed::Empty);
        }
        let stamp = Stamp { generation: r.u64()?, version: r.u64()? };
        Ok(Front { key: LentKey { owner, node, kind, id }, stamp, extra })
    }
}

/// Bytes that a record of this content has at most, whatever its stamp.
#[must_use]
pub(super) fn content_len(key: &Key, body: &Body) -> usize {
    let mut out = Vec::with_capacity(256);
    let registered_at = (key.kind == Kind::Service).then_some(NonZeroU64::MAX);
    write_update(key, LARGEST_STAMP, Some(body), registered_at, None, &mut out);
    out.len()
}

/// Appends an update; one without a body is a deletion.
fn write_update(
    key: &Key,
    stamp: Stamp,
    body: Option<&Body>,
    registered_at: Option<NonZeroU64>,
    left: Option<Duration>,
    out: &mut impl BufMut,
) {
    let mut w = Writer::new(out, Dialect::Gossip);
    // Rounded up, so that passing a property on never shortens its life.
    let left = left.map(|left| left.as_nanos().div_ceil(1_000_000) as u64);
    let time = registered_at.map(NonZeroU64::get).or(left.map(|_| 0));
    w.array(7 + usize::from(time.is_some()) + usize::from(left.is_some())).str(&key.owner);
    if key.node == key.owner {
        w.nil()
    } else {
        w.str(&key.node)
    };
    w.uint(key.kind as u64).str(&key.id).uint(stamp.generation).uint(stamp.version);
    match body {
        Some(body) => write_body(&mut w, body),
        None => {
            w.nil();
        }
    }
    for value in time.into_iter().chain(left) {
        w.uint(value);
    }
}

fn short(text: &str, max: usize) -> Result<&str, Malformed> {
    if text.len() > max { Err(Malformed::TooLarge) } else { Ok(text) }
}

#[cfg(test)]
mod tests {
    use std::boxed::Box;
    use std::vec;
    use std::vec::Vec;

    use quickcheck_macros::quickcheck;

    use super::super::check::{Check, Definition, Health};
    use super::super::node::NodeInfo;
    use super::super::service::{Address, Meta, Service, Text, Weights};
    use super::*;
    use crate::interface::lamport::LamportTime;

    fn key(kind: Kind, id: &str) -> Key {
        Key { owner: "n1".into(), node: "n1".into(), kind, id: id.into() }
    }

    fn examples() -> Vec<Update> {
        let stamp = Stamp { generation: 1_700_000_000_000, version: 77 };
        let meta: Meta = vec![("env".into(), "prod".into()), ("v".into(), "1".into())].into();
        let node = NodeInfo {
            id: "2f8325de".into(),
            address: "10.0.0.9".into(),
            tagged_addresses: vec![("lan".into(), "10.0.0.9".into())].into(),
            meta: meta.clone(),
            datacenter: "dc1".into(),
            claimed: LamportTime(9),
            floor: 3,
            answers_dns: false,
        };
        let lan = Address { address: "10.1.1.1".into(), port: 8080 };
        let service = Service {
            name: "web".into(),
            tags: ["primary".into(), "v1".into()].into(),
            meta,
            address: "10.1.1.1".into(),
            port: -1,
            tagged_addresses: vec![("lan".into(), lan)].into(),
            weights: Weights { passing: 10, warning: 0 },
            enable_tag_override: true,
        };
        let check = Check {
            name: "web ttl".into(),
            status: Health::Warning,
            notes: "n".into(),
            output: "o".into(),
            service_id: "web1".into(),
            service_name: "web".into(),
            service_tags: ["primary".into()].into(),
            kind: "ttl".into(),
            definition: Some(Box::new(Definition {
                http: "http://h/".into(),
                header: [("X-A".into(), ["1".into(), "2".into()].into())].into(),
                interval: Duration::from_secs(10),
                tls_skip_verify: true,
                ..Definition::default()
            })),
        };
        let foreign = Key { node: "db".into(), ..key(Kind::Node, "") };
        vec![
            Update::Put(Record::of(5, key(Kind::Node, ""), stamp, Body::Node(node.clone().into()))),
            Update::Put(Record::of(
                5,
                key(Kind::Node, ""),
                stamp,
                Body::Node(NodeInfo { answers_dns: true, ..node.clone() }.into()),
            )),
            Update::Put(Record::of(5, foreign.clone(), stamp, Body::Node(node.into()))),
            Update::Put(Record::of(5, key(Kind::Service, "web1"), stamp, Body::Service(service))),
            Update::Put(Record::of(5, key(Kind::Check, "service:web1"), stamp, Body::Check(check.into()))),
            Update::Put(Record::of(5, key(Kind::Service, "x"), stamp, Body::Service(Service::default()))),
            Update::Delete(foreign, stamp),
        ]
    }

    fn encoded(update: &Update) -> Vec<u8> {
        let mut out = Vec::new();
        update.encode(&mut out);
        out
    }

    #[test]
    fn what_is_written_is_read() {
        for update in examples() {
            let bytes = encoded(&update);
            assert_eq!(bytes.len(), update.encoded_len());
            let mut reader = Reader::new(&bytes);
            let read = Update::decode(&mut reader, 5, &mut Interner::new(1)).unwrap();
            assert_eq!(read, update);
            assert!(reader.is_empty());
            if let (Update::Put(read), Update::Put(written)) = (&read, &update) {
                assert_eq!(read.digest(), written.digest());
            }
        }
    }

    /// Logs of version 1 and members of every version hold these bytes.
    #[test]
    fn the_bytes_of_a_record_never_change() {
        let stamp = Stamp { generation: 1, version: 300 };
        let text = |text: &str| Text::from(text);
        let pair = || -> Meta { [(text("k"), text("v"))].into() };
        let node = NodeInfo {
            address: text("h"),
            meta: pair(),
            claimed: LamportTime(9),
            answers_dns: true,
            ..NodeInfo::default()
        };
        let service = Service {
            name: text("web"),
            tags: [text("t")].into(),
            meta: pair(),
            port: 80,
            tagged_addresses: [(text("lan"), Address { address: text("h"), port: -1 })].into(),
            ..Service::default()
        };
        let check = Check {
            name: text("up"),
            status: Health::Critical,
            output: text("o"),
            service_id: text("s"),
            service_name: text("web"),
            kind: text("ttl"),
            ..Check::default()
        };
        for (key, body, bytes) in [
            (
                key(Kind::Node, ""),
                Body::Node(node.into()),
                &b"\x97\xa2n1\xc0\x00\xa0\x01\xcd\x01\x2c\x98\xa0\xa1h\x80\x81\xa1k\xa1v\xa0\x09\x00\xc3"[..],
            ),
            (
                key(Kind::Service, "s"),
                Body::Service(service),
                b"\x97\xa2n1\xc0\x01\xa1s\x01\xcd\x01\x2c\x99\xa3web\x91\xa1t\x81\xa1k\xa1v\xa0\x50\x81\xa3lan\x92\xa1h\xff\x01\x01\xc2",
            ),
            (
                Key { node: "db".into(), ..key(Kind::Check, "c") },
                Body::Check(check.into()),
                b"\x97\xa2n1\xa2db\x02\xa1c\x01\xcd\x01\x2c\x98\xa2up\x02\xa0\xa1o\xa1s\xa3web\x90\xa3ttl",
            ),
        ] {
            assert_eq!(encoded(&Update::Put(Record::of(5, key, stamp, body))), bytes);
        }
        let deleted = Update::Delete(key(Kind::Service, "s"), stamp);
        assert_eq!(encoded(&deleted), b"\x97\xa2n1\xc0\x01\xa1s\x01\xcd\x01\x2c\xc0");
    }

    #[test]
    fn an_instance_is_the_same_record_with_and_without_its_registration_time() {
        let values = &b"\xa2n1\xc0\x01\xa1s\x02\x01\x99\xa3web\x90\x80\xa0\x50\x80\x01\x01\xc2"[..];
        let forms = [[b"\x97", values].concat(), [b"\x98", values, b"\xcd\x0b\xb8"].concat()];
        let [without, with] = forms.map(|bytes| {
            let update = Update::decode(&mut Reader::new(&bytes), 5, &mut Interner::new(1)).unwrap();
            assert_eq!(encoded(&update), bytes);
            let Update::Put(record) = update else { panic!("{update:?}") };
            record
        });
        assert_eq!((without.registered_at(), with.registered_at()), (2000, 3000));
        assert_eq!((without.digest(), &without), (with.digest(), &with));
    }

    #[test]
    fn the_digest_does_not_depend_on_the_seed() {
        for update in examples() {
            let read =
                Update::decode(&mut Reader::new(&encoded(&update)), 99, &mut Interner::new(1)).unwrap();
            if let (Update::Put(read), Update::Put(written)) = (&read, &update) {
                assert_eq!(read.digest(), written.digest());
            }
        }
    }

    #[test]
    fn an_agent_that_would_be_void_itself_is_refused() {
        for (owner, node, floor, fine) in [("o", "o", 5, true), ("o", "o", 6, false), ("o", "n", 6, true)] {
            let key = Key { owner: owner.into(), node: node.into(), kind: Kind::Node, id: "".into() };
            let body = Body::Node(NodeInfo { floor, ..NodeInfo::default() }.into());
            let bytes = encoded(&Update::Put(Record::of(5, key, Stamp { generation: 5, version: 1 }, body)));
            let read = Update::decode(&mut Reader::new(&bytes), 5, &mut Interner::new(1));
            assert_eq!(read.is_ok(), fine, "{node} from {floor} on");
        }
    }

    #[test]
    fn cut_short_it_is_refused() {
        for update in examples() {
            let bytes = encoded(&update);
            for end in 0..bytes.len() {
                assert!(
                    Update::decode(&mut Reader::new(&bytes[..end]), 5, &mut Interner::new(1)).is_err(),
                    "{end} bytes of {update:?}"
                );
            }
        }
    }

    #[quickcheck]
    fn no_bytes_do_harm(bytes: Vec<u8>, at: usize, byte: u8) {
        let _ = Update::decode(&mut Reader::new(&bytes), 5, &mut Interner::new(1));
        for update in examples() {
            let mut bytes = encoded(&update);
            let at = at % bytes.len();
            bytes[at] = byte;
            let _ = Update::decode(&mut Reader::new(&bytes), 5, &mut Interner::new(1));
        }
    }

    #[test]
    fn what_no_agent_writes_is_refused() {
        let stamp = Stamp::default();
        let unordered: Meta = vec![("b".into(), "".into()), ("a".into(), "".into())].into();
        let odd = [
            Update::Delete(Key { owner: "".into(), ..key(Kind::Service, "a") }, stamp),
            Update::Delete(key(Kind::Node, "with an ID"), stamp),
            Update::Delete(key(Kind::Check, ""), stamp),
            Update::Delete(key(Kind::Service, &"i".repeat(ID_MAX + 1)), stamp),
            Update::Delete(
                Key { node: "n".repeat(NAME_MAX + 1).as_str().into(), ..key(Kind::Node, "") },
                stamp,
            ),
            Update::Put(Record::of(
                5,
                key(Kind::Service, "a"),
                stamp,
                Body::Service(Service { meta: unordered, ..Service::default() }),
            )),
            Update::Put(Record::of(
                5,
                key(Kind::Check, "a"),
                stamp,
                Body::Check(
                    Check { output: "o".repeat(RECORD_MAX).as_str().into(), ..Check::default() }.into(),
                ),
            )),
        ];
        for update in odd {
            assert!(Update::decode(&mut Reader::new(&encoded(&update)), 5, &mut Interner::new(1)).is_err());
        }
    }
}
