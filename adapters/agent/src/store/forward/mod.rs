//! Forwards requests to the agent that hosts the store.
//!
//! | file | purpose |
//! |---|---|
//! | `message` | the format of a request and its response |
//! | `shared` | identical reads share one request |
//! | `stale`, `last_known` | `?stale` reads while the store is unreachable |
//! | `leader_search`, `replica_reads` | finding the leader of a replicated store, and `?stale` reads without one |
//! | `send`, `limits` | retries, and the number of requests in flight |
//! | `link`, `frames` | the one channel that carries the requests |
//! | `upload` | bodies that exceed a request |

pub(crate) mod frames;
mod last_known;
pub(crate) mod leader_search;
pub(crate) mod limits;
pub(super) mod link;
mod message;
pub(crate) mod replica_reads;
mod send;
mod shared;
mod stale;
pub(crate) mod upload;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::Method;
use tidings_core::config::Requests;
use tokio::time::{Instant, sleep_until, timeout};

use self::last_known::LastKnown;
use self::leader_search::LeaderSearch;
use self::limits::{Kind, Permits};
use self::link::Link;
use self::message::is_reading;
pub(crate) use self::message::{
    STORE_ID, read_answer, read_request, write_answer, write_request, write_request_as,
};
use self::send::Outgoing;
use self::shared::{ReadHandle, SharedReads};
pub(crate) use self::stale::is_stale_read;
use super::announce::mode_of;
use super::tracker::{Location, StoreState, StoreTracker};
use super::types::{StoreError, WaitOptions};
use crate::access::{Credentials, Gate, Identity, Mode};
use crate::catalog::LiveCatalog;
use crate::log::{ConditionLog, Log};
use crate::util::quote::Quoted;
use crate::web::params::{BlockingQuery, Params};
use crate::web::request::Request;
use crate::web::response::Response;

/// Time for the store's host to accept a request. It may be restarting.
pub(crate) const ACCEPT_TIMEOUT: Duration = Duration::from_millis(6500);
/// Time between attempts.
const PAUSE: Duration = Duration::from_millis(200);
/// The wait time of a shared blocking query: the maximum that a client may request.
const WAIT: &str = "10m";

/// The path prefix of all keys.
pub(crate) const KEYS: &str = "/v1/kv/";
/// The path prefix of session renewals.
const RENEW: &str = "/v1/session/renew/";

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

/// Clones share the limits.
#[derive(Clone)]
pub(crate) struct Forwarder(Arc<Inner>);

