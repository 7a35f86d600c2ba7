//! Member status as the application sees it (`core/docs/serf.md#status`).
//!
//! | source | contents |
//! |---|---|
//! | `status.rs` | status changes, join and leave intents, member events |
//! | `tags.rs` | updates of this node's tags |
//! | `leave.rs` | this node's graceful leave |
//! | `removal.rs` | force-leave and prune of another member |
//! | `hidden.rs` | live members that a Serf agent has pruned |
//! | `stuck_leaving.rs` | repair of a `leaving` status that does not end |
//! | `reap.rs` | reconnecting to failed members, and reaping |
//! | `non_members.rs` | state about names outside the member table, such as pruned ones |
//! | `intent.rs` | the buffer for intents about unknown members |

pub(crate) mod departures;
mod hidden;
pub mod intent;
mod leave;
pub(super) mod non_members;
mod reap;
pub(super) mod removal;
mod status;
mod stuck_leaving;
pub(crate) mod tags;
