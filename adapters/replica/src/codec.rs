//! The MessagePack encoding of the values that both files and messages contain.
//!
//! | value | encoding |
//! |---|---|
//! | log ID | nil, or \[term, position\] |
//! | vote | \[term, replica, whether a quorum has granted it\] |
//! | membership | \[one or two lists of voters, a list of \[replica, node name\]\] |
//! | entry | \[log ID, kind\], followed in the same array by the fields of that kind |
//!
//! The kinds of entries are 0 (blank), 1 (a membership), 2 (takeover) and 3 (a piece: epoch, sequence number, whether it is
//! the last of its batch, and bytes). A marker is written as a piece of an epoch that never occurs, with its nonce as the
//! sequence number. Versions up to 0.4.0 therefore skip it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use openraft::EntryPayload;
use tidings_core::wire::msgpack::{Dialect, Reader, Writer};
use tidings_core::{Malformed, log};

use crate::types::{Entry, LogId, Membership, PIECE_BYTES_MAX, Piece, Proposal, Vote, log_id, term_of};

/// Maximum number of voters and learners. A joint change from five voters to five others needs ten.
pub(crate) const MEMBERS_MAX: usize = 16;
/// Maximum bytes of a node name or a store ID.
const NAME_BYTES_MAX: usize = 1024;
/// Terms, positions and nonces are below this limit, which keeps later increments from overflowing.
pub(crate) const COUNTER_LIMIT: u64 = 1 << 62;
const MARKER_EPOCH: u64 = COUNTER_LIMIT - 1;

pub(crate) type Out<'a> = Writer<'a, Vec<u8>>;

