//! A socket that takes nothing: the running probe and gossip wait, as tasks that block in a send
//! do; suspicions go on. Once it takes datagrams again, all that waited is due at once, and a probe
//! whose time is over has failed (Lifeguard's experiments block members in this way).

use smallvec::SmallVec;

use crate::context::Context;
use crate::time::Time;
use crate::timers::Tick;

/// Work that waits for the socket.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stall {
    stalled: bool,
    /// Since when this node has been able to hear; `None`: always.
    heard_since: Option<Time>,
    held: SmallVec<[Tick; 4]>,
}

impl Stall {
    /// Whether this work has to wait; then it is remembered. One probe may begin, its ping in hand:
    /// `probing` says whether it has.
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

    /// The process did not get to run until now, or its socket took nothing.
    pub(crate) const fn on_awake(&mut self, now: Time) {
        self.heard_since = Some(now);
    }

    /// When this node will have heard what others said while it could not; `None`: it has.
    pub(crate) fn deaf_until(&self, cx: &Context) -> Option<Time> {
        let grace = cx.config.suspicion.hearing?;
        Some(self.last_stalled(cx.now)? + grace).filter(|until| *until > cx.now)
    }

    /// The last moment at which this node could not receive; `None`: there was none.
    pub(crate) const fn last_stalled(&self, now: Time) -> Option<Time> {
        if self.stalled { Some(now) } else { self.heard_since }
    }

    pub(crate) const fn is_stalled(&self) -> bool {
        self.stalled
    }

    /// The socket takes nothing any more, or takes datagrams again: then all that waited is due.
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
