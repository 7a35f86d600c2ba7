//! Backs up and restores a replicated store, without blocking the thread that sends heartbeats.

use bytes::Bytes;
use tidings_core::Time;
use tidings_core::store::Store;

use super::Replicated;
use crate::store::backup::{Backup, RestoreReport, offload};
use crate::store::types::StoreError;

impl Replicated {
    pub(crate) async fn backup(&self) -> Result<Backup, StoreError> {
        self.replica.read(|contents| offload(move || Backup::of(contents.store()))).await?
    }

    pub(crate) async fn restore(&self, backup: Backup, version: Bytes) -> Result<RestoreReport, StoreError> {
        let restore = move |store: &mut Store, now: Time| {
            let (commit, report) = backup.restore_into(store, now, version);
            (report, commit)
        };
        Ok(self.replica.write_large(restore).await?)
    }
}