pub(crate) fn encode(write: impl FnOnce(&mut Out<'_>)) -> Vec<u8> {
    let mut bytes = Vec::new();
    write(&mut Writer::new(&mut bytes, Dialect::Rpc));
    bytes
}

/// Appends a record to a file.
pub(crate) fn put(out: &mut Vec<u8>, key: &[u8], write: impl FnOnce(&mut Out<'_>)) {
    log::append(out, log::Entry::Put { key, value: &encode(write) }).expect("the value has a bounded size");
}

/// Reads a value that must fill `bytes`.
pub(crate) fn decode<'a, T>(
    bytes: &'a [u8],
    read: impl FnOnce(&mut Reader<'a>) -> Result<T, Malformed>,
) -> Result<T, Malformed> {
    let mut reader = Reader::new(bytes);
    let value = read(&mut reader)?;
    require(reader.is_empty()).map(|()| value)
}

pub(crate) const fn require(holds: bool) -> Result<(), Malformed> {
    if holds { Ok(()) } else { Err(Malformed::Range) }
}

/// Reads the start of an array of exactly this length.
pub(crate) fn read_array(r: &mut Reader<'_>, len: usize) -> Result<(), Malformed> {
    require(r.array_len()? == len)
}

pub(crate) fn read_list<'a, T, C: FromIterator<T>>(
    r: &mut Reader<'a>,
    max: usize,
    mut read: impl FnMut(&mut Reader<'a>) -> Result<T, Malformed>,
) -> Result<C, Malformed> {
    let len = r.array_len()?;
    require(len <= max)?;
    (0..len).map(|_| read(r)).collect()
}

/// Reads a term, a position or a sequence number.
pub(crate) fn read_counter(r: &mut Reader<'_>) -> Result<u64, Malformed> {
    let number = r.u64()?;
    require(number < COUNTER_LIMIT).map(|()| number)
}

pub(crate) fn write_optional(w: &mut Out<'_>, number: Option<u64>) {
    match number {
        Some(number) => w.uint(number),
        None => w.nil(),
    };
}

pub(crate) fn read_optional(r: &mut Reader<'_>) -> Result<Option<u64>, Malformed> {
    if r.take_nil() { Ok(None) } else { r.u64().map(Some) }
}

pub(crate) fn read_name(r: &mut Reader<'_>) -> Result<String, Malformed> {
    let name = r.str()?;
    require(name.len() <= NAME_BYTES_MAX).map(|()| name.to_owned())
}

pub(crate) fn write_log_id(w: &mut Out<'_>, id: Option<&LogId>) {
    match id {
        Some(id) => w.array(2).uint(term_of(id)).uint(id.index),
        None => w.nil(),
    };
}

pub(crate) fn read_log_id(r: &mut Reader<'_>) -> Result<Option<LogId>, Malformed> {
    if r.take_nil() {
        return Ok(None);
    }
    read_array(r, 2)?;
    Ok(Some(log_id(read_counter(r)?, read_counter(r)?)))
}

pub(crate) fn write_vote(w: &mut Out<'_>, vote: &Vote) {
    w.array(3).uint(vote.leader_id.term).uint(vote.leader_id.voted_for).bool(vote.committed);
}

pub(crate) fn read_vote(r: &mut Reader<'_>) -> Result<Vote, Malformed> {
    read_array(r, 3)?;
    let (term, replica) = (read_counter(r)?, r.u64()?);
    Ok(if r.bool()? { Vote::new_committed(term, replica) } else { Vote::new(term, replica) })
}

pub(crate) fn write_membership(w: &mut Out<'_>, membership: &Membership) {
    let configs = membership.get_joint_config();
    w.array(2).array(configs.len());
    for voters in configs {
        w.array(voters.len());
        voters.iter().for_each(|id| _ = w.uint(*id));
    }
    w.array(membership.nodes().count());
    for (id, node) in membership.nodes() {
        w.array(2).uint(*id).str(node);
    }
}

pub(crate) fn read_membership(r: &mut Reader<'_>) -> Result<Membership, Malformed> {
    read_array(r, 2)?;
    let configs: Vec<BTreeSet<u64>> = read_list(r, 2, |r| read_list(r, MEMBERS_MAX, Reader::u64))?;
    let nodes: BTreeMap<u64, String> =
        read_list(r, MEMBERS_MAX, |r| read_array(r, 2).and_then(|()| Ok((r.u64()?, read_name(r)?))))?;
    if configs.is_empty() && nodes.is_empty() {
        return Ok(Membership::default());
    }
    require(!configs.is_empty() && configs.iter().all(|voters| !voters.is_empty()))?;
    Membership::new(configs, nodes).map_err(|_| Malformed::Range)
}

pub(crate) fn write_entry(w: &mut Out<'_>, entry: &Entry) {
    let mut start = |kind, fields: usize| {
        write_log_id(w.array(2 + fields), Some(&entry.log_id));
        w.uint(kind);
    };
    match &entry.payload {
        EntryPayload::Blank => start(0, 0),
        EntryPayload::Membership(membership) => {
            start(1, 1);
            write_membership(w, membership);
        }
        EntryPayload::Normal(Proposal::Takeover) => start(2, 0),
        EntryPayload::Normal(Proposal::Marker { nonce }) => {
            start(3, 4);
            w.uint(MARKER_EPOCH).uint(*nonce).bool(false).bytes(&[]);
        }
        EntryPayload::Normal(Proposal::Piece(piece)) => {
            start(3, 4);
            w.uint(piece.epoch).uint(piece.sequence).bool(piece.is_last).bytes(&piece.bytes);
        }
    }
}

pub(crate) fn read_entry(r: &mut Reader<'_>) -> Result<Entry, Malformed> {
    let len = r.array_len()?;
    let log_id = read_log_id(r)?.ok_or(Malformed::Type)?;
    let payload = match (r.u64()?, len) {
        (0, 2) => EntryPayload::Blank,
        (1, 3) => {
            let membership = read_membership(r)?;
            require(!membership.get_joint_config().is_empty())?;
            EntryPayload::Membership(membership)
        }
        (2, 2) => EntryPayload::Normal(Proposal::Takeover),
        (3, 6) => {
            let (epoch, sequence, is_last, bytes) =
                (read_counter(r)?, read_counter(r)?, r.bool()?, r.bytes()?);
            require(bytes.len() <= PIECE_BYTES_MAX)?;
            // Copied, so that an entry does not keep a whole file in memory.
            let bytes = Bytes::copy_from_slice(bytes);
            EntryPayload::Normal(match epoch {
                MARKER_EPOCH => Proposal::Marker { nonce: sequence },
                _ => Proposal::Piece(Piece { epoch, sequence, is_last, bytes }),
            })
        }
        _ => return Err(Malformed::Type),
    };
    Ok(Entry { log_id, payload })
}
