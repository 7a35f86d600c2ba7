//! Backs up and restores a replicated store, without blocking the thread that sends heartbeats.

use std::sync::Arc;

use bytes::Bytes;
use tidings_core::Time;
use tidings_core::store::Store;
use tidings_replica::{File, Survivor};

use super::{Contents, Replicated};
use crate::store::backup::{Backup, RestoreReport, offload};
use crate::store::quota::split;
use crate::store::types::StoreError;

impl Replicated {
    pub(crate) async fn backup(&self, stale: bool) -> Result<Backup, StoreError> {
        let of = |contents: Contents| offload(move || Backup::of(contents.store()));
        if !stale {
            return self.replica.read(of).await?;
        }
        match self.replica.contents().await.filter(|_| self.staleness().is_some()) {
            Some(contents) => of(contents).await,
            None => self.backup_from_files().await.ok_or(StoreError::NotLeader),
        }
    }

    /// A replica that has restarted without a quorum has not applied its log, because it does not know what was committed.
    async fn backup_from_files(&self) -> Option<Backup> {
        // In this order, a compaction in between leaves no gap.
        let log = self.host.files.read(File::Log).await.ok()??;
        let store = self.host.files.read(File::Store).await.ok()??;
        offload(move || Some(Backup::of(Survivor::read(&store, &log).ok()?.store())))
            .await
            .ok()?
            .filter(|it| it.index > 0)
    }

    pub(crate) async fn restore(&self, backup: Backup, version: Bytes) -> Result<RestoreReport, StoreError> {
        let (quota, room) = (Arc::clone(&self.quota), self.room());
        let restore = move |store: &mut Store, now: Time| {
            split(quota.admit_restore(store, &backup.entries, room).map(|()| {
                let (commit, report) = backup.restore_into(store, now, version);
                (report, commit)
            }))
        };
        self.replica.write_large(restore).await?
    }
}
