//! Asks the replicas which of them leads. Gossip would tell too, but a few hundred milliseconds later.

use std::sync::Mutex;
use std::time::Duration;

use http::Method;
use tidings_agent_runtime::task;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_web::params::Params;
use tidings_agent_web::request::Request;
use tidings_tokio::Handle;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, timeout};

use super::message::{STORE_ID, write_request};
use crate::tracker::{Claim, Location, StoreTracker};

/// The path at which a replica responds with its term, in decimal, as soon as it leads.
pub const PATH: &str = "/member/store/leader";
/// How long a replica waits to become the leader before it refuses that request.
pub(crate) const WAIT: Duration = Duration::from_secs(2);
/// The shortest time between the starts of two searches that find no new leader.
const INTERVAL: Duration = Duration::from_millis(200);
/// Replicas that are asked in one search. Those that are alive come first.
const ASKED_MAX: usize = 16;

/// All requests of an agent share one search.
#[derive(Default)]
pub(super) struct LeaderSearch(Mutex<Option<JoinHandle<()>>>);

impl LeaderSearch {
    /// Starts a search unless one is running. Its result goes to the tracker.
    pub(super) fn start(&self, node: &Handle, tracker: &StoreTracker) {
        let mut running = lock(&self.0);
        if running.as_ref().is_none_or(JoinHandle::is_finished) {
            *running = Some(task::spawn(search(node.clone(), tracker.clone())));
        }
    }
}

impl Drop for LeaderSearch {
    fn drop(&mut self) {
        lock(&self.0).iter().for_each(JoinHandle::abort);
    }
}

async fn search(node: Handle, tracker: StoreTracker) {
    let Location { id: Some(store_id), replication: Some(replication), .. } = tracker.location() else {
        return;
    };
    let (started, known_term) = (Instant::now(), replication.leader.as_ref().map(|leader| leader.term));
    let request = Request::of_agent(Method::GET, PATH.to_owned());
    let request = write_request(&request, &Params::default().with(STORE_ID, &store_id));
    let mut asked = JoinSet::new();
    let others = replication.live_first(&node).into_iter().filter(|it| *it != node.config().name);
    for replica in others.take(ASKED_MAX) {
        let (node, tls, request) = (node.clone(), tracker.tls().clone(), request.clone());
        asked.spawn(task::boxed(timeout(WAIT, async move {
            let response = tls.ask(&node, &replica, request, WAIT).await.ok()?;
            Some((replica, str::from_utf8(&response).ok()?.parse::<u64>().ok()?))
        })));
    }
    while let Some(response) = asked.join_next().await {
        let Ok(Ok(Some((node, term)))) = response else { continue };
        tracker.on_claim(Claim { store_id: store_id.clone(), node, term, at: Instant::now() });
        if Some(term) > known_term {
            return;
        }
    }
    tokio::time::sleep_until(started + INTERVAL).await;
}
