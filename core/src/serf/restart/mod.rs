//! State that survives a restart (`core/docs/serf.md#snapshot`).
//!
//! | source | contents |
//! |---|---|
//! | `snapshot.rs` | writing and compacting the snapshot |
//! | `restore.rs` | reading it |
//! | `snapshot_hooks.rs` | the Serf layer's calls to the snapshot |
//! | `missing.rs` | members of the snapshot that do not return |

mod missing;
pub mod restore;
pub mod snapshot;
mod snapshot_hooks;
