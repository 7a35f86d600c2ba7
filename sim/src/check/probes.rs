//! M8, M9, M10 and M12: probe targets, probe durations and retransmit counts.

use std::sync::Arc;
use std::time::Duration;

use tidings_core::{Decision, Node, ProbeResult, State, Time, Trace};

use super::context::CheckContext;
use super::membership;
use super::support::names::{NameId, Names};
use super::transition::is_live;
use crate::machine::host::Host;
use crate::util::hash::{FastHasher, FastMap};
use crate::util::sliding_max::SlidingMax;
use crate::watch::{Violation, exercised};

#[derive(Clone, Debug, Default)]
pub(super) struct HostState {
    /// The probe in progress: its target, sequence number and local start time.
    running: Option<(Arc<str>, u32, Time)>,
    /// The target of the running probe has refused the connection.
    is_refused: bool,
    /// A member has found the target's port closed. The suspicion that says so may end before the probe does.
    is_port_closed: bool,
    /// The next probe is not part of the round robin.
    is_extra: bool,
    /// Number of round-robin probes so far.
    count: u32,
    /// For each target, the values of `count` and `came` at its last probe. Keyed by name hash, since the table is
    /// large and every probe does a lookup.
    last: FastMap<u64, (u32, u32)>,
    /// Number of joins and rejoins. Each allows one extra probe on top of the M9 bound.
    came: u32,
    /// How many live members there were at each probe.
    live: SlidingMax<u32, usize>,
    /// The largest view size since the host's queues were last empty.
    largest: usize,
    /// The target of the probe started by the current input, if it is suspect. The ping must carry the suspicion.
    pub(super) buddy: Option<NameId>,
}

impl HostState {
    /// Records the current size of the host's view.
    pub(super) fn known(&mut self, members: usize) {
        self.largest = self.largest.max(members);
    }

    /// Resets the largest view size once the host's queues are empty, because the next update's retransmit limit
    /// depends only on the member count from then on.
    #[inline]
    pub(super) fn rest(&mut self, node: &Node) {
        let members = node.members().all().len();
        if members >= self.largest {
            return;
        }
        let stats = node.stats();
        if stats.member_queue + stats.intent_queue + stats.event_queue + stats.query_queue == 0 {
            self.largest = members;
        }
    }
}

pub(super) fn on_trace<R>(
    cx: CheckContext<'_>,
    host: &Host<R>,
    names: &mut Names,
    seen: &mut HostState,
    membership: &membership::HostState,
    trace: &Trace,
) -> Option<Violation> {
    match &trace.decision {
        Decision::ProbeStarted { target, seq } => started(cx, host, names, seen, membership, target, *seq),
        Decision::ExtraProbe { .. } => {
            seen.is_extra = true;
            None
        }
        Decision::ProbeRefused { .. } => {
            seen.is_refused = true;
            None
        }
        Decision::PortClosed { member, .. } => {
            seen.is_port_closed |= seen.running.as_ref().is_some_and(|(target, ..)| target == member);
            None
        }
        Decision::ProbeLate { target, seq } => {
            let running = seen.running.as_ref();
            let (.., since) = running.filter(|(known, number, _)| **known == **target && number == seq)?;
            let probe = &host.config().probe;
            // A timeout longer than the probe interval is cut short when the interval ends.
            let base = probe.timeout.min(probe.interval);
            let least = if seen.is_port_closed { Duration::ZERO } else { base };
            stretched(cx, host, target, "started the indirect probes", *since, least, base)
        }
        Decision::ProbeEnded { target, seq, result } => {
            let running = seen.running.take();
            let known = running.as_ref().filter(|(known, number, _)| **known == **target && number == seq);
            let Some((.., since)) = known else {
                let running = running
                    .map_or("none".into(), |(known, number, _)| format!("probe {number} (target: {known})"));
                let what = format!(
                    "the node ended probe {seq}, which was not in progress; probe in progress: {running}"
                );
                return cx.violation(invariant!(M8), target, what);
            };
            if *result == ProbeResult::Acked {
                return None;
            }
            let probe = &host.config().probe;
            let least = if seen.is_refused { probe.timeout / 5 } else { probe.interval };
            stretched(cx, host, target, "ended the probe", *since, least, probe.interval)
        }
        Decision::State { member, before, after, .. } => {
            seen.came += u32::from(is_live(*after) && !before.is_some_and(is_live));
            if !is_live(*after) {
                seen.last.remove(&FastHasher::of(member.as_bytes()));
            }
            None
        }
        Decision::BroadcastFinished { transmits, .. } => {
            // The limit was higher if the view has shrunk since the update was queued.
            let most = host.node()?.members().all().len().max(seen.largest);
            exercised!(cx, M10);
            let limit = limit(host, most);
            if *transmits <= limit {
                return None;
            }
            let what = format!(
                "the node sent the same update {transmits} times, but the retransmit limit for a cluster of \
                     {most} members is {limit}"
            );
            cx.violation(invariant!(M10), "", what)
        }
        _ => None,
    }
}

