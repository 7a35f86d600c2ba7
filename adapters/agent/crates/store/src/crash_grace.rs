//! Lets the sessions of a node outlive a crash of its agent.
//!
//! A crash is detected within about two seconds, which is less than a supervisor may need to restart the agent. The
//! applications on that host are still running, and should keep their locks. A host that stops responding gets no grace
//! period, because detecting that already takes longer.

use std::time::Duration;

use tidings_agent_catalog::LiveCatalog;
use tidings_core::Status;
use tidings_core::registry::check::Health;

/// Counted from the first failed probe: 5 s for the agent to come back, and 1 s to rejoin.
const GRACE: Duration = Duration::from_secs(6);

/// What a node's membership means for the sessions that depend on `serfHealth`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Liveness {
    NotFailed,
    /// The node is marked as failed, but its agent may still come back. The caller must check again later.
    InGrace,
    Lost,
}

/// Every member records crashes, so the result does not depend on which agent led the store at the time.
pub(super) async fn liveness(catalog: &LiveCatalog, name: &str) -> Liveness {
    if catalog.snapshot().node(name).and_then(|node| node.membership()) != Some(Health::Critical) {
        return Liveness::NotFailed;
    }
    let name = name.to_owned();
    let is_lost = catalog.node().inspect(move |node| {
        // The catalog may be behind the node.
        node.members().get(&name).is_none_or(|member| member.status() != Status::Alive)
            && node.time_since_crash(&name).is_none_or(|time| time >= GRACE)
    });
    if is_lost.await.unwrap_or(false) { Liveness::Lost } else { Liveness::InGrace }
}
