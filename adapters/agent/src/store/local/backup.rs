//! Backup and restore of the store on this machine.

use std::sync::Arc;

use bytes::Bytes;

use super::Local;
use crate::store::backup::{Backup, RestoreReport, offload};
use crate::store::types::StoreError;

impl Local {
    /// Shares keys and values with the store.
    pub(in crate::store) fn backup(&self) -> Backup {
        let state = self.shared.lock();
        let store = state.visible();
        Backup::new(store.index(), store.with_prefix(b"").cloned(), |id| Some(store.session(id)?.behavior))
    }

    /// Restores in one commit, so that readers, and the log after a crash, have all of it or none.
    pub(in crate::store) async fn restore(
        &self,
        backup: Backup,
        version: Bytes,
    ) -> Result<RestoreReport, StoreError> {
        let shared = Arc::clone(&self.shared);
        let (report, wait) = offload(move || {
            let mut state = shared.lock();
            let (commit, report) = backup.commit(&state.working, version);
            if let Some(commit) = &commit {
                state.working.apply(shared.now(), commit.clone());
            }
            (report, shared.settle(&mut state, commit))
        })
        .await?;
        wait.durable().await?;
        Ok(report)
    }
}
