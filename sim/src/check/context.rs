//! The host and time of an observation.

use std::time::Duration;

use tidings_core::{Node, Time};

use crate::machine::host::Host;
use crate::net::HostId;
use crate::watch::{Exercised, Violation};

#[derive(Clone, Copy, Debug)]
pub(super) struct CheckContext<'a> {
    pub(super) world_time: Time,
    /// The time on the host's own clock.
    pub(super) local: Time,
    /// The host's name. This is a `&String` because few events need it and dereferencing it costs a cache miss.
    pub(super) name: &'a String,
    pub(super) host: HostId,
    pub(super) exercised: &'a Exercised,
}

impl CheckContext<'_> {
    /// The world time at which the last `lately` of the host's local time began, at the earliest.
    pub(super) fn start_of<R>(&self, host: &Host<R>, lately: Duration) -> Time {
        let length = lately.saturating_add(host.stalls.clock_error(self.world_time));
        Time::ZERO + self.world_time.since(Time::ZERO).saturating_sub(length)
    }

    /// How much the host's timers may have been delayed during the last `lately` of local time.
    pub(super) fn time_lost<R>(&self, host: &Host<R>, lately: Duration) -> Duration {
        host.time_lost(self.start_of(host, lately), self.world_time)
    }

    /// Whether something that `took` this much local time exceeds `most` by more than the time that the host has lost.
    #[inline]
    pub(super) fn is_overdue<R>(
        &self,
        invariant: &str,
        host: &Host<R>,
        took: Duration,
        most: Duration,
    ) -> bool {
        took > most && !self.exercised.excuses(invariant, took - most <= self.time_lost(host, took))
    }

    /// Whether the host has lost hardly any of the last `lately`.
    pub(super) fn has_kept_up<R>(&self, host: &Host<R>, lately: Duration) -> bool {
        self.time_lost(host, lately) <= lately / 20
    }

    /// Whether the host has timers to handle before its next input. Those timers may close the stream that the input
    /// arrived on, or declare a member dead.
    pub(super) fn has_timers_due<R>(&self, host: &Host<R>) -> bool {
        host.node().and_then(Node::poll_timeout).is_some_and(|due| due <= self.local)
    }

    pub(super) fn violation(&self, invariant: &str, about: &str, what: String) -> Option<Violation> {
        let mut members = vec![self.name.to_owned()];
        if !about.is_empty() && about != self.name {
            members.push(about.to_owned());
        }
        Some(Violation { invariant: invariant.to_owned(), at: self.world_time, members, what })
    }
}
