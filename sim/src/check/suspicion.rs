//! M7: each accuser counts once, and a suspicion ends neither too soon nor too late.

use std::time::Duration;

use tidings_core::{Config, Time};

use super::context::CheckContext;
use super::support::names::NameId;
use crate::machine::host::Host;
use crate::watch::Violation;

const NAME: &str = invariant!(M7);

#[derive(Clone, Debug)]
pub(super) struct Suspicion {
    since: Time,
    /// Number of live members when the suspicion began.
    members: usize,
    /// Fast detection may apply to this suspicion.
    is_fast: bool,
    deadline: Time,
    accusers: Vec<NameId>,
    /// The times at which accusers that found the port closed were counted.
    witnesses: Vec<Time>,
    /// The member is behind a firewall, so the witnesses no longer count.
    is_firewalled: bool,
}

impl Suspicion {
    pub(super) fn new(now: Time, members: usize, is_fast: bool, from: NameId, remaining: Duration) -> Self {
        let (deadline, accusers) = (now + remaining, vec![from]);
        Suspicion {
            since: now,
            members,
            is_fast,
            deadline,
            accusers,
            witnesses: Vec::new(),
            is_firewalled: false,
        }
    }

    /// Checks that an accuser counts only once and never extends the timeout.
    pub(super) fn on_confirmed(
        &mut self,
        cx: CheckContext<'_>,
        member: &str,
        from_id: NameId,
        from: &str,
        confirmations: u32,
        remaining: Duration,
    ) -> Option<Violation> {
        if self.accusers.contains(&from_id) {
            return cx.violation(NAME, member, format!(
                "the node suspects {member}, and counted {from} twice among the members that share the suspicion"
            ));
        }
        self.accusers.push(from_id);
        if self.accusers.len() as u32 != confirmations + 1 {
            return cx.violation(
                NAME,
                member,
                format!(
                    "the node counted {confirmations} confirmations of its suspicion of {member}, but a different \
                     number of members confirmed the suspicion"
                ),
            );
        }
        let deadline = cx.local + remaining;
        if deadline > self.deadline.max(cx.local) {
            return cx.violation(NAME, member, format!(
                "the node extended the suspicion timeout for {member} when {from} confirmed the suspicion; a \
                 confirmation must never extend the timeout"
            ));
        }
        self.deadline = deadline;
        None
    }

    pub(super) fn is_confirmed(&self) -> bool {
        self.accusers.len() > 1
    }

    pub(super) fn on_port_closed(&mut self, now: Time) {
        self.witnesses.push(now);
    }

    pub(super) fn has_closed_port(&self) -> bool {
        !self.witnesses.is_empty()
    }

    /// Discards the deadline that the witnesses set.
    pub(super) fn on_firewalled(&mut self) {
        self.is_firewalled = true;
        if self.has_closed_port() {
            self.deadline = Time::MAX;
        }
    }

    pub(super) fn on_extended(&mut self, deadline: Time) {
        (self.is_fast, self.deadline) = (false, deadline);
    }

    /// Checks that the host's own timer did not declare the member dead too early or, if its timers were on time, too
    /// late.
    pub(super) fn on_timeout<R>(
        &self,
        cx: CheckContext<'_>,
        host: &Host<R>,
        member: &str,
    ) -> Option<Violation> {
        let (config, took) = (host.config(), cx.local.since(self.since));
        // The suspicion may have started at the accuser up to a quarter of the timeout before this host received it.
        // The timeout scales with the number of remaining members.
        let members = if self.is_fast { 1 } else { self.members.min(host.node()?.members().all().live()) };
        let mut least = shortest(config, members) * 3 / 4;
        if let Some(timeout) = config.suspicion.closed_port
            && self.is_fast
            && !self.is_firewalled
            && self.witnesses.len() >= if self.members <= 3 { 2 } else { 3 }
        {
            least = least.min(self.witnesses[0].since(self.since) + timeout * 3 / 4);
        }
        let most =
            shortest(config, self.members).mul_f64(config.suspicion.max_mult).max(config.suspicion.restart);
        let soon = took + Duration::from_millis(1) < least;
        let late = cx.is_overdue(NAME, host, took, most + Duration::from_millis(1))
            && !cx.exercised.excuses(NAME, is_in_grace(cx, host, took));
        if !soon && !late {
            return None;
        }
        cx.violation(
            NAME,
            member,
            format!(
                "the node marked {member} as failed after suspecting it for {took:?}; the suspicion should last \
                 between {least:?} and {most:?}"
            ),
        )
    }
}

/// Whether the host may have kept a suspicion open to listen for a refutation that it missed during a stall
/// (`core/docs/gossip.md#local-stalls`).
fn is_in_grace<R>(cx: CheckContext<'_>, host: &Host<R>, took: Duration) -> bool {
    let config = host.config();
    let grace = shortest(config, 1).max(config.suspicion.hearing.unwrap_or_default()) + config.probe.interval;
    let lately = grace.saturating_add(cx.time_lost(host, took));
    host.stalls.was_blocked_since(cx.start_of(host, lately))
        || cx.time_lost(host, lately) >= config.probe.timeout
}

/// The minimum suspicion timeout in a cluster of `n` members.
fn shortest(config: &Config, n: usize) -> Duration {
    config.suspicion.fixed.unwrap_or_else(|| {
        let scale = libm::log10(n.max(1) as f64).max(1.0);
        config.probe.interval.mul_f64(config.suspicion.mult * libm::floor(1000.0 * scale) / 1000.0)
    })
}
