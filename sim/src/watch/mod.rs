//! Observations of a run, and violations of invariants.

mod exercised;

use std::fmt;
use std::time::Duration;

use tidings_core::{Input, Output, Time};

pub(crate) use self::exercised::{Exercised, exercised};
use crate::faults::FaultKind;
use crate::net::{HostId, LostTo};

/// Something that happened on a host, as reported to a [`Watch`](crate::Watch) implementation.
#[derive(Debug)]
#[non_exhaustive]
pub enum Observation<'a> {
    /// The host's process has started.
    Started,
    /// The host's process is about to end.
    Stopped,
    /// The host's node is about to handle this input.
    Input(&'a Input<'a>),
    /// The host's node has produced this output.
    Output(&'a Output),
    /// A datagram that the host sent will not reach its destination.
    Lost {
        /// The destination host, or `None` if no host has the address.
        to: Option<HostId>,
        /// The payload as it was sent.
        payload: &'a [u8],
        /// The cause of the loss.
        why: LostTo,
    },
    /// An injected fault begins or ends. This observation is not tied to one host, so [`Watch::see`](crate::Watch::see)
    /// receives the placeholder 0 as its `host` argument.
    Fault {
        /// `true` if the fault begins, `false` if it ends.
        begins: bool,
        /// The fault, with random host selections replaced by the hosts that were chosen.
        what: &'a FaultKind,
        /// How long the fault will last. Set only when the fault begins and its duration is known.
        lasts: Option<Duration>,
    },
}

/// A report that a simulation violated an invariant, a condition that must always hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The name of the violated invariant, such as `M4 no resurrection` (a built-in check's ID and title). The name is
    /// the same in every run.
    pub invariant: String,
    /// The virtual time at which the violation happened.
    pub at: Time,
    /// The names of the members involved, starting with the member that violated the invariant.
    pub members: Vec<String>,
    /// What is wrong, in a sentence.
    pub what: String,
}

/// The pseudo-invariant that stops a run at its planned end.
const END: &str = "the end";

impl Violation {
    /// A pseudo-violation that only signals that the run has reached its planned end.
    pub(crate) fn end(at: Time) -> Self {
        Violation { invariant: END.into(), at, members: Vec::new(), what: String::new() }
    }

    pub(crate) fn is_end(&self) -> bool {
        self.invariant == END
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.invariant, self.at)?;
        if !self.members.is_empty() {
            write!(f, " ({})", self.members.join(", "))?;
        }
        write!(f, ": {}", self.what)
    }
}