struct Inner {
    catalog: LiveCatalog,
    tracker: StoreTracker,
    gate: Gate,
    link: Link,
    search: LeaderSearch,
    permits: Permits,
    stream_permits: Permits,
    last_known: LastKnown,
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
        let opening = Request::of_agent(Method::GET, frames::CHANNEL_PATH.to_owned());
        Forwarder(Arc::new(Inner {
            link: Link::new(catalog.node().clone(), opening, Some(tracker.clone())),
            search: LeaderSearch::default(),
            permits: Permits::overall(bounds),
            stream_permits: Permits::streams(bounds),
            last_known: LastKnown::default(),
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
        let since = wait_options(request);
        let read = if is_stale_read(request) && self.0.tracker.location().replication.is_some() {
            Box::pin(self.read_stale(request, since)).await
        } else {
            self.read_through_cache(announces, request, since).await
        };
        let reply = match read {
            stale::Read::Fresh(reply) => reply,
            stale::Read::Recalled(response) => return ForwardResult::Forwarded(response),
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

    /// Finds the store host, and forwards a request. `since` replaces the parameters of a blocking query.
    async fn ask(&self, announces: bool, request: &Request, since: Option<WaitOptions>) -> Reply {
        let (holder, id) = self.holder(announces, Instant::now() + ACCEPT_TIMEOUT).await?;
        let replaced: &[&str] = match blocking_query(request).and_then(|query| query.index()) {
            Some(_) => &[STORE_ID, "pretty", "index", "wait"],
            None => &[STORE_ID, "pretty"],
        };
        self.forward(&holder, request, &request.params.clone().without(replaced).with(STORE_ID, id), since)
            .await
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
            // A replica itself knows best whether it leads.
            Err(ForwardError::Failed(error)) if self.0.tracker.location().replication.is_none() => Err(error),
            _ => Ok(()),
        }
    }

    /// The store host, if it is another agent, and the store's ID. Waits until `until` for a host that is away.
    async fn holder(&self, announces: bool, until: Instant) -> Result<(String, String), ForwardError> {
        let Inner { catalog, tracker, .. } = &*self.0;
        let mut changes = tracker.changes();
        let (holder, id) = loop {
            let Location { state, id, .. } = tracker.location();
            if let (Some(host), Some(id)) = (state.host(), id) {
                break (host.to_owned(), id);
            }
            match state {
                StoreState::Starting => {}
                StoreState::Away(_) if Instant::now() < until => {}
                StoreState::Leaderless(_) if Instant::now() < until => {
                    self.0.search.start(catalog.node(), tracker)
                }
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

    /// Pauses before a request that `holder` has not served is sent again. A new leader ends the pause.
    pub(crate) async fn pause_after(&self, holder: &str) {
        let Inner { catalog, tracker, search, .. } = &*self.0;
        if tracker.location().leader() == Some(holder) {
            search.start(catalog.node(), tracker);
        }
        let has_moved = |it: &Option<Location>| {
            it.as_ref().is_some_and(|it| it.replication.is_some() && it.leader() != Some(holder))
        };
        let _ = timeout(PAUSE, tracker.changes().wait_for(has_moved)).await;
    }

    /// Sends a request with its credentials only if the other agent authorizes, since they keep clients from sharing reads.
    async fn forward(
        &self,
        holder: &str,
        request: &Request,
        params: &Params,
        since: Option<WaitOptions>,
    ) -> Reply {
        let has_acls = || mode_of(&self.0.catalog, holder) != Mode::Off;
        let had_acls = has_acls();
        if had_acls {
            self.check_privacy(holder, request)?;
        }
        let credentials = if had_acls { request.credentials } else { Credentials::default() };
        if request.method != Method::GET {
            return self.write(request, params, credentials).await;
        }
        let reply = self.read(request, params, credentials, since).await;
        if had_acls || !has_acls() {
            return reply;
        }
        // It has got rules while the query waited, and has taken the client for anonymous.
        self.check_privacy(holder, request)?;
        self.read_now(request, params, request.credentials).await
    }

    async fn write(&self, request: &Request, params: &Params, credentials: Credentials) -> Reply {
        if upload::has_parts(request) {
            return Box::pin(self.send_in_parts(request, params, credentials)).await;
        }
        let kind = if request.path.starts_with(RENEW) { Kind::Renewal } else { Kind::Write };
        self.send(Outgoing::new(request, write_request_as(request, params, credentials), kind), None).await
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

    async fn read(
        &self,
        request: &Request,
        params: &Params,
        credentials: Credentials,
        since: Option<WaitOptions>,
    ) -> Reply {
        let Some(WaitOptions { index, end }) = since else {
            return self.read_now(request, params, credentials).await;
        };
        // Clients with one token share it, wherever they are.
        let shared = Credentials { from: None, ..credentials };
        let later =
            write_request_as(request, &params.clone().with("index", index).with("wait", WAIT), shared);
        let joined =
            self.join_or_send(&self.0.waiting_reads, Outgoing::new(request, later, Kind::WaitingRead));
        tokio::select! {
            reply = result(&joined) => {
                // A client that came later may have seen a newer state already.
                if joined.is_first || !reply.as_ref().is_ok_and(is_reading) {
                    return reply;
                }
            }
            () = sleep_until(end) => {}
        }
        drop(joined);
        self.read_now(request, params, credentials).await
    }

    /// Reads without blocking. Identical reads share the request until it is sent.
    async fn read_now(&self, request: &Request, params: &Params, credentials: Credentials) -> Reply {
        let body = write_request_as(request, params, credentials);
        result(&self.join_or_send(&self.0.reads, Outgoing::new(request, body, Kind::Read))).await
    }

    fn join_or_send(&self, reads: &SharedReads<Reply>, request: Outgoing) -> ReadHandle<Reply> {
        reads.join(&request.body).unwrap_or_else(|| {
            let forwarder = self.clone();
            reads.begin(request.body.clone(), |joinable| async move {
                forwarder.send(request, Some(joinable)).await
            })
        })
    }
}

async fn result(joined: &ReadHandle<Reply>) -> Reply {
    joined.result().await.unwrap_or(Err(ForwardError::Failed(StoreError::NoLeader)))
}

/// What a request waits for, if it is a blocking query.
pub(crate) fn wait_options(request: &Request) -> Option<WaitOptions> {
    WaitOptions::of(&blocking_query(request)?)
}

fn blocking_query(request: &Request) -> Option<BlockingQuery> {
    request.params.waiting().ok().flatten().filter(|_| request.method == Method::GET)
}
