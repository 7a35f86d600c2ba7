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
    /// Whether the host was not frozen, blocked or slowed, and had a correct clock, during the last `lately` of local
    /// time.
    pub(super) fn was_on_time<R>(&self, host: &Host<R>, lately: Duration) -> bool {
        let nanos = u64::try_from(lately.as_nanos()).unwrap_or(u64::MAX);
        let since = Time::from_nanos(self.world_time.as_nanos().saturating_sub(nanos));
        // The host's timers may still be late even though another fault of its clock has ended.
        host.clock().is_punctual(self.world_time)
            && !host.was_hampered_since(since)
            && !host.had_wrong_clock_since(since)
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
