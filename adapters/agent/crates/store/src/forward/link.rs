//! An agent's channel to the store host. One task opens it, sends the requests and hands out the responses.
//!
//! Replicas use the same channels between each other. The channel opens with the first request, and closes when it has
//! been idle for a while.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use tidings_agent_runtime::task;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_web::params::Params;
use tidings_agent_web::request::Request;
use tidings_core::requests::{REQUEST_TIME_MAX, RequestError};
use tidings_tokio::Handle;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, timeout};

use super::errors::{lost, not_sent};
use super::frames::{Direction, Inbox, Message, Outbox, Priority};
use super::message::{STORE_ID, write_request};
use crate::request::Kind;
use crate::tls::{Channel, Policy, StoreTls};
use crate::tracker::{Location, StoreState, StoreTracker};

/// A channel without requests closes after this time.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// After this much silence, a write waits until the store host has answered a ping. A write that is sent to a dead host has
/// an unknown outcome, but one that was held back can be retried.
const QUIET_MAX: Duration = Duration::from_millis(50);
/// How long a failed attempt is reused before reconnecting, so that many retries cause only one connection.
const FAILURE_TIME: Duration = Duration::from_millis(100);
/// How long a host that has refused a channel is not asked again. It may run version 0.2.0.
const REFUSAL_TIME: Duration = Duration::from_secs(5);
/// How long the channel to a former leader stays open.
const LAST_RESPONSES_TIME: Duration = Duration::from_millis(100);

type Outcome = Result<Bytes, RequestError>;

/// The channel to whichever agent hosts the store.
pub(crate) struct Link {
    node: Handle,
    tls: StoreTls,
    /// The request that opens a channel.
    opening: Request,
    /// Closes a channel to a replica that no longer leads.
    tracker: Option<StoreTracker>,
    current: Mutex<Option<Arc<Connection>>>,
    contact: Arc<Mutex<Contact>>,
}

/// When a channel was opened, and when something last arrived on it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span {
    pub(super) opened: Instant,
    pub(super) heard: Instant,
}

/// The last contact with the store host.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Contact {
    /// That of the latest channel.
    pub(super) span: Option<Span>,
    /// The last channel has failed, and no other has been opened since.
    pub(super) is_lost: bool,
    /// When a channel last broke or could not be opened.
    lost_at: Option<Instant>,
}

/// One attempt to open a channel, and the channel that results from it.
pub(crate) struct Connection {
    host: String,
    store_id: String,
    policy: Arc<Policy>,
    state: watch::Receiver<State>,
    commands: mpsc::UnboundedSender<Command>,
    last_id: Mutex<u32>,
}

#[derive(Clone, Debug)]
enum State {
    Opening,
    Open,
    /// The certificates at one end have changed. It finishes its requests, and new ones use a new channel.
    Draining,
    /// There is no channel, and no new attempt is to be made before this time.
    Closed(RequestError, Instant),
}

enum Command {
    Send { id: u32, kind: Kind, body: Bytes, reply: oneshot::Sender<Outcome> },
    Cancel(u32),
}

impl Link {
    pub(crate) fn new(node: Handle, tls: StoreTls, opening: Request, tracker: Option<StoreTracker>) -> Link {
        Link { node, tls, opening, tracker, current: Mutex::default(), contact: Arc::default() }
    }

    pub(super) fn contact(&self) -> Contact {
        *lock(&self.contact)
    }

    /// The time since a channel last broke or could not be opened.
    pub(crate) fn since_loss(&self) -> Option<Duration> {
        self.contact().lost_at.map(|at| at.elapsed())
    }

    /// The open channel to a store. `None`: its host does not offer one.
    ///
    /// # Errors
    /// The host was not reached `within` this time.
    pub(crate) async fn connect(
        &self,
        host: &str,
        store_id: &str,
        within: Duration,
    ) -> Result<Option<Arc<Connection>>, RequestError> {
        let connection = self.connection(host, store_id);
        let mut state = connection.state.clone();
        let settled = timeout(within, state.wait_for(|state| !matches!(state, State::Opening))).await;
        match settled.ok().and_then(Result::ok).as_deref() {
            Some(State::Open) => Ok(Some(Arc::clone(&connection))),
            Some(State::Closed(RequestError::Refused { .. }, _)) => Ok(None),
            Some(State::Closed(error, _)) => Err(not_sent(host, error)),
            _ => Err(not_sent(host, "it did not respond in time")),
        }
    }

