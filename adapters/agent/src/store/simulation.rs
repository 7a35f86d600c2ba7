//! The store's calls into the agent's simulation. No release is built with them.

use std::sync::{Arc, OnceLock};

use tidings_replica::{Bug, Host, ProposalFate, Replica, Settings};

pub(crate) static HOOKS: OnceLock<Hooks> = OnceLock::new();

pub(crate) struct Hooks {
    pub(crate) new_replica: fn(Arc<dyn Host>, Settings) -> Replica,
    pub(crate) proposal_fate: fn() -> ProposalFate,
    pub(crate) replica_has_bug: fn(Bug) -> bool,
    /// The deliberate bug of sending a forwarded write again although its outcome is unknown.
    pub(crate) resends_writes: fn() -> bool,
}
