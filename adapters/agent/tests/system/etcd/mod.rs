//! Keys, sessions and locks in a real etcd.

mod acls;
pub(crate) mod certificates;
mod duplicate;
mod ends;
mod handover;
mod holders;
mod proxy;
mod recorded;
mod same;
mod sizes;
mod stored;
mod tls;
mod trouble;

use crate::support::{Agent, InProcessAgent};

/// Starts an agent whose store is at this URL.
async fn on(name: &str, store: &str) -> InProcessAgent {
    Agent::named(name).arg(format!("-store={store}")).start_in_process().await
}
