//! Answers `?stale` reads of keys from [`LastKnown`](super::last_known::LastKnown) while the store is unreachable
//! (`adapters/agent/docs/store-reference.md#stale-reads`).

use std::time::Duration;

use bytes::Bytes;
use http::{Method, StatusCode};
use percent_encoding::percent_decode_str;
use serde::Deserialize;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::last_known::Known;
use super::limits::Kind;
use super::message::{read_answer, write_request_as};
use super::replica_reads::{self, FAILOVER_TIME, lasting_outage};
use super::upload::SNAPSHOT;
use super::{ForwardError, Forwarder, KEYS, PAUSE, Reply, STORE_ID};
use crate::access::{Caller, Credentials, Level, Mode, Resource};
use crate::store::announce::mode_of;
use crate::store::tracker::StoreState;
use crate::store::types::{StoreError, WaitOptions};
use crate::web::params::Params;
use crate::web::request::Request;
use crate::web::response::{Body, INDEX, Response};

/// How long a stale read waits for a store that seems to be unreachable, in case it has just returned.
const GRACE: Duration = Duration::from_millis(50);
/// Parameters that do not change what a read returns.
const NEUTRAL: &[&str] =
    &["index", "wait", "stale", "max_stale", "consistent", "cached", "pretty", "dc", STORE_ID];

pub(crate) fn is_stale_read(request: &Request) -> bool {
    request.method == Method::GET && request.path != SNAPSHOT && request.params.consistency() == Ok("stale")
}

pub(super) enum Read {
    /// The store host's response, or why there is none.
    Fresh(Reply),
    Recalled(Response),
}

/// The key under which the response to a request is kept; `None` unless it is a stale or blocking read of keys. The key
/// includes the client's token, so a response is only recalled for a token that the store host has authorized.
fn cache_key(request: &Request) -> Option<Bytes> {
    let params = &request.params;
    if request.method != Method::GET
        || !request.path.starts_with(KEYS)
        || params.has("page")
        || params.has("hash")
    {
        return None;
    }
    let (consistency, waiting) = (params.consistency().ok()?, params.waiting().ok()?);
    (consistency == "stale" || waiting.is_some()).then(|| {
        let params = Params::parse(&params.clone().without(NEUTRAL).sorted());
        write_request_as(request, &params, Credentials { from: None, ..request.credentials })
    })
}

impl Forwarder {
    /// Returns the first response of the leader, the cache and another replica.
    pub(super) async fn read_stale(&self, request: &Request, since: Option<WaitOptions>) -> Read {
        let WaitOptions { index, end } = since.unwrap_or(WaitOptions { index: 0, end: Instant::now() });
        let from_leader = async {
            loop {
                match self.read_through_cache(false, request, since).await {
                    Read::Fresh(reply) if self.is_unreachable(&reply) && Instant::now() < end => {
                        sleep(PAUSE).await
                    }
                    read => return read,
                }
            }
        };
        let from_replica = async {
            let _ = timeout_at(end, lasting_outage(&self.0.tracker)).await;
            // The cache responds first.
            let is_cached =
                cache_key(request).and_then(|key| self.known(&key)).is_some_and(|it| it.index >= index);
            sleep_until(if is_cached { end.max(Instant::now()) } else { Instant::now() } + 2 * GRACE).await;
            loop {
                let is_lost = self.is_away() || self.0.link.contact().is_lost;
                match if is_lost { self.ask_replicas(request, index).await } else { None } {
                    Some((response, found)) if found > index || Instant::now() >= end => return response,
                    // Without a leader, nothing changes.
                    Some(_) => sleep_until(end).await,
                    None => sleep(if Instant::now() < end { FAILOVER_TIME } else { PAUSE }).await,
                }
            }
        };
        tokio::select! {
            biased;
            read = from_leader => read,
            response = from_replica => Read::Recalled(response),
        }
    }

    async fn ask_replicas(&self, request: &Request, index: u64) -> Option<(Response, u64)> {
        let _permit = self.0.stream_permits.of(Kind::Read).acquire().await.ok()?;
        let credentials_for = |replica: &str| match mode_of(&self.0.catalog, replica) {
            mode if self.0.gate.mode() == Mode::Enforced && mode != Mode::Enforced => None,
            Mode::Off => Some(Credentials::default()),
            _ => self.check_privacy(replica, request).ok().map(|()| request.credentials),
        };
        replica_reads::ask(self.0.catalog.node(), self.0.tracker.location(), request, index, credentials_for)
            .await
    }

    /// Forwards a request. `since` replaces the parameters of a blocking query.
    pub(super) async fn read_through_cache(
        &self,
        announces: bool,
        request: &Request,
        since: Option<WaitOptions>,
    ) -> Read {
        match if announces { None } else { cache_key(request) } {
            // Boxed: it would enlarge the future of every request.
            Some(key) => Box::pin(self.read_or_recall(request, key, since)).await,
            None => Read::Fresh(self.ask(announces, request, since).await),
        }
    }

