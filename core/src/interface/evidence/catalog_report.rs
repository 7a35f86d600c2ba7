//! The state of a member's catalog, as part of its report.

use alloc::vec::Vec;
use core::time::Duration;

use bytes::BufMut;

use crate::interface::error::Malformed;
use crate::wire::msgpack::{Reader, Writer};

/// A change that is missing for a shorter time is probably still on its way.
const STALE_AFTER: Duration = Duration::from_secs(10);
/// Maximum number of evicted owners that are decoded.
const OWNERS_MAX: usize = 8;

/// How full and how current a member's catalog is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CatalogReport {
    /// The number of records.
    pub records: CatalogUsage,
    /// The memory of all records.
    pub bytes: CatalogUsage,
    /// The memory of the member's own records. The limit is one owner's share.
    pub own_bytes: CatalogUsage,
    /// Records that are missing for lack of room.
    pub evicted_records: u64,
    /// Checks whose output is missing for lack of room.
    pub dropped_outputs: u64,
    /// How long the member has known of changes that it cannot get. Reports carry whole seconds.
    pub stale_for: Duration,
    /// The [hashes](super::short_hash) of some owners of evicted records. Their names might not fit in a response.
    pub evicted_owners: Vec<u32>,
}

/// An amount and its limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CatalogUsage {
    /// The amount in use.
    pub used: u64,
    /// Zero if the member has no catalog.
    pub limit: u64,
}

impl CatalogUsage {
    /// The amount in percent of the limit, rounded down.
    #[must_use]
    pub fn percent(self) -> u64 {
        self.used.saturating_mul(100).checked_div(self.limit).unwrap_or(0)
    }

    /// Whether operators should be warned.
    #[must_use]
    pub fn is_near_limit(self) -> bool {
        self.percent() >= 80
    }
}

impl CatalogReport {
    /// The fields in wire order. Later versions append theirs.
    const FIELDS: [&'static str; 10] = [
        "records",
        "records max",
        "bytes",
        "bytes max",
        "own bytes",
        "own bytes max",
        "evicted records",
        "dropped outputs",
        "stale for",
        "evicted owners",
    ];

    /// Whether records or check output are missing for lack of room.
    #[must_use]
    pub const fn is_incomplete(&self) -> bool {
        self.evicted_records > 0 || self.dropped_outputs > 0
    }

    /// Whether changes have been missing for longer than is normal.
    #[must_use]
    pub fn is_stale(&self) -> bool {
        self.stale_for >= STALE_AFTER
    }

    pub(crate) fn has_problem(&self) -> bool {
        let usages = [self.records, self.bytes, self.own_bytes];
        self.is_incomplete() || self.is_stale() || usages.into_iter().any(CatalogUsage::is_near_limit)
    }

    pub(super) fn write<B: BufMut>(&self, w: &mut Writer<'_, B>) {
        w.array(Self::FIELDS.len());
        for usage in [self.records, self.bytes, self.own_bytes] {
            w.uint(usage.used).uint(usage.limit);
        }
        w.uint(self.evicted_records).uint(self.dropped_outputs).uint(self.stale_for.as_secs());
        w.array(self.evicted_owners.len());
        for owner in &self.evicted_owners {
            w.uint((*owner).into());
        }
    }

    pub(super) fn read(r: &mut Reader<'_>) -> Result<Self, Malformed> {
        let mut this = CatalogReport::default();
        r.fields(&Self::FIELDS, |index, r| {
            match index {
                0 => this.records.used = r.u64()?,
                1 => this.records.limit = r.u64()?,
                2 => this.bytes.used = r.u64()?,
                3 => this.bytes.limit = r.u64()?,
                4 => this.own_bytes.used = r.u64()?,
                5 => this.own_bytes.limit = r.u64()?,
                6 => this.evicted_records = r.u64()?,
                7 => this.dropped_outputs = r.u64()?,
                8 => this.stale_for = Duration::from_secs(r.u64()?),
                _ => {
                    for _ in 0..r.array_len()? {
                        this.evicted_owners.push(r.u32()?);
                        this.evicted_owners.truncate(OWNERS_MAX);
                    }
                }
            }
            Ok(())
        })?;
        Ok(this)
    }
}
