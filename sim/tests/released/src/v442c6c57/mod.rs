//! Programs against the API of commit 442c6c57, which is release 0.3.0.

mod docs;
#[path = "../../../../../adapters/client/examples/http.rs"]
mod http;
#[path = "../../../../examples/lease.rs"]
mod lease;
mod service;
