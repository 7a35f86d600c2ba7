//! Queries, and the features that are built on them (`core/docs/serf.md#queries`).
//!
//! | source | contents |
//! |---|---|
//! | `send.rs` | sending a query and collecting its responses |
//! | `respond.rs` | receiving a query: delivery, ack, response, relay |
//! | `open_queries.rs`, `expected_replies.rs` | the state of running queries |
//! | `filter.rs`, `re2.rs` | node and tag filters |
//! | `internal.rs`, `keys.rs` | the `_serf_` queries: name conflicts and key rotation |
//! | `tallies.rs` | counting responses; how to add an internal query |
//! | `tidings_only.rs` | the filter that excludes Serf members |
//! | `event_receipts.rs` | which members have received an event |
//! | `evidence.rs` | the members' reports for a diagnosis |
//! | `large_messages.rs`, `direct_push.rs`, `transfer.rs` | events, queries and responses that exceed a datagram |

pub(crate) mod direct_push;
pub(crate) mod event_receipts;
pub(crate) mod evidence;
pub(crate) mod expected_replies;
pub mod filter;
pub(crate) mod internal;
pub mod keys;
pub(crate) mod large_messages;
pub(crate) mod open_queries;
pub(crate) mod re2;
pub(crate) mod respond;
pub(crate) mod send;
pub(crate) mod tallies;
pub(crate) mod tidings_only;
pub(crate) mod transfer;
