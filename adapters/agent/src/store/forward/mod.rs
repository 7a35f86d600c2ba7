//! Forwards requests to the agent that hosts the store.
//!
//! The number of concurrent requests between two agents is bounded. Blocking queries, other reads and writes each have
//! their own share, so that writes and session renewals never queue behind readers. Identical reads share one request.

mod message;
mod shared;
pub(crate) mod upload;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::Method;
use tidings_core::CommandError;
use tidings_core::config::Requests;
use tidings_core::requests::RequestError;
use tidings_tokio::Error;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use self::message::is_reading;
pub(crate) use self::message::{read_answer, read_request, write_answer, write_request, write_request_as};
use self::shared::{JoinWindow, ReadHandle, SharedReads};
use super::announce::mode_of;
use super::tracker::{Location, StoreState, StoreTracker};
use super::types::StoreError;
use crate::access::{Credentials, Gate, Identity, Mode};
use crate::catalog::LiveCatalog;
use crate::log::{ConditionLog, Log};
use crate::util::quote::Quoted;
use crate::web::params::{BlockingQuery, Params, Since};
use crate::web::request::Request;
use crate::web::response::Response;

/// Time for the store's host to accept a request. It may be restarting.
const ACCEPT_TIMEOUT: Duration = Duration::from_millis(6500);
/// Time between attempts.
const PAUSE: Duration = Duration::from_millis(200);
/// The wait time of a shared blocking query: the maximum that a client may request.
const WAIT: &str = "10m";

/// The parameter that names the store for which a request is meant. A host that restarts with an empty disk accepts requests
/// before gossip has told the other agents about its new store.
pub(crate) const STORE_ID: &str = "store-id";

pub(crate) enum ForwardResult {
    /// This agent hosts the store.
    Here,
    /// No agent hosts a store.
    NoStore,
    /// The other agent's response, or the error for the client.
    Forwarded(Response),
}

/// Why another agent has not answered a request.
#[derive(Clone, Debug)]
enum ForwardError {
    /// This agent has the store.
    Here,
    /// No agent has one.
    NoStore,
    Failed(StoreError),
}

type Reply = Result<Bytes, ForwardError>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// Retried if its response is lost.
    Read,
    /// A blocking query: a lost response also restarts the time-out.
    WaitingRead,
    Write,
}

/// The share of `requests_max` for blocking queries.
pub(crate) fn waiting_max(requests_max: u16) -> usize {
    (usize::from(requests_max) * 3 / 4).max(1)
}

/// Clones share the limits.
#[derive(Clone)]
pub(crate) struct Forwarder(Arc<Inner>);

struct Inner {
    catalog: LiveCatalog,
    tracker: StoreTracker,
    gate: Gate,
    waiting_max: usize,
    waiting_permits: Arc<Semaphore>,
    read_permits: Arc<Semaphore>,
    write_permits: Arc<Semaphore>,
    waiting_reads: SharedReads<Reply>,
    reads: SharedReads<Reply>,
    conditions: ConditionLog,
}

impl Forwarder {
    /// `bounds`: the store's share of the node's requests.
    pub(crate) fn new(
        catalog: LiveCatalog,
        tracker: StoreTracker,
        bounds: &Requests,
        log: Log,
        gate: Gate,
    ) -> Self {
        let requests_max = bounds.per_member_max.min(bounds.open_max);
        let waiting_max = waiting_max(requests_max);
        let others_max = usize::from(requests_max).saturating_sub(waiting_max);
        let permits = |max: usize| Arc::new(Semaphore::new(max.max(1)));
        Forwarder(Arc::new(Inner {
            waiting_max,
            waiting_permits: permits(waiting_max),
            read_permits: permits(others_max / 2),
            write_permits: permits(others_max / 2),
            waiting_reads: SharedReads::default(),
            reads: SharedReads::default(),
            conditions: ConditionLog::new(log, "store"),
            catalog,
            tracker,
            gate,
        }))
    }

    /// Forwards a request if another agent hosts the store. `announces`: this agent hosts one.
    pub(crate) async fn answer(&self, announces: bool, request: &Request) -> ForwardResult {
        let reply = match self.holder(announces, Instant::now() + ACCEPT_TIMEOUT).await {
            Ok((holder, id)) => {
                let params = request.params.clone().without(&[STORE_ID]).with(STORE_ID, id);
                self.forward(&holder, request, &params).await
            }
            Err(error) => Err(error),
        };
        match reply {
            Ok(bytes) => ForwardResult::Forwarded(read_answer(&bytes).unwrap_or_else(|error| {
                let reason = format!("cannot decode the response from the store host: {error}");
                StoreError::Unknown(reason).into()
            })),
            Err(ForwardError::Here) => ForwardResult::Here,
            Err(ForwardError::NoStore) => ForwardResult::NoStore,
            Err(ForwardError::Failed(StoreError::NoLeader)) => {
                ForwardResult::Forwarded(self.unavailable().into())
            }
            Err(ForwardError::Failed(error)) => ForwardResult::Forwarded(error.into()),
        }
    }

