//! Backs up a replica that has restarted without a quorum. It has not applied its log, because it does not know what was
//! committed.

use tidings_replica::{File, Survivor};

use super::Replicated;
use crate::reads::Snapshot;
use crate::types::offload;

impl Replicated {
    pub(crate) fn is_distrusted(&self) -> bool {
        self.replica.is_distrusted()
    }

    pub async fn read_files(&self) -> Option<Snapshot> {
        if self.replica.is_distrusted() {
            return None;
        }
        // In this order, a compaction in between leaves no gap.
        let log = self.host.files.read(File::Log).await.ok()??;
        let store = self.host.files.read(File::Store).await.ok()??;
        let read = offload(move || Some(Snapshot::of(Survivor::read(&store, &log).ok()?.store())));
        read.await.ok()?.filter(|it| it.index() > 0)
    }
}
