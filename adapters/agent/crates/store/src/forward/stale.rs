//! Answers `?stale` reads while the store is unreachable, from the replicas or from
//! [`LastKnown`](super::last_known::LastKnown), whichever is newer (`adapters/agent/docs/store.md#stale-reads`).

use std::convert::Infallible;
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
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::download::REFERRAL;
use super::invalidation::keys_in_path;
use super::last_known::{Known, PendingRead};
use super::message::{read_answer, write_request_as};
use super::replica_reads::{ReplicaCopy, lasting_outage};
use super::send::{Failure, PAUSE, Progress};
use super::{Forwarder, Reply, STORE_ID, StoreHost};
use crate::request::{KEYS, StoreRequest};
use crate::tracker::{FAILOVER_TIME, StoreState};
use crate::types::{StoreError, WaitOptions};

/// How long a stale read waits for a store that seems to be unreachable, in case it has just returned.
const GRACE: Duration = Duration::from_millis(50);
/// The time from a write until its watched keys are read again. A watch normally ends sooner, with the change.
const REFRESH_PAUSE: Duration = Duration::from_millis(500);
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

/// A response to a stale read.
struct Found {
    response: Response,
    /// `u64::MAX` for an error, which ends a blocking query.
    index: u64,
    is_cached: bool,
}

