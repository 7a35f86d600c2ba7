//! The store's only retry loop. A request is repeated until its deadline, unless that could apply a write twice.

use std::sync::Arc;

use tokio::time::{Instant, timeout};

use super::{Route, Served, StoreService};
use crate::store::forward::attempt::{Failure, PAUSE, Progress};
use crate::store::request::StoreRequest;
use crate::store::tracker::{Location, StoreState};
use crate::store::{ApiError, StoreBackend, StoreError};
use crate::util::quote::Quoted;
use crate::util::task::boxed;

impl StoreService {
    /// Calls `here` if this agent serves the store, and otherwise forwards the request.
    pub(super) async fn serve<'a, T, F: Future<Output = Result<T, ApiError>>>(
        &'a self,
        request: &StoreRequest<'_>,
        here: impl Fn(&'a Arc<StoreBackend>) -> F,
    ) -> Result<Served<T>, ApiError> {
        if request.is_from_member {
            return here(self.backend_for_member().await?).await.map(Served::Here);
        }
        tokio::select! {
            biased;
            result = self.retry(request, here) => result,
            response = async { boxed(self.forwarder.stale_response(request)).await }, if request.is_stale => {
                Ok(Served::Forwarded(response))
            }
        }
    }

    async fn retry<'a, T, F: Future<Output = Result<T, ApiError>>>(
        &'a self,
        request: &StoreRequest<'_>,
        here: impl Fn(&'a Arc<StoreBackend>) -> F,
    ) -> Result<Served<T>, ApiError> {
        let mut progress = Progress::new();
        loop {
            let (failure, tried) = match self.route()? {
                // The deadline counts from the moment at which this agent knows its cluster.
                Route::Starting => {
                    self.tracker.started().await;
                    progress.restart_deadline();
                    continue;
                }
                Route::Here(backend) => {
                    let started = Instant::now();
                    match here(backend).await {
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
            if let Some(error) = self.give_up(request, failure, &mut progress) {
                let recalled = self.forwarder.recall_after(request, &error);
                return recalled.map(Served::Forwarded).ok_or_else(|| self.explain(error).into());
            }
            self.pause(tried.as_deref()).await;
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
            _ if Instant::now() + PAUSE < progress.deadline() => {}
            Failure::Retry(error) if is_waiting && self.forwarder.outlasts(request, &error) => {
                progress.restart_deadline()
            }
            Failure::Retry(error) | Failure::Interrupted(error) => return Some(error),
        }
        None
    }

    /// Pauses after an attempt at the agent `tried`, or at none. A change of leader ends the pause.
    async fn pause(&self, tried: Option<&str>) {
        let (mut changes, location) = (self.tracker.changes(), self.tracker.location());
        if location.replication.is_some() && location.leader() == tried {
            self.forwarder.search_leader();
        }
        let has_moved = |it: &Location| match tried {
            Some(_) => it.replication.is_some() && it.leader() != tried,
            None => *it != location,
        };
        let _ = timeout(PAUSE, changes.wait_for(|it| it.as_ref().is_some_and(has_moved))).await;
    }

    /// Adds to a bare "No cluster leader" why the store has not responded.
    fn explain(&self, error: StoreError) -> StoreError {
        match (error, self.tracker.state()) {
            (StoreError::NoLeader, StoreState::At { host }) => {
                StoreError::NotTaken(format!("the store host {} is not responding", Quoted(&host)))
            }
            (StoreError::NoLeader, state) => state.error().unwrap_or(StoreError::NoLeader),
            (error, _) => error,
        }
    }
}
