//! The deadline and source address of each host, which the event loop reads at every event. They are
//! stored apart from the hosts and packed densely, so that the slots of ten thousand hosts fit in the CPU
//! cache even when the hosts do not.

use std::net::SocketAddr;

use tidings_core::Time;

#[derive(Clone, Copy, Debug)]
pub(crate) struct WakeSlot {
    /// The source address of the host's packets.
    pub(crate) addr: SocketAddr,
    /// The time of the one queued wake-up that is valid, or [`Time::MAX`] if none is. Other wake-ups are ignored.
    armed: Time,
    /// The host's deadline, or [`Time::MAX`] if it has none. Never earlier than `armed`.
    due: Time,
}

/// What to do with a queued wake-up when its time comes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wake {
    /// The wake-up was replaced by another one, and is ignored.
    Void,
    /// The deadline has moved, so the host must be woken at this later time instead.
    Later(Time),
    /// The host has something to do.
    Now,
}

impl WakeSlot {
    pub(crate) const fn new(addr: SocketAddr) -> Self {
        WakeSlot { addr, armed: Time::MAX, due: Time::MAX }
    }

    /// Sets the deadline; returns whether a wake-up must be queued for it.
    pub(crate) fn set_deadline(&mut self, due: Time) -> bool {
        self.due = due;
        let sooner = due < self.armed;
        self.armed = self.armed.min(due);
        sooner
    }

    /// Invalidates all queued wake-ups.
    pub(crate) const fn disarm(&mut self) {
        (self.armed, self.due) = (Time::MAX, Time::MAX);
    }

    /// Handles the wake-up that was queued for `at`.
    pub(crate) fn wake(&mut self, at: Time) -> Wake {
        if self.armed != at {
            return Wake::Void;
        }
        if self.due > at && self.due != Time::MAX {
            self.armed = self.due;
            return Wake::Later(self.due);
        }
        self.disarm();
        Wake::Now
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_wake_up_at_the_deadline_counts() {
        let at = Time::from_nanos;
        let mut host = WakeSlot::new(crate::address(0));
        assert_eq!(host.wake(at(5)), Wake::Void);
        assert!(host.set_deadline(at(50)));
        assert!(host.set_deadline(at(30)), "sooner");
        assert!(!host.set_deadline(at(80)), "one is queued before that");
        assert_eq!(host.wake(at(30)), Wake::Later(at(80)));
        assert_eq!(host.wake(at(50)), Wake::Void);
        assert_eq!(host.wake(at(80)), Wake::Now);
        assert_eq!(host.wake(at(80)), Wake::Void, "once");
        assert!(host.set_deadline(at(90)));
        host.disarm();
        assert_eq!(host.wake(at(90)), Wake::Void);
    }
}
