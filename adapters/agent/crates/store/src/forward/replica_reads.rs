//! Asks the replicas for their copies, which answer `?stale` reads while the store has no leader
//! (`adapters/agent/docs/store.md#stale-reads`).

use std::cmp::Reverse;
use std::time::Duration;

use bytes::Bytes;
use http::StatusCode;
use tidings_agent_runtime::task;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{INDEX, LAST_CONTACT, Response};
use tidings_core::Status;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

use super::Forwarder;
use super::download::{DOWNLOAD, INLINE};
use super::message::{STORE_ID, is_reading, read_answer, write_request_as};
use crate::request::Kind;
use crate::tracker::{FAILOVER_TIME, Location, StoreState, StoreTracker};

/// The parameter that asks a replica to read its own copy.
pub(crate) const OWN_COPY: &str = "store-copy";
/// Time for one replica to accept a read, which takes two round trips.
pub(crate) const ACCEPT_TIMEOUT: Duration = Duration::from_millis(750);
/// For this agent's own replica, the timeout includes the work.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(300);
/// How long an agent that has a copy waits for a newer one from a live replica.
const LIVE_WAIT: Duration = Duration::from_secs(1);
/// The same for a replica that is marked as failed. It may have just become reachable again.
const FAILED_WAIT: Duration = Duration::from_millis(150);

/// Waits until there has been no leader for [`FAILOVER_TIME`].
pub(super) async fn lasting_outage(tracker: &StoreTracker) {
    tracker.wait_for_lasting(FAILOVER_TIME, |state| matches!(state, StoreState::Leaderless(_))).await;
}

/// Encoded responses, each with the name of its replica.
pub(super) type Responses = Vec<(String, Bytes)>;

struct ReplicaRequest {
    replica: String,
    body: Bytes,
    is_alive: bool,
}

/// A replica's response to a successful read.
pub(super) struct ReplicaCopy {
    pub(super) response: Response,
    pub(super) encoded: Bytes,
    pub(super) index: u64,
    pub(super) age: Duration,
}

impl ReplicaCopy {
    /// `None`: the response is malformed, or too old for the request.
    ///
    /// # Errors
    /// The replica has responded with this error.
    fn decode(replica: &str, encoded: Bytes, request: &Request) -> Result<Option<ReplicaCopy>, Response> {
        let Ok(response) = read_answer(&encoded) else { return Ok(None) };
        if !matches!(response.status, StatusCode::OK | StatusCode::NOT_FOUND) {
            return Err(response.refused_by(replica));
        }
        let age = Duration::from_millis(response.number(LAST_CONTACT).unwrap_or(0));
        let index = response.number(INDEX).unwrap_or(u64::MAX);
        let is_recent = request.params.max_stale().is_none_or(|max| age <= max);
        Ok(is_recent.then_some(ReplicaCopy { response, encoded, index, age }))
    }
}

