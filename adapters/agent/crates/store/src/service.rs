//! The entry point of the store. It serves a request on this agent or forwards it, so callers never ask who leads.

use std::convert::Infallible;
use std::sync::Arc;

use http::StatusCode;
use tidings_agent_access::{Caller, announces_rules};
use tidings_agent_runtime::task::{self, BoxFuture, boxed};
use tidings_agent_runtime::util::quote::Quoted;
use tidings_agent_web::audit;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{Response, STORE_HOST};
use tidings_core::config::Requests;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use super::api::call::{Call, Context, Snapshots};
use super::api::txn::{self, Committed};
use super::api::{self};
use super::copies::FileCopy;
use super::forward::send::{Failure, PAUSE, Progress};
use super::forward::{Forwarder, StoreHost};
use super::replicated::Replicated;
use super::replicated::status::ReplicaReport;
use super::request::StoreRequest;
use super::tracker::{Location, StoreState, StoreTracker};
use super::transaction::Transaction;
use super::{ApiError, StoreBackend, StoreError, announce};

pub struct StoreService {
    pub(super) agent: Context,
    pub(super) backend: Option<Arc<StoreBackend>>,
    is_shared: bool,
    pub(super) tracker: StoreTracker,
    forwarder: Forwarder,
    pub(super) file_copy: FileCopy,
    /// With the time at which the replicas were asked.
    pub(super) last_report: Mutex<Option<(Instant, Arc<ReplicaReport>)>>,
}

/// Where a request was served, and with which result.
pub enum Served<T> {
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
    /// `is_shared`: other agents may forward to the backend. `bounds`: the store's share of the node's requests.
    pub fn new(
        agent: Context,
        backend: Option<Arc<StoreBackend>>,
        is_shared: bool,
        bounds: &Requests,
    ) -> Self {
        let tracker = agent.tracker.clone();
        let forwarder = Forwarder::new(
            agent.catalog.clone(),
            tracker.clone(),
            bounds,
            agent.log.clone(),
            agent.gate.clone(),
        );
        StoreService {
            agent,
            is_shared: is_shared && backend.is_some(),
            backend,
            tracker,
            forwarder,
            file_copy: FileCopy::default(),
            last_report: Mutex::default(),
        }
    }

