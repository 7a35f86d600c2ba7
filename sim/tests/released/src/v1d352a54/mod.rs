//! Programs against the API of commit 1d352a54, which is release 0.5.0.

mod additions;
mod docs;
#[path = "../../../../../adapters/tokio/examples/tls.rs"]
mod tls;
