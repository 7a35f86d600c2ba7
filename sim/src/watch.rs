//! Watching a run: what there is to see, and what may be found.

use std::fmt;
use std::time::Duration;

use tidings_core::{Input, Output, Time};

use crate::faults::FaultKind;
use crate::net::{HostId, LostTo};

/// Something to see at a host.
#[derive(Debug)]
#[non_exhaustive]
pub enum Observation<'a> {
    /// Its process has started.
    Started,
    /// Its process is about to end.
    Stopped,
    /// Its node is about to be handed this.
    Input(&'a Input<'a>),
    /// Its node has put this out.
    Output(&'a Output),
    /// A datagram of its will not reach `to`; `None`: nobody has the address.
    Lost {
        /// The host it was for.
        to: Option<HostId>,
        /// The payload as it was sent.
        payload: &'a [u8],
        /// What it was lost to.
        why: LostTo,
    },
    /// A fault begins or ends; host 0 stands for all.
    Fault {
        /// The fault begins; otherwise it ends.
        begins: bool,
        /// What goes wrong, with those named whom it has picked.
        what: &'a FaultKind,
        /// How long it is to last, if it begins and that is known.
        lasts: Option<Duration>,
    },
}

/// Something that must not be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The invariant's stable name: `M4 no resurrection`.
    pub invariant: String,
    /// When, in the world's time.
    pub at: Time,
    /// The members concerned, the one that did wrong first.
    pub members: Vec<String>,
    /// What is wrong, in a sentence.
    pub what: String,
}

/// What stands for an invariant when a run was only to last until then.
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
