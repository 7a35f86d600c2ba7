//! Processes that end, or freeze, at the worst moment.

use serde::{Deserialize, Serialize};
use tidings_core::{Decision, Event, Output, Status, StreamAction};

use crate::net::HostId;

/// What a process is doing when it ends, or freezes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CrashPoint {
    /// It has begun to tell somebody its whole state, as whoever joins does, too.
    State,
    /// It has just contradicted an accusation.
    Refutation,
    /// It has told others that it is going to leave, and not yet that it has.
    Leave,
    /// It hears a user event: one that nobody survives who applies it.
    Event,
}

#[doc(hidden)]
pub use self::CrashPoint as Moment;

impl CrashPoint {
    /// All there are.
    pub const ALL: [CrashPoint; 4] = [Self::State, Self::Refutation, Self::Leave, Self::Event];

    /// Whether it has come for the member of this name.
    pub(super) fn has_come(self, name: &str, output: &Output) -> bool {
        let decision = if let Output::Trace(trace) = output { Some(&trace.decision) } else { None };
        match self {
            Self::State => matches!(output, Output::Stream { action: StreamAction::Send(_), .. }),
            Self::Refutation => matches!(decision, Some(Decision::Refuted { .. })),
            Self::Leave => {
                matches!(decision, Some(Decision::Status { member, after: Status::Leaving, .. }) if **member == *name)
            }
            Self::Event => matches!(output, Output::Event(Event::User(_))),
        }
    }
}

/// A host whose process is to end, or to freeze, at a moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Doomed {
    pub(super) host: HostId,
    pub(super) moment: CrashPoint,
    pub(super) fault: usize,
    /// The host's place among those that the fault strikes.
    pub(super) place: u32,
}
