//! What one replica tells another about its data.

use std::collections::BTreeSet;

use tidings_core::Malformed;
use tidings_core::wire::msgpack::Reader;

use super::history::History;
use super::notes::{Name, Origin};
use crate::codec::{
    Out, read_array, read_counter, read_list, read_log_id, read_membership, write_log_id, write_membership,
};
use crate::types::{LogId, Membership};

/// Number of checksums that a replica keeps, so that it has one in common with a replica that is a little behind.
pub(crate) const CHECKSUMS_MAX: usize = 4;

/// The checksum of a replica's data after it has applied one entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Checksum {
    pub(crate) position: LogId,
    /// Values of different versions cannot be compared.
    pub(crate) version: u64,
    pub(crate) value: u64,
}

/// The latest membership that a replica knows to be committed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Voters {
    pub(crate) membership: Membership,
    /// The entry that has last changed the voters. Learners do not count, because one voter can add them alone.
    pub(crate) since: Option<LogId>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Report {
    pub(crate) history: History,
    pub(crate) voters: Voters,
    /// Oldest first.
    pub(crate) checksums: Vec<Checksum>,
    pub(crate) origin: Origin,
    /// That of the replica's own name.
    pub(crate) generation: u64,
    /// The name under which this replica knows the one that asks, if that was renamed.
    pub(crate) asker: Option<Name>,
    /// Another checksum will follow soon.
    pub(crate) is_hashing: bool,
    /// The other voters have not accepted its node name.
    pub(crate) is_renaming: bool,
    /// It was outvoted, and will set its files aside when it is its turn.
    pub(crate) awaits_repair: bool,
}

/// The result of comparing two replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Comparison {
    /// They have no checksums for the same position.
    Pending,
    /// Their data was equal at this position.
    Equal(u64),
    /// Their logs match, but their data differed at this position.
    OtherData(u64),
    OtherHistory,
}

impl Comparison {
    pub(crate) const fn is_difference(self) -> bool {
        matches!(self, Comparison::OtherData(_) | Comparison::OtherHistory)
    }
}

impl Voters {
    /// Takes the next membership of the log.
    pub(crate) fn advance(&mut self, id: LogId, membership: &Membership) {
        if !self.are_those_of(membership) {
            self.since = Some(id);
        }
        self.membership.clone_from(membership);
    }

    pub(crate) fn are_those_of(&self, membership: &Membership) -> bool {
        self.membership.get_joint_config() == membership.get_joint_config()
    }

    /// Whether these replicas are a majority of the voters. During a change, that takes both sets of voters.
    pub(crate) fn has_majority(&self, replicas: &BTreeSet<u64>) -> bool {
        self.has_majority_by(|voters| voters.intersection(replicas).count())
    }

    /// As [`has_majority`](Self::has_majority), with a function that counts the votes in one set.
    pub(crate) fn has_majority_by(&self, count: impl Fn(&BTreeSet<u64>) -> usize) -> bool {
        let sets = self.membership.get_joint_config();
        !sets.is_empty() && sets.iter().all(|voters| count(voters) > voters.len() / 2)
    }
}

impl Report {
    /// Only the latest common position counts, because later writes can overwrite a difference.
    pub(crate) fn compare(&self, other: &Report) -> Comparison {
        if self.history.contradicts(&other.history) {
            return Comparison::OtherHistory;
        }
        let compare = |own: &Checksum| {
            let others =
                other.checksums.iter().find(|it| (it.position, it.version) == (own.position, own.version))?;
            let position = own.position.index;
            Some(if own.value == others.value {
                Comparison::Equal(position)
            } else {
                Comparison::OtherData(position)
            })
        };
        self.checksums.iter().rev().find_map(compare).unwrap_or(Comparison::Pending)
    }

    pub(crate) fn write(&self, w: &mut Out<'_>) {
        self.history.write(w);
        write_membership(w, &self.voters.membership);
        write_log_id(w, self.voters.since.as_ref());
        w.array(self.checksums.len());
        for Checksum { position, version, value } in &self.checksums {
            write_log_id(w.array(3), Some(position));
            w.uint(*version).uint(*value);
        }
        self.origin.write(w);
        w.uint(self.generation);
        match &self.asker {
            Some(name) => name.write(w),
            None => _ = w.nil(),
        }
        w.bool(self.is_hashing).bool(self.is_renaming).bool(self.awaits_repair);
    }

    pub(crate) fn read(r: &mut Reader<'_>) -> Result<Report, Malformed> {
        Ok(Report {
            history: History::read(r)?,
            voters: Voters { membership: read_membership(r)?, since: read_log_id(r)? },
            checksums: read_list(r, CHECKSUMS_MAX, |r| {
                read_array(r, 3)?;
                let position = read_log_id(r)?.ok_or(Malformed::Type)?;
                Ok(Checksum { position, version: r.u64()?, value: r.u64()? })
            })?,
            origin: Origin::read(r)?,
            generation: read_counter(r)?,
            asker: if r.take_nil() { None } else { Some(Name::read(r)?) },
            is_hashing: r.bool()?,
            is_renaming: r.bool()?,
            awaits_repair: r.bool()?,
        })
    }
}
