//! Runs an actor: the part that all drivers and the simulator share.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use core::fmt;
use core::time::Duration;

use bytes::{Bytes, BytesMut};

use super::effects::{ActorOutput, Callback, Effects, is_actor_token};
use super::storage::{Storage, StorageError};
use super::{Actor, ActorTrace, CallId, Context};
use crate::interface::command::{CommandError, Reply, Token};
use crate::interface::event::Event;
use crate::interface::output::Output;
use crate::interface::time::Time;
use crate::node::Node;
use crate::requests::{RequestCommand, RequestError, RequestEvent, RequestId};

/// Maximum size in bytes of an actor's response to a request (16 MiB). If a response is larger, the requesting actor
/// gets [`RequestError::AnswerLost`] instead.
pub const RESPONSE_MAX: usize = 16 << 20;

/// Commands at one instant, and timers too. An actor in an endless loop must not keep the node from its probes.
const BURST_MAX: u32 = 256;
/// After that many, the rest waits for so long, or for the next input.
const BURST_PAUSE: Duration = Duration::from_millis(1);

/// Runs an actor and manages its timers, requests and storage, without doing any I/O. You need it only to write a
/// driver: the code that does a node's I/O, such as `tidings-tokio`.
///
/// The node's configuration must have `requests.enabled` set. Drive the runner as follows:
///
/// 1. Call [`open_storage`](Self::open_storage) if the actor has a storage file, then [`start`](Self::start).
/// 2. Pass each output of the node to [`handle_output`](Self::handle_output). Then perform each action that
///    [`poll_output`](Self::poll_output) returns. Repeat with the same `now` until both the node and the runner have no
///    more outputs.
/// 3. Call [`handle_timeout`](Self::handle_timeout) no later than [`poll_timeout`](Self::poll_timeout).
/// 4. Call [`handle_persisted`](Self::handle_persisted) when a write has reached the disk, and
///    [`handle_call`](Self::handle_call) when a call arrives.
///
/// To receive the actor's log lines, see [`enable_trace`](Self::enable_trace).
pub struct ActorRunner<A: Actor> {
    actor: A,
    effects: Effects<A>,
    requests: BTreeMap<RequestId, SentRequest>,
    /// The time of the last input.
    now: Time,
    /// Counted since the time last advanced.
    commands_sent: u32,
    timers_run: u32,
}

struct SentRequest {
    token: Token,
    member: String,
    /// What has arrived so far.
    response: BytesMut,
}

impl<A: Actor> ActorRunner<A> {
    /// Creates a runner for `actor`, without starting the actor or opening its storage.
    #[must_use]
    pub fn new(actor: A) -> Self {
        ActorRunner {
            actor,
            effects: Effects::new(),
            requests: BTreeMap::new(),
            now: Time::ZERO,
            commands_sent: 0,
            timers_run: 0,
        }
    }

    /// Loads the actor's storage. Call this before [`start`](Self::start). `log` is the content of the storage file, or
    /// empty if the file does not exist yet.
    ///
    /// # Errors
    /// Fails if the file is corrupt, is not actor storage, or has a newer format. A last entry that a crash left
    /// incomplete is skipped without an error.
    pub fn open_storage(&mut self, log: &[u8]) -> Result<(), StorageError> {
        self.effects.storage = Storage::open(log)?;
        Ok(())
    }

    /// Starts recording the actor's log lines, timers, writes and responses. From now on, you must collect the records
    /// after each `start` or `handle_*` call, by calling [`poll_trace`](Self::poll_trace) until it returns `None`.
    pub fn enable_trace(&mut self) {
        self.enable_logs();
        self.effects.tracer.records_other_steps = true;
    }

    /// Like [`enable_trace`](Self::enable_trace), but records only log lines.
    #[doc(hidden)]
    pub fn enable_logs(&mut self) {
        self.effects.tracer.records_logs = true;
    }

    /// Removes and returns the oldest record of the actor's activity, if any. Recording starts with
    /// [`enable_trace`](Self::enable_trace). Records are available immediately, even if the actor's storage changes are
    /// not on disk yet.
    pub fn poll_trace(&mut self) -> Option<ActorTrace> {
        self.effects.tracer.poll()
    }

    /// Returns a reference to the actor.
    #[must_use]
    pub const fn actor(&self) -> &A {
        &self.actor
    }

    /// Starts the actor. Call this once, before any of the `handle_*` methods.
    pub fn start(&mut self, now: Time, node: &Node) {
        self.run(now, node, A::on_start);
    }

    /// Passes a call from another task to the actor. The reply is output as [`ActorOutput::Reply`].
    pub fn handle_call(&mut self, now: Time, node: &Node, id: CallId, call: A::Call) {
        self.run(now, node, |actor, cx| actor.on_call(cx, id, call));
    }

    /// Calls [`Actor::on_timer`] for the timers that are due at `now`. It is safe to call this when none is due.
    pub fn handle_timeout(&mut self, now: Time, node: &Node) {
        self.advance(now);
        while let Some((_, timer)) = self.effects.timers.first().filter(|(at, _)| *at <= now)
            && self.timers_run < BURST_MAX
        {
            self.timers_run += 1;
            self.effects.timers.cancel(timer);
            self.effects.tracer.record(|| ActorTrace::Timer(timer));
            self.run(now, node, |actor, cx| actor.on_timer(cx, timer));
        }
    }

