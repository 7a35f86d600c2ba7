//! Forwards requests to the agent that hosts the store.
//!
//! | file | purpose |
//! |---|---|
//! | `message` | the format of a request and its response |
//! | `shared` | identical reads share one request |
//! | `stale`, `last_known` | `?stale` reads while the store is unreachable |
//! | `invalidation`, `key_index` | writes end the cached responses for their keys |
//! | `leader_search`, `replica_reads` | finding the leader of a replicated store, and `?stale` reads without one |
//! | `send`, `limits` | sends a request once, and limits the requests in flight |
//! | `link`, `frames` | the one channel that carries the requests |
//! | `upload`, `download` | large requests and responses |

pub mod download;
pub(crate) mod errors;
pub mod frames;
mod invalidation;
mod key_index;
mod last_known;
pub mod leader_search;
pub mod limits;
pub(super) mod link;
pub(crate) mod message;
pub(crate) mod replica_reads;
pub(super) mod send;
mod shared;
mod stale;
pub(crate) mod upload;

use std::sync::Arc;

use bytes::Bytes;
use http::Method;
use tidings_agent_access::{Credentials, Gate, Identity, Mode};
use tidings_agent_catalog::LiveCatalog;
use tidings_agent_runtime::log::{ConditionLog, Log};
use tidings_agent_runtime::task::BoxFuture;
use tidings_agent_web::params::Params;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::Response;
use tidings_core::config::Requests;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use self::download::{DOWNLOAD, DOWNLOADS_MAX, INLINE, REFERRAL};
use self::last_known::LastKnown;
use self::leader_search::LeaderSearch;
use self::limits::Permits;
use self::link::Link;
pub(crate) use self::message::STORE_ID;
use self::message::is_reading;
pub use self::message::{read_answer, read_request, write_answer, write_request, write_request_as};
use self::send::{Failure, Outgoing, Progress};
use self::shared::{ReadHandle, SharedReads};
use super::request::{ACL, Kind, StoreRequest, TOKEN_CHANGES, TOKENS};
use super::tracker::StoreTracker;
use super::types::{StoreError, WaitOptions};

/// The wait time of a shared blocking query: the maximum that a client may request.
const WAIT: &str = "10m";

/// Another agent that hosts or leads the store.
#[derive(Clone, Debug)]
pub(super) struct StoreHost {
    pub(super) name: String,
    pub(super) store_id: String,
}

type Reply = Result<Bytes, Failure>;

/// Clones share the limits.
#[derive(Clone)]
pub(super) struct Forwarder(Arc<Inner>);

struct Inner {
    catalog: LiveCatalog,
    tracker: StoreTracker,
    gate: Gate,
    link: Link,
    search: LeaderSearch,
    permits: Permits,
    stream_permits: Permits,
    downloads: Arc<Semaphore>,
    last_known: LastKnown,
    waiting_reads: SharedReads<Reply>,
    reads: SharedReads<Reply>,
    replica_reads: SharedReads<replica_reads::Responses>,
    conditions: ConditionLog,
}

impl Forwarder {
    /// `bounds`: the store's share of the node's requests.
    pub(super) fn new(
        catalog: LiveCatalog,
        tracker: StoreTracker,
        bounds: &Requests,
        log: Log,
        gate: Gate,
    ) -> Self {
        let opening = Request::of_agent(Method::GET, frames::CHANNEL_PATH.to_owned());
        Forwarder(Arc::new(Inner {
            link: Link::new(catalog.node().clone(), tracker.tls().clone(), opening, Some(tracker.clone())),
            search: LeaderSearch::default(),
            permits: Permits::overall(bounds),
            stream_permits: Permits::streams(bounds),
            downloads: Arc::new(Semaphore::new(DOWNLOADS_MAX.into())),
            last_known: LastKnown::default(),
            waiting_reads: SharedReads::default(),
            reads: SharedReads::default(),
            replica_reads: SharedReads::default(),
            conditions: ConditionLog::new(log, "store"),
            catalog,
            tracker,
            gate,
        }))
    }

