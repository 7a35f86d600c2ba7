//! S1 to S6: clocks, user events, queries and intents.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use tidings_core::serf::told::DeliveredEvents;
use tidings_core::{AnswerKind, Command, CommandError, Event, Input, QueryId, Reply, Restored, Time, Token};

use super::context::CheckContext;
use super::tainted::TaintedMembers;
use crate::digest::Digest;
use crate::machine::host::Host;
use crate::watch::{Violation, exercised};

/// The events and queries issued in the cluster.
#[derive(Clone, Debug, Default)]
pub(super) struct Serf {
    /// Hashes of the name and payload of each user event issued.
    issued: HashSet<u64>,
    /// Hashes of the name and payload of each query issued.
    queries: HashSet<u64>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct HostState {
    /// The Lamport clocks for members, events and queries.
    clocks: [u64; 3],
    /// The time of the last user event before the restart, from the snapshot.
    past: u64,
    /// The events delivered before the restart, if the node records them.
    delivered_before: DeliveredEvents,
    /// User events delivered by this process. With an empty disk, none counts as delivered before.
    delivered: HashSet<u64>,
    /// The highest Lamport time of any delivered event.
    latest: Option<u64>,
    /// The host is sending a user event, which will be the next event it delivers.
    sending: bool,
    /// The members that acked or responded to each query, and the queries that have finished.
    acks: HashSet<(QueryId, String)>,
    responses: HashSet<(QueryId, String)>,
    over: HashSet<QueryId>,
    /// Commands that must be rejected as too large, each with a description and its size.
    too_large: HashMap<Token, (&'static str, usize)>,
    /// The node filters of queries that have no ID yet.
    pending: HashMap<Token, Vec<String>>,
    /// The node filters of open queries.
    queries: HashMap<QueryId, Vec<String>>,
    /// The response deadline of each query, by the host's clock.
    deadlines: HashMap<QueryId, Time>,
}

fn event_key(ltime: u64, name: &str, payload: &[u8]) -> u64 {
    let mut digest = Digest::default();
    digest.word(ltime);
    digest.bytes(name.as_bytes());
    digest.bytes(payload);
    digest.get()
}

impl Serf {
    pub(super) fn on_input<R>(
        &mut self,
        cx: CheckContext<'_>,
        host: &Host<R>,
        seen: &mut HostState,
        input: &Input<'_>,
    ) -> Option<Violation> {
        seen.sending = false;
        if let Input::Command { token, command } = input {
            self.on_command(host, seen, *token, command);
        }
        // Intents expire with time, so checking at timeouts is enough.
        if matches!(input, Input::Timeout)
            && let Some(found) = old_intent(cx, host)
        {
            return Some(found);
        }
        let clocks = host.node()?.clocks();
        let before = std::mem::replace(&mut seen.clocks, clocks);
        if before.iter().zip(&clocks).any(|(before, after)| after < before) {
            return cx.violation(
                invariant!(S1),
                "",
                format!(
                    "one of the node's Lamport clocks (member, event, query) went backward: they changed from \
                     {before:?} to {clocks:?}"
                ),
            );
        }
        None
    }

    fn on_command<R>(&mut self, host: &Host<R>, seen: &mut HostState, token: Token, command: &Command) {
        let config = host.config();
        let (what, size, limit) = match command {
            Command::UserEvent { name, payload, .. } => {
                self.issued.insert(event_key(0, name, payload));
                seen.sending = true;
                ("an event", name.len() + payload.len(), config.events.size_limit)
            }
            Command::Query(params) => {
                self.queries.insert(event_key(0, &params.name, &params.payload));
                if !params.nodes.is_empty() {
                    seen.pending.insert(token, params.nodes.clone());
                }
                ("a query", params.name.len() + params.payload.len(), config.queries.size_limit)
            }
            Command::Respond { payload, .. } => {
                ("a query response", payload.len(), config.queries.response_size_limit)
            }
            _ => return,
        };
        if size > limit {
            seen.too_large.insert(token, (what, size));
        }
    }

    pub(super) fn on_event<R>(
        &self,
        cx: CheckContext<'_>,
        host: &Host<R>,
        seen: &mut HostState,
        tainted: &TaintedMembers,
        event: &Event,
    ) -> Option<Violation> {
        match event {
            Event::User(event) => {
                exercised!(cx, S1, S2);
                if !tainted.concern_serf() {
                    exercised!(cx, S3);
                }
                let ltime = event.ltime.0;
                if !seen.delivered.insert(event_key(ltime, &event.name, &event.payload)) {
                    let what =
                        format!("the node delivered event {} (Lamport time {ltime}) twice", event.name);
                    return cx.violation(invariant!(S2), "", what);
                }
                // A `past` of 0 means an empty disk. A flipped bit can also make an event's time 0.
                if seen.past > 0 && ltime <= seen.past {
                    let what = format!(
                        "the node delivered event {} (Lamport time {ltime}), although its snapshot marks all events \
                         up to Lamport time {} as already delivered",
                        event.name, seen.past
                    );
                    return cx.violation(invariant!(S2), "", what);
                }
                if !self.issued.contains(&event_key(0, &event.name, &event.payload))
                    && !cx.exercised.excuses(invariant!(S3), tainted.concern_serf())
                {
                    let what = format!(
                        "the node delivered event {} (Lamport time {ltime}), which no member sent",
                        event.name
                    );
                    return cx.violation(invariant!(S3), "", what);
                }
                if seen.delivered_before.contains(event.ltime, &event.name, &event.payload) {
                    let what = format!(
                        "the node delivered event {} (Lamport time {ltime}) before it restarted, and again afterward",
                        event.name
                    );
                    return cx.violation(invariant!(S2), "", what);
                }
                let is_held = !host.config().events.order_within.is_zero();
                let window = host.config().events.buffer.max(1) as u64;
                if !is_held && ltime.saturating_add(window) < seen.clocks[1] {
                    let what = format!(
                        "the node delivered an event with Lamport time {ltime} when its event clock was already at \
                         {}; an event that old must be dropped, because the node cannot tell whether it is a \
                         duplicate",
                        seen.clocks[1]
                    );
                    return cx.violation(invariant!(S2), "", what);
                }
                let latest = seen.latest.replace(seen.latest.unwrap_or(0).max(ltime));
                if std::mem::take(&mut seen.sending)
                    && !is_held
                    && let Some(latest) = latest.filter(|latest| ltime <= *latest)
                {
                    let what = format!(
                        "the node assigned Lamport time {ltime} to a new event, but the time must be higher than \
                             {latest}, which the node had already seen"
                    );
                    return cx.violation(invariant!(S1), "", what);
                }
                let now = host.node()?.clocks()[1];
                if now <= ltime {
                    let what = format!(
                        "the node delivered an event with Lamport time {ltime}, but did not advance its event \
                             clock past that time (the clock is at {now})"
                    );
                    return cx.violation(invariant!(S1), "", what);
                }
                None
            }
            Event::Query(query) => {
                if self.queries.contains(&event_key(0, &query.name, &query.payload))
                    || cx.exercised.excuses(invariant!(S3), tainted.concern_serf())
                {
                    return None;
                }
                cx.violation(
                    invariant!(S3),
                    "",
                    format!("the node delivered query {}, which no member sent", query.name),
                )
            }
            Event::Answer(answer) => answered(cx, seen, answer),
            _ => None,
        }
    }

    pub(super) fn on_reply(
        &self,
        cx: CheckContext<'_>,
        seen: &mut HostState,
        token: Token,
        result: &Result<Reply, CommandError>,
    ) -> Option<Violation> {
        let nodes = seen.pending.remove(&token);
        if let Ok(Reply::QueryStarted { id, timeout }) = result {
            seen.queries.extend(nodes.map(|nodes| (*id, nodes)));
            seen.deadlines.insert(*id, cx.local + *timeout);
        }
        let (what, size) = seen.too_large.remove(&token)?;
        exercised!(cx, S6);
        if result.is_err() {
            return None;
        }
        cx.violation(
            invariant!(S6),
            "",
            format!(
                "the node accepted {what} of {size} bytes from its application, although that exceeds the size limit"
            ),
        )
    }
}

/// S1: a restored process starts with clocks above those in its snapshot.
pub(super) fn started<R>(cx: CheckContext<'_>, host: &Host<R>, seen: &mut HostState) -> Option<Violation> {
    if !host.restored {
        return None;
    }
    let config = host.config();
    let past = Restored::read(host.disk.snapshot(), config.rejoin_after_leave, config.members.max);
    if config.events.order_within.is_zero() {
        seen.past = past.event_clock.0;
    } else {
        seen.delivered_before = DeliveredEvents::read(host.disk.snapshot(), config.rejoin_after_leave);
    }
    let (was, is) = ([past.clock.0, past.event_clock.0, past.query_clock.0], host.node()?.clocks());
    if was.iter().zip(&is).all(|(was, is)| *was == 0 || is > was) {
        return None;
    }
    cx.violation(
        invariant!(S1),
        "",
        format!(
            "after a restart, the node's Lamport clocks (member, event, query) are {is:?}, but they must be higher \
             than the values in its snapshot, {was:?}"
        ),
    )
}

/// S5: an intent for an unknown member is stored only for its timeout plus one reap interval.
fn old_intent<R>(cx: CheckContext<'_>, host: &Host<R>) -> Option<Violation> {
    let since = host.node()?.oldest_intent()?;
    let members = &host.config().members;
    let most = members.recent_intent_timeout + members.reap_interval + Duration::from_secs(1);
    let age = cx.local.since(since);
    if !cx.is_overdue(invariant!(S5), host, age, most) {
        return None;
    }
    let what = format!(
        "the node kept a join or leave intent from an unknown member for {age:?}; the limit is {most:?}"
    );
    cx.violation(invariant!(S5), "", what)
}

/// S4: at most one ack and one response from each member, and none after the query ends.
fn answered(cx: CheckContext<'_>, seen: &mut HostState, answer: &tidings_core::Answer) -> Option<Violation> {
    const NAME: &str = invariant!(S4);
    exercised!(cx, S4);
    let id = answer.query;
    if seen.over.contains(&id) {
        return cx.violation(
            NAME,
            "",
            "the node delivered an ack or response for a query that had already \
            ended"
                .into(),
        );
    }
    let (first, from) = match &answer.kind {
        AnswerKind::Ack { from } => (seen.acks.insert((id, from.to_string())), from),
        AnswerKind::Response { from, .. } => (seen.responses.insert((id, from.to_string())), from),
        AnswerKind::Done { .. } => {
            seen.over.insert(id);
            seen.deadlines.remove(&id);
            return None;
        }
    };
    if seen.deadlines.get(&id).is_some_and(|deadline| cx.local > *deadline) {
        return cx.violation(
            NAME,
            from,
            format!("the node delivered an ack or response from {from} after the query's deadline"),
        );
    }
    if seen.queries.get(&id).is_some_and(|queries| queries.iter().all(|name| *name != **from)) {
        return cx.violation(
            NAME,
            from,
            format!("{from} responded to a query, although the query's filters exclude that member"),
        );
    }
    if first {
        return None;
    }
    cx.violation(
        NAME,
        from,
        format!("the node delivered two acks or two responses from {from} for the same query"),
    )
}