    fn connection(&self, host: &str, store_id: &str) -> Arc<Connection> {
        let mut current = lock(&self.current);
        let is_usable = |it: &&Arc<Connection>| {
            let has_expired = match *it.state.borrow() {
                State::Closed(_, until) => until <= Instant::now(),
                State::Draining => true,
                _ => it.commands.is_closed(),
            };
            it.host == host && it.store_id == store_id && !has_expired && self.tls.is_current(&it.policy)
        };
        if let Some(connection) = current.as_ref().filter(is_usable) {
            return Arc::clone(connection);
        }
        let ((states, state), (commands, received)) =
            (watch::channel(State::Opening), mpsc::unbounded_channel());
        let opening = write_request(&self.opening, &Params::default().with(STORE_ID, store_id));
        let policy = self.tls.policy();
        task::spawn(Task::new(host, Arc::clone(&self.contact)).run(
            self.node.clone(),
            self.tls.clone(),
            opening,
            self.tracker.clone(),
            states,
            received,
        ));
        let (host, store_id) = (host.to_owned(), store_id.to_owned());
        Arc::clone(current.insert(Arc::new(Connection {
            host,
            store_id,
            policy,
            state,
            commands,
            last_id: Mutex::new(0),
        })))
    }
}

impl Connection {
    /// Sends a request and waits for its response. Dropping the future cancels a read, which must fit into one chunk.
    ///
    /// # Errors
    /// As for a request with a dedicated stream: only [`RequestError::AnswerLost`] means that it may have been executed.
    pub(crate) async fn call(&self, kind: Kind, body: Bytes) -> Outcome {
        let id = {
            let mut last = lock(&self.last_id);
            *last = last.wrapping_add(1);
            *last
        };
        let (reply, response) = oneshot::channel();
        self.commands
            .send(Command::Send { id, kind, body, reply })
            .map_err(|_| not_sent(&self.host, "the channel was closed"))?;
        let mut guard = CancelOnDrop { connection: self, id: Some(id) };
        let Ok(outcome) = timeout(REQUEST_TIME_MAX, response).await else {
            return Err(lost(&self.host, "it timed out"));
        };
        guard.id = None;
        outcome.unwrap_or_else(|_| Err(lost(&self.host, "this agent is stopping")))
    }
}

struct CancelOnDrop<'a> {
    connection: &'a Connection,
    id: Option<u32>,
}

impl Drop for CancelOnDrop<'_> {
    fn drop(&mut self) {
        if let Some(id) = self.id {
            // A closed channel has nothing to cancel.
            let _ = self.connection.commands.send(Command::Cancel(id));
        }
    }
}

struct Pending {
    kind: Kind,
    /// All of the request has been written, so the store host may execute it.
    is_sent: bool,
    reply: oneshot::Sender<Outcome>,
}

struct Task {
    host: String,
    contact: Arc<Mutex<Contact>>,
    pending: HashMap<u32, Pending>,
    /// Writes that wait for the echo of a ping.
    held: Vec<(u32, Bytes)>,
    /// The receipt of a request is its ID.
    outbox: Outbox<Option<u32>>,
    span: Span,
    last_request: Instant,
    is_draining: bool,
}

impl Task {
    fn new(host: &str, contact: Arc<Mutex<Contact>>) -> Task {
        let (now, outbox) = (Instant::now(), Outbox::new(Direction::REQUESTS));
        let (pending, held) = Default::default();
        Task {
            host: host.to_owned(),
            contact,
            pending,
            held,
            outbox,
            span: Span { opened: now, heard: now },
            last_request: now,
            is_draining: false,
        }
    }

    async fn run(
        mut self,
        node: Handle,
        tls: StoreTls,
        opening: Bytes,
        tracker: Option<StoreTracker>,
        state: watch::Sender<State>,
        mut commands: mpsc::UnboundedReceiver<Command>,
    ) {
        let host = self.host.clone();
        let work = async {
            let channel = tls.open(&node, &host, opening).await?;
            state.send_replace(State::Open);
            self.on_heard();
            self.serve(channel, &mut commands, &state).await
        };
        let ended = task::select! {
            ended = work => Ok(ended),
            Some(error) = async { Some(replaced(tracker.as_ref()?, &host).await) } => Err(error),
        };
        let (error, is_lost, pause) = match ended {
            // Only watches are left, and they are sent again.
            Ok(Ok(())) if self.is_draining => {
                (lost(&self.host, "the channel was replaced"), None, Duration::ZERO)
            }
            Ok(Ok(())) => (not_sent(&self.host, "the channel was idle"), Some(false), Duration::ZERO),
            Ok(Err(error @ RequestError::Refused { .. })) => (error, Some(false), REFUSAL_TIME),
            Ok(Err(error)) => (error, Some(true), FAILURE_TIME),
            // The channel to the new leader may be open already.
            Err(error) => (error, None, Duration::ZERO),
        };
        if let Some(is_lost) = is_lost {
            let contact = &mut *lock(&self.contact);
            (contact.is_lost, contact.lost_at) = (is_lost, is_lost.then(Instant::now).or(contact.lost_at));
        }
        commands.close();
        while let Ok(command) = commands.try_recv() {
            self.on_command(command);
        }
        for (_, Pending { is_sent, reply, .. }) in self.pending {
            // The client may have disconnected.
            let _ = reply.send(Err(if is_sent { error.clone() } else { not_sent(&self.host, &error) }));
        }
        state.send_replace(State::Closed(error, Instant::now() + pause));
    }

