//! The probe under way, and the pings sent for others.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::num::NonZeroU16;
use core::time::Duration;

use crate::context::release_if_empty;
use crate::interface::input::StreamId;
use crate::interface::time::Time;
use crate::members::member::{Identity, Incarnation};
use crate::members::table::Name;

/// Pings sent for others and not yet answered, at most; a flood of requests beyond is refused.
pub(crate) const FORWARDS_MAX: usize = 1024;

/// The probe under way; a node has one at a time.
#[derive(Clone, Debug)]
pub(crate) struct Probe {
    pub(crate) target: Arc<Identity>,
    /// The incarnation a failure would suspect.
    pub(crate) incarnation: Incarnation,
    pub(crate) seq: u32,
    pub(crate) sent: Time,
    pub(crate) deadline: Time,
    /// Indirect probes have started; an ack no longer measures the round-trip time.
    pub(crate) late: bool,
    pub(crate) nacks_expected: u8,
    /// Helpers whose nack is still expected.
    pub(crate) silent: Vec<(SocketAddr, Name)>,
    pub(crate) stream: Option<StreamId>,
    pub(crate) acked_by_stream: bool,
    /// The target's TCP port is closed.
    pub(crate) is_refused: bool,
    /// The round robin did not choose the target.
    pub(crate) is_extra: bool,
}

/// A ping sent on behalf of another member.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ForwardedPing {
    /// The requester's address and sequence number.
    pub(crate) to: SocketAddr,
    pub(crate) seq: u32,
    /// Send a nack if the target does not answer.
    pub(crate) nack: bool,
    /// An ack is forwarded until this time.
    pub(crate) until: Time,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct ProbeState {
    pub(crate) current: Option<Probe>,
    pub(crate) next_seq: u32,
    /// With fast detection every other probe is for the ring neighbour: whether the last one was.
    pub(crate) probed_neighbour: bool,
    /// Identifies the ring neighbor and the period of the last port test; `None`: a test is due.
    pub(crate) port_tested: Option<NonZeroU16>,
    /// How many of the next round robin targets get a port test.
    pub(crate) random_port_tests: u8,
    /// Suspects that this node has to confirm.
    pub(crate) suspects: Vec<Name>,
    pub(crate) forwards: BTreeMap<u32, ForwardedPing>,
}

impl ProbeState {
    pub(crate) fn release_memory(&mut self) {
        release_if_empty(&mut self.forwards);
        self.suspects.shrink_to(0);
    }

    /// How many pings were sent on behalf of others and are not over.
    pub(crate) fn forwards(&self) -> usize {
        self.forwards.len()
    }

    pub(crate) fn seq(&mut self) -> u32 {
        self.next_seq = self.next_seq.wrapping_add(1);
        self.next_seq
    }
}

/// A measured round trip to a member.
#[derive(Clone, Debug)]
pub(crate) struct RoundTrip {
    pub(crate) name: Name,
    pub(crate) time: Duration,
}
