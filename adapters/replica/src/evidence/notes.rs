//! `peers.log`: what a replica must remember about the other replicas, in the framing of [`tidings_core::log`].
//!
//! The first record has the key `peers`. Its MessagePack values are the format version, the replica's ID, its
//! [`Origin`], and a list of \[replica, node name, generation\]. Versions up to 0.4.0 ignore the file.
//!
//! An optional second record, with the key `renames`, has the fields of [`Renames`] in order. Version 0.5.0 ignores that record,
//! and drops it with its next change.

use std::collections::BTreeMap;

use tidings_core::wire::msgpack::Reader;
use tidings_core::{Malformed, log};

use super::renames::Renames;
use crate::codec::{
    MEMBERS_MAX, Out, decode, put, read_array, read_counter, read_list, read_name, read_optional, require,
    write_optional,
};

pub(crate) const FORMAT: u64 = 1;
const KEY: &[u8] = b"peers";
const RENAMES: &[u8] = b"renames";
/// Maximum number of names, and of confirmations.
pub(crate) const NOTED_MAX: usize = 2 * MEMBERS_MAX;

/// The node that holds a replica.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Name {
    pub(crate) node: String,
    /// Grows with each rename that other voters have accepted.
    pub(crate) generation: u64,
}

/// Where a replica's data comes from. A copy proves nothing about its source, so it does not count against a replica that
/// has never agreed with it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Origin {
    /// The replica whose snapshot was installed last.
    pub(crate) source: Option<u64>,
    /// The replicas that have had the same checksum since then, oldest first.
    pub(crate) confirmed_by: Vec<u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Notes {
    pub(crate) origin: Origin,
    /// The replicas that were renamed, which can include this one. These names override those of the membership.
    pub(crate) names: BTreeMap<u64, Name>,
    pub(crate) renames: Renames,
}

impl Name {
    /// The lowest generation with which `node` can hold a replica that is known under this name.
    pub(crate) fn next_generation(&self, node: &str) -> u64 {
        self.generation + u64::from(self.node != node)
    }

    pub(crate) fn write(&self, w: &mut Out<'_>) {
        w.str(&self.node).uint(self.generation);
    }

    pub(crate) fn read(r: &mut Reader<'_>) -> Result<Name, Malformed> {
        Ok(Name { node: read_name(r)?, generation: read_counter(r)? })
    }
}

impl Origin {
    pub(crate) fn confirm(&mut self, replica: u64) {
        if !self.confirmed_by.contains(&replica) {
            self.confirmed_by.drain(..(self.confirmed_by.len() + 1).saturating_sub(NOTED_MAX));
            self.confirmed_by.push(replica);
        }
    }

    /// Whether only the source has vouched for this copy.
    pub(crate) fn is_unconfirmed_copy(&self) -> bool {
        self.source.is_some_and(|source| self.confirmed_by.iter().all(|it| *it == source))
    }

    pub(crate) fn write(&self, w: &mut Out<'_>) {
        write_optional(w.array(2), self.source);
        w.array(self.confirmed_by.len());
        self.confirmed_by.iter().for_each(|replica| _ = w.uint(*replica));
    }

    pub(crate) fn read(r: &mut Reader<'_>) -> Result<Origin, Malformed> {
        read_array(r, 2)?;
        Ok(Origin { source: read_optional(r)?, confirmed_by: read_list(r, NOTED_MAX, Reader::u64)? })
    }
}

impl Notes {
    /// Sets the name of a replica. When the list is full, former members make room. Returns false if there is none.
    pub(crate) fn set_name(&mut self, replica: u64, name: Name, is_member: impl Fn(u64) -> bool) -> bool {
        if self.names.len() >= NOTED_MAX {
            self.names.retain(|id, _| *id != replica && is_member(*id));
        }
        let has_room = self.names.len() < NOTED_MAX;
        self.names.extend(has_room.then_some((replica, name)));
        self.renames.displaced.retain(|id, _| *id != replica && self.names.contains_key(id));
        has_room
    }

    pub(crate) fn encode(&self, replica: u64) -> Vec<u8> {
        let mut out = log::HEADER.to_vec();
        put(&mut out, KEY, |w| {
            self.origin.write(w.uint(FORMAT).uint(replica));
            w.array(self.names.len());
            self.names.iter().for_each(|(replica, name)| name.write(w.array(3).uint(*replica)));
        });
        if self.renames != Renames::default() {
            put(&mut out, RENAMES, |w| self.renames.write(w));
        }
        out
    }

    /// Returns the notes, and the replica that they belong to.
    ///
    /// # Errors
    /// The file is damaged.
    pub(crate) fn read(file: &[u8]) -> Result<(u64, Notes), Malformed> {
        let renames = match log::replay(file).entries().nth(1) {
            Some(log::Entry::Put { key: RENAMES, value }) => decode(value, Renames::read)?,
            _ => Renames::default(),
        };
        decode(record(file).ok_or(Malformed::Truncated)?, |r| {
            require(r.u64()? == FORMAT)?;
            let (replica, origin) = (r.u64()?, Origin::read(r)?);
            let names =
                read_list(r, NOTED_MAX, |r| read_array(r, 3).and_then(|()| Ok((r.u64()?, Name::read(r)?))))?;
            Ok((replica, Notes { origin, names, renames }))
        })
    }
}

fn record(file: &[u8]) -> Option<&[u8]> {
    match log::replay(file).entries().next()? {
        log::Entry::Put { key: KEY, value } => Some(value),
        _ => None,
    }
}

/// The format version of a `peers.log`, if its record is intact.
pub(crate) fn format_of(file: &[u8]) -> Option<u64> {
    Reader::new(record(file)?).u64().ok()
}
