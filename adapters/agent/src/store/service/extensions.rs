//! Entry points for the features that are built on the store: prepared queries, transactions on the catalog, and questions
//! about the store host's ACLs.

use std::convert::Infallible;
use std::sync::Arc;

use http::StatusCode;
use tokio::time::timeout;

use super::{Route, Served, StoreService};
use crate::access::{Caller, announces_rules};
use crate::store::api::call::Call;
use crate::store::api::txn::{self, Committed};
use crate::store::forward::attempt::PAUSE;
use crate::store::request::StoreRequest;
use crate::store::tracker::{Location, StoreState};
use crate::store::transaction::Transaction;
use crate::store::{ApiError, StoreBackend, StoreError};
use crate::util::task;
use crate::web::audit;
use crate::web::request::Request;
use crate::web::response::{Response, STORE_HOST};

impl StoreService {
    /// Calls `here` if this agent serves the store, possibly more than once. Otherwise it forwards the request to the
    /// [`Extension`](crate::store::serve::server::Extension) of the agent that does.
    pub(crate) async fn run<'a, T, F: Future<Output = Result<T, ApiError>>>(
        &'a self,
        request: &Request,
        here: impl Fn(&'a Arc<StoreBackend>) -> F,
    ) -> Result<Served<T>, ApiError> {
        self.serve(&StoreRequest::opaque(request), here).await
    }

    /// Runs `duty` whenever this agent serves the store. Returns its first error other than a change of leader.
    pub(crate) async fn while_serving<'a, F: Future<Output = Result<Infallible, ApiError>>>(
        &'a self,
        duty: impl Fn(&'a StoreBackend) -> F,
    ) -> ApiError {
        let mut changes = self.tracker.changes();
        loop {
            // Waiting cannot fail, because the tracker holds the sender.
            let Ok(Route::Here(backend)) = self.route() else {
                let _ = changes.changed().await;
                continue;
            };
            match duty(backend).await {
                Err(ApiError::Store(StoreError::NotLeader)) => _ = timeout(PAUSE, changes.changed()).await,
                Err(error) => return error,
            }
        }
    }

    /// Waits until [`supports`](Self::supports) reflects the first sync of the catalog.
    pub(crate) async fn synced(&self) {
        self.tracker.synced().await;
    }

    /// Whether there is a store, even an unavailable one, with the feature that its host announces in this property.
    pub(crate) fn supports(&self, property: &str) -> bool {
        let Location { state, replication, .. } = self.tracker.location();
        match state {
            // A new leader may not have published the property yet.
            _ if self.backend.is_some() || replication.is_some() => true,
            StoreState::At { host } => self.agent.catalog.node().property(&host, property).is_some(),
            state => state.error().is_some(),
        }
    }

    /// Waits until another agent serves the store, and has a wanted value in this property. `None`: the node has stopped.
    pub(crate) async fn host_property(
        &self,
        key: &str,
        is_wanted: impl Fn(&String) -> bool,
    ) -> Option<String> {
        let node = self.agent.catalog.node();
        let (mut properties, mut locations) = (node.changes(), self.tracker.changes());
        loop {
            if let StoreState::At { host } = self.tracker.state()
                && let Some(value) = node.property(&host, key).filter(&is_wanted)
            {
                return Some(value);
            }
            task::select! {
                changed = properties.changed() => changed.ok()?,
                changed = locations.changed() => changed.ok()?,
            }
        }
    }

    /// The operations on keys that are sure to be denied, by position. Only the ACLs of the serving agent count.
    pub(crate) fn denied_keys(&self, caller: &Caller, transaction: &Transaction) -> Vec<(usize, String)> {
        if self.is_serving() { txn::authorize_keys(caller, transaction).1 } else { Vec::new() }
    }

    /// Authorizes and commits the store's part of a transaction on the catalog.
    pub(crate) async fn commit_keys(
        &self,
        caller: &Caller,
        request: &Request,
        transaction: &Transaction,
    ) -> Result<Committed, ApiError> {
        if transaction.keys.is_empty() && !request.params.has("above") {
            return Ok(Committed::default());
        }
        let keys = Request { body: transaction.body_without_registry.clone().into(), ..request.clone() };
        let commit = |backend| async move {
            txn::commit(&Call { agent: &self.agent, backend, caller, wait: None }, request, transaction).await
        };
        match self.run(&keys, commit).await? {
            Served::Here(committed) => Ok(committed),
            Served::Forwarded(mut response) => {
                audit::adopt_filtered(caller, &mut response);
                Ok(Committed::decode(response)?)
            }
        }
    }

    /// The store host's response to a question about its ACLs, or why there is none. `None`: no other agent decides.
    pub(crate) async fn ask_about_acls(&self, request: &Request) -> Option<Response> {
        self.synced().await;
        let state = self.tracker.state();
        let host = state.host()?;
        // The request would be retried for several seconds in both cases.
        let response = if matches!(state, StoreState::Away(_)) {
            Response::refused("it is down")
        } else if !announces_rules(&self.agent.catalog.node().registry(), host) {
            Response::error(StatusCode::NOT_IMPLEMENTED, "its version of Tidings does not support this")
        } else {
            match self.run(request, |_| async { Ok(()) }).await {
                Ok(Served::Here(())) | Err(ApiError::Store(StoreError::NoStore { .. })) => return None,
                Ok(Served::Forwarded(response)) => response,
                Err(error) => Err(error).into(),
            }
        };
        Some(response.with(STORE_HOST, host))
    }
}
