//! Turns the steps of actors into timeline entries, and follows each request from its sender to its receiver.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::{self, Write as _};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use tidings_core::actor::{ActorTrace, CallId, RequestError, RequestId};
use tidings_core::{Time, Token};

use super::{Entry, Kind, Link, Timeline};
use crate::faults::FaultKind;
use crate::machine::host::Host;
use crate::net::HostId;
use crate::net::stream::StreamName;

const ENTRIES_MAX: usize = 10_000;
/// Number of entries that a failed test prints.
pub(crate) const FAILURE_ENTRIES: usize = 40;
/// Maximum bytes shown of a call, a reply, a command or a log line.
const TEXT_MAX: usize = 300;
/// Maximum bytes shown of a body, a storage key or a stored value.
const BYTES_MAX: usize = 60;
/// Maximum number of calls, and of requests, listed when a process ends.
const ABANDONED_MAX: usize = 10;

/// Something that an actor received or did.
#[derive(Clone, Debug)]
pub enum ActorStep {
    Trace(ActorTrace),
    Reply {
        id: CallId,
        reply: String,
    },
    /// A request leaves the actor.
    Send {
        request: Token,
        to: String,
        body: Bytes,
    },
    /// The node has assigned an ID to a request that the actor sent.
    Sent {
        request: Token,
        id: RequestId,
    },
    Receive {
        id: RequestId,
        from: String,
        body: Bytes,
    },
    Respond {
        id: RequestId,
        body: Bytes,
    },
    Reject {
        id: RequestId,
        reason: String,
    },
    /// The sender of a request that the actor received is gone.
    Withdrawn(RequestId),
    Persisted(Result<(), String>),
    /// A command, or an event or a reply from the node, already described.
    Other(String),
}

/// A request whose sender is waiting for the outcome.
#[derive(Clone, Debug)]
struct Request {
    number: u64,
    to: String,
    /// The connection that carries the request. `None` for a local request.
    connection: Option<u64>,
    received: Option<Time>,
    responded: Option<Time>,
}

/// What the last check of a cluster's history has found. The history shares it with the cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HistoryCheck {
    pub(crate) violation: Option<Time>,
    /// The last call with a known outcome.
    pub(crate) last_known: Option<CallId>,
}

/// Identifies a request at its sender.
type Sender = (HostId, Token);

#[derive(Clone, Debug, Default)]
pub(crate) struct TimelineRecorder {
    seed: u64,
    entries: VecDeque<Entry>,
    idle_timers: VecDeque<Entry>,
    omitted: u64,
    /// Number of calls, and of requests, so far.
    calls: u64,
    requests: u64,
    open_calls: BTreeSet<(HostId, CallId)>,
    /// For each call with a reply: the time of the reply, and the number of calls made before it.
    replies: BTreeMap<CallId, (Time, u64)>,
    sent: BTreeMap<Sender, Request>,
    /// The number and sender of the request that will arrive next on each connection.
    in_transit: BTreeMap<u64, (u64, Sender)>,
    /// The number and sender of each request that a host has yet to respond to.
    received: BTreeMap<(HostId, RequestId), (u64, Sender)>,
    /// A failure report already contains the timeline.
    is_reported: Cell<bool>,
    pub(crate) history_check: Arc<Mutex<Option<HistoryCheck>>>,
}

impl TimelineRecorder {
    pub(crate) fn new(seed: u64) -> Self {
        let mut recorder = Self::default();
        recorder.seed = seed;
        recorder
    }

    pub(crate) fn timeline(&self) -> Timeline {
        let mut entries = Vec::from(self.entries.clone());
        let last = entries
            .split_off(entries.iter().rposition(|entry| entry.kind != Kind::Timer).map_or(0, |at| at + 1));
        let idle_timers = self.idle_timers.iter().cloned().chain(last).collect();
        Timeline { entries, omitted: self.omitted, idle_timers, ..Timeline::default() }
    }

