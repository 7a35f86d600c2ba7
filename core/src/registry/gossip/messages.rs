//! The registry's gossip messages.
//!
//! A message is user data of the Serf type [`SerfType::Registry`]: a byte for the kind of its items, then
//! one or more of them.
//!
//! | kind | items |
//! |---|---|
//! | 0 | updates ([`encoding`](crate::registry::encoding)) |
//! | 1 | notices: the member that has the record (text), its size in bytes, its key and stamp (in a deletion's form) |
//! | 2 | a submission: updates for the root of the tree to put into a [batch](super::batches) |
//! | 3 | a batch: updates to pass down the tree. A member that requests it receives it as kind 0 |
//! | 4 | a [status](super::status): a hash of the record, a check's status and output, its key and stamp (in a deletion's form) |
//! | 5 | a callback request: the member (text) that asks the receiver to open a comparison with it |
//!
//! Releases up to 0.5.0 ignore kinds 4 and 5.

use alloc::vec::Vec;

use super::status;
use crate::collections::hash;
use crate::interface::error::Malformed;
use crate::registry::encoding::{Front, RECORD_MAX};
use crate::registry::interner::Interner;
use crate::registry::record::{Key, Record, Stamp, Update};
use crate::registry::service::Text;
use crate::registry::table::Table;
use crate::wire::message::MessageType;
use crate::wire::msgpack::{Dialect, Reader, Writer};
use crate::wire::serf_message::SerfType;

pub(super) const UPDATES: u8 = 0;
const NOTICES: u8 = 1;
pub(super) const SUBMISSION: u8 = 2;
pub(super) const BATCH: u8 = 3;
const STATUS: u8 = 4;
const CALLBACK: u8 = 5;
/// Bytes of a message before its items.
pub(super) const HEADER_LEN: usize = 3;

/// Advertises a record that is too large for a datagram.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Notice {
    /// The member that has it, which is the one that sent the notice.
    pub(crate) holder: Text,
    pub(crate) key: Key,
    pub(crate) stamp: Stamp,
}

/// One item of a message.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Item {
    Update(Update),
    Notice(Notice),
    Callback(Text),
}

/// Appends a message with one update.
pub(crate) fn encode_update(update: &Update, out: &mut Vec<u8>) {
    out.extend([MessageType::User as u8, SerfType::Registry as u8, UPDATES]);
    update.encode(out);
}

/// A message of this kind with items that are already encoded.
pub(super) fn wrap(kind: u8, items: &[u8]) -> Vec<u8> {
    [&[MessageType::User as u8, SerfType::Registry as u8, kind], items].concat()
}

/// Appends a notice that `holder` has this update, which takes `size` bytes.
pub(crate) fn encode_notice(holder: &str, update: &Update, size: usize, out: &mut Vec<u8>) {
    out.extend([MessageType::User as u8, SerfType::Registry as u8, NOTICES]);
    Writer::new(out, Dialect::Gossip).str(holder).uint(size as u64);
    Update::Delete(update.key().clone(), update.stamp()).encode(out);
}

/// Appends a message with the status of one record.
pub(super) fn encode_status(record: &Record, out: &mut Vec<u8>) {
    out.extend([MessageType::User as u8, SerfType::Registry as u8, STATUS]);
    status::encode(record, out);
}

pub(in crate::registry) fn callback_request(me: &str) -> Vec<u8> {
    let mut message = wrap(CALLBACK, &[]);
    Writer::new(&mut message, Dialect::Gossip).str(me);
    message
}

/// Reads a message behind its Serf type byte. Calls `each` for every item up to the first fault, except
/// for records that the table already holds. Returns the number of items, including those.
///
/// # Errors
/// What is malformed. Kinds of later versions are skipped.
pub(crate) fn decode(
    body: &[u8],
    table: &Table,
    texts: &mut Interner,
    mut each: impl FnMut(Item),
) -> Result<usize, Malformed> {
    let seed = table.seed();
    let (&kind, rest) = body.split_first().ok_or(Malformed::Empty)?;
    let (mut reader, mut count) = (Reader::new(rest), 0);
    while !reader.is_empty() {
        match kind {
            UPDATES if skip_known(&mut reader, table) => {}
            UPDATES | SUBMISSION | BATCH => each(Item::Update(Update::decode(&mut reader, seed, texts)?)),
            NOTICES => each(Item::Notice(read_notice(&mut reader, seed, texts)?)),
            STATUS => {
                // Rebuilding a large record is expensive, so a message has only one.
                status::decode(&mut reader, table, texts)?
                    .into_iter()
                    .for_each(|it| each(Item::Update(Update::Put(it))));
                return Ok(1);
            }
            CALLBACK => each(Item::Callback(texts.find(reader.str()?))),
            _ => break,
        }
        count += 1;
    }
    Ok(count)
}

