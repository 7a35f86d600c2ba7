//! Suites that have their own machinery: other programs as peers or clients, a browser, or injected faults.
//!
//! Plain `cargo test` leaves them out. Run them with `cargo test --workspace --test system`.

mod clients;
mod consistency;
mod discovery;
mod drill;
mod etcd;
mod guides;
mod page;
mod serf;
#[path = "../support/mod.rs"]
mod support;
