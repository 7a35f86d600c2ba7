//! Reads which agent acquired each lock, and when, from the `h/` records.

use tidings_net::etcd::RetryPolicy;
use tidings_net::etcd::calls::prefix;

use super::Etcd;
use super::records::read_holder;
use crate::holders::Holders;
use crate::types::StoreError;

impl Etcd {
    pub(crate) async fn holders(&self) -> Result<Holders, StoreError> {
        let (client, layout) = (&self.backend.client, &self.backend.layout);
        let found = client.ranges(vec![prefix(layout.holds())], RetryPolicy::Repeatable).await?;
        let mut holders = Holders::new();
        for kv in found.ranges.iter().flatten() {
            if let Some(lock) = layout.hold_at(&kv.key) {
                holders.insert(lock, read_holder(kv)?);
            }
        }
        Ok(holders)
    }
}