    /// Sends a request to the store host once.
    pub(super) fn attempt<'a>(
        &'a self,
        host: &'a StoreHost,
        request: &'a StoreRequest<'_>,
        progress: &'a mut Progress,
    ) -> BoxFuture<'a, Result<Response, Failure>> {
        Box::pin(async move {
            let invalidation = self.remote_invalidation(request);
            let result = self.exchange(host, request, progress).await;
            invalidation.finish(&result);
            result
        })
    }

    async fn exchange(
        &self,
        host: &StoreHost,
        request: &StoreRequest<'_>,
        progress: &mut Progress,
    ) -> Result<Response, Failure> {
        // Both are boxed, so that a blocking query keeps no room for the other.
        let bytes = match stale::cache_key(request) {
            Some(key) => Box::pin(self.read_and_keep(host, request, key, progress)).await?,
            None => Box::pin(self.ask(host, request, request.wait, progress)).await?,
        };
        let mut response = read_answer(&bytes).map_err(|error| {
            Failure::Final(StoreError::Unknown(format!(
                "cannot decode the response from the store host: {error}"
            )))
        })?;
        if response.status == REFERRAL {
            response = Box::pin(self.download(host, &request.http)).await?;
        }
        // Releases up to 0.2.0 do not name themselves in a 403.
        Ok(response.refused_by(&host.name))
    }

    /// Follows a referral. A blocking query has already waited.
    async fn download(&self, host: &StoreHost, request: &Request) -> Result<Response, Failure> {
        let permit = download::permit(&self.0.downloads)
            .await
            .inspect_err(|error| self.0.conditions.on_refusal(&error.to_string()))
            .map_err(Failure::Final)?;
        let params = request.params.clone().without(&[STORE_ID, "pretty", "index", "wait"]);
        let params = params.with(STORE_ID, &host.store_id).with(DOWNLOAD, "");
        let credentials = self.credentials_for(&host.name, request)?.unwrap_or_default();
        let (body, sent) = (write_request_as(request, &params, credentials), Instant::now());
        let opened =
            download::open(self.0.catalog.node(), self.0.tracker.tls(), &host.name, body, permit).await;
        opened.map_err(|error| Failure::of(&error, Kind::Read, sent))
    }

    /// Asks the replicas who leads, unless a search is running. The result goes to the tracker.
    pub(super) fn search_leader(&self) {
        self.0.search.start(self.0.catalog.node(), &self.0.tracker);
    }

    /// `wait` replaces the parameters of a blocking query.
    async fn ask(
        &self,
        host: &StoreHost,
        request: &StoreRequest<'_>,
        wait: Option<WaitOptions>,
        progress: &mut Progress,
    ) -> Reply {
        let http = &*request.http;
        let replaced: &[&str] = match request.wait {
            Some(_) => &[STORE_ID, INLINE, DOWNLOAD, "pretty", "index", "wait"],
            None => &[STORE_ID, INLINE, DOWNLOAD, "pretty"],
        };
        let params = http.params.clone().without(replaced).with(STORE_ID, &host.store_id);
        let params = download::with_limit(params, request, stale::cache_key(request).is_some());
        let outgoing = |params: &Params, credentials, kind, progress: &Progress| {
            Outgoing::new(host, request, write_request_as(http, params, credentials), kind, progress)
        };
        let sent = self.credentials_for(&host.name, http)?;
        let credentials = sent.unwrap_or_default();
        if upload::has_parts(request) {
            return Box::pin(self.send_in_parts(host, request, &params, credentials, progress)).await;
        }
        if !request.kind.is_read() {
            return self.send(outgoing(&params, credentials, request.kind, progress), None).await;
        }
        let reply = match wait.filter(|wait| Instant::now() < wait.end) {
            Some(WaitOptions { index, end }) => {
                // Clients with one token share it, wherever they are.
                let shared = Credentials { from: None, ..credentials };
                let watch = outgoing(
                    &params.clone().with("index", index).with("wait", WAIT),
                    shared,
                    Kind::Watch,
                    progress,
                );
                let reply = self.watch(watch, end).await?;
                progress.restart_deadline();
                reply
            }
            None => Some(self.read(outgoing(&params, credentials, Kind::Read, progress)).await?),
        };
        // If the host has got ACLs in the meantime, it has taken the client for anonymous.
        let current = if sent.is_some() { sent } else { self.credentials_for(&host.name, http)? };
        match reply.filter(|_| current == sent) {
            Some(bytes) => Ok(bytes),
            None => self.read(outgoing(&params, current.unwrap_or_default(), Kind::Read, progress)).await,
        }
    }

    /// The credentials to send. A host without ACLs gets none, because they keep clients from sharing reads.
    ///
    /// # Errors
    /// Forwarding would bypass this agent's ACLs, or expose the client's token.
    fn credentials_for(&self, host: &str, request: &Request) -> Result<Option<Credentials>, Failure> {
        let Inner { catalog, gate, tracker, .. } = &*self.0;
        let is_private = || {
            tracker.tls().is_required()
                || catalog.node().view().get(host).is_some_and(|member| gate.is_private(member.addr().ip()))
        };
        let has_secret = matches!(request.credentials.identity, Identity::Proof(_))
            || gate.has_api() && request.path.starts_with(ACL);
        let reason = match tracker.acl_mode_of(catalog, host) {
            _ if [TOKENS, TOKEN_CHANGES].contains(&&*request.path) => return Ok(None),
            mode if gate.mode() == Mode::Enforced && mode != Mode::Enforced => format!(
                "this agent enforces 'access', but the store host \"{host}\" does not; deploy the same ACL \
                 configuration to the store host"
            ),
            Mode::Off => return Ok(None),
            _ if has_secret && !is_private() => format!(
                "cannot forward a token to the store host \"{host}\" because this agent's gossip is not encrypted; \
                 set 'encrypt_key' and 'encrypt_verify_outgoing'"
            ),
            _ => return Ok(Some(request.credentials)),
        };
        Err(Failure::Final(StoreError::Unprotected(reason)))
    }

    /// Waits for a change until `end`. `None`: the caller must read the current state.
    async fn watch(&self, request: Outgoing, end: Instant) -> Result<Option<Bytes>, Failure> {
        let joined = self.join_or_send(&self.0.waiting_reads, request);
        let reply = timeout_at(end, result(&joined)).await.ok().transpose()?;
        // A client that came later may have seen a newer state already.
        Ok(reply.filter(|bytes| joined.is_first || !is_reading(bytes)))
    }

    /// Reads without blocking. Identical reads share the request until it is sent.
    async fn read(&self, request: Outgoing) -> Reply {
        result(&self.join_or_send(&self.0.reads, request)).await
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
    joined.result().await.unwrap_or(Err(Failure::Final(StoreError::NoLeader)))
}
