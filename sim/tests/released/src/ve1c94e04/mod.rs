//! Programs against the API of commit e1c94e04, which is release 0.6.0.

mod additions;
mod docs;
#[path = "../../../../../core/examples/minimal.rs"]
mod minimal;
#[path = "../../../../../core/examples/mio.rs"]
mod mio;
#[path = "../../../../../adapters/tokio/examples/remember.rs"]
mod remember;