    /// Serves a request for keys, sessions, a transaction or a backup.
    pub fn call<'a>(&'a self, request: &'a StoreRequest<'_>) -> BoxFuture<'a, Result<Response, ApiError>> {
        Box::pin(async move {
            let (Served::Here(response) | Served::Forwarded(response)) =
                self.serve(request, |backend| api::execute(&self.agent, backend, request)).await?;
            Ok(response)
        })
    }

    /// Whether this agent hosts the cluster's store, or is one of its replicas or spares, or shares a `-dev` store.
    pub const fn is_shared(&self) -> bool {
        self.is_shared
    }

    pub const fn context(&self) -> &Context {
        &self.agent
    }

    pub fn uses_etcd(&self) -> bool {
        matches!(self.backend.as_deref(), Some(StoreBackend::Etcd(_)))
    }

    pub const fn snapshots(&self) -> &Snapshots {
        &self.agent.snapshots
    }

    /// The error for a cluster without a store.
    pub fn no_store(&self) -> StoreError {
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
        // An unshared store in memory serves only this agent, and each agent reaches etcd directly.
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

    /// Calls `here` if this agent serves the store, and otherwise forwards the request.
    async fn serve<'a, T, F: Future<Output = Result<T, ApiError>>>(
        &'a self,
        request: &StoreRequest<'_>,
        here: impl Fn(&'a Arc<StoreBackend>) -> F,
    ) -> Result<Served<T>, ApiError> {
        if request.is_from_member {
            return here(self.backend_for_member().await?).await.map(Served::Here);
        }
        let has_fallback = request.is_stale
            && !request.is_snapshot()
            && (self.backend.is_none() || self.replica().is_some());
        tokio::select! {
            biased;
            result = self.retry(request, Progress::new, here) => result,
            response = async { self.forwarder.stale_response(request).await }, if has_fallback => {
                Ok(Served::Forwarded(response))
            }
        }
    }

    /// The store's only retry loop. It repeats a request until its deadline, unless that could apply a write twice.
    pub(super) async fn retry<'a, T, F: Future<Output = Result<T, ApiError>>>(
        &'a self,
        request: &StoreRequest<'_>,
        start: impl FnOnce() -> Progress,
        here: impl Fn(&'a Arc<StoreBackend>) -> F,
    ) -> Result<Served<T>, ApiError> {
        let mut progress = start();
        loop {
            let (failure, tried) = match self.route()? {
                // The deadline counts from the moment at which this agent knows its cluster.
                Route::Starting => {
                    self.tracker.started().await;
                    progress.restart_deadline();
                    continue;
                }
                Route::Here(backend) => {
                    let (started, _invalidation) = (Instant::now(), self.forwarder.invalidation(request));
                    let may_move = request.wait.is_some() && self.tracker.shares_dev_store();
                    let result = tokio::select! {
                        biased;
                        result = here(backend) => result,
                        () = async { boxed(self.tracker.dev_store_displaced()).await }, if may_move => {
                            progress.restart_deadline();
                            continue;
                        }
                    };
                    match result {
                        Err(ApiError::Store(StoreError::NotLeader)) => {}
                        result => return result.map(Served::Here),
                    }
                    (Failure::refused(StoreError::NoLeader, started), Some(self.agent.name().to_owned()))
                }
                // Boxed, because it would enlarge the future of every request on the store host.
                Route::Remote(host) => {
                    match boxed(self.forwarder.attempt(&host, request, &mut progress)).await {
                        Ok(response) => return Ok(Served::Forwarded(response)),
                        Err(failure) => (failure, Some(host.name)),
                    }
                }
                Route::Unavailable(error) => (Failure::Retry(error), None),
            };
            // Not next to this loop like other stale reads, because a backup can take longer than the deadline.
            if request.is_stale
                && request.is_snapshot()
                && let Some(backup) = boxed(self.forwarder.stale_backup(request)).await
            {
                return Ok(Served::Forwarded(backup));
            }
            if let Some(error) = self.give_up(request, failure, &mut progress) {
                let copy = boxed(self.forwarder.copy_after(request, &error)).await;
                return copy.map(Served::Forwarded).ok_or_else(|| self.explain(error, progress).into());
            }
            self.pause(tried.as_deref(), request.wait.map(|_| progress.deadline())).await;
        }
    }

    /// The error with which a request ends after a failed attempt. `None`: it gets another one.
    fn give_up(
        &self,
        request: &StoreRequest<'_>,
        failure: Failure,
        progress: &mut Progress,
    ) -> Option<StoreError> {
        let is_waiting = request.wait.is_some_and(|wait| Instant::now() < wait.end + PAUSE);
        match failure {
            Failure::Final(error) => return Some(error),
            // The time that a blocking query has spent waiting for a change does not count.
            Failure::Interrupted(_) if is_waiting => progress.restart_deadline(),
            Failure::Retry(error) | Failure::Interrupted(error)
                if Instant::now() + PAUSE < progress.deadline() =>
            {
                progress.on_retry(error)
            }
            Failure::Retry(error) if is_waiting && self.forwarder.outlasts(request, &error) => {
                progress.restart_deadline()
            }
            Failure::Retry(error) | Failure::Interrupted(error) => return Some(error),
        }
        None
    }

    /// Pauses after an attempt at the agent `tried`, or at none. A change of leader ends the pause. During a known outage,
    /// a blocking query pauses until its `deadline`, because thousands of them must not poll.
    async fn pause(&self, tried: Option<&str>, deadline: Option<Instant>) {
        let (mut changes, location) = (self.tracker.changes(), self.tracker.location());
        if location.replication.is_some() && location.leader() == tried {
            self.forwarder.search_leader();
        }
        let deadline =
            deadline.filter(|_| matches!(location.state, StoreState::Away(_) | StoreState::Leaderless(_)));
        let time = deadline.map_or(PAUSE, |end| PAUSE.max(end - PAUSE - Instant::now()));
        let has_moved = |it: &Location| match tried {
            Some(_) if deadline.is_none() => it.replication.is_some() && it.leader() != tried,
            _ => *it != location,
        };
        let _ = timeout(time, changes.wait_for(|it| it.as_ref().is_some_and(has_moved))).await;
    }

    /// Adds to a bare "No cluster leader" why the store has not responded.
    fn explain(&self, error: StoreError, progress: Progress) -> StoreError {
        let (state, tls) = (self.tracker.state(), self.tracker.tls());
        if matches!(error, StoreError::NoLeader | StoreError::NotTaken(_))
            && let Some(host) = state.host().filter(|_| tls.is_required())
            && let Some(problem) = tls.problem_of(host)
        {
            return StoreError::NotTaken(format!(
                "cannot connect to the store host {} with TLS: {problem}",
                Quoted(host)
            ));
        }
        match (error, state) {
            (StoreError::NoLeader, StoreState::At { host }) => {
                let silence = || format!("the store host {} is not responding", Quoted(&host));
                StoreError::NotTaken(progress.into_late_refusal().unwrap_or_else(silence))
            }
            (StoreError::NoLeader, state) => state.error().unwrap_or(StoreError::NoLeader),
            (error, _) => error,
        }
    }
}

