//! What the store's handlers work with.

use std::sync::Arc;

use super::snapshot_slots::Snapshots;
use crate::access::{Caller, Gate};
use crate::catalog::LiveCatalog;
use crate::log::Log;
use crate::store::{ApiError, ReadResult, ReadTarget, StoreBackend, WaitOptions};
use crate::web::params::Params;
use crate::web::response::Response;

/// The parts of the agent that all calls share.
pub(crate) struct Context {
    pub(crate) catalog: LiveCatalog,
    pub(crate) gate: Gate,
    pub(crate) log: Log,
    pub(crate) datacenter: String,
    pub(crate) snapshots: Snapshots,
}

impl Context {
    pub(in crate::store) fn name(&self) -> &str {
        &self.catalog.node().config().name
    }
}

/// One attempt to execute a request on this agent's backend.
pub(in crate::store) struct Call<'a> {
    pub(in crate::store) agent: &'a Context,
    pub(in crate::store) backend: &'a Arc<StoreBackend>,
    pub(in crate::store) caller: &'a Caller,
    pub(in crate::store) wait: Option<WaitOptions>,
}

impl Call<'_> {
    /// Reads from the store. A blocking query first waits for a change.
    pub(super) async fn read(&self, params: &Params, what: ReadTarget) -> Result<ReadResult, ApiError> {
        // A stale read from etcd has no bound on its age, so it cannot honor `max_stale`.
        let stale = params.consistency().map_err(Response::bad)? == "stale"
            && params.non_empty("max_stale").is_none();
        params.waiting().map_err(Response::bad)?;
        Ok(self.backend.read(what, self.wait, stale).await?)
    }
}