    /// Explains why the store has not responded.
    fn unavailable(&self) -> StoreError {
        match self.0.tracker.state() {
            StoreState::At { host } => {
                StoreError::NotTaken(format!("the store host {} is not responding", Quoted(&host)))
            }
            state => state.error().unwrap_or(StoreError::NoLeader),
        }
    }

    /// For the agent that hosts a store.
    ///
    /// # Errors
    /// Another agent hosts one, too, or the cluster has been using a different store.
    pub(crate) async fn check_only_holder(&self) -> Result<(), StoreError> {
        match self.holder(true, Instant::now()).await {
            Err(ForwardError::Failed(error)) => Err(error),
            _ => Ok(()),
        }
    }

    /// The store host, if it is another agent, and the store's ID. Waits until `until` for a host that is away.
    async fn holder(&self, announces: bool, until: Instant) -> Result<(String, String), ForwardError> {
        let Inner { catalog, tracker, .. } = &*self.0;
        let mut changes = tracker.changes();
        let (holder, id) = loop {
            let Location { state, id } = tracker.location();
            if let (Some(host), Some(id)) = (state.host(), id) {
                break (host.to_owned(), id);
            }
            match state {
                StoreState::Starting => {}
                StoreState::Away(_) if Instant::now() < until => {}
                StoreState::Here { .. } => return Err(ForwardError::Here),
                StoreState::Private if announces => return Err(ForwardError::Here),
                state => return Err(state.error().map_or(ForwardError::NoStore, ForwardError::Failed)),
            }
            let _ = timeout(PAUSE, changes.changed()).await;
        };
        if self.0.gate.mode() == Mode::Enforced && mode_of(catalog, &holder) != Mode::Enforced {
            return Err(ForwardError::Failed(StoreError::Unprotected(format!(
                "this agent enforces 'access', but the store host \"{holder}\" does not; deploy the same ACL \
                 configuration to the store host"
            ))));
        }
        Ok((holder, id))
    }

    /// Sends a request with its credentials only if the other agent authorizes, since they keep clients from sharing reads.
    async fn forward(&self, holder: &str, request: &Request, params: &Params) -> Reply {
        let has_acls = || mode_of(&self.0.catalog, holder) != Mode::Off;
        if has_acls() {
            self.check_privacy(holder, request)?;
            return self.read_or_write(request, params).await;
        }
        let reply = self
            .read_or_write(&Request { credentials: Credentials::default(), ..request.clone() }, params)
            .await;
        if request.method != Method::GET || !has_acls() {
            return reply;
        }
        // It has got rules while the query waited, and has taken the client for anonymous.
        self.check_privacy(holder, request)?;
        self.read_now(write_request(request, &params.clone().without(&["index", "wait"]))).await
    }

    async fn read_or_write(&self, request: &Request, params: &Params) -> Reply {
        match request.method {
            Method::GET => self.read(request, params).await,
            _ if upload::has_parts(request) => self.send_in_parts(request, params).await,
            _ => self.send(write_request(request, params), Kind::Write, None).await,
        }
    }

    fn check_privacy(&self, holder: &str, request: &Request) -> Result<(), ForwardError> {
        let view = self.0.catalog.node().view();
        let is_private = view.get(holder).is_some_and(|member| self.0.gate.is_private(member.addr().ip()));
        if !is_private && matches!(request.credentials.identity, Identity::Proof(_)) {
            return Err(ForwardError::Failed(StoreError::Unprotected(format!(
                "cannot forward a token to the store host \"{holder}\" because this agent's gossip is not encrypted; \
                 set 'encrypt_key' and 'encrypt_verify_outgoing'"
            ))));
        }
        Ok(())
    }

    async fn read(&self, request: &Request, params: &Params) -> Reply {
        let params = params.clone().without(&["pretty"]);
        let Ok(Some(waiting @ BlockingQuery { since: Since::Index(index), .. })) = params.waiting() else {
            return self.read_now(write_request(request, &params)).await;
        };
        let params = params.without(&["index", "wait"]);
        let now = write_request(request, &params);
        // Clients with one token share it, wherever they are.
        let shared = Credentials { from: None, ..request.credentials };
        let later = write_request_as(request, &params.with("index", index).with("wait", WAIT), shared);
        let joined = match self.0.waiting_reads.join(&later) {
            Some(joined) => joined,
            None => self.begin_waiting(later)?,
        };
        tokio::select! {
            reply = result(&joined) => {
                // A client that came later may have seen a newer state already.
                if joined.is_first || !reply.as_ref().is_ok_and(is_reading) {
                    return reply;
                }
            }
            () = sleep_until(waiting.end()) => {}
        }
        drop(joined);
        self.read_now(now).await
    }

