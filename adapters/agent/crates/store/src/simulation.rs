//! The store's calls into the agent's simulation. No release is built with them.

use std::sync::{Arc, OnceLock};

use tidings_replica::{Bug, Host, ProposalFate, Replica, Settings};

pub static HOOKS: OnceLock<Hooks> = OnceLock::new();

pub struct Hooks {
    pub new_replica: fn(Arc<dyn Host>, Settings) -> Replica,
    pub proposal_fate: fn() -> ProposalFate,
    pub replica_has_bug: fn(Bug) -> bool,
    /// The deliberate bug of sending a forwarded write again although its outcome is unknown.
    pub resends_writes: fn() -> bool,
}
