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
pub(crate) mod server;
mod sizes;
mod stored;
mod tls;
mod trouble;

use std::net::SocketAddr;

use tidings::log::Level;
use tidings::start::Agent;

use crate::support::{Spec, agent};

/// An agent whose keys are there.
pub(crate) async fn on(name: &'static str, store: &str) -> Agent {
    agent(&Spec::new(name, &["-http-addr=127.0.0.1:0", &format!("-store={store}")])).await
}

pub(crate) fn http(agent: &Agent) -> SocketAddr {
    agent.http().expect("it serves HTTP").addr()
}

/// The agent's complete log.
fn log(agent: &Agent) -> String {
    let lines = agent.control().log().subscribe(Level::Trace, "test".to_owned()).backlog;
    lines.iter().map(|line| format!("{}\n", line.text)).collect()
}