/// Skips a record that the table holds in this exact version, and returns whether it did.
///
/// Gossip repeats each change a dozen times and more, and comparing a hash costs less than decoding.
fn skip_known(r: &mut Reader<'_>, table: &Table) -> bool {
    let mut ahead = r.clone();
    let known = Front::read(&mut ahead).is_ok_and(|front| {
        let body = ahead.value().unwrap_or_default();
        // An instance's registration time follows its body.
        let is_complete = front.extra == 0 || front.extra == 1 && ahead.u64().is_ok();
        is_complete && table.holds(front.key, front.stamp, || hash::bytes(0, body))
    });
    if known {
        *r = ahead;
    }
    known
}

fn read_notice(r: &mut Reader<'_>, seed: u64, texts: &mut Interner) -> Result<Notice, Malformed> {
    let holder = texts.intern(r.str()?);
    if r.u64()? > RECORD_MAX as u64 {
        return Err(Malformed::TooLarge);
    }
    let update = Update::decode(r, seed, texts)?;
    Ok(Notice { holder, key: update.key().clone(), stamp: update.stamp() })
}

#[cfg(test)]
mod tests {
    use std::vec;
    use std::vec::Vec;

    use quickcheck_macros::quickcheck;

    use super::*;
    use crate::interface::time::Time;
    use crate::registry::record::{Body, Kind};
    use crate::registry::service::Service;
    use crate::registry::table::Limits;

    fn key(id: &str) -> Key {
        Key { owner: "n1".into(), node: "n1".into(), kind: Kind::Service, id: id.into() }
    }

    fn update() -> Update {
        let body = Body::Service(Service { name: "web".into(), ..Service::default() });
        Update::Put(Record::of(7, key("a"), Stamp { generation: 1, version: 2 }, body))
    }

    fn read(message: &[u8]) -> Result<Vec<Item>, Malformed> {
        read_beside(&table(), message)
    }

    fn table() -> Table {
        Table::new(7, Limits { records: 10, bytes: 1 << 20, tombstones: 10 })
    }

    fn read_beside(table: &Table, message: &[u8]) -> Result<Vec<Item>, Malformed> {
        let mut items = Vec::new();
        decode(message, table, &mut Interner::new(1), |it| items.push(it)).map(|_| items)
    }

    #[test]
    fn what_is_known_to_the_letter_is_passed_over() {
        let later = Stamp { generation: 1, version: 3 };
        let other = Body::Service(Service { name: "mail".into(), ..Service::default() });
        let known = [update(), Update::Put(Record::of(7, key("b"), later, other.clone()))];
        let mut table = table();
        for update in &known {
            table.merge(update.clone(), Time::MAX);
        }
        // Of another stamp, of another content, deleted, unknown: all of them are read.
        let unknown = [
            Update::Put(Record::of(7, key("a"), later, other.clone())),
            Update::Put(Record::of(7, key("a"), update().stamp(), other.clone())),
            Update::Delete(key("a"), update().stamp()),
            Update::Put(Record::of(7, key("c"), later, other)),
        ];
        let mut message = Vec::new();
        encode_update(&known[0], &mut message);
        for update in unknown.iter().chain(&known[1..]) {
            update.encode(&mut message);
        }
        let items: Vec<Item> = unknown.into_iter().map(Item::Update).collect();
        assert_eq!(read_beside(&table, &message[2..]), Ok(items));
        // What is cut off is malformed, known or not.
        let mut message = Vec::new();
        encode_update(&known[0], &mut message);
        for end in 4..message.len() {
            assert!(read_beside(&table, &message[2..end]).is_err(), "{end}");
        }
    }

    #[test]
    fn records_deletions_and_notices_are_read_as_they_were_written() {
        let deleted = Update::Delete(key("b"), Stamp { generation: 1, version: 3 });
        let mut message = Vec::new();
        encode_update(&update(), &mut message);
        assert_eq!(message[..3], [8, b'T', 0]);
        deleted.encode(&mut message);
        assert_eq!(read(&message[2..]), Ok(vec![Item::Update(update()), Item::Update(deleted)]));

        let mut message = Vec::new();
        encode_notice("n2", &update(), 20_000, &mut message);
        let stamp = Stamp { generation: 1, version: 2 };
        let notice = Notice { holder: "n2".into(), key: key("a"), stamp };
        assert_eq!(read(&message[2..]), Ok(vec![Item::Notice(notice)]));
        for end in 3..message.len() {
            assert!(read(&message[2..end]).is_err() || end == 3, "{end}");
        }
    }

    #[test]
    fn oversized_notices_are_refused_and_unknown_kinds_skipped() {
        let mut message = Vec::new();
        encode_notice("n2", &update(), RECORD_MAX + 1, &mut message);
        assert_eq!(read(&message[2..]), Err(Malformed::TooLarge));
        assert_eq!(read(&[]), Err(Malformed::Empty));
        assert_eq!(read(&[9, 1, 2, 3]), Ok(vec![]));
    }

    #[quickcheck]
    fn no_message_does_harm(bytes: Vec<u8>) {
        let _ = read(&bytes);
        for kind in [NOTICES, STATUS, CALLBACK] {
            let _ = read(&[&[kind], &bytes[..]].concat());
        }
    }
}