/// Entry points for the features that are built on the store, such as prepared queries.
impl StoreService {
    /// Calls `here` if this agent serves the store, possibly more than once. Otherwise it forwards the request to the
    /// [`Extension`](crate::serve::Extension) of the agent that does.
    pub async fn run<'a, T, F: Future<Output = Result<T, ApiError>>>(
        &'a self,
        request: &Request,
        here: impl Fn(&'a Arc<StoreBackend>) -> F,
    ) -> Result<Served<T>, ApiError> {
        self.serve(&StoreRequest::opaque(request), here).await
    }

    /// Runs `duty` whenever this agent serves the store. Returns its first error other than a change of leader.
    pub async fn while_serving<'a, F: Future<Output = Result<Infallible, ApiError>>>(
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
            let result = tokio::select! {
                biased;
                result = duty(backend) => result,
                () = self.tracker.dev_store_displaced(), if self.tracker.shares_dev_store() => continue,
            };
            match result {
                Err(ApiError::Store(StoreError::NotLeader)) => _ = timeout(PAUSE, changes.changed()).await,
                Err(error) => return error,
            }
        }
    }

    /// Waits until [`supports`](Self::supports) reflects the first sync of the catalog.
    pub async fn synced(&self) {
        self.tracker.synced().await;
    }

    /// Whether there is a store, even an unavailable one, with the feature that its host announces in this property.
    pub fn supports(&self, property: &str) -> bool {
        let Location { state, replication, .. } = self.tracker.location();
        match state {
            // A new leader may not have published the property yet.
            _ if self.backend.is_some() || replication.is_some() => true,
            StoreState::At { host } => self.agent.catalog.node().property(&host, property).is_some(),
            state => state.error().is_some(),
        }
    }

    /// Waits until another agent serves the store, and has a wanted value in this property. `None`: the node has stopped.
    pub async fn host_property(&self, key: &str, is_wanted: impl Fn(&String) -> bool) -> Option<String> {
        let node = self.agent.catalog.node();
        // A property that changes causes an event, which the far more frequent catalog changes do not.
        let (mut events, mut locations) = (node.subscribe_without_decisions(), self.tracker.changes());
        loop {
            if let StoreState::At { host } = self.tracker.state()
                && let Some(value) = node.property(&host, key).filter(&is_wanted)
            {
                return Some(value);
            }
            task::select! {
                notice = events.next() => drop(notice?),
                changed = locations.changed() => changed.ok()?,
            }
        }
    }

    /// The operations on keys that are sure to be denied, by position. Only the ACLs of the serving agent count.
    pub fn denied_keys(&self, caller: &Caller, transaction: &Transaction) -> Vec<(usize, String)> {
        if self.is_serving() { txn::authorize_keys(caller, transaction).1 } else { Vec::new() }
    }

    /// Authorizes and commits the store's part of a transaction on the catalog.
    pub fn commit_keys<'a>(
        &'a self,
        caller: &'a Caller,
        request: &'a Request,
        transaction: &'a Transaction,
    ) -> BoxFuture<'a, Result<Committed, ApiError>> {
        Box::pin(async move {
            if transaction.keys.is_empty() && !request.params.has("above") {
                return Ok(Committed::default());
            }
            let keys = Request { body: transaction.body_without_registry.clone().into(), ..request.clone() };
            let commit = |backend| async move {
                txn::commit(&Call { agent: &self.agent, backend, caller, wait: None }, request, transaction)
                    .await
            };
            match self.run(&keys, commit).await? {
                Served::Here(committed) => Ok(committed),
                Served::Forwarded(mut response) => {
                    audit::adopt_filtered(caller, &mut response);
                    Ok(Committed::decode(response)?)
                }
            }
        })
    }

    /// The store host's response to a question about its ACLs, or why there is none. `None`: no other agent decides.
    pub fn ask_about_acls<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, Option<Response>> {
        Box::pin(async move {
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
        })
    }
}
