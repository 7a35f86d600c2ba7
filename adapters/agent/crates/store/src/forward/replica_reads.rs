//! Answers `?stale` reads from any replica while the store has no leader
//! (`adapters/agent/docs/store.md#stale-reads`).

use std::time::Duration;

use http::StatusCode;
use tidings_agent_access::Credentials;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{INDEX, LAST_CONTACT, Response};
use tidings_tokio::Handle;

use super::download::{DOWNLOAD, INLINE};
use super::message::{STORE_ID, read_answer, write_request_as};
use crate::request::SNAPSHOT;
use crate::tracker::{FAILOVER_TIME, Location, StoreState, StoreTracker};

/// The parameter that asks a replica to read its own copy.
pub(crate) const OWN_COPY: &str = "store-copy";
/// Time for one replica to accept a read, which takes two round trips.
pub(crate) const ACCEPT_TIMEOUT: Duration = Duration::from_millis(750);
/// For this agent's own replica, the timeout includes the work.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(300);

/// Waits until there has been no leader for [`FAILOVER_TIME`].
pub(super) async fn lasting_outage(tracker: &StoreTracker) {
    tracker.wait_for_lasting(FAILOVER_TIME, |state| matches!(state, StoreState::Leaderless(_))).await;
}

/// The first response that is recent enough and has at least this index, and its index.
/// `credentials_for` returns `None` for a replica that must not get the request.
pub(super) async fn ask(
    node: &Handle,
    tracker: &StoreTracker,
    request: &Request,
    index: u64,
    credentials_for: impl Fn(&str) -> Option<Credentials>,
) -> Option<(Response, u64)> {
    let Location { id, replication, .. } = tracker.location();
    let params = request.params.clone().without(&[
        STORE_ID,
        OWN_COPY,
        INLINE,
        DOWNLOAD,
        "pretty",
        "index",
        "wait",
        "max_stale",
    ]);
    let params = params.with(STORE_ID, id?).with(OWN_COPY, "");
    for replica in replication?.live_first(node) {
        let Some(credentials) = credentials_for(&replica) else { continue };
        let body = write_request_as(request, &params, credentials);
        let is_own_backup = request.path == SNAPSHOT && replica == node.config().name;
        let within = if is_own_backup { BACKUP_TIMEOUT } else { ACCEPT_TIMEOUT };
        let bytes = tracker.tls().ask(node, &replica, body, within);
        let Some(response) = bytes.await.ok().and_then(|bytes| read_answer(&bytes).ok()) else {
            continue;
        };
        if !matches!(response.status, StatusCode::OK | StatusCode::NOT_FOUND) {
            return Some((response.refused_by(&replica), u64::MAX));
        }
        let age = Duration::from_millis(response.number(LAST_CONTACT).unwrap_or(0));
        let found = response.number(INDEX).unwrap_or(u64::MAX);
        if found >= index && request.params.max_stale().is_none_or(|max| age <= max) {
            return Some((response, found));
        }
    }
    None
}
