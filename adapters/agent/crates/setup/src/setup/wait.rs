//! `setup -wait`: waits until this host works for its clients, or names the cause.

use std::fmt;
use std::time::Duration;

use tidings_agent_api::control_api::examine::finding::Finding;
use tidings_agent_api::control_api::host_status::HostStatus;
use tidings_agent_api::control_api::store_status::{Availability, StoreStatus};
use tidings_agent_command::terminal::{Failure, without_control_characters};
use tidings_agent_runtime::util::duration;
use tokio::time::{Instant, sleep, timeout};

use super::agent::{Agent, log_of};
use super::layout::Layout;
use super::report::{listeners, store_problem};
use crate::bundle::Bundle;
use crate::error;

/// Each attempt makes a request to the store, and many hosts may wait at once.
const INTERVAL: Duration = Duration::from_millis(500);
/// An attempt may outlast the wait by this much. The agent needs that long to find out why a request to the store fails.
const ATTEMPT_TIME: Duration = Duration::from_secs(15);

/// Why a host does not work.
enum Cause {
    /// Waiting does not help.
    Outdated(OutdatedBundle),
    Other(String),
}

/// The bundle is from before a replacement of secrets that this server has installed.
pub(super) struct OutdatedBundle(String);

impl OutdatedBundle {
    pub(super) fn find(bundle: &Bundle, status: &HostStatus) -> Option<OutdatedBundle> {
        let history = bundle.known_history();
        let mut servers = status.servers.iter();
        let (name, _) = servers.find(|(_, stamp)| stamp.as_ref().is_some_and(|it| history.predates(it)))?;
        Some(OutdatedBundle(without_control_characters(name)))
    }
}

impl fmt::Display for OutdatedBundle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "this bundle lacks a replacement of the tokens or the CA that the server {} has, so this host still accepts the \
             old ones. Install the current bundle, from the latest copy of the cluster's directory",
            self.0
        )
    }
}

pub(super) async fn until_working(bundle: &Bundle, layout: &Layout, limit: Duration) -> Result<(), Failure> {
    let started = Instant::now();
    loop {
        let time = limit.saturating_sub(started.elapsed()).min(ATTEMPT_TIME) + ATTEMPT_TIME;
        let cause = match timeout(time, check(bundle, layout)).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(Cause::Outdated(why))) => return Err(error(why)),
            Ok(Err(Cause::Other(cause))) => cause,
            Err(_) => format!("The agent does not respond. See {}.", log_of(layout)),
        };
        if started.elapsed() >= limit {
            return Err(error(format_args!(
                "the bundle is installed, but this host does not work after {}. {}",
                duration::format(limit),
                without_control_characters(&cause)
            )));
        }
        sleep(INTERVAL).await;
    }
}

fn described(Finding { seen, advice, .. }: &Finding) -> String {
    format!("{seen} {advice}")
}

/// Checks in the order in which a host starts to work, so that the cause comes before its consequences.
async fn check(bundle: &Bundle, layout: &Layout) -> Result<(), Cause> {
    let fail = |cause: String| Err(Cause::Other(cause));
    let silent =
        |why: String| Cause::Other(format!("The agent does not respond: {why}. See {}.", log_of(layout)));
    let agent = Agent::try_connect(layout).await.map_err(|why| silent(why.to_string()))?;
    let status: HostStatus = agent.try_call("self-check").await.map_err(|why| {
        Cause::Other(format!(
            "The agent cannot check itself: {why}. If Tidings was upgraded, restart the agent."
        ))
    })?;
    if let Some(outdated) = OutdatedBundle::find(bundle, &status) {
        return Err(Cause::Outdated(outdated));
    }
    let store: StoreStatus = agent.try_call("store-status").await.map_err(silent)?;
    if !has_joined(bundle, &status, &store) {
        return fail(not_joined(bundle, layout, &status));
    }
    if store.state == Availability::Unavailable {
        return fail(format!("It cannot use the store. {}", store_problem(bundle, layout, &store)));
    }
    if let Some(failure) = status.failures.first() {
        return fail(described(failure));
    }
    if status.is_starting {
        return fail("The agent is still starting.".to_owned());
    }
    let listeners = listeners(layout).await.map_err(|_| {
        Cause::Other(
            "Its configuration has become invalid. Run this command again for the details.".to_owned(),
        )
    })?;
    match listeners.iter().find(|it| !it.accepts) {
        Some(listener) => fail(format!("{listener}.")),
        None => Ok(()),
    }
}

/// A connection to the store does not depend on gossip, so a request that succeeds proves nothing about this.
fn has_joined(bundle: &Bundle, status: &HostStatus, store: &StoreStatus) -> bool {
    let is_server = bundle.server.is_some();
    let leads_alone = store.replication.as_ref().is_some_and(|it| {
        it.voters == 1 && it.leader.as_ref().is_some_and(|leader| status.servers.contains_key(leader))
    });
    status.servers.len() > is_server.into() || is_server && (bundle.servers.len() == 1 || leads_alone)
}

fn not_joined(bundle: &Bundle, layout: &Layout, status: &HostStatus) -> String {
    let whom = if bundle.server.is_some() { "no other server" } else { "no server" };
    let seen = status.join.as_ref().map(|it| format!(" {}", it.seen)).unwrap_or_default();
    format!(
        "It reaches {whom}.{seen} If the servers are running and port 7946 is open, this host probably has an outdated gossip \
         key: run `tidings init -update`, and install the new bundle. If that does not help, stop the agent, delete {}, and \
         install the bundle again.",
        layout.keyring().display()
    )
}
