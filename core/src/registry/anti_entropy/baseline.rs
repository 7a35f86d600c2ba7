//! The snapshot of a table that an anti-entropy session compares.

use alloc::vec::Vec;

use crate::collections::trie::Trie;
use crate::registry::record::Record;
use crate::registry::table::{FULL_KEY, Originals, Table};

/// The records that a node held when a session began, less those that the other side cannot have.
#[derive(Clone, Debug, Default)]
pub(crate) struct Baseline {
    records: Trie<Record>,
    /// Digests of records that there was no room for: they count as held, so that the other side does not
    /// send them each time.
    refused: Vec<u64>,
    /// Sorted digests of the records of absent owners, unless the session compares those too.
    absent: Vec<u64>,
    originals: Originals,
}

impl Baseline {
    /// The baseline of a session whose sketches use this key.
    pub(crate) fn new(table: &Table, key: u32) -> Self {
        let mut absent = Vec::new();
        if key != FULL_KEY {
            absent.extend(table.absent());
            absent.sort_unstable();
        }
        Baseline {
            records: table.records().clone(),
            refused: table.refused().collect(),
            absent,
            originals: table.dropped().originals.clone(),
        }
    }

    /// How many digests the two sides compare.
    pub(crate) fn len(&self) -> usize {
        self.records.len() + self.refused.len() - self.absent.len()
    }

    /// The digests that the two sides compare.
    pub(crate) fn digests(&self) -> impl Iterator<Item = u64> {
        self.records().map(|it| self.digest_of(it)).chain(self.refused.iter().copied())
    }

    /// The digest under which one of these records is compared.
    pub(crate) fn digest_of(&self, record: &Record) -> u64 {
        self.originals.digest_of(record)
    }

    /// The records that can be sent.
    pub(crate) fn records(&self) -> impl Iterator<Item = &Record> {
        self.records.iter().filter(|record| !self.is_absent(record))
    }

    /// The rank after the last record.
    pub(crate) fn end(&self) -> usize {
        self.records.len()
    }

    /// The first record to send from this rank on, and its rank.
    pub(crate) fn next(&self, rank: usize) -> Option<(usize, &Record)> {
        let mut records = (rank..).map_while(|rank| Some((rank, self.records.nth(rank)?)));
        records.find(|(_, record)| !self.is_absent(record))
    }

    fn is_absent(&self, record: &Record) -> bool {
        !self.absent.is_empty() && self.absent.binary_search(&self.digest_of(record)).is_ok()
    }
}
