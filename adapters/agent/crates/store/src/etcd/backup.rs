//! Backup and restore of the keys in etcd.
//!
//! A backup is read at one revision. A restore exceeds what one transaction of etcd may hold, so it is a series of them.
//! A marker key exists while it runs, so that an interrupted restore is noticed even if its agent has died.

use std::collections::HashMap;

use bytes::Bytes;
use chrono::SecondsFormat;
use prost::Message as _;
use tidings_agent_runtime::env;
use tidings_agent_runtime::task::BoxFuture;
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_agent_runtime::util::uuid;
use tidings_core::store::{Change, Condition, Entry, Operation};
use tidings_net::etcd::calls::{REQUEST_BYTES, TXN_MAX, delete, prefix, put, txn, unchanged};
use tidings_net::etcd::messages::{Compare, RangeRequest, Request};
use tidings_net::etcd::{EtcdError, RetryPolicy};

use super::records::{read_hold, write_entry};
use super::{Backend, Etcd};
use crate::acl_keys;
use crate::backup::{Backup, QUERIES_VERSION, RestoreReport, STATE_BYTES_MAX, too_large};
use crate::types::{PAGE_BYTES, ReadTarget, StoreError, offload, page_size};

/// The marker. Its value is the time at which the restore started.
const RESTORING: &[u8] = b"\0tidings/restoring";
/// Tells this store from an earlier one under the same prefix. Backups and restores leave it alone.
const ID: &[u8] = b"\0tidings/id";

/// Whether an entry belongs in a backup.
fn is_data(entry: &Entry) -> bool {
    entry.key != RESTORING && entry.key != ID
}

/// A write, and the condition that its key is as the restore has read it.
type Write = (Compare, Request);

impl Etcd {
    pub(crate) async fn backup(&self) -> Result<Backup, StoreError> {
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

    /// `version` becomes the version of the prepared queries and ACLs, after all else has been written.
    pub fn restore(
        &self,
        mut backup: Backup,
        version: Bytes,
    ) -> BoxFuture<'_, Result<RestoreReport, StoreError>> {
        Box::pin(async move {
            let (revision, current) = self.backend.read_all().await?;
            let (backend, has_acls) = (self.backend.clone(), backup.has_acls());
            let (writes, report, has_version) = offload(move || {
                // Older releases include the marker or the ID in their backups.
                backup.entries.retain(is_data);
                let old_version =
                    backup.keep_queries_version(current.iter().find(|entry| entry.key == QUERIES_VERSION));
                let (changes, report) = backup.changes(current.iter(), 0);
                let writes = changes.into_iter().filter_map(|it| backend.write_of(it, &current, revision));
                (writes.collect::<Vec<_>>(), report, old_version.is_some())
            })
            .await?;
            let set = |key: &'static [u8], value| Operation::Put {
                key: key.into(),
                value,
                flags: 0,
                condition: Condition::Always,
            };
            if !writes.is_empty() {
                let now = env::now().to_rfc3339_opts(SecondsFormat::Secs, true);
                self.apply(vec![set(RESTORING, now.into())]).await?;
            }
            let versions = [has_version.then_some(QUERIES_VERSION), has_acls.then_some(acl_keys::REVISION)];
            let mut last =
                Vec::from_iter(versions.into_iter().flatten().map(|key| set(key, version.clone())));
            let stopped = |done: usize, error: &dyn std::fmt::Display| {
                let all = writes.len();
                StoreError::Etcd(format!(
                    "the restore stopped after {done} of {all} changes: {error}. Run the restore again to finish it"
                ))
            };
            let mut done = 0;
            while done < writes.len() {
                let batch = first_batch(&writes[done..]);
                if let Err(error) = self.backend.write_batch(batch).await {
                    if !last.is_empty() {
                        // Best effort, so that all agents use the same queries until the restore is repeated.
                        let _ = self.apply(last).await;
                    }
                    return Err(stopped(done, &error));
                }
                done += batch.len();
            }
            last.push(Operation::Delete { key: RESTORING.into(), index: None });
            self.apply(last).await.map_err(|error| stopped(done, &error))?;
            Ok(report)
        })
    }

    /// The store's ID, which the first call creates.
    pub(crate) async fn id(&self) -> Result<String, StoreError> {
        let read = async || {
            Ok::<_, StoreError>(self.read(ReadTarget::Key(ID.into()), None, false).await?.entries.pop())
        };
        let mut found = read().await?;
        if found.is_none() {
            let value = uuid::random().map_err(|error| StoreError::NotTaken(error.to_string()))?.into();
            let put = Operation::Put { key: ID.into(), value, flags: 0, condition: Condition::Index(0) };
            // The condition fails if another agent was faster.
            let _ = self.transact(vec![put], &[]).await?;
            found = read().await?;
        }
        let entry = found.ok_or_else(|| StoreError::Etcd("the store's ID was deleted".to_owned()))?;
        Ok(String::from_utf8_lossy(&entry.value).into_owned())
    }

    /// Applies operations that have no conditions.
    async fn apply(&self, operations: Vec<Operation>) -> Result<(), StoreError> {
        let failed = self.transact(operations, &[]).await?.err().and_then(|failed| failed.into_iter().next());
        failed.map_or(Ok(()), |failed| Err(StoreError::Refused(failed.failure)))
    }

    pub fn unfinished_restore(&self) -> BoxFuture<'_, Result<Option<String>, StoreError>> {
        Box::pin(async move {
            let marker = self.read(ReadTarget::Key(RESTORING.into()), None, false).await?.entries.pop();
            Ok(marker.map(|marker| {
            format!(
                "a restore into etcd started at {} and has not finished, so some keys may have been restored and \
                 others not. Unless that restore is still running, run `tidings restore` again",
                EscapedText(&String::from_utf8_lossy(&marker.value))
            )
        }))
        })
    }
}

impl Backend {
    /// All entries but the marker and the ID, sorted by key, and the revision at which they were read.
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
                _ => {
                    entries.retain(is_data);
                    return Ok((rest.revision, entries));
                }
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
