//! Answers `?stale` reads of keys from [`LastKnown`](super::last_known::LastKnown) while the store is unreachable
//! (`adapters/agent/docs/store.md#stale-reads`).

use std::time::Duration;

use bytes::Bytes;
use http::StatusCode;
use percent_encoding::percent_decode_str;
use serde::Deserialize;
use tidings_agent_access::{Caller, Credentials, Level, Resource, Scope};
use tidings_agent_runtime::task::BoxFuture;
use tidings_agent_runtime::threads::bulk;
use tidings_agent_web::params::Params;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{Body, INDEX, Response};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::download::REFERRAL;
use super::last_known::Known;
use super::message::{read_answer, write_request_as};
use super::replica_reads::{self, lasting_outage};
use super::send::{Failure, PAUSE, Progress};
use super::{Forwarder, Reply, STORE_ID, StoreHost};
use crate::request::{KEYS, Kind, StoreRequest};
use crate::tracker::{FAILOVER_TIME, StoreState};
use crate::types::{StoreError, WaitOptions};

/// How long a stale read waits for a store that seems to be unreachable, in case it has just returned.
const GRACE: Duration = Duration::from_millis(50);
/// Parameters that do not change what a read returns.
const NEUTRAL: &[&str] =
    &["index", "wait", "stale", "max_stale", "consistent", "cached", "pretty", "dc", STORE_ID];

/// The key under which the response to a request is kept; `None` unless it is a stale or blocking read of keys. The key
/// includes the client's token, so a response is only recalled for a token that the store host has authorized.
pub(super) fn cache_key<'a>(request: &'a StoreRequest<'_>) -> Option<&'a Bytes> {
    request.cache_key.get_or_init(|| new_cache_key(request)).as_ref()
}

fn new_cache_key(request: &StoreRequest<'_>) -> Option<Bytes> {
    let (http, params) = (&request.http, &request.http.params);
    let is_valid = || !params.has("hash") && params.consistency().is_ok() && params.waiting().is_ok();
    ((request.is_stale || request.wait.is_some()) && request.reads_keys() && is_valid()).then(|| {
        let params = Params::parse(&params.clone().without(NEUTRAL).sorted());
        write_request_as(http, &params, Credentials { from: None, ..http.credentials })
    })
}

/// A read that does not block accepts any index at once.
fn wait_of(request: &StoreRequest<'_>) -> WaitOptions {
    request.wait.unwrap_or(WaitOptions { index: 0, end: Instant::now() })
}

