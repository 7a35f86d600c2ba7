//! What the store's handlers work with.

use std::sync::Arc;

use http::Method;
use tidings_agent_access::{Caller, Gate};
use tidings_agent_catalog::LiveCatalog;
use tidings_agent_runtime::log::Log;
use tidings_agent_web::params::Params;
use tidings_agent_web::request::{Head, LargeBody};
use tidings_agent_web::response::Response;
use tokio::sync::{Mutex, Semaphore};

use crate::backup::FILE_BYTES_MAX;
use crate::forward::upload::{UploadSlot, busy};
use crate::reads::Entries;
use crate::request::SNAPSHOT;
use crate::tracker::StoreTracker;
use crate::{ApiError, ReadResult, ReadTarget, StoreBackend, WaitOptions};

/// The parts of the agent that all calls share.
pub struct Context {
    pub catalog: LiveCatalog,
    pub gate: Gate,
    pub tracker: StoreTracker,
    pub log: Log,
    pub datacenter: String,
    pub snapshots: Snapshots,
}

impl Context {
    pub fn name(&self) -> &str {
        &self.catalog.node().config().name
    }
}

/// One attempt to execute a request on this agent's backend.
pub(crate) struct Call<'a> {
    pub(crate) agent: &'a Context,
    pub(crate) backend: &'a Arc<StoreBackend>,
    pub(crate) caller: &'a Caller,
    pub(crate) wait: Option<WaitOptions>,
}

impl Call<'_> {
    /// Reads from the store. A blocking query first waits for a change.
    pub(super) async fn read(&self, params: &Params, what: ReadTarget) -> Result<ReadResult, ApiError> {
        Ok(self.backend.read(what, self.wait, is_stale(params)?).await?)
    }

    /// As [`read`](Self::read), for the sessions of one node.
    pub(super) async fn sessions_on(&self, params: &Params, node: &str) -> Result<ReadResult, ApiError> {
        Ok(self.backend.sessions_on(node, self.wait, is_stale(params)?).await?)
    }

    /// As [`read`](Self::read), for entries that may be too many to copy. Also returns the index.
    pub(super) async fn list(&self, params: &Params, what: ReadTarget) -> Result<(u64, Entries), ApiError> {
        Ok(self.backend.list(what, self.wait, is_stale(params)?).await?)
    }
}

/// # Errors
/// The parameters of the read are invalid.
fn is_stale(params: &Params) -> Result<bool, Response> {
    let consistency = params.consistency().map_err(Response::bad)?;
    params.waiting().map_err(Response::bad)?;
    // A stale read from etcd has no bound on its age, so it cannot honor `max_stale`.
    Ok(consistency == "stale" && params.non_empty("max_stale").is_none())
}

/// Bounds the memory of large reads, backups and restores.
pub struct Snapshots {
    /// One client at a time may send a file.
    pub(crate) receiving: Arc<Semaphore>,
    /// A file that another agent forwards.
    pub(crate) upload: UploadSlot,
    /// Held during a restore, and while a backup starts. A restore continues if the client hangs up, and holds it too.
    pub(crate) working: Arc<Mutex<()>>,
    /// Counts the responses that are being streamed.
    pub(super) readers: Arc<()>,
}

impl Default for Snapshots {
    fn default() -> Self {
        let receiving = Arc::new(Semaphore::new(1));
        Snapshots {
            receiving,
            upload: UploadSlot::default(),
            working: Arc::default(),
            readers: Arc::default(),
        }
    }
}

impl Snapshots {
    /// Permits a restore its large body.
    ///
    /// # Errors
    /// Another client is sending one.
    pub fn admit(&self, head: &Head<'_>) -> Result<Option<LargeBody>, Response> {
        if head.path != SNAPSHOT || head.method != Method::PUT {
            return Ok(None);
        }
        let permit = Arc::clone(&self.receiving).try_acquire_owned().map_err(|_| busy())?;
        Ok(Some(LargeBody { bytes_max: FILE_BYTES_MAX, _permit: permit }))
    }
}
