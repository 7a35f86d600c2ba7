//! Limits on concurrent backups and restores.

use std::sync::Arc;

use http::Method;
use tokio::sync::{Mutex, Semaphore};

use crate::store::backup::FILE_BYTES_MAX;
use crate::store::forward::upload::{UploadSlot, busy};
use crate::store::request::SNAPSHOT;
use crate::web::request::{Head, LargeBody};
use crate::web::response::Response;

/// Bounds the memory of backups and restores, each of which holds the complete store.
pub(crate) struct Snapshots {
    /// One client at a time may send a file.
    pub(crate) receiving: Arc<Semaphore>,
    /// A file that another agent forwards.
    pub(crate) upload: UploadSlot,
    /// Held during a backup or a restore. Their work continues if the client hangs up, and holds it too.
    pub(crate) working: Arc<Mutex<()>>,
}

impl Default for Snapshots {
    fn default() -> Self {
        let receiving = Arc::new(Semaphore::new(1));
        Snapshots { receiving, upload: UploadSlot::default(), working: Arc::default() }
    }
}

impl Snapshots {
    /// Permits a restore its large body.
    ///
    /// # Errors
    /// Another client is sending one.
    pub(crate) fn admit(&self, head: &Head<'_>) -> Result<Option<LargeBody>, Response> {
        if head.path != SNAPSHOT || head.method != Method::PUT {
            return Ok(None);
        }
        let permit = Arc::clone(&self.receiving).try_acquire_owned().map_err(|_| busy())?;
        Ok(Some(LargeBody { bytes_max: FILE_BYTES_MAX, _permit: permit }))
    }
}
