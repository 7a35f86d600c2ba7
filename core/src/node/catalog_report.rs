//! Describes the catalog for a diagnosis. The Serf layer sends the report, but cannot see the registry above it.

use crate::interface::evidence::{CatalogReport, CatalogUsage, short_hash};
use crate::registry::CatalogStatus;

impl From<&CatalogStatus> for CatalogReport {
    fn from(status: &CatalogStatus) -> Self {
        let usage = |used: usize, limit: usize| CatalogUsage { used: used as u64, limit: limit as u64 };
        CatalogReport {
            records: usage(status.records, status.records_max),
            bytes: usage(status.bytes, status.bytes_max),
            own_bytes: usage(status.own_bytes, status.own_bytes_max),
            evicted_records: status.evicted_records as u64,
            dropped_outputs: status.dropped_outputs as u64,
            stale_for: status.stale_for.unwrap_or_default(),
            evicted_owners: status.evicted_owners.iter().map(|name| short_hash(name.as_bytes())).collect(),
        }
    }
}
