//! The checkers' fast path. Pings and acks are almost all traffic of a quiet cluster, so they are skipped at
//! hosts where nothing else is happening.

use tidings_core::wire::message::MessageType;
use tidings_core::{Decision, Input, Output};

use crate::watch::Observation;

/// The smallest packet size that can be configured.
const SMALL: usize = 256;

/// The activity flags of a host.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Busy {
    /// Something other than a probe has happened since the last check.
    pub(super) is_dirty: bool,
    /// The host suspects a member, so its pings to that member must carry the suspicion.
    pub(super) suspicions: bool,
    /// The host is helping with an indirect probe, so it forwards acks.
    pub(super) helps: bool,
    /// The host has a registry, whose invariants apply at all times.
    pub(super) registry: bool,
}

impl Busy {
    #[inline]
    pub(super) fn can_skip(self, observed: &Observation<'_>) -> bool {
        match observed {
            Observation::Input(Input::Datagram { payload, .. }) => {
                !self.is_dirty && !self.registry && plain(payload).is_some()
            }
            Observation::Output(Output::Datagram { payload, .. }) => match plain(payload) {
                Some(MessageType::Ping) => !self.suspicions,
                Some(_) => !self.helps,
                None => false,
            },
            _ => false,
        }
    }
}

/// Whether an observation is part of a probe and leaves the host's stored state unchanged.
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

/// The type of a small packet that contains only a ping or an ack.
fn plain(payload: &[u8]) -> Option<MessageType> {
    let kind = payload.first().copied().and_then(MessageType::from_u8)?;
    let plain = matches!(kind, MessageType::Ping | MessageType::Ack) && payload.len() <= SMALL;
    plain.then_some(kind)
}
