//! Crash points: processes that crash or freeze at the worst possible moment.

use serde::{Deserialize, Serialize};
use tidings_core::{Decision, Event, Output, Status, StreamAction};

use crate::net::HostId;

/// A step of the protocol at which a simulated fault crashes or freezes a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CrashPoint {
    /// The process has begun to send its whole member list to a peer (a push/pull), as it does when joining.
    State,
    /// The process has just announced that it is alive, to refute another member's claim that the process is suspect or
    /// dead.
    Refutation,
    /// The process is halfway through a graceful leave: it has announced that it will leave, but not yet that it has
    /// left.
    Leave,
    /// The process is receiving a user event. This simulates an event that crashes or hangs its receivers.
    Event,
}

#[doc(hidden)]
pub use self::CrashPoint as Moment;

impl CrashPoint {
    /// All variants.
    pub const ALL: [CrashPoint; 4] = [Self::State, Self::Refutation, Self::Leave, Self::Event];

    /// Whether this output of the named member reaches the crash point.
    pub(super) fn has_come(self, name: &str, output: &Output) -> bool {
        let decision = if let Output::Trace(trace) = output { Some(&trace.decision) } else { None };
        match self {
            Self::State => {
                matches!(output, Output::Stream { id, action: StreamAction::Send(_) } if !id.is_request())
            }
            Self::Refutation => matches!(decision, Some(Decision::Refuted { .. })),
            Self::Leave => {
                matches!(decision, Some(Decision::Status { member, after: Status::Leaving, .. }) if **member == *name)
            }
            Self::Event => matches!(output, Output::Event(Event::User(_))),
        }
    }
}

/// A host whose process will end or freeze at a crash point.
#[derive(Clone, Copy, Debug)]
pub(super) struct Doomed {
    pub(super) host: HostId,
    pub(super) moment: CrashPoint,
    pub(super) fault: usize,
    /// The host's index among the fault's targets.
    pub(super) index: u32,
}
