//! What a node knows about the gaps in its own catalog, for diagnostics.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use crate::context::Context;
use crate::members::table::Members;
use crate::registry::own::share;
use crate::registry::service::Text;
use crate::registry::state::Registry;
use crate::registry::view::RegistryView;
use crate::transport::Transport;

/// Maximum length of [`CatalogStatus::evicted_owners`].
const OWNERS_MAX: usize = 8;

/// How full a node's catalog is, and whether it is known to be incomplete or stale.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CatalogStatus {
    /// Number of records of all owners.
    pub records: usize,
    /// The limit for `records`.
    pub records_max: usize,
    /// Memory of the records of all owners.
    pub bytes: usize,
    /// The limit for `bytes`.
    pub bytes_max: usize,
    /// Memory of this node's own records.
    pub own_bytes: usize,
    /// This node's share, beyond which it rejects registrations.
    pub own_bytes_max: usize,
    /// Number of records that there is no room for.
    pub evicted_records: usize,
    /// Number of checks that are held without their output.
    pub dropped_outputs: usize,
    /// Some of the owners of the evicted records.
    pub evicted_owners: Vec<Text>,
    /// How long this node has been unable to get changes that it may lack. A few seconds are normal.
    pub stale_for: Option<Duration>,
    /// Whether changes travel over TCP because this node's datagrams keep failing.
    pub is_tcp_only: bool,
}

impl Registry {
    pub(crate) fn status(&self, cx: &Context, members: &Members, transport: &Transport) -> CatalogStatus {
        let (config, dropped) = (&cx.config.registry, self.table.dropped());
        let stale_since = self.fallback.stale_since().into_iter().chain(self.awaited.since()).min();
        CatalogStatus {
            records: self.table.records().len(),
            records_max: config.records_max,
            bytes: self.table.bytes(),
            bytes_max: config.records_bytes_max,
            own_bytes: self.own.bytes(),
            own_bytes_max: share(config),
            evicted_records: dropped.records,
            dropped_outputs: dropped.originals.len(),
            evicted_owners: dropped.owners().take(OWNERS_MAX).cloned().collect(),
            stale_for: stale_since.filter(|_| members.others_with_registry() > 0).map(|it| cx.now.since(it)),
            is_tcp_only: transport.is_tcp_only(cx) && members.others_alive(),
        }
    }
}

impl RegistryView {
    /// The member whose records take the most memory, and their size in bytes. Reads all records.
    #[doc(hidden)]
    #[must_use]
    pub fn largest_owner(&self) -> Option<(Text, usize)> {
        let mut totals: BTreeMap<&Text, usize> = BTreeMap::new();
        for record in self.records.iter().filter(|it| !it.key().is_orphaned()) {
            *totals.entry(&record.key().owner).or_default() += record.bytes();
        }
        totals.into_iter().max_by_key(|(_, bytes)| *bytes).map(|(owner, bytes)| (owner.clone(), bytes))
    }
}
