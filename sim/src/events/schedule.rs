//! The pending events of a world, ordered by virtual time.

use bytes::Bytes;
use tidings_core::Time;

use super::queue::Queue;
use super::ties::{Cause, Ties};
use crate::machine::host::HostInput;
use crate::net::HostId;
use crate::net::stream::Part;

/// A simulator event. Hosts, faults and jobs are 32-bit indices to save memory, since there are millions of events.
#[derive(Clone, Debug)]
pub(crate) enum SimEvent {
    /// A datagram arrives at a machine, for its node or its rider.
    Datagram {
        from: u32,
        to: u32,
        for_rider: bool,
        payload: Bytes,
    },
    /// A host's node has a timer due.
    Wake {
        host: u32,
    },
    /// A host's rider has a timer due.
    WakeRider {
        host: u32,
    },
    /// A host with a slow CPU is ready for its next input.
    Resume {
        host: u32,
    },
    /// One side of a connection retries sending its buffered data.
    Pump {
        connection: u64,
        side: u8,
    },
    /// Part of a stream arrives at one side of a connection.
    Segment {
        connection: u64,
        side: u8,
        part: Box<Part>,
    },
    /// The network resets a connection.
    Cut {
        connection: u64,
    },
    /// A process receives an input, unless its host has restarted meanwhile.
    Input {
        host: u32,
        life: u32,
        input: Box<HostInput>,
    },
    FaultStarts(u32),
    FaultEnds(u32),
    /// A multi-step fault performs its next step.
    FaultStep(u32, u32),
    /// A host restarts and joins through `contacts`, unless it has restarted meanwhile.
    Restart {
        host: u32,
        life: u32,
        contacts: Box<[HostId]>,
    },
    /// A workload job runs its next repetition.
    Work(u32),
}

/// The virtual clock and the pending events.
#[derive(Clone, Debug, Default)]
pub(crate) struct Schedule {
    now: Time,
    queue: Queue<SimEvent>,
    /// Shuffles simultaneous events; without it they run in order of creation.
    ties: Option<Ties>,
}

impl Schedule {
    pub(crate) const fn now(&self) -> Time {
        self.now
    }

    /// Randomizes the order of simultaneous events from now on.
    pub(crate) fn shuffle(&mut self, ties: Ties) {
        self.ties = Some(ties);
    }

    /// Schedules an event. If `at` is in the past, the event is due now.
    pub(crate) fn push(&mut self, at: Time, cause: Cause, event: SimEvent) {
        let at = at.max(self.now).as_nanos();
        match &mut self.ties {
            Some(ties) => self.queue.push_ordered(at, ties.rank(cause), event),
            None => self.queue.push(at, event),
        }
    }

    /// Pops the next event if it is due by `until`, and advances the clock to it.
    pub(crate) fn pop(&mut self, until: Time) -> Option<SimEvent> {
        let (at, event) = self.queue.pop(until.as_nanos())?;
        self.now = self.now.max(Time::from_nanos(at));
        Some(event)
    }

    /// The host whose node handles the next event, as far as that is cheap to tell.
    pub(crate) fn likely_next_host(&self) -> Option<HostId> {
        match self.queue.likely_next()? {
            SimEvent::Datagram { to: host, .. } | SimEvent::Wake { host } => Some(*host as usize),
            _ => None,
        }
    }

    /// Advances the clock to `until`. No event may be due before then.
    pub(crate) fn pass(&mut self, until: Time) {
        self.now = self.now.max(until);
    }
}
