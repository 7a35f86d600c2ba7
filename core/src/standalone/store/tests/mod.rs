//! Tests of the store: against behavior recorded from Consul, by properties, and against a model.

mod deletes;
mod laws;
mod log;
mod model;
mod rules;
mod snapshots;
mod steps;
mod transactions;

use core::time::Duration;

use super::{Session, SessionId};

fn id(number: u8) -> SessionId {
    SessionId::from_bytes([number; 16])
}

/// A session without checks or a TTL, with the default lock-delay.
fn session(number: u8) -> Session {
    Session { node: "kilo".into(), lock_delay: Duration::from_secs(15), ..Session::new(id(number)) }
}