    /// The end of the timeline, for the report of a failed test.
    pub(crate) fn failure_report(&self) -> String {
        self.is_reported.set(true);
        let end = self.last_history_check().and_then(|check| check.violation).unwrap_or(Time::MAX);
        format!(
            "timeline of the actors for seed {}:\n{}",
            self.seed,
            self.timeline().until(end).last(FAILURE_ENTRIES)
        )
    }

    pub(crate) fn last_history_check(&self) -> Option<HistoryCheck> {
        *self.history_check.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn reply_count(&self) -> usize {
        self.replies.len()
    }

    pub(crate) const fn has_calls(&self) -> bool {
        self.calls > 0
    }

    /// When a call got its reply, and how many calls had been made by then.
    pub(crate) fn reply_of(&self, id: CallId) -> Option<(Time, u64)> {
        self.replies.get(&id).copied()
    }

    pub(crate) fn on_fault(&mut self, at: Time, begins: bool, fault: &FaultKind) {
        let text = format!("fault {}: {fault}", if begins { "begins" } else { "ends" });
        self.push(Entry { at, member: None, kind: Kind::Fault, text, link: None });
    }

    pub(crate) fn on_restart<R>(&mut self, at: Time, host: HostId, machine: &Host<R>) {
        let storage = if machine.disk.kept_by_rider().is_empty() { "with empty" } else { "from its" };
        self.add(at, host, machine, Kind::Fault, format!("process restarts {storage} storage"));
    }

    pub(crate) fn on_stop<R>(&mut self, at: Time, host: HostId, machine: &Host<R>, powered: bool) {
        let (mut calls, mut requests) = (Vec::new(), Vec::new());
        self.open_calls.retain(|(at, id)| *at != host || abandon(&mut calls, id.0));
        self.received.retain(|(at, _), (number, _)| *at != host || abandon(&mut requests, *number));
        self.sent.retain(|(at, _), _| *at != host);
        requests.sort_unstable();
        let text = format!(
            "process ends{}{}{}",
            if powered { "" } else { " in a power loss" },
            list("; it never replies to call", &calls),
            list("; it never responds to request", &requests)
        );
        self.add(at, host, machine, Kind::Failure, text);
    }

    /// Records a call of the test, and returns its ID.
    pub(crate) fn on_call<R>(
        &mut self,
        at: Time,
        host: HostId,
        machine: &Host<R>,
        call: &dyn fmt::Debug,
    ) -> CallId {
        self.calls += 1;
        let (id, call) = (CallId(self.calls), shorten(format_args!("{call:?}")));
        if machine.node.is_some() {
            self.open_calls.insert((host, id));
            self.add(at, host, machine, Kind::Normal, format!("call {}: {call}", id.0));
            self.link_last(Some(Link::Call(id.0)));
        } else {
            self.add(at, host, machine, Kind::Failure, format!("call {} finds no process: {call}", id.0));
        }
        id
    }

    pub(crate) fn on_step<R>(&mut self, at: Time, host: HostId, machine: &Host<R>, step: ActorStep) {
        let connection = |id: RequestId| machine.streams.get(&StreamName::Node(id.stream())).map(|end| end.0);
        let mut link = self.link_of(host, &step);
        let (kind, text) = match step {
            ActorStep::Trace(ActorTrace::Log(line)) => (Kind::Log, format!("log: {}", shorten(line))),
            ActorStep::Trace(ActorTrace::Timer(timer)) => (Kind::Timer, format!("timer {} expires", timer.0)),
            ActorStep::Trace(ActorTrace::Write { key, value: Some(value) }) => {
                (Kind::Normal, format!("writes {} = {}", quote(&key), quote(&value)))
            }
            ActorStep::Trace(ActorTrace::Write { key, value: None }) => {
                (Kind::Normal, format!("deletes {}", quote(&key)))
            }
            ActorStep::Trace(ActorTrace::Response { request, result }) => {
                match self.sent.remove(&(host, request)) {
                    Some(request) => self.describe_outcome(&request, &result),
                    None => return,
                }
            }
            ActorStep::Trace(other) => (Kind::Normal, shorten(format_args!("{other:?}"))),
            ActorStep::Reply { id, reply } => {
                self.open_calls.remove(&(host, id));
                self.replies.entry(id).or_insert((at, self.calls));
                (Kind::Normal, format!("replies to call {}: {reply}", id.0))
            }
            ActorStep::Send { request, to, body } => {
                self.requests += 1;
                let text = format!("sends request {} to {}: {}", self.requests, shorten(&to), quote(&body));
                let sent =
                    Request { number: self.requests, to, connection: None, received: None, responded: None };
                self.sent.insert((host, request), sent);
                (Kind::Normal, text)
            }
            ActorStep::Sent { request, id } => {
                return self.on_sent((host, request), id, machine.name(), connection(id));
            }
            ActorStep::Receive { id, from, body } => {
                if let Some(found) = connection(id).and_then(|connection| self.in_transit.remove(&connection))
                {
                    self.received.insert((host, id), found);
                }
                let found = self.received.get(&(host, id)).copied();
                link = found.map(|(number, _)| Link::Receives(2 * number));
                let name = self.update(found, |request| request.received = Some(at));
                (Kind::Normal, format!("receives {name} from {}: {}", shorten(from), quote(&body)))
            }
            ActorStep::Respond { id, body } => {
                (Kind::Normal, format!("responds to {}: {}", self.on_responded(at, host, id), quote(&body)))
            }
            ActorStep::Reject { id, reason } => {
                (Kind::Failure, format!("rejects {}: {}", self.on_responded(at, host, id), shorten(reason)))
            }
            ActorStep::Withdrawn(id) => {
                let found = self.received.get(&(host, id)).copied();
                (Kind::Failure, format!("loses the connection of {}", self.update(found, |_| {})))
            }
            ActorStep::Persisted(Ok(())) => (Kind::Normal, "earlier writes are on disk".into()),
            ActorStep::Persisted(Err(reason)) => {
                (Kind::Failure, format!("cannot write to the disk: {reason}"))
            }
            ActorStep::Other(text) => (Kind::Normal, text),
        };
        self.add(at, host, machine, kind, text);
        self.link_last(link);
    }

    /// The link of a step that has yet to be recorded. Request `n` is message `2n`, and its response is `2n + 1`.
    fn link_of(&self, host: HostId, step: &ActorStep) -> Option<Link> {
        match step {
            ActorStep::Reply { id, .. } => Some(Link::Reply(id.0)),
            ActorStep::Send { .. } => Some(Link::Sends(2 * (self.requests + 1))),
            ActorStep::Respond { id, .. } | ActorStep::Reject { id, .. } => {
                Some(Link::Sends(2 * self.received.get(&(host, *id))?.0 + 1))
            }
            ActorStep::Trace(ActorTrace::Response { request, result }) => {
                let request = self.sent.get(&(host, *request)).filter(|it| it.responded.is_some())?;
                (!result.as_ref().is_err_and(RequestError::may_have_executed))
                    .then_some(Link::Receives(2 * request.number + 1))
            }
            _ => None,
        }
    }

    fn on_sent(&mut self, sender: Sender, id: RequestId, own_name: &str, connection: Option<u64>) {
        let Some(request) = self.sent.get_mut(&sender) else { return };
        if request.to == own_name {
            // Both ends of a local request have the same ID.
            self.received.insert((sender.0, id), (request.number, sender));
        } else if let Some(connection) = connection {
            request.connection = Some(connection);
            self.in_transit.insert(connection, (request.number, sender));
        }
    }

    fn on_responded(&mut self, at: Time, host: HostId, id: RequestId) -> String {
        let found = self.received.remove(&(host, id));
        self.update(found, |request| request.responded = Some(at))
    }

    /// Edits a request if its sender is still waiting, and returns the request's name in the timeline.
    fn update(&mut self, found: Option<(u64, Sender)>, edit: impl FnOnce(&mut Request)) -> String {
        let Some((number, sender)) = found else { return "a request".into() };
        // A restarted sender uses its tokens again.
        self.sent.get_mut(&sender).filter(|request| request.number == number).map(edit);
        format!("request {number}")
    }

    fn describe_outcome(
        &mut self,
        request: &Request,
        result: &Result<Bytes, RequestError>,
    ) -> (Kind, String) {
        let Request { number, to, .. } = request;
        let error = match result {
            Ok(body) => {
                return (Kind::Normal, format!("receives the response to request {number}: {}", quote(body)));
            }
            Err(error) => error,
        };
        // Otherwise the request may still arrive, after its sender has given up.
        if let (false, Some(connection)) = (error.may_have_executed(), request.connection) {
            self.in_transit.remove(&connection);
        }
        let fate = match (request.received, request.responded) {
            (_, Some(at)) => format!("{to} responded at {at}"),
            (Some(at), None) => format!("{to} received it at {at} and has not responded"),
            (None, None) => format!("{to} has not received it"),
        };
        (Kind::Failure, shorten(format_args!("request {number} fails ({fate}): {error}")))
    }

    fn add<R>(&mut self, at: Time, host: HostId, machine: &Host<R>, kind: Kind, text: String) {
        self.push(Entry { at, member: Some((host, machine.name().to_owned())), kind, text, link: None });
    }

    fn link_last(&mut self, link: Option<Link>) {
        if let Some(last) = self.entries.back_mut() {
            last.link = link;
        }
    }

    fn push(&mut self, entry: Entry) {
        // A timer that led to nothing would only crowd out the other entries.
        let is_idle_timer =
            |last: &Entry| last.kind == Kind::Timer && (last.at, &last.member) != (entry.at, &entry.member);
        while self.entries.back().is_some_and(is_idle_timer) {
            if self.idle_timers.len() == ENTRIES_MAX {
                self.idle_timers.pop_front();
            }
            self.idle_timers.extend(self.entries.pop_back());
        }
        if self.entries.len() == ENTRIES_MAX {
            self.entries.pop_front();
            self.omitted += 1;
        }
        self.entries.push_back(entry);
    }
}

/// Prints the timeline when one of the test's own assertions fails.
impl Drop for TimelineRecorder {
    fn drop(&mut self) {
        if std::thread::panicking() && !self.is_reported.get() && !self.entries.is_empty() {
            eprint!("{}", self.failure_report());
        }
    }
}

/// Adds a number to a list, and returns `false` for `retain`.
fn abandon(numbers: &mut Vec<u64>, number: u64) -> bool {
    numbers.push(number);
    false
}

fn list(label: &str, numbers: &[u64]) -> String {
    let shown: Vec<String> = numbers.iter().take(ABANDONED_MAX).map(u64::to_string).collect();
    match numbers.len() {
        0 => String::new(),
        1 => format!("{label} {}", shown[0]),
        2..=ABANDONED_MAX => format!("{label}s {}", shown.join(", ")),
        all => format!("{label}s {} and {} more", shown.join(", "), all - ABANDONED_MAX),
    }
}

fn quote(bytes: &[u8]) -> String {
    match bytes.get(..BYTES_MAX).filter(|_| bytes.len() > BYTES_MAX) {
        Some(start) => format!("\"{}...\" ({} bytes)", start.escape_ascii(), bytes.len()),
        None => format!("\"{}\"", bytes.escape_ascii()),
    }
}

/// Formats a value as one line of limited length. Formatting stops at the limit, so a large value costs no more.
pub(crate) fn shorten(value: impl fmt::Display) -> String {
    struct Line(String);

    impl fmt::Write for Line {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            for character in text.chars() {
                match character {
                    _ if self.0.len() >= TEXT_MAX => return Err(fmt::Error),
                    _ if character.is_control() => self.0.extend(character.escape_default()),
                    _ => self.0.push(character),
                }
            }
            Ok(())
        }
    }

    let mut line = Line(String::new());
    if write!(line, "{value}").is_err() {
        line.0.push_str("...");
    }
    line.0
}