    /// Runs until the channel is idle or drained.
    ///
    /// # Errors
    /// Always [`RequestError::AnswerLost`].
    async fn serve(
        &mut self,
        mut channel: Channel,
        commands: &mut mpsc::UnboundedReceiver<Command>,
        state: &watch::Sender<State>,
    ) -> Result<(), RequestError> {
        let (mut inbox, mut batch, mut has_callers) = (Inbox::new(Direction::RESPONSES), Vec::new(), true);
        // Keep-alives wake this loop, so it needs no timer.
        while !self.pending.is_empty() || has_callers && self.last_request.elapsed() < IDLE_MAX {
            task::select! {
                part = channel.next() => {
                    let part = part?;
                    self.on_heard();
                    let mut part = part.as_deref().unwrap_or_default();
                    while let Some(message) = inbox.next(&mut part).map_err(|error| lost(&self.host, error))? {
                        self.on_message(message);
                    }
                    channel.confirm();
                }
                count = commands.recv_many(&mut batch, usize::MAX), if has_callers => {
                    (has_callers, self.last_request) = (count > 0, Instant::now());
                    batch.drain(..).for_each(|command| self.on_command(command));
                }
            }
            self.outbox.flush(&mut channel, |id| {
                if let Some(pending) = id.and_then(|id| self.pending.get_mut(&id)) {
                    pending.is_sent = true;
                }
            });
            self.is_draining |= channel.is_outdated();
            if self.is_draining {
                state.send_replace(State::Draining);
                if self.pending.values().all(|pending| pending.kind == Kind::Watch) {
                    break;
                }
            }
        }
        Ok(())
    }

    fn on_heard(&mut self) {
        self.span.heard = Instant::now();
        let mut contact = lock(&self.contact);
        (contact.span, contact.is_lost) = (Some(self.span), false);
        for (id, body) in self.held.drain(..) {
            self.outbox.push(Message::Body(id, body), Priority::Urgent, Some(id));
        }
    }

    fn on_message(&mut self, message: Message) {
        let (id, outcome) = match message {
            Message::Body(id, response) => (id, Ok(response)),
            Message::Refused(id, reason) => {
                (id, Err(RequestError::Refused { member: self.host.clone(), reason }))
            }
            Message::Ping => return,
            Message::Cancel(_) => return self.is_draining = true,
        };
        if let Some(pending) = self.pending.remove(&id) {
            // The client may have disconnected.
            let _ = pending.reply.send(outcome);
        }
    }

    fn on_command(&mut self, command: Command) {
        match command {
            Command::Send { id, kind, body, reply } => {
                self.pending.insert(id, Pending { kind, is_sent: false, reply });
                if kind == Kind::Write && self.span.heard.elapsed() > QUIET_MAX {
                    if self.held.is_empty() {
                        self.outbox.push(Message::Ping, Priority::Urgent, None);
                    }
                    return self.held.push((id, body));
                }
                let priority = if kind.is_read() { Priority::Normal } else { Priority::Urgent };
                self.outbox.push(Message::Body(id, body), priority, Some(id));
            }
            Command::Cancel(id) => {
                self.held.retain(|(held, _)| *held != id);
                if self.pending.remove(&id).is_some_and(|pending| pending.kind.is_read()) {
                    self.outbox.push(Message::Cancel(id), Priority::Normal, None);
                }
            }
        }
    }
}

/// Returns once another agent than `host` serves the store, after `host` has had time to send its last responses. A leader that
/// is frozen or cut off does not close its streams.
pub(super) async fn replaced(tracker: &StoreTracker, host: &str) -> RequestError {
    let is_elsewhere = |it: &Location| match &it.state {
        StoreState::At { host: current } => current != host,
        StoreState::Private => true,
        _ => it.leader().is_some_and(|it| it != host),
    };
    // Cannot fail: `tracker` holds the sender.
    let _ = tracker.changes().wait_for(|it| it.as_ref().is_some_and(is_elsewhere)).await;
    sleep(LAST_RESPONSES_TIME).await;
    lost(host, "another agent now serves the store")
}
