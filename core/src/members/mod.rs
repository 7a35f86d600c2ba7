//! The member table and its records. The rules that change a member's state are in `swim/claims`.
//!
//! | source | contents |
//! |---|---|
//! | `table.rs` | the table, random selection, the probe order |
//! | `local.rs` | this node's own name, address and lifecycle |
//! | `member.rs` | one member and its identity |
//! | `tags.rs`, `meta.rs` | tags, and the feature markers after them |
//! | `claim.rs` | decoded alive, suspect and dead messages |
//! | `successors.rs`, `ring_order.rs` | gossip targets on the rings |
//! | `version_counts.rs` | members by protocol version |

pub(crate) mod claim;
pub(crate) mod local;
pub mod member;
pub(crate) mod meta;
pub(crate) mod ring_order;
pub(crate) mod successors;
pub(crate) mod table;
pub mod tags;
pub(crate) mod version_counts;
