//! Joining a cluster (`core/docs/gossip.md#joining`).
//!
//! | source | contents |
//! |---|---|
//! | `join.rs`, `join_table.rs` | a join through given addresses |
//! | `seeds.rs` | repeated joins through seed addresses |
//! | `first_attempt.rs` | how long events and queries wait for a join |
//! | `reconnect.rs` | finding former members again, without merging with another cluster |
//! | `push_pull.rs` | scheduling a push/pull, and merging its members |
//! | `catch_up.rs` | correcting the member list after a suspension |
//! | `stream_outcomes.rs` | the effects of a completed or failed stream |

pub(super) mod catch_up;
pub(crate) mod first_attempt;
mod join;
pub(crate) mod join_table;
pub(crate) mod push_pull;
pub(crate) mod reconnect;
pub(super) mod seeds;
mod stream_outcomes;
