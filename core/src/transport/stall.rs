//! A blocked socket: the running probe and gossip wait, like tasks that block in a send, while suspicions continue.
//! When it unblocks, all deferred work is due, and a probe past its deadline has failed. Lifeguard's experiments block
//! members in this way.

use smallvec::SmallVec;

use crate::context::Context;
use crate::context::timers::Tick;
use crate::interface::time::Time;

/// Work that waits for the socket.
#[derive(Clone, Debug)]
pub(crate) struct Stall {
    stalled: bool,
    /// When the last stall ended, or [`Time::MAX`] if there was none. An `Option` would add 8 bytes to every node.
    resumed_at: Time,
    held: SmallVec<[Tick; 4]>,
    /// The sequence number of the last ack that this node has read, even if the ack came too late for its probe.
    last_ack: u32,
}

impl Default for Stall {
    fn default() -> Self {
        Stall { stalled: false, resumed_at: Time::MAX, held: SmallVec::new(), last_ack: 0 }
    }
}

impl Stall {
    /// Defers a tick that needs the blocked socket, and returns whether it did. One probe may start; `probing` is
    /// whether it has.
    pub(crate) fn holds(&mut self, tick: Tick, probing: bool) -> bool {
        let sends = match tick {
            Tick::ProbeLate | Tick::ProbeEnd | Tick::Gossip | Tick::Rings => true,
            Tick::Probe => probing,
            _ => false,
        };
        let holds = self.stalled && sends;
        if holds && !self.held.contains(&tick) {
            self.held.push(tick);
        }
        holds
    }

    /// The process was paused, or its socket blocked, until now.
    pub(crate) const fn on_awake(&mut self, now: Time) {
        self.resumed_at = now;
    }

    /// When this node will have read what arrived during the stall; `None`: it has.
    pub(crate) fn deaf_until(&self, cx: &Context) -> Option<Time> {
        let grace = cx.config.suspicion.hearing?;
        Some(self.last_stalled(cx.now)? + grace).filter(|until| *until > cx.now)
    }

    /// The last moment at which this node could not receive; `None`: there was none.
    pub(crate) fn last_stalled(&self, now: Time) -> Option<Time> {
        if self.stalled { Some(now) } else { Some(self.resumed_at).filter(|at| *at != Time::MAX) }
    }

    /// Whether this node has stalled within the last stream timeout, and so will probably stall again.
    pub(crate) fn is_recent(&self, cx: &Context) -> bool {
        self.last_stalled(cx.now).is_some_and(|at| cx.now.since(at) < cx.config.stream.timeout)
    }

    pub(crate) const fn on_ack(&mut self, seq: u32) {
        self.last_ack = seq;
    }

    /// Whether the last ack was for a later ping than this one. Sequence numbers wrap around.
    pub(crate) const fn has_ack_after(&self, seq: u32) -> bool {
        self.last_ack.wrapping_sub(seq) as i32 > 0
    }

    pub(crate) const fn is_stalled(&self) -> bool {
        self.stalled
    }

    /// The socket blocks or unblocks. Unblocking makes all deferred ticks due.
    pub(crate) fn set(&mut self, cx: &mut Context, stalled: bool) {
        self.stalled = stalled;
        if !stalled {
            self.on_awake(cx.now);
            for tick in core::mem::take(&mut self.held) {
                cx.timers.set_tick(tick, cx.now);
            }
        }
    }
}
