//! `setup -wait`: waits until this host works for its clients, or names the cause.

use std::time::Duration;

use tidings_agent_api::control_api::examine::finding::Finding;
use tidings_agent_api::control_api::host_status::HostStatus;
use tidings_agent_api::control_api::store_status::{Availability, StoreStatus};
use tidings_agent_command::terminal::{Failure, without_control_characters};
use tidings_agent_runtime::util::duration;
use tidings_client::Error;
use tokio::time::{Instant, sleep, timeout};

use super::agent::{Agent, log_of};
use super::layout::Layout;
use super::outdated::OutdatedBundle;
use super::report::{listeners, store_problem};
use super::systemd::logged_problems;
use crate::bundle::Bundle;
use crate::error;

/// Each attempt makes a request to the store, and many hosts may wait at once.
const INTERVAL: Duration = Duration::from_millis(500);
/// An attempt may outlast the wait by this much. The agent needs that long to find out why a request to the store fails.
const ATTEMPT_TIME: Duration = Duration::from_secs(15);

/// Why a host does not work.
enum Cause {
    /// The agent is not running, or stops again and again.
    Down(String),
    Other(String),
}

/// Returns the agent's status once the host works, or once its bundle turns out to be outdated, which waiting does not fix.
pub(super) async fn until_working(
    bundle: &Bundle,
    layout: &Layout,
    limit: Duration,
) -> Result<HostStatus, Failure> {
    let (started, mut has_responded, mut has_restarted) = (Instant::now(), false, false);
    loop {
        let time = limit.saturating_sub(started.elapsed()).min(ATTEMPT_TIME) + ATTEMPT_TIME;
        let cause = match timeout(time, check(bundle, layout)).await {
            Ok(Ok(status)) => return Ok(status),
            Ok(Err(cause)) => cause,
            Err(_) => Cause::Down("timed out".to_owned()),
        };
        // An agent that keeps restarting has other symptoms in between.
        has_restarted |= has_responded && matches!(cause, Cause::Down(_));
        has_responded |= !matches!(cause, Cause::Down(_));
        if started.elapsed() >= limit {
            let cause = match cause {
                Cause::Other(cause) if !has_restarted => cause,
                Cause::Other(cause) => {
                    format!("{cause} The agent has also restarted. {}", why_down(layout).await)
                }
                Cause::Down(why) => format!("The agent does not respond: {why}. {}", why_down(layout).await),
            };
            return Err(error(format_args!(
                "the bundle is installed, but this host does not work after {}. {}",
                duration::format(limit),
                without_control_characters(&cause)
            )));
        }
        sleep(INTERVAL).await;
    }
}

async fn why_down(layout: &Layout) -> String {
    let problems = if layout.service_user.is_some() { logged_problems().await } else { Vec::new() };
    let quoted =
        if problems.is_empty() { String::new() } else { format!(", which says: {}", problems.join(" / ")) };
    format!(
        "An agent stops if another member has its name, so check that the hostname is unique. See {}{quoted}",
        log_of(layout)
    )
}

fn described(Finding { seen, advice, .. }: &Finding) -> String {
    format!("{seen} {advice}")
}

/// Checks in the order in which a host starts to work, so that the cause comes before its consequences.
async fn check(bundle: &Bundle, layout: &Layout) -> Result<HostStatus, Cause> {
    let fail = |cause: String| Err(Cause::Other(cause));
    let agent = Agent::try_connect(layout).await.map_err(|why| Cause::Down(why.to_string()))?;
    let status: HostStatus = agent.try_call("self-check").await.map_err(|why| match why {
        Error::Agent(why) => Cause::Other(format!(
            "The agent cannot check itself: {why}. If Tidings was upgraded, restart the agent."
        )),
        why => Cause::Down(why.to_string()),
    })?;
    if OutdatedBundle::find(bundle, &status).is_some() {
        return Ok(status);
    }
    let store: StoreStatus =
        agent.try_call("store-status").await.map_err(|why| Cause::Down(why.to_string()))?;
    if !has_joined(bundle, &status, &store) {
        return fail(not_joined(bundle, layout, &status));
    }
    if store.state == Availability::Unavailable {
        // A host that reaches no replica cannot tell that from a store without a leader.
        let is_cut_off = store.id.is_some() && store.responding_servers() <= bundle.server.is_some().into();
        let hint = if is_cut_off {
            "No other server responds, so first check that it can reach them on TCP port 7946. "
        } else {
            ""
        };
        return fail(format!("It cannot use the store. {hint}{}", store_problem(bundle, layout, &store)));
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
        None => Ok(status),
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