impl Forwarder {
    /// Answers a stale read from the cache or from another replica, which spares the client the retries of a request that
    /// is bound to fail. Never returns while the store is reachable.
    pub(crate) fn stale_response<'a>(&'a self, request: &'a StoreRequest<'_>) -> BoxFuture<'a, Response> {
        Box::pin(async move {
            let WaitOptions { index, end } = wait_of(request);
            // As with the store, a blocking query waits for a later index, and never gets an earlier one.
            let has_later = self.known_for(request).is_some_and(|known| known.index > index);
            let end = if has_later { Instant::now() } else { end };
            let _ = timeout_at(end, lasting_outage(&self.0.tracker)).await;
            sleep(GRACE).await;
            let mut pause = FAILOVER_TIME;
            loop {
                // Boxed: it would enlarge the future of every stale watch.
                let found = if self.is_lost() { Box::pin(self.newest_copy(request)).await } else { None };
                match found {
                    Some(found) if found.index > index || Instant::now() >= end => return found.response,
                    // Without a leader, a replica's copy does not change.
                    Some(Found { is_cached: false, .. }) => sleep_until(end).await,
                    _ => {
                        sleep(pause.min(end - Instant::now()).max(PAUSE)).await;
                        pause = pause.saturating_mul(4);
                    }
                }
            }
        })
    }

    /// A backup from any replica, unless the store is reachable.
    pub(crate) async fn stale_backup(&self, request: &StoreRequest<'_>) -> Option<Response> {
        if self.is_lost() { self.replica_backup(&request.http).await } else { None }
    }

    /// Whether a blocking query keeps waiting despite this error, because it can get a stale response at its end.
    pub(crate) fn outlasts(&self, request: &StoreRequest<'_>, error: &StoreError) -> bool {
        let has_fallback = || match self.known_for(request) {
            Some(known) => known.index == wait_of(request).index,
            None => self.0.tracker.location().replication.is_some(),
        };
        request.is_stale && self.is_unreachable(error) && has_fallback()
    }

    /// The newest copy for a stale read that has failed with this error.
    pub(crate) async fn copy_after(
        &self,
        request: &StoreRequest<'_>,
        error: &StoreError,
    ) -> Option<Response> {
        if !request.is_stale || request.is_snapshot() || !self.is_unreachable(error) {
            return None;
        }
        let found = timeout(FAILOVER_TIME, self.newest_copy(request)).await;
        Some(found.unwrap_or_else(|_| self.recall(request, None))?.response)
    }

    /// The cache answers only if no replica responds with a copy that is as new.
    async fn newest_copy(&self, request: &StoreRequest<'_>) -> Option<Found> {
        let (read, store_id) =
            (cache_key(request).map(|key| self.begin_read(request, key)), self.0.tracker.location().id);
        let copy = self.newest_replica_copy(&request.http, self.recent(request).is_some()).await;
        let copy = match copy {
            Ok(copy) => copy.filter(|copy| {
                copy.index >= wait_of(request).index && !self.is_withheld(&request.http, &copy.response)
            }),
            Err(response) => {
                return self.recall(request, None).or(Some(Found {
                    response,
                    index: u64::MAX,
                    is_cached: false,
                }));
            }
        };
        if let Some(cached) = self.recall(request, copy.as_ref().map(|copy| copy.index)) {
            return Some(cached);
        }
        let ReplicaCopy { response, encoded, index, age } = copy?;
        // Otherwise, the older response would come back when this replica fails too.
        if let (Some(read), Some(store_id), Some(confirmed)) =
            (read, store_id, Instant::now().checked_sub(age))
            && response.number(INDEX).is_some()
        {
            read.put_if_newer(&store_id, Known { response: encoded, index, confirmed });
        }
        Some(Found { response, index, is_cached: false })
    }

    /// Whether this agent's rules deny some of the keys in a replica's response. The replica may have missed a change of a policy.
    fn is_withheld(&self, request: &Request, response: &Response) -> bool {
        let caller = self.0.gate.identify_for(request.credentials, Scope::Status);
        // Only the replicas may know the token.
        request.path.starts_with(KEYS) && !caller.is_rejected() && !may_read(&caller, request, response)
    }

    fn begin_read<'a>(&'a self, request: &StoreRequest<'_>, key: &'a Bytes) -> PendingRead<'a> {
        self.0.last_known.begin_read(key, keys_in_path(&request.http))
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
            let read = self.begin_read(request, key);
            let bytes = self.ask(host, request, None, progress).await?;
            if self.keep(host, &read, &bytes).is_none_or(|current| index == 0 || current > index) {
                return Ok(bytes);
            }
        }
        let (read, mut watch) = (self.begin_read(request, key), self.start_watch(key, index));
        let refresh = async {
            read.overtaken().await;
            // Boxed: it would enlarge the future of every watch.
            Box::pin(self.refresh_after_writes(host, request, key, &mut watch)).await
        };
        let reply = tokio::select! {
            biased;
            reply = self.ask(host, request, request.wait, progress) => reply,
            never = refresh => match never {},
        };
        let was_rejected = match &reply {
            Ok(bytes) => self.keep(host, &read, bytes).is_none(),
            Err(failure) => !matches!(failure, Failure::Interrupted(_)),
        };
        watch.iter_mut().for_each(|watch| watch.was_rejected = was_rejected);
        reply
    }

    /// Caches a watched response again after a write has ended it. A write that changes nothing does not end the watch,
    /// which would then have no response to fall back on.
    async fn refresh_after_writes<'a>(
        &'a self,
        host: &StoreHost,
        request: &StoreRequest<'_>,
        key: &'a Bytes,
        watch: &mut Option<Watch<'a>>,
    ) -> Infallible {
        loop {
            *watch = None;
            sleep(REFRESH_PAUSE).await;
            let read = self.begin_read(request, key);
            if self.known(key).is_none()
                && let Ok(bytes) = self.ask(host, request, None, &mut Progress::new()).await
            {
                self.keep(host, &read, &bytes);
            }
            *watch = self.start_watch(key, wait_of(request).index);
            read.overtaken().await;
        }
    }

    fn start_watch<'a>(&'a self, key: &'a Bytes, index: u64) -> Option<Watch<'a>> {
        let is_counted = self.0.last_known.start_watch(key, index);
        is_counted.then(|| Watch { forwarder: self, key, index, was_rejected: false })
    }

    /// Caches the response to a successful read, and returns its index.
    fn keep(&self, host: &StoreHost, read: &PendingRead<'_>, bytes: &Bytes) -> Option<u64> {
        let response = read_answer(bytes).ok()?;
        if matches!(response.status, StatusCode::FORBIDDEN | REFERRAL) {
            self.0.last_known.remove(read.key);
            return response.number(INDEX).filter(|_| response.status == REFERRAL);
        }
        let index = response
            .number(INDEX)
            .filter(|_| matches!(response.status, StatusCode::OK | StatusCode::NOT_FOUND))?;
        let known = Known { response: bytes.clone(), index, confirmed: Instant::now() };
        read.put(&host.store_id, known);
        Some(index)
    }

    fn is_unreachable(&self, error: &StoreError) -> bool {
        *error == StoreError::NoLeader
            || matches!(self.0.tracker.state(), StoreState::Away(_) | StoreState::Leaderless(_))
    }

    /// Whether an attempt is likely to fail.
    pub(super) fn is_lost(&self) -> bool {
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

    /// The last known response, if it is recent enough for the request.
    fn recent(&self, request: &StoreRequest<'_>) -> Option<Known> {
        let max_stale = request.http.params.max_stale();
        self.known_for(request).filter(|known| max_stale.is_none_or(|max| known.confirmed.elapsed() <= max))
    }

    /// The recent response, if its index is `above` this one, and this agent's rules allow the client to read all of it.
    fn recall(&self, request: &StoreRequest<'_>, above: Option<u64>) -> Option<Found> {
        let (known, request) = (self.recent(request).filter(|it| Some(it.index) > above)?, &*request.http);
        let response = read_answer(&known.response).ok()?;
        let caller = self.0.gate.identify_for(request.credentials, Scope::Status);
        if !may_read(&caller, request, &response) {
            return None;
        }
        caller.record(
            format_args!("GET {}", request.path),
            format_args!(" (stale)"),
            false,
            &response.status.as_u16(),
        );
        Some(Found {
            response: response.stale(known.confirmed.elapsed()),
            index: known.index,
            is_cached: true,
        })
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

/// Whether the caller may read every key in the response.
fn may_read(caller: &Caller, request: &Request, response: &Response) -> bool {
    bulk::run_now_if(response.body.exceeds(bulk::BYTES), || sees_all_keys(caller, request, response))
}

fn sees_all_keys(caller: &Caller, request: &Request, response: &Response) -> bool {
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
