//! The last response of `/v1/agent/overview`, which its clients share.

use std::sync::{Arc, Mutex};

use crate::web::EncodedJson;

#[derive(Default)]
pub(super) struct LatestResponse(pub(super) Mutex<Option<Response>>);

/// A response, for clients with this index and these rights.
pub(super) struct Response {
    pub(super) known: u64,
    pub(super) rights: (u64, usize),
    pub(super) index: u64,
    pub(super) body: Arc<EncodedJson>,
    pub(super) is_filtered: bool,
}