impl Forwarder {
    /// Answers a stale read from the cache or from another replica, which spares the client the retries of a request that
    /// is bound to fail. Never returns while the store is reachable.
    pub(crate) fn stale_response<'a>(&'a self, request: &'a StoreRequest<'_>) -> BoxFuture<'a, Response> {
        Box::pin(async move {
            let WaitOptions { index, end } = wait_of(request);
            let from_cache = async {
                // As with the store, a blocking query waits for a later index, and never gets an earlier one.
                let has_later = self.known_for(request).is_some_and(|known| known.index > index);
                sleep_until(if has_later { Instant::now() } else { end }.max(Instant::now() + GRACE)).await;
                while !self.is_lost() {
                    sleep(PAUSE).await;
                }
                self.recall(request)
            };
            let from_replica = async {
                let _ = timeout_at(end, lasting_outage(&self.0.tracker)).await;
                // The cache responds first.
                let is_cached = self.known_for(request).is_some();
                sleep_until(if is_cached { end.max(Instant::now()) } else { Instant::now() } + 2 * GRACE)
                    .await;
                let mut pause = FAILOVER_TIME;
                loop {
                    match if self.is_lost() { self.ask_replicas(&request.http, index).await } else { None } {
                        Some((response, found)) if found > index || Instant::now() >= end => return response,
                        // Without a leader, nothing changes.
                        Some(_) => sleep_until(end).await,
                        None => {
                            sleep(pause.min(end - Instant::now()).max(PAUSE)).await;
                            pause = pause.saturating_mul(4);
                        }
                    }
                }
            };
            tokio::select! {
                biased;
                Some(response) = from_cache => response,
                response = from_replica => response,
            }
        })
    }

    /// A backup from any replica, unless the store is reachable.
    pub(crate) async fn stale_backup(&self, request: &StoreRequest<'_>) -> Option<Response> {
        if self.is_lost() { Some(self.ask_replicas(&request.http, 0).await?.0) } else { None }
    }

    /// Whether a blocking query keeps waiting despite this error, because it can get a stale response at its end.
    pub(crate) fn outlasts(&self, request: &StoreRequest<'_>, error: &StoreError) -> bool {
        let has_fallback = || match self.known_for(request) {
            Some(known) => known.index == wait_of(request).index,
            None => self.0.tracker.location().replication.is_some(),
        };
        request.is_stale && self.is_unreachable(error) && has_fallback()
    }

    /// The cached response to a stale read that has failed with this error.
    pub(crate) fn recall_after(&self, request: &StoreRequest<'_>, error: &StoreError) -> Option<Response> {
        if request.is_stale && self.is_unreachable(error) { self.recall(request) } else { None }
    }

    async fn ask_replicas(&self, request: &Request, index: u64) -> Option<(Response, u64)> {
        let _permit = self.0.stream_permits.of(Kind::Read).acquire().await.ok()?;
        let credentials_for =
            |replica: &str| Some(self.credentials_for(replica, request).ok()?.unwrap_or_default());
        // Boxed: it would enlarge the future of every stale watch.
        Box::pin(replica_reads::ask(self.0.catalog.node(), &self.0.tracker, request, index, credentials_for))
            .await
    }

    /// Forwards a read that has a [`cache_key`], and keeps the response.
    pub(super) async fn read_and_keep(
        &self,
        host: &StoreHost,
        request: &StoreRequest<'_>,
        key: &Bytes,
        progress: &mut Progress,
    ) -> Reply {
        let index = wait_of(request).index;
        // A client may watch a value that it has not read through this cache.
        if index == 0 || self.known(key).is_none_or(|known| known.index < index) {
            let sent = Instant::now();
            let bytes = self.ask(host, request, None, progress).await?;
            if self.keep(host, key, &bytes, sent).is_none_or(|current| index == 0 || current > index) {
                return Ok(bytes);
            }
        }
        let (is_counted, sent) = (self.0.last_known.start_watch(key, index), Instant::now());
        let mut watch = is_counted.then(|| Watch { forwarder: self, key, index, was_rejected: false });
        let reply = self.ask(host, request, request.wait, progress).await;
        let was_rejected = match &reply {
            Ok(bytes) => self.keep(host, key, bytes, sent).is_none(),
            Err(failure) => !matches!(failure, Failure::Interrupted(_)),
        };
        watch.iter_mut().for_each(|watch| watch.was_rejected = was_rejected);
        reply
    }

    /// Caches the response to a successful read, and returns its index.
    fn keep(&self, host: &StoreHost, key: &Bytes, bytes: &Bytes, sent: Instant) -> Option<u64> {
        let response = read_answer(bytes).ok()?;
        if matches!(response.status, StatusCode::FORBIDDEN | REFERRAL) {
            self.0.last_known.remove(key);
            return response.number(INDEX).filter(|_| response.status == REFERRAL);
        }
        let index = response
            .number(INDEX)
            .filter(|_| matches!(response.status, StatusCode::OK | StatusCode::NOT_FOUND))?;
        let known = Known { response: bytes.clone(), index, confirmed: Instant::now() };
        self.0.last_known.put(&host.store_id, key, known, sent);
        Some(index)
    }

    fn is_unreachable(&self, error: &StoreError) -> bool {
        *error == StoreError::NoLeader
            || matches!(self.0.tracker.state(), StoreState::Away(_) | StoreState::Leaderless(_))
    }

    /// Whether an attempt is likely to fail.
    fn is_lost(&self) -> bool {
        match self.0.tracker.state() {
            StoreState::Away(_) | StoreState::Leaderless(_) => true,
            StoreState::At { .. } => self.0.link.contact().is_lost,
            _ => false,
        }
    }

    /// The last known response to a request, unless the client has seen a later one.
    fn known_for(&self, request: &StoreRequest<'_>) -> Option<Known> {
        self.known(cache_key(request)?).filter(|known| known.index >= wait_of(request).index)
    }

    /// The last known response, unless the store was removed or there is doubt about which store is the right one.
    fn known(&self, key: &Bytes) -> Option<Known> {
        let location = self.0.tracker.location();
        location.state.host().map(drop).or(location.replication.map(drop))?;
        let store_id = location.id.or_else(|| self.0.tracker.used_id())?;
        self.0.last_known.get(&store_id, key, self.0.link.contact().span)
    }

    /// The last known response, if it is recent enough and this agent's rules allow the client to read all of it.
    fn recall(&self, request: &StoreRequest<'_>) -> Option<Response> {
        let (known, request) = (self.known_for(request)?, &*request.http);
        let age = known.confirmed.elapsed();
        if request.params.max_stale().is_some_and(|max| age > max) {
            return None;
        }
        let response = read_answer(&known.response).ok()?;
        let caller = self.0.gate.identify_for(request.credentials, Scope::Status);
        if !bulk::run_now_if(response.body.exceeds(bulk::BYTES), || may_read(&caller, request, &response)) {
            return None;
        }
        caller.record(
            format_args!("GET {}", request.path),
            format_args!(" (stale)"),
            false,
            &response.status.as_u16(),
        );
        Some(response.stale(age))
    }
}

/// Counts as a watch of a cached response while it exists.
struct Watch<'a> {
    forwarder: &'a Forwarder,
    key: &'a Bytes,
    index: u64,
    /// It ended with an error such as 429, so the store host would not have reported a change.
    was_rejected: bool,
}

impl Drop for Watch<'_> {
    fn drop(&mut self) {
        let inner = &self.forwarder.0;
        inner.last_known.end_watch(
            self.key,
            self.index,
            inner.link.contact().span.filter(|_| !self.was_rejected),
        );
    }
}

fn may_read(caller: &Caller, request: &Request, response: &Response) -> bool {
    #[derive(Deserialize)]
    struct Entry {
        #[serde(rename = "Key")]
        key: String,
    }
    let params = &request.params;
    if caller.is_rejected() {
        return false;
    }
    if !params.has("keys") && !params.has("recurse") {
        let key: Vec<u8> = percent_decode_str(&request.path[KEYS.len()..]).collect();
        return caller.sees(Resource::Key, key);
    }
    let Body::Written(json) = &response.body else { return matches!(response.body, Body::Empty) };
    if !params.has("keys") {
        let entries = serde_json::from_slice::<Vec<Entry>>(json.plain());
        return entries
            .is_ok_and(|entries| entries.iter().all(|entry| caller.sees(Resource::Key, &entry.key)));
    }
    // A name that ends with the separator stands for the keys below it.
    let is_folder =
        |name: &str| params.non_empty("separator").is_some_and(|separator| name.ends_with(separator));
    let sees = |name: &String| {
        is_folder(name) && caller.may_any(Level::Read, Resource::Key, name)
            || caller.sees(Resource::Key, name)
    };
    serde_json::from_slice::<Vec<String>>(json.plain()).is_ok_and(|names| names.iter().all(sees))
}
