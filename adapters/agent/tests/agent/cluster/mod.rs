//! One agent hosts the store, and the others forward to it. These tests need real processes, for their sockets, memory or
//! commands. The rest are in `tests/simulation/single`.

mod channel;
mod early;
mod elsewhere;
mod large;
mod recorded;
mod released;
mod threads;

use crate::support::{Agent, AgentBuilder, Http as _};

/// An agent that keeps its addresses and data across restarts, and quickly rejoins the members that it knew.
pub(crate) fn member(name: &str) -> AgentBuilder {
    Agent::named(name).data_dir().fixed_addresses().flags("-retry-interval=1s")
}

/// Waits until an agent knows which member hosts the store.
#[track_caller]
fn wait_for_store(agent: &Agent) {
    agent.get("/v1/kv/?keys").until(|response| response.status != 501);
}
