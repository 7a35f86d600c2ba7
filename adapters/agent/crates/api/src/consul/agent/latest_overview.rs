//! The last response of `/v1/agent/overview`, which its clients share.

use std::sync::Arc;

use tidings_agent_web::EncodedJson;
use tokio::sync::Mutex;

#[derive(Default)]
pub(crate) struct LatestResponse(pub(crate) Mutex<Option<EncodedOverview>>);

/// A response, for clients with this index and these rights.
pub(crate) struct EncodedOverview {
    pub(crate) known: u64,
    pub(crate) rights: (u64, usize),
    pub(crate) index: u64,
    pub(crate) body: Arc<EncodedJson>,
    pub(crate) is_filtered: bool,
}
