//! Backup and restore of the keys in etcd.
//!
//! A backup is read at one revision. A restore exceeds what one transaction of etcd may hold, so it is a series of them.

use std::collections::HashMap;

use prost::Message as _;
use tidings_core::store::{Change, Entry};
use tidings_net::etcd::calls::{REQUEST_BYTES, TXN_MAX, delete, prefix, put, txn, unchanged};
use tidings_net::etcd::messages::{Compare, RangeRequest, Request};
use tidings_net::etcd::{EtcdError, RetryPolicy};

use super::records::{read_hold, write_entry};
use super::{Backend, Etcd};
use crate::store::backup::{Backup, RestoreReport, STATE_BYTES_MAX, offload, too_large};
use crate::store::{PAGE_BYTES, StoreError, page_size};

/// A write, and the condition that its key is as the restore has read it.
type Write = (Compare, Request);

impl Etcd {
    pub(in crate::store) async fn backup(&self) -> Result<Backup, StoreError> {
        let Backend { client, layout, .. } = &self.backend;
        let (revision, entries) = self.backend.read_all().await?;
        let holds = RangeRequest { revision, ..prefix(layout.holds()) };
        let mut behaviors = HashMap::new();
        for kv in client.ranges(vec![holds], RetryPolicy::Repeatable).await?.ranges.iter().flatten() {
            if let Some((session, _)) = layout.hold_at(&kv.key) {
                behaviors.insert(session, read_hold(kv)?.behavior);
            }
        }
        Ok(Backup::new(revision.unsigned_abs(), entries.into_iter(), |id| behaviors.get(&id).copied()))
    }

    pub(in crate::store) async fn restore(&self, backup: Backup) -> Result<RestoreReport, StoreError> {
        let (revision, current) = self.backend.read_all().await?;
        let backend = self.backend.clone();
        let (writes, report) = offload(move || {
            let (changes, report) = backup.changes(current.iter(), 0);
            let writes = changes.into_iter().filter_map(|it| backend.write_of(it, &current, revision));
            (writes.collect::<Vec<_>>(), report)
        })
        .await?;
        let mut done = 0;
        while done < writes.len() {
            let batch = first_batch(&writes[done..]);
            self.backend.write_batch(batch).await.map_err(|error| {
                let all = writes.len();
                StoreError::Etcd(format!(
                    "the restore has stopped after {done} of {all} changes, run it again: {error}"
                ))
            })?;
            done += batch.len();
        }
        Ok(report)
    }
}

impl Backend {
    /// All entries, sorted by key, and the revision at which they were read.
    async fn read_all(&self) -> Result<(i64, Vec<Entry>), StoreError> {
        let (mut rest, mut entries, mut bytes) = (prefix(self.layout.key(b"")), Vec::new(), 0);
        loop {
            let page = self.read_page(rest.clone(), RetryPolicy::Repeatable).await?;
            rest.revision = page.revision;
            let page = page.reading.entries;
            let is_full = page.iter().map(page_size).sum::<usize>() >= PAGE_BYTES;
            bytes += page.iter().map(|entry| entry.key.len() + entry.value.len()).sum::<usize>();
            if bytes > STATE_BYTES_MAX {
                return Err(too_large());
            }
            entries.extend(page);
            match entries.last() {
                Some(last) if is_full => rest.key = self.layout.key(&[&last.key[..], &[0]].concat()),
                _ => return Ok((rest.revision, entries)),
            }
        }
    }

    /// The write for a change of the entries that were `current` at this revision.
    fn write_of(&self, change: Change, current: &[Entry], revision: i64) -> Option<Write> {
        let (key, request) = match change {
            Change::Put(mut entry) => {
                // The index of another store may lie in etcd's future.
                if entry.create_index > revision.unsigned_abs() {
                    entry.create_index = 0;
                }
                (entry.key.clone(), put(self.layout.key(&entry.key), write_entry(&entry), 0))
            }
            Change::Delete { key, .. } => (key.clone(), delete(self.layout.key(&key))),
            _ => return None,
        };
        let found = current.binary_search_by(|entry| entry.key.cmp(&key));
        let modified = found.map_or(0, |at| i64::try_from(current[at].modify_index).unwrap_or(i64::MAX));
        Some((unchanged(self.layout.key(&key), modified), request))
    }

    /// Writes the keys that have not changed since they were read. The others count as written after the restore, and may
    /// be locked by now.
    async fn write_batch(&self, batch: &[Write]) -> Result<(), EtcdError> {
        if !self.write_all_or_none(batch).await? {
            for write in batch.chunks(1) {
                self.write_all_or_none(write).await?;
            }
        }
        Ok(())
    }

    async fn write_all_or_none(&self, writes: &[Write]) -> Result<bool, EtcdError> {
        let (conditions, requests) = writes.iter().cloned().unzip();
        Ok(self.client.txn(&txn(conditions, requests), RetryPolicy::Repeatable).await?.succeeded)
    }
}

/// The first writes that fit into a transaction: one at least.
fn first_batch(writes: &[Write]) -> &[Write] {
    let mut bytes = 0;
    let fits = |(condition, request): &&Write| {
        bytes += condition.encoded_len() + request.encoded_len();
        bytes <= REQUEST_BYTES
    };
    &writes[..writes.iter().take(TXN_MAX).take_while(fits).count().max(1)]
}
