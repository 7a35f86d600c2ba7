//! Applies alive, suspect and dead messages to the member table (`core/docs/gossip.md#precedence`).
//!
//! | source | contents |
//! |---|---|
//! | `merge.rs` | every change of a member's state, and this node's refutation |
//! | `admission.rs` | the checks that a claim must pass first |
//! | `precedence.rs` | which claim overrides which |
//! | `incarnation_limit.rs` | the bound on forged incarnations |
//! | `refutations.rs` | resending a refutation that an accuser has missed |
//! | `own_failures.rs` | how a member learns that it was declared failed |
//! | `address_change.rs` | whether a name may move to another address |
//! | `address_conflict.rs` | pinging the old address to decide that |
//! | `verification.rs` | pinging a member whose return or departure is in question |
//! | `announce.rs` | gossiping an accepted claim |
//! | `own_name.rs` | testing another address that claims this node's name |

mod address_change;
pub(super) mod address_conflict;
pub(crate) mod admission;
pub(super) mod announce;
mod incarnation_limit;
pub(crate) mod merge;
pub(crate) mod own_failures;
pub(crate) mod own_name;
mod precedence;
pub(crate) mod refutations;
pub(crate) mod verification;
