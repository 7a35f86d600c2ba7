//! Observations of a run, and violations of invariants.

use std::fmt;
use std::time::Duration;

use tidings_core::{Input, Output, Time};

use crate::faults::FaultKind;
use crate::net::{HostId, LostTo};

/// An event at a host, as watchers see it.
#[derive(Debug)]
#[non_exhaustive]
pub enum Observation<'a> {
    /// Its process has started.
    Started,
    /// Its process is about to end.
    Stopped,
    /// Its node is about to handle this input.
    Input(&'a Input<'a>),
    /// Its node has produced this output.
    Output(&'a Output),
    /// One of its datagrams will not reach `to`; `None`: no host has the address.
    Lost {
        /// The host it was for.
        to: Option<HostId>,
        /// The payload as it was sent.
        payload: &'a [u8],
        /// The cause of the loss.
        why: LostTo,
    },
    /// A fault begins or ends; host 0 stands for all.
    Fault {
        /// The fault begins; otherwise it ends.
        begins: bool,
        /// The fault, with its targets resolved.
        what: &'a FaultKind,
        /// How long it is to last, if it begins and that is known.
        lasts: Option<Duration>,
    },
}

/// A violated invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The invariant's stable name: `M4 no resurrection`.
    pub invariant: String,
    /// When, in the world's time.
    pub at: Time,
    /// The members involved, the offender first.
    pub members: Vec<String>,
    /// What is wrong, in a sentence.
    pub what: String,
}

/// The pseudo-invariant that stops a run at its planned end.
const END: &str = "the end";

impl Violation {
    /// Nothing is wrong: the run was to end here.
    pub(crate) fn end(at: Time) -> Self {
        Violation { invariant: END.into(), at, members: Vec::new(), what: String::new() }
    }

    pub(crate) fn is_end(&self) -> bool {
        self.invariant == END
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {} ({}): {}", self.invariant, self.at, self.members.join(", "), self.what)
    }
}
