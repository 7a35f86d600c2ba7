//! Queries, and the features that are built on them (`core/docs/serf.md#queries`).
//!
//! | source | contents |
//! |---|---|
//! | `send.rs` | sending a query and collecting its responses |
//! | `respond.rs` | receiving a query: delivery, ack, response, relay |
//! | `decline.rs` | reporting that there will be no response |
//! | `open_queries.rs`, `expected_replies.rs` | the state of running queries |
//! | `filter.rs`, `re2.rs` | node and tag filters |
//! | `internal.rs`, `keys.rs` | the `_serf_` queries: name conflicts and key rotation |
//! | `tallies.rs` | counting responses; how to add an internal query |
//! | `tidings_only.rs` | the filter that excludes Serf members |
//! | `event_receipts.rs` | which members have received an event |
//! | `evidence.rs` | the members' reports for a diagnosis |
//! | `large_messages.rs`, `direct_push.rs`, `transfer.rs` | events, queries and responses that exceed a datagram |

mod decline;
mod direct_push;
pub(super) mod event_receipts;
mod evidence;
pub(super) mod expected_replies;
pub mod filter;
pub(super) mod internal;
pub mod keys;
pub(super) mod large_messages;
pub(super) mod open_queries;
mod re2;
mod respond;
pub(super) mod send;
pub(super) mod tallies;
mod tidings_only;
mod transfer;
