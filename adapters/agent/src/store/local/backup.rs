//! Backup and restore of the store on this machine.

use std::sync::Arc;

use bytes::Bytes;

use super::Local;
use crate::store::backup::{Backup, RestoreReport, offload};
use crate::store::types::StoreError;

impl Local {
    pub(in crate::store) fn backup(&self) -> Backup {
        Backup::of(self.shared.lock().visible())
    }

    /// Restores in one commit, so that readers, and the log after a crash, have all of it or none.
    pub(in crate::store) async fn restore(
        &self,
        backup: Backup,
        version: Bytes,
    ) -> Result<RestoreReport, StoreError> {
        let (shared, quota) = (Arc::clone(&self.shared), Arc::clone(&self.quota));
        let (report, wait) = offload(move || {
            let mut state = shared.lock();
            quota.admit_restore(&state.working, &backup.entries, state.room())?;
            let (commit, report) = backup.restore_into(&mut state.working, shared.now(), version);
            Ok::<_, StoreError>((report, shared.settle(&mut state, commit)))
        })
        .await??;
        wait.durable().await?;
        Ok(report)
    }
}