    /// Forwards a read that has a [`cache_key`]. A stale read falls back to the last known response.
    async fn read_or_recall(&self, request: &Request, key: Bytes, since: Option<WaitOptions>) -> Read {
        let WaitOptions { index, end } = since.unwrap_or(WaitOptions { index: 0, end: Instant::now() });
        if !request.params.has("stale") {
            return Read::Fresh(self.read_and_keep(request, &key, index, end).await);
        }
        // As with the store, a blocking query waits for a later index, and never gets an earlier one.
        let due = || {
            let known = self.known(&key).filter(|known| known.index >= index)?;
            Some(if known.index > index { Instant::now() } else { end })
        };
        let from_store = async {
            loop {
                let reply = self.read_and_keep(request, &key, index, end).await;
                match due().filter(|_| self.is_unreachable(&reply)) {
                    None => return Read::Fresh(reply),
                    Some(due) if due > Instant::now() => sleep(PAUSE).await,
                    Some(_) => {
                        return self.recall(request, &key, index).map_or(Read::Fresh(reply), Read::Recalled);
                    }
                }
            }
        };
        // Spares the client the retries of a request that is bound to fail.
        let from_cache = async {
            sleep_until(due().unwrap_or(end).max(Instant::now() + GRACE)).await;
            while !self.is_away() && !self.0.link.contact().is_lost {
                sleep(PAUSE).await;
            }
            self.recall(request, &key, index)
        };
        tokio::select! {
            biased;
            read = from_store => read,
            Some(response) = from_cache => Read::Recalled(response),
        }
    }

    /// Forwards a read that blocks until `end` unless `index` is 0, and keeps the response.
    async fn read_and_keep(&self, request: &Request, key: &Bytes, index: u64, end: Instant) -> Reply {
        // A client may watch a value that it has not read through this cache.
        if index == 0 || self.known(key).is_none_or(|known| known.index < index) {
            let (reply, current) = self.ask_and_keep(request, key, None).await;
            if index == 0 || current.is_none_or(|current| current > index) {
                return reply;
            }
        }
        let is_counted = self.0.last_known.start_watch(key, index);
        let mut watch = is_counted.then(|| Watch { forwarder: self, key, index, was_rejected: false });
        let (reply, current) = self.ask_and_keep(request, key, Some(WaitOptions { index, end })).await;
        if let Some(watch) = &mut watch {
            watch.was_rejected = current.is_none() && !self.is_unreachable(&reply);
        }
        reply
    }

    /// Also returns the index of a successful read.
    async fn ask_and_keep(
        &self,
        request: &Request,
        key: &Bytes,
        since: Option<WaitOptions>,
    ) -> (Reply, Option<u64>) {
        let (store_id, sent) = (self.0.tracker.location().id, Instant::now());
        let reply = self.ask(false, request, since).await;
        let Ok(bytes) = &reply else { return (reply, None) };
        let Ok(response) = read_answer(bytes) else { return (reply, None) };
        let index = response.number(INDEX);
        match (response.status, index, store_id.or_else(|| self.0.tracker.location().id)) {
            (StatusCode::OK | StatusCode::NOT_FOUND, Some(index), Some(store_id)) => {
                self.0.last_known.put(
                    &store_id,
                    key,
                    Known { response: bytes.clone(), index, confirmed: Instant::now() },
                    sent,
                );
                return (reply, Some(index));
            }
            (StatusCode::FORBIDDEN, ..) => self.0.last_known.remove(key),
            _ => {}
        }
        (reply, None)
    }

    pub(super) fn is_unreachable(&self, reply: &Reply) -> bool {
        matches!(reply, Err(ForwardError::Failed(error)) if *error == StoreError::NoLeader || self.is_away())
    }

    pub(super) fn is_away(&self) -> bool {
        matches!(self.0.tracker.state(), StoreState::Away(_) | StoreState::Leaderless(_))
    }

    /// The last known response, unless the store was removed or there is doubt about which store is the right one.
    pub(super) fn known(&self, key: &Bytes) -> Option<Known> {
        let location = self.0.tracker.location();
        location.state.host().map(drop).or(location.replication.map(drop))?;
        let store_id = location.id.or_else(|| self.0.tracker.used_id())?;
        self.0.last_known.get(&store_id, key, self.0.link.contact().span)
    }

    /// The last known response, if it is recent enough and this agent's rules allow the client to read all of it.
    fn recall(&self, request: &Request, key: &Bytes, index: u64) -> Option<Response> {
        let known = self.known(key).filter(|known| known.index >= index)?;
        let age = known.confirmed.elapsed();
        let response = read_answer(&known.response).ok()?;
        let caller = self.0.gate.identify(request.credentials);
        if request.params.max_stale().is_some_and(|max| age > max) || !may_read(&caller, request, &response) {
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