impl Forwarder {
    /// The copy with the highest index among those that are recent enough. `has_copy`: the cache can answer instead.
    ///
    /// # Errors
    /// A replica has denied the read, or there are only errors.
    pub(super) async fn newest_replica_copy(
        &self,
        request: &Request,
        has_copy: bool,
    ) -> Result<Option<ReplicaCopy>, Response> {
        let requests = self.replica_requests(request);
        if requests.is_empty() {
            return Ok(None);
        }
        // Identical reads share the connections, which each replica would otherwise get for every client.
        let bodies = requests.iter().flat_map(|it| it.body.iter().copied());
        let (key, forwarder) = (bodies.chain([has_copy.into()]).collect(), self.clone());
        let shared = self.0.replica_reads.begin(key, |joinable| async move {
            let _joinable = joinable;
            forwarder.gather(requests, has_copy).await
        });
        let (mut copies, mut failure) = (Vec::new(), None);
        for (replica, encoded) in shared.result().await.unwrap_or_default() {
            match ReplicaCopy::decode(&replica, encoded, request) {
                Ok(copy) => copies.extend(copy),
                // The others may have missed a revocation.
                Err(error) if error.status == StatusCode::FORBIDDEN => return Err(error),
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        let newest = copies.into_iter().max_by_key(|it| (it.index, Reverse(it.age)));
        failure.filter(|_| newest.is_none()).map_or(Ok(newest), Err)
    }

    /// Asks all replicas at once, and waits only briefly for the rest once there is a copy.
    async fn gather(&self, requests: Vec<ReplicaRequest>, has_copy: bool) -> Responses {
        let permit = self.0.stream_permits.of(Kind::Read).acquire();
        let mut permit = match has_copy {
            true => timeout(LIVE_WAIT, permit).await.ok().and_then(Result::ok),
            false => permit.await.ok(),
        };
        if permit.is_none() {
            return Vec::new();
        }
        let mut live = requests.iter().filter(|it| it.is_alive).count();
        let (mut asked, mut responses) = (JoinSet::new(), Vec::new());
        for ReplicaRequest { replica, body, is_alive } in requests {
            let (node, tls) = (self.0.catalog.node().clone(), self.0.tracker.tls().clone());
            asked.spawn(task::boxed(async move {
                let response = tls.ask(&node, &replica, body, ACCEPT_TIMEOUT).await.ok();
                (replica, is_alive, response)
            }));
        }
        let mut first_copy = has_copy.then(Instant::now);
        loop {
            let next = match first_copy {
                None => asked.join_next().await,
                Some(at) if live > 0 => timeout_at(at + LIVE_WAIT, asked.join_next()).await.unwrap_or(None),
                Some(at) => {
                    // Failed replicas must not limit the rate of reads.
                    drop(permit.take());
                    timeout_at(at + FAILED_WAIT, asked.join_next()).await.unwrap_or(None)
                }
            };
            let Some(Ok((replica, is_alive, response))) = next else { return responses };
            live -= usize::from(is_alive);
            first_copy = first_copy.or(response.as_ref().is_some_and(is_reading).then(Instant::now));
            responses.extend(response.map(|response| (replica, response)));
        }
    }

    /// The first backup that is recent enough, or the first error. Backups are too large to get one from every replica.
    pub(super) async fn replica_backup(&self, request: &Request) -> Option<Response> {
        let _permit = self.0.stream_permits.of(Kind::Read).acquire().await.ok()?;
        let node = self.0.catalog.node();
        for ReplicaRequest { replica, body, .. } in self.replica_requests(request) {
            let within = if replica == node.config().name { BACKUP_TIMEOUT } else { ACCEPT_TIMEOUT };
            let Ok(encoded) = self.0.tracker.tls().ask(node, &replica, body, within).await else { continue };
            match ReplicaCopy::decode(&replica, encoded, request) {
                Ok(None) => {}
                Ok(Some(ReplicaCopy { response, .. })) | Err(response) => return Some(response),
            }
        }
        None
    }

    /// One for each replica that may get the client's token: this agent's, then the live ones, then the rest.
    fn replica_requests(&self, request: &Request) -> Vec<ReplicaRequest> {
        let Location { id: Some(id), replication: Some(replication), .. } = self.0.tracker.location() else {
            return Vec::new();
        };
        let replaced = [STORE_ID, OWN_COPY, INLINE, DOWNLOAD, "pretty", "index", "wait", "max_stale"];
        let params = request.params.clone().without(&replaced).with(STORE_ID, id).with(OWN_COPY, "");
        let node = self.0.catalog.node();
        let encode = |replica: String| {
            let credentials = self.credentials_for(&replica, request).ok()?.unwrap_or_default();
            let is_alive = node.view().get(&replica).is_some_and(|it| it.status() == Status::Alive);
            Some(ReplicaRequest { replica, body: write_request_as(request, &params, credentials), is_alive })
        };
        replication.live_first(node).into_iter().filter_map(encode).collect()
    }
}
