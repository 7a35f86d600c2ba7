//! The member table and its records. The rules that change a member's state are in `../claims`.
//!
//! | source | contents |
//! |---|---|
//! | `members.rs` | the table, random selection, the probe order |
//! | `member.rs` | one member and its identity |
//! | `tags.rs`, `meta.rs` | tags, and the feature markers after them |
//! | `claim.rs` | decoded alive, suspect and dead messages |
//! | `successors.rs`, `ring_order.rs` | gossip targets on the rings |
//! | `version_counts.rs` | members by protocol version |

pub(crate) mod claim;
pub mod member;
pub(crate) mod members;
pub(crate) mod meta;
pub(super) mod ring_order;
pub(super) mod successors;
pub mod tags;
pub(crate) mod version_counts;