    /// Passes one of the node's outputs to the actor. Returns `true` if the output was meant only for the actor, such
    /// as the reply to one of its commands. Returns `false` if the caller must still handle the output, as with packets
    /// and events.
    pub fn handle_output(&mut self, now: Time, node: &Node, output: &Output) -> bool {
        match output {
            Output::Event(event) => {
                self.handle_event(now, node, event);
                false
            }
            Output::Reply { token, result } => self.handle_reply(now, node, *token, result),
            Output::Request { id, news } => self.handle_request(now, node, *id, news),
            _ => false,
        }
    }

    /// The part of [`handle_output`](Self::handle_output) for events.
    #[doc(hidden)]
    pub fn handle_event(&mut self, now: Time, node: &Node, event: &Event) {
        self.run(now, node, |actor, cx| actor.on_event(cx, event));
    }

    /// The part of [`handle_output`](Self::handle_output) for replies.
    #[doc(hidden)]
    pub fn handle_reply(
        &mut self,
        now: Time,
        node: &Node,
        token: Token,
        result: &Result<Reply, CommandError>,
    ) -> bool {
        match self.effects.callbacks.remove(&token) {
            Some(Callback::OnReply) => self.run(now, node, |actor, cx| actor.on_reply(cx, token, result)),
            Some(Callback::OnResponse { member }) => {
                let error = match result {
                    Ok(Reply::Asked { id }) => {
                        self.requests.insert(*id, SentRequest { token, member, response: BytesMut::new() });
                        return true;
                    }
                    Err(CommandError::Request(error)) => error.clone(),
                    _ => unreachable!("a request starts, or fails with a `RequestError`"),
                };
                self.deliver_response(now, node, token, Err(error));
            }
            None => {}
        }
        is_actor_token(token)
    }

    /// The part of [`handle_output`](Self::handle_output) for requests.
    #[doc(hidden)]
    pub fn handle_request(&mut self, now: Time, node: &Node, id: RequestId, event: &RequestEvent) -> bool {
        let outcome = match (event, self.requests.get_mut(&id)) {
            (RequestEvent::Asked { from, body }, _) => {
                self.run(now, node, |actor, cx| actor.on_request(cx, id, from, body));
                return true;
            }
            (RequestEvent::Withdrawn, _) => return true,
            // An actor's own requests never become channels.
            (_, None) | (RequestEvent::Upgraded | RequestEvent::Credit(_) | RequestEvent::Alive, _) => {
                return false;
            }
            (RequestEvent::Part(part), Some(sent)) if sent.response.len() + part.len() <= RESPONSE_MAX => {
                sent.response.extend_from_slice(part);
                self.advance(now);
                self.effects.push_flow_control(RequestCommand::Read(id));
                return true;
            }
            (RequestEvent::Part(_), Some(sent)) => {
                self.effects.push_flow_control(RequestCommand::Drop(id));
                let reason = format!("it has more than {RESPONSE_MAX} bytes");
                Err(RequestError::AnswerLost { member: sent.member.clone(), reason })
            }
            (RequestEvent::Answered, Some(_)) => Ok(()),
            (RequestEvent::Failed(error), Some(_)) => Err(error.clone()),
        };
        if let Some(SentRequest { token, response, .. }) = self.requests.remove(&id) {
            self.deliver_response(now, node, token, outcome.map(|()| response.freeze()));
        }
        true
    }

    /// Confirms that the last [`ActorOutput::Persist`] is on disk. [`poll_output`](Self::poll_output) can then return
    /// the replies and commands that were held back until the write finished.
    pub const fn handle_persisted(&mut self) {
        self.effects.storage.on_persisted();
    }

    /// Returns the next action that the caller must perform for the actor, such as a disk write. Returns `None` if no
    /// action is ready; poll again after the next `handle_*` call.
    pub fn poll_output(&mut self) -> Option<ActorOutput<A>> {
        if let Some((bytes, replace)) = self.effects.storage.poll_write() {
            return Some(ActorOutput::Persist { bytes, replace });
        }
        if let ActorOutput::Command { .. } = self.effects.ready()? {
            if self.commands_sent == BURST_MAX {
                return None;
            }
            self.commands_sent += 1;
        }
        self.effects.outbox.pop_front().map(|(_, output)| output)
    }

    /// Returns when to call [`handle_timeout`](Self::handle_timeout) next, or `None` if there is no deadline. Call this
    /// after [`poll_output`](Self::poll_output) has returned `None`.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Time> {
        let resume = self.now + BURST_PAUSE;
        let is_paused = self.timers_run == BURST_MAX;
        let timer =
            self.effects.timers.first().map(|(at, _)| if at <= self.now && is_paused { resume } else { at });
        timer.into_iter().chain(self.effects.ready().map(|_| resume)).min()
    }

    fn deliver_response(
        &mut self,
        now: Time,
        node: &Node,
        request: Token,
        result: Result<Bytes, RequestError>,
    ) {
        self.effects.tracer.record(|| ActorTrace::Response { request, result: result.clone() });
        self.run(now, node, |actor, cx| actor.on_response(cx, request, result));
    }

    fn advance(&mut self, now: Time) {
        if now > self.now {
            (self.now, self.commands_sent, self.timers_run) = (now, 0, 0);
        }
    }

    fn run(&mut self, now: Time, node: &Node, method: impl FnOnce(&mut A, &mut Context<'_, A>)) {
        self.advance(now);
        method(&mut self.actor, &mut Context { now, node, effects: &mut self.effects });
    }
}

impl<A: Actor> fmt::Debug for ActorRunner<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ActorRunner")
            .field("open_requests", &self.requests.len())
            .field("waiting_outputs", &self.effects.outbox.len())
            .finish_non_exhaustive()
    }
}
