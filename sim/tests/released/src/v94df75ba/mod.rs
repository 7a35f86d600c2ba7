//! Programs against the API of commit 94df75ba, which is release 0.4.0.

mod additions;
mod docs;
pub(crate) mod hits;
mod minimal;
#[path = "../../../../../adapters/tokio/examples/shards.rs"]
mod shards;
mod transport;
