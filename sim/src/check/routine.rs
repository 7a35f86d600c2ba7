//! Probes and their acks: of little else does the life of a cluster at peace consist. Where nothing else
//! is going on they are passed by, so that they cost next to nothing.

use tidings_core::wire::message::MessageType;
use tidings_core::{Decision, Input, Output};

use crate::watch::Observation;

/// No packet may be configured to be shorter.
const SMALL: usize = 256;

/// What is going on at a host.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Busy {
    /// There was more to see than routine since it was looked at.
    pub(super) news: bool,
    /// It suspects somebody, whom its pings must tell so.
    pub(super) doubts: bool,
    /// It was asked for help, and passes acks on.
    pub(super) helps: bool,
    /// It keeps a registry, whose rules are about every moment.
    pub(super) registry: bool,
}

impl Busy {
    /// Whether something need not be looked at.
    #[inline]
    pub(super) fn passes_by(self, observed: &Observation<'_>) -> bool {
        match observed {
            Observation::Input(Input::Datagram { payload, .. }) => {
                !self.news && !self.registry && plain(payload).is_some()
            }
            Observation::Output(Output::Datagram { payload, .. }) => match plain(payload) {
                Some(MessageType::Ping) => !self.doubts,
                Some(_) => !self.helps,
                None => false,
            },
            _ => false,
        }
    }
}

/// Whether something is part of a probe, and changes nothing of what a host holds.
#[inline]
pub(super) fn is_routine(observed: &Observation<'_>) -> bool {
    match observed {
        Observation::Input(Input::Timeout) => true,
        Observation::Input(Input::Datagram { payload, .. }) => plain(payload).is_some(),
        Observation::Output(Output::Datagram { payload, .. }) => plain(payload).is_some(),
        Observation::Output(Output::Trace(trace)) => is_probe(&trace.decision),
        _ => false,
    }
}

/// Whether a decision is about a probe.
pub(super) const fn is_probe(decision: &Decision) -> bool {
    matches!(
        decision,
        Decision::ProbeStarted { .. }
            | Decision::ProbeLate { .. }
            | Decision::ProbeEnded { .. }
            | Decision::ExtraProbe { .. }
            | Decision::ProbeRefused { .. }
    )
}

/// A small packet that is a ping or an ack, and says nothing else.
fn plain(payload: &[u8]) -> Option<MessageType> {
    let kind = payload.first().copied().and_then(MessageType::from_u8)?;
    let plain = matches!(kind, MessageType::Ping | MessageType::Ack) && payload.len() <= SMALL;
    plain.then_some(kind)
}
