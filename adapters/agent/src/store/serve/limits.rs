//! Admits and executes the requests that other members send to this agent, whether on a channel or on a dedicated stream.

use std::sync::Arc;

use tidings_core::Malformed;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

use crate::consul::api::ConsulApi;
use crate::consul::query::replication;
use crate::consul::{dispatch, routes};
use crate::federation;
use crate::log::ConditionLog;
use crate::store::StoreError;
use crate::store::api::kv::NOT_LEADER;
use crate::store::api::store_host;
use crate::store::forward::STORE_ID;
use crate::store::forward::is_stale_read;
use crate::store::forward::limits::{CHANNELS_MAX, waiting_max, watches_max};
use crate::store::forward::replica_reads::OWN_COPY;
use crate::store::replicated::Replicated;
use crate::util::listen;
use crate::util::quote::Quoted;
use crate::web::request::Request;
use crate::web::response::Response;

const NOT_HOSTED: &str = "it does not host a store that can serve this request";
pub(crate) const NOT_LEADING: &str = "it is not the leader";

/// Bounds on requests that may wait, so that there is always room for others.
pub(crate) struct WaitLimits {
    /// Blocking queries at the store that have a dedicated stream.
    store: (usize, Semaphore),
    /// Blocking queries on channels.
    watches: (usize, Arc<Semaphore>),
    channels: Semaphore,
    /// Requests for other datacenters, and from them. Each holds a connection open.
    border: (usize, Semaphore),
    conditions: ConditionLog,
}

impl WaitLimits {
    pub(crate) fn new(api: &ConsulApi, open_max: u16) -> WaitLimits {
        let limit = |max| (max, Semaphore::new(max));
        let files = usize::try_from(listen::files_max() / 2).unwrap_or(usize::MAX);
        WaitLimits {
            store: limit(waiting_max(open_max)),
            watches: (watches_max(open_max), Arc::new(Semaphore::new(watches_max(open_max)))),
            channels: Semaphore::new(files.min(CHANNELS_MAX.into())),
            border: limit(files.min(federation::SERVED_MAX.into())),
            conditions: ConditionLog::new(api.control.log().clone(), "store"),
        }
    }

    /// The permit for a blocking query with a dedicated stream.
    ///
    /// # Errors
    /// There are too many.
    pub(crate) fn stream_permit(&self) -> Result<SemaphorePermit<'_>, StoreError> {
        self.store.1.try_acquire().map_err(|_| self.too_many(self.store.0))
    }

    /// The permit for a blocking query on a channel.
    ///
    /// # Errors
    /// There are too many.
    pub(crate) fn watch_permit(&self, weight: u32) -> Result<OwnedSemaphorePermit, StoreError> {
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
    pub(crate) fn channel_permit(&self) -> Result<SemaphorePermit<'_>, &'static str> {
        const REASON: &str = "the store host cannot keep a channel open to any more agents, so they will be slower: \
            raise its open file limit (LimitNOFILE) to at least 8192";
        self.channels
            .try_acquire()
            .map_err(|_| REASON)
            .inspect_err(|reason| self.conditions.on_refusal(reason))
    }

    pub(crate) fn on_malformed(&self, agent: &str, error: Malformed) {
        self.conditions.on_refusal(&format!(
            "closed the channel of {}, which sent invalid data: {error}",
            Quoted(agent)
        ));
    }

    /// The permit for a request to or from a remote datacenter.
    ///
    /// # Errors
    /// There are too many.
    pub(crate) fn border_permit(&self) -> Result<SemaphorePermit<'_>, String> {
        let (max, permits) = &self.border;
        permits.try_acquire().map_err(|_| {
            let reason = format!(
                "this gateway has reached its limit of {max} pending requests: add a gateway, or raise this gateway's \
                 open file limit (LimitNOFILE)"
            );
            self.conditions.on_refusal(&reason);
            reason
        })
    }
}

/// Checks that this agent hosts the store that a request is meant for, and removes the parameter that names it.
///
/// # Errors
/// The reason for refusing the request.
pub(crate) fn check_store(api: &ConsulApi, request: &mut Request) -> Result<(), &'static str> {
    if request.params.get(STORE_ID).is_some_and(|meant| api.control.store().hosts_other_store(meant)) {
        return Err("it hosts a new store, not the one that the cluster has been using");
    }
    request.params = std::mem::take(&mut request.params).without(&[STORE_ID]);
    if api.announces() { Ok(()) } else { Err(NOT_HOSTED) }
}

/// As [`check_store`], and also checks that other agents may forward this kind of request.
///
/// # Errors
/// The reason for refusing the request.
pub(crate) fn admit(api: &ConsulApi, request: &mut Request) -> Result<(), &'static str> {
    check_store(api, request)?;
    let is_stored = routes::find(&request.path).is_some_and(|(endpoint, _)| endpoint.stored)
        || request.path == replication::PATH
        || replication::is_change(request)
        || store_host::is_requested(request);
    if !is_stored {
        return Err(NOT_HOSTED);
    }
    if api.serving_backend().is_some() || reads_own_copy(request) { Ok(()) } else { Err(NOT_LEADING) }
}

fn reads_own_copy(request: &Request) -> bool {
    request.params.has(OWN_COPY) && is_stale_read(request)
}

/// Clients' requests are authorized like those of this agent's own. Any member may read the prepared queries.
///
/// # Errors
/// The reason for refusing the request, which has changed nothing.
pub(crate) async fn execute(api: &ConsulApi, request: Request) -> Result<Response, &'static str> {
    let staleness = api.replica().filter(|_| reads_own_copy(&request)).and_then(Replicated::staleness);
    let response = match request.path == replication::PATH {
        true => Box::pin(replication::serve(api, &request)).await.into(),
        false => dispatch::answer_member(api, request).await,
    };
    match staleness {
        _ if response.status == NOT_LEADER => Err(NOT_LEADING),
        Some(age) => Ok(response.stale(age)),
        None => Ok(response),
    }
}
