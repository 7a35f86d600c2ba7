//! Dissemination of updates (`core/docs/gossip.md#dissemination`).
//!
//! | source | contents |
//! |---|---|
//! | `broadcast.rs` | the entry point, which passes an update to one or both ways of gossip |
//! | `rings/` | ring gossip with digests, among Tidings members |
//! | `gossip/` | the broadcast queues of random gossip, as in memberlist |
//! | `retransmit_limit.rs` | how often random gossip sends a broadcast |

pub(crate) mod broadcast;
pub(crate) mod gossip;
pub(crate) mod retransmit_limit;
pub(crate) mod rings;
