//! User events, from sending to delivery (`core/docs/serf.md#user-events`).
//!
//! | source | contents |
//! |---|---|
//! | `user_event.rs` | sending and receiving an event |
//! | `dedup/` | dropping duplicates of events and queries |
//! | `delivery.rs` | delivery to the application, which uses the three files below |
//! | `reorder.rs` | the reorder buffer |
//! | `coalesce.rs` | coalescing of user events and member events |
//! | `delivered.rs` | the snapshot's record of delivered events |

pub mod coalesce;
#[doc(hidden)]
pub mod dedup;
pub mod delivered;
pub(super) mod delivery;
mod reorder;
mod user_event;