    /// Starts a shared blocking query.
    ///
    /// # Errors
    /// There are too many.
    fn begin_waiting(&self, request: Bytes) -> Result<ReadHandle<Reply>, ForwardError> {
        let Ok(permit) = Arc::clone(&self.0.waiting_permits).try_acquire_owned() else {
            let reason = format!(
                "too many blocking queries: this agent is already forwarding the maximum of {} distinct queries to \
                 the store host (timings.requests.per_member_max)",
                self.0.waiting_max
            );
            self.0.conditions.on_refusal(&reason);
            return Err(ForwardError::Failed(StoreError::Busy(reason)));
        };
        let (forwarder, body) = (self.clone(), request.clone());
        Ok(self.0.waiting_reads.begin(request, |joinable| async move {
            let reply =
                forwarder.send_permitted(body, Kind::WaitingRead, Instant::now() + ACCEPT_TIMEOUT).await;
            drop((joinable, permit));
            reply
        }))
    }

    /// Reads without blocking. Identical reads share the request until it is sent.
    async fn read_now(&self, request: Bytes) -> Reply {
        let joined = self.0.reads.join(&request).unwrap_or_else(|| {
            let (forwarder, body) = (self.clone(), request.clone());
            self.0.reads.begin(request, |joinable| async move {
                forwarder.send(body, Kind::Read, Some(joinable)).await
            })
        });
        result(&joined).await
    }

    /// Waits for a permit, closes the request to further clients, and sends it.
    async fn send(&self, body: Bytes, kind: Kind, joinable: Option<JoinWindow<Reply>>) -> Reply {
        let until = Instant::now() + ACCEPT_TIMEOUT;
        let permits = if kind == Kind::Write { &self.0.write_permits } else { &self.0.read_permits };
        let permit: Option<OwnedSemaphorePermit> =
            timeout_at(until, Arc::clone(permits).acquire_owned()).await.ok().and_then(Result::ok);
        drop(joinable);
        if permit.is_none() {
            return Err(ForwardError::Failed(StoreError::NoLeader));
        }
        self.send_permitted(body, kind, until).await
    }

    /// Sends a request, with retries until the store's host accepts it.
    async fn send_permitted(&self, body: Bytes, kind: Kind, mut until: Instant) -> Reply {
        loop {
            let (holder, _) = self.holder(false, until).await?;
            let left = until.saturating_duration_since(Instant::now());
            let error = match self.send_once(&holder, body.clone(), left).await {
                Ok(bytes) => return Ok(bytes),
                Err(error) => error,
            };
            let is_repeatable = match error {
                RequestError::NotReached { .. } | RequestError::Refused { .. } => true,
                RequestError::AnswerLost { .. } => kind != Kind::Write,
                _ => false,
            };
            if kind == Kind::WaitingRead && matches!(error, RequestError::AnswerLost { .. }) {
                until = Instant::now() + ACCEPT_TIMEOUT;
            }
            if !is_repeatable || Instant::now() + PAUSE >= until {
                return Err(ForwardError::Failed(reason(error, kind)));
            }
            sleep(PAUSE).await;
        }
    }

    async fn send_once(&self, holder: &str, body: Bytes, within: Duration) -> Result<Bytes, RequestError> {
        let node = self.0.catalog.node();
        let answer = async { node.ask_member(holder, body, within).await?.whole().await };
        answer.await.map_err(|error| match error {
            Error::Command(CommandError::Request(error)) => error,
            // This node is stopping, and the request may or may not have arrived.
            other => RequestError::AnswerLost { member: holder.to_owned(), reason: other.to_string() },
        })
    }
}

async fn result(joined: &ReadHandle<Reply>) -> Reply {
    joined.result().await.unwrap_or(Err(ForwardError::Failed(StoreError::NoLeader)))
}

/// The client's error for a request without a response.
fn reason(error: RequestError, kind: Kind) -> StoreError {
    match error {
        RequestError::NotReached { .. } => StoreError::NoLeader,
        RequestError::AnswerLost { .. } if kind != Kind::Write => StoreError::NoLeader,
        RequestError::AnswerLost { .. } => StoreError::Unknown(error.to_string()),
        other => StoreError::NotTaken(other.to_string()),
    }
}
