//! Limits the requests of other agents that may wait at the store.

use std::sync::Arc;

use thiserror::Error;
use tidings_core::Malformed;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

use crate::log::{ConditionLog, Log};
use crate::store::StoreError;
use crate::store::forward::limits::{CHANNELS_MAX, waiting_max, watches_max};
use crate::util::listen;
use crate::util::quote::Quoted;

/// Why a request is not executed. The text goes to the other agent.
#[derive(Debug, Error)]
pub(super) enum Refusal {
    #[error("it does not host a store that can serve this request")]
    NotHosted,
    #[error("it hosts a new store, not the one that the cluster has been using")]
    OtherStore,
    #[error(
        "the store host cannot keep a channel open to any more agents, so they will be slower: raise its open file limit \
         (LimitNOFILE) to at least 8192"
    )]
    TooManyChannels,
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Bounds on requests that may wait, so that there is always room for others.
pub(super) struct WaitLimits {
    /// Blocking queries at the store that have a dedicated stream.
    store: (usize, Semaphore),
    /// Blocking queries on channels.
    watches: (usize, Arc<Semaphore>),
    channels: Semaphore,
    conditions: ConditionLog,
}

impl WaitLimits {
    pub(super) fn new(log: Log, open_max: u16) -> WaitLimits {
        let limit = |max| (max, Semaphore::new(max));
        let files = usize::try_from(listen::files_max() / 2).unwrap_or(usize::MAX);
        WaitLimits {
            store: limit(waiting_max(open_max)),
            watches: (watches_max(open_max), Arc::new(Semaphore::new(watches_max(open_max)))),
            channels: Semaphore::new(files.min(CHANNELS_MAX.into())),
            conditions: ConditionLog::new(log, "store"),
        }
    }

    /// The permit for a blocking query with a dedicated stream.
    ///
    /// # Errors
    /// There are too many.
    pub(super) fn stream_permit(&self) -> Result<SemaphorePermit<'_>, StoreError> {
        self.store.1.try_acquire().map_err(|_| self.too_many(self.store.0))
    }

    /// The permit for a blocking query on a channel.
    ///
    /// # Errors
    /// There are too many.
    pub(super) fn watch_permit(&self, weight: u32) -> Result<OwnedSemaphorePermit, StoreError> {
        Arc::clone(&self.watches.1).try_acquire_many_owned(weight).map_err(|_| self.too_many(self.watches.0))
    }

    fn too_many(&self, max: usize) -> StoreError {
        let reason = format!(
            "the store host has reached its limit of {max} blocking queries from other agents \
             (timings.requests.open_max)"
        );
        self.conditions.on_refusal(&reason);
        StoreError::Busy(reason)
    }

    /// The permit for a channel. An agent that gets none uses a stream for each request.
    ///
    /// # Errors
    /// There are too many.
    pub(super) fn channel_permit(&self) -> Result<SemaphorePermit<'_>, Refusal> {
        let permit = self.channels.try_acquire().map_err(|_| Refusal::TooManyChannels);
        permit.inspect_err(|refusal| self.conditions.on_refusal(&refusal.to_string()))
    }

    pub(super) fn on_malformed(&self, agent: &str, error: Malformed) {
        self.conditions.on_refusal(&format!(
            "closed the channel of {}, which sent invalid data: {error}",
            Quoted(agent)
        ));
    }
}