fn started<R>(
    cx: CheckContext<'_>,
    host: &Host<R>,
    names: &mut Names,
    seen: &mut HostState,
    membership: &membership::HostState,
    target: &Arc<str>,
    seq: u32,
) -> Option<Violation> {
    const ONE: &str = invariant!(M8);
    let node = host.node()?;
    let view = node.members();
    exercised!(cx, M8);
    if let Some((running, ..)) = &seen.running {
        return cx.violation(
            ONE,
            target,
            format!("the node started to probe {target} while it was still probing {running}"),
        );
    }
    if **target == **cx.name {
        return cx.violation(ONE, target, "the node probed itself".into());
    }
    // Fast path: if all members are alive, the target need not be looked up.
    let well = view.all().live() == view.all().len() && !membership.suspects_any();
    let held = |view: &tidings_core::View| view.get(target).map(|member| member.state());
    let after = if well { Some(State::Alive) } else { held(view) };
    let before = if well || node.shows(&membership.view) { after } else { held(&membership.view) };
    let is_departed =
        |state: Option<State>| matches!(state, Some(State::Dead | State::Left | State::Forgotten));
    if is_departed(before)
        && is_departed(after)
        && let Some(state) = after
    {
        return cx.violation(
            ONE,
            target,
            format!("the node probed {target}, although its member list shows that member as {state:?}"),
        );
    }
    let suspect = before == Some(State::Suspect) && after == Some(State::Suspect);
    seen.buddy = (suspect && host.config().suspicion.buddy).then(|| names.id(target));
    if seen.buddy.is_some() {
        exercised!(cx, M13);
    }
    seen.running = Some((target.clone(), seq, cx.local));
    seen.is_refused = false;
    seen.is_port_closed = membership.suspects_any() && membership.has_closed_port(names.id(target));
    if std::mem::take(&mut seen.is_extra) {
        return None;
    }
    seen.count += 1;
    seen.live.put(seen.count, view.all().live());
    let (last, came) = seen.last.insert(FastHasher::of(target.as_bytes()), (seen.count, seen.came))?;
    let (gap, came) = (seen.count - last, seen.came - came);
    exercised!(cx, M9);
    let most = seen.live.since(last);
    if (gap as usize) < 2 * most + came as usize {
        return None;
    }
    let what = format!(
        "the node took {gap} probes to get back to {target}; a round should take fewer than twice the number of live \
         members ({most}) plus the number of new members ({came})"
    );
    cx.violation(invariant!(M9), target, what)
}

/// M12: checks the duration of a probe phase. Local health lengthens it up to a bound; only a closed port shortens it.
fn stretched<R>(
    cx: CheckContext<'_>,
    host: &Host<R>,
    target: &str,
    what: &str,
    since: Time,
    least: Duration,
    base: Duration,
) -> Option<Violation> {
    exercised!(cx, M12);
    let (took, most) = (cx.local.since(since), base * host.config().awareness.max.max(1));
    let late = cx.is_overdue(invariant!(M12), host, took, most + Duration::from_millis(1));
    if took >= least && !late {
        return None;
    }
    let what = format!(
        "the node {what} {took:?} after it pinged {target}; the expected delay is between {least:?} and {most:?}"
    );
    cx.violation(invariant!(M12), target, what)
}

/// How many times an update may be sent in a cluster of `n` members.
fn limit<R>(host: &Host<R>, n: usize) -> u32 {
    let gossip = &host.config().gossip;
    let decades = n.checked_ilog10().map_or(0, |log| log + 1);
    gossip.fixed_limit.unwrap_or(gossip.retransmit_mult * decades).max(1)
}
