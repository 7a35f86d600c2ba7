//! The entry point of the store. It serves a request on this agent or forwards it, so callers never ask who leads.

mod extensions;
mod retry;

use std::sync::Arc;

use tidings_core::config::Requests;

use super::api::call::Context;
use super::api::snapshot_slots::Snapshots;
use super::forward::{Forwarder, StoreHost};
use super::replicated::Replicated;
use super::request::StoreRequest;
use super::tracker::{Location, StoreState, StoreTracker};
use super::{ApiError, StoreBackend, StoreError, announce, api};
use crate::web::response::Response;

pub(crate) struct StoreService {
    pub(super) agent: Context,
    pub(super) backend: Option<Arc<StoreBackend>>,
    is_shared: bool,
    pub(super) tracker: StoreTracker,
    forwarder: Forwarder,
}

/// Where a request was served, and with which result.
pub(crate) enum Served<T> {
    Here(T),
    Forwarded(Response),
}

/// Where the next attempt goes.
enum Route<'a> {
    Here(&'a Arc<StoreBackend>),
    Remote(StoreHost),
    /// This agent may not have heard of the store yet.
    Starting,
    /// Nobody serves the store, but that may change at any moment.
    Unavailable(StoreError),
}

impl StoreService {
    /// `is_shared`: the backend is the cluster's store or a replica. `bounds`: the store's share of the node's requests.
    pub(crate) fn new(
        agent: Context,
        backend: Option<Arc<StoreBackend>>,
        is_shared: bool,
        tracker: StoreTracker,
        bounds: &Requests,
    ) -> Self {
        let forwarder = Forwarder::new(
            agent.catalog.clone(),
            tracker.clone(),
            bounds,
            agent.log.clone(),
            agent.gate.clone(),
        );
        StoreService { agent, is_shared: is_shared && backend.is_some(), backend, tracker, forwarder }
    }

    /// Serves a request for keys, sessions, a transaction or a backup.
    pub(crate) async fn call(&self, request: &StoreRequest<'_>) -> Result<Response, ApiError> {
        let (Served::Here(response) | Served::Forwarded(response)) =
            self.serve(request, |backend| api::execute(&self.agent, backend, request)).await?;
        Ok(response)
    }

    /// Whether this agent hosts the cluster's store, or is one of its replicas or spares.
    pub(crate) const fn is_shared(&self) -> bool {
        self.is_shared
    }

    pub(crate) const fn snapshots(&self) -> &Snapshots {
        &self.agent.snapshots
    }

    /// The error for a cluster without a store.
    pub(crate) fn no_store(&self) -> StoreError {
        StoreError::NoStore { others_use_etcd: announce::any_uses_etcd(self.agent.catalog.node()) }
    }

    pub(super) fn replica(&self) -> Option<&Replicated> {
        self.backend.as_deref()?.replicated()
    }

    /// Whether this agent has a backend other than a replica that does not lead.
    pub(super) fn is_serving(&self) -> bool {
        self.backend.as_ref().is_some_and(|backend| backend.is_serving())
    }

    /// # Errors
    /// Only an operator can make the store available.
    fn route(&self) -> Result<Route<'_>, StoreError> {
        // An in-memory store serves only this agent, and each agent reaches etcd directly.
        if let Some(backend) = self.backend.as_ref().filter(|_| !self.is_shared) {
            return Ok(Route::Here(backend));
        }
        let Location { state, id, .. } = self.tracker.location();
        if let (Some(name), Some(store_id)) = (state.host(), id) {
            return Ok(Route::Remote(StoreHost { name: name.to_owned(), store_id }));
        }
        match (&state, state.error(), &self.backend) {
            (StoreState::Starting, ..) => Ok(Route::Starting),
            (StoreState::Here { .. } | StoreState::Private, _, Some(backend)) => Ok(Route::Here(backend)),
            (StoreState::Away(_) | StoreState::Leaderless(_), Some(error), _) => {
                Ok(Route::Unavailable(error))
            }
            (_, Some(error), _) => Err(error),
            _ if self.replica().is_some() => Err(StoreError::NoLeader),
            _ => Err(self.no_store()),
        }
    }

    /// The backend for a request that another member has forwarded.
    ///
    /// # Errors
    /// This agent does not hold the store that the cluster uses.
    pub(super) async fn backend_for_member(&self) -> Result<&Arc<StoreBackend>, StoreError> {
        self.tracker.started().await;
        match (self.route()?, &self.backend) {
            (Route::Here(backend), _) => Ok(backend),
            // A replica itself knows best whether it leads.
            (_, Some(backend))
                if self.replica().is_some() && self.tracker.location().replication.is_some() =>
            {
                Ok(backend)
            }
            (Route::Unavailable(error), _) => Err(error),
            _ => Err(StoreError::NotLeader),
        }
    }
}
