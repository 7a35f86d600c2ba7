#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]
#![deny(missing_docs)]

mod checks {
    pub(crate) mod application;
    pub(crate) mod datagrams;
    pub(crate) mod large_states;
    pub(crate) mod persistence;
    pub(crate) mod silent_peers;
    pub(crate) mod streams;
    pub(crate) mod timers;
}
mod files;
mod member;
mod peer;

use std::error::Error;
use std::fmt;
use std::sync::Arc;

use crate::checks::{application, datagrams, large_states, persistence, silent_peers, streams, timers};
pub use crate::member::Application;
use crate::member::{Driver, Outcome};

/// One of a driver's duties.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Check {
    /// Single, large and many datagrams are answered from the advertised address, even after a failed send.
    Datagrams,
    /// Commands reach the node, and its replies and events reach the application once and in order.
    Events,
    /// The node is woken at its deadline, whether it is idle or busy, and its time passes at the real speed.
    Timers,
    /// Each start has a new random seed.
    Seeds,
    /// Concurrent connections are accepted, answered and closed, and reset ones are reported.
    IncomingStreams,
    /// The node can open connections, notices when they close or fail, and joins another member.
    Joins,
    /// A closed port is reported as such.
    RefusedStreams,
    /// A peer that sends or reads slowly loses no data, and delays no other peer.
    SlowStreams,
    /// A join resolves `localhost`, and fails for an invalid name.
    HostNames,
    /// Events, queries and responses pass between two members.
    Queries,
    /// The snapshot and the registrations survive restarts, files are replaced atomically, and failed writes are reported.
    Persistence,
    /// Another member sees a leave, and not a failure.
    Leave,
    /// Members exchange states of several megabytes, in both directions.
    LargeStates,
    /// A peer that never accepts, sends or reads delays no other peer, and is disconnected in the end.
    SilentPeers,
}

type Procedure = fn(&Driver) -> Outcome;

const PROCEDURES: [(Check, Procedure); 14] = [
    (Check::Datagrams, datagrams::check),
    (Check::Events, application::events),
    (Check::Timers, timers::check),
    (Check::Seeds, application::seeds),
    (Check::IncomingStreams, streams::incoming),
    (Check::Joins, streams::joins),
    (Check::RefusedStreams, streams::refused),
    (Check::SlowStreams, streams::slow),
    (Check::HostNames, streams::host_names),
    (Check::Queries, application::queries),
    (Check::Persistence, persistence::check),
    (Check::Leave, application::leave),
    (Check::LargeStates, large_states::check),
    (Check::SilentPeers, silent_peers::check),
];

impl Check {
    /// Returns all checks, starting with those that the others depend on. Later versions may add more.
    pub fn all() -> impl Iterator<Item = Check> {
        PROCEDURES.into_iter().map(|(check, _)| check)
    }
}

/// A failed check. Its message says what was observed, and what the driver must do instead.
pub struct Failure {
    /// The check that failed.
    pub check: Check,
    message: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {}", self.check, self.message)
    }
}

// This is how a test prints the error that it returns.
impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Error for Failure {}

/// Runs checks against a driver, and blocks until they are done.
///
/// `driver` is called on a new thread for each member. It runs a node while [`Application::is_running`], and then closes the
/// node's sockets and files without leaving the cluster. A thread that does not return is left running.
///
/// # Errors
/// The first check that fails. That includes an error or a panic in `driver`.
///
/// # Panics
/// If `checks` is empty.
pub fn run(
    checks: impl IntoIterator<Item = Check>,
    driver: impl Fn(&Application) -> Result<(), Box<dyn Error>> + Send + Sync + 'static,
) -> Result<(), Failure> {
    let (checks, driver) = (Vec::from_iter(checks), Driver::new(Arc::new(driver)));
    assert!(!checks.is_empty(), "no checks were selected");
    for (check, procedure) in PROCEDURES.into_iter().filter(|(check, _)| checks.contains(check)) {
        let observed = procedure(&driver).err().map(|error| error.to_string());
        let problems = Vec::from_iter(driver.error().into_iter().chain(observed));
        if !problems.is_empty() {
            return Err(Failure { check, message: problems.join(". As a result, ") });
        }
    }
    Ok(())
}
