//! The event loop: feeds inputs to the node and executes its outputs. It knows nothing of the protocol.
//!
//! The loop must replay exactly on a simulated runtime. It therefore uses no unbiased `select!`, and keeps channels in
//! ordered maps, because dropping a map wakes the receivers in the map's order.

mod flush;

use std::any::Any;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use tidings_core::requests::RequestCommand;
use tidings_core::{
    Answer, AnswerKind, Command, CommandError, Event, Input, Node, Output, QueryId, Reply, StreamAction,
    StreamEvent, StreamId, Time, Token,
};
use tokio::sync::{mpsc, oneshot};

use crate::accept::{Acceptor, Incoming};
use crate::actor::{ActorWork, AnyActor};
use crate::checks::Checks;
use crate::clock::{Clock, StepDetector, Timer};
use crate::completion::Completion;
use crate::error::Error;
use crate::events::{AnswerSender, Notice, Publisher};
use crate::handle::changes::ChangeNotifier;
use crate::host::{Change, Host};
use crate::persist::Records;
use crate::requests::Requests;
use crate::resolve::Resolver;
use crate::runtime::Runtime;
use crate::stream::{Report, StreamNotice, Streams};
use crate::task::out_of_line::OutOfLine;
use crate::task::round_robin::{RoundRobin, only_if, yield_now};
use crate::task::{CommandWaiter, Request, Shared};
use crate::udp::Udp;

/// Reports, requests and completions taken in one wake-up.
const TAKEN_MAX: usize = 64;

/// Wake-ups after which the task yields: not every runtime preempts a task that is always ready.
const WAKES_MAX: u32 = 16;

/// Everything the node's task owns.
pub(crate) struct Driver<R: Runtime> {
    pub(crate) node: OutOfLine<Node>,
    pub(crate) actor: Option<Box<dyn AnyActor>>,
    pub(crate) udp: Udp<R::Datagrams>,
    pub(crate) acceptor: Acceptor<R>,
    pub(crate) streams: Streams<R>,
    pub(crate) resolver: Resolver<R>,
    pub(crate) records: Records,
    pub(crate) checks: Checks,
    pub(crate) between: Requests,
    pub(crate) events: Publisher,
    pub(crate) changes: ChangeNotifier,
    pub(crate) requests: mpsc::Receiver<Request>,
    pub(crate) completions: mpsc::UnboundedReceiver<Completion>,
    pub(crate) completer: mpsc::UnboundedSender<Completion>,
    pub(crate) shared: Arc<Shared>,
    pub(crate) clock: Clock,
    /// The time of the last input. All that follows from it happens at this time: that is how the core recognises an actor
    /// in an endless loop.
    pub(crate) now: Time,
    pub(crate) timer: Timer<R::Alarm>,
    pub(crate) pending: Waiters,
    /// `None` on a transport that does not use the interfaces of this host.
    pub(crate) host: Option<Host>,
    pub(crate) runtime: R,
}

/// Callers that wait for replies, and deferred work.
#[derive(Default)]
pub(crate) struct Waiters {
    replies: BTreeMap<Token, CommandWaiter>,
    queries: BTreeMap<QueryId, AnswerSender>,
    /// Streams that failed while outputs were executed.
    failed: Vec<(StreamId, String)>,
    /// The node has requested the wall-clock time.
    reads_clock: bool,
    clock_steps: StepDetector,
    next_token: u64,
    /// The leave that is under way.
    leave: Option<Token>,
    /// To stop when it has ended.
    stops: bool,
    requests: Vec<Request>,
    reports: Vec<Report>,
}

impl Waiters {
    fn token(&mut self) -> Token {
        self.next_token += 1;
        Token(self.next_token)
    }
}

/// What woke the task.
enum Wake<S> {
    Socket,
    Incoming(Incoming<S>),
    Reports,
    Requests(usize),
    Completion(Option<Completion>),
    Timer,
}

impl<R: Runtime> Driver<R> {
    /// Runs the node until shutdown, or until the last handle is dropped. Returns why it ended.
    pub(crate) async fn run(mut self) -> Error {
        self.read_clock();
        if let Some(actor) = &mut self.actor {
            actor.start(self.now, &self.node);
        }
        self.follow_wall_clock();
        self.settle();
        let (mut wakes, mut turns) = (0_u32, RoundRobin::default());
        while self.shared.left.get().is_none() {
            let wake = self.wait(&mut turns, true).await;
            match self.on_wake(wake) {
                Ok(()) => {}
                Err(Error::Stopped) => break,
                Err(failure) => return failure,
            }
            self.follow_host();
            self.follow_wall_clock();
            self.settle();
            wakes += 1;
            if wakes == WAKES_MAX {
                wakes = 0;
                yield_now().await;
            }
        }
        self.flush().await.err().unwrap_or(Error::Stopped)
    }

    /// Notifies the node if the address of its host has changed.
    fn follow_host(&mut self) {
        let Some(host) = &mut self.host else { return };
        let change = host.check(self.now, self.node.has_wrong_address(), |addr| {
            let bound = self.runtime.bind(addr)?;
            self.udp.replace_socket(bound.datagrams, bound.local);
            self.acceptor.replace_socket(bound.listener);
            Ok(())
        });
        match change {
            None => return,
            Some(Change::Moved(addr)) => self.advertise(addr),
            Some(Change::Lost(ip)) => self.events.send(Notice::AddressLost(ip)),
            Some(Change::Restored(ip)) => {
                self.advertise(self.node.advertised());
                self.events.send(Notice::AddressRestored(ip));
            }
        }
        if let Some(host) = &self.host {
            self.input(Input::Network(host.network(self.node.advertised().ip())));
        }
    }

    /// Notifies the node of a step of the wall clock, if it saves times that the next run compares with that clock.
    fn follow_wall_clock(&mut self) {
        if self.shared.config.registry.durable {
            let wall = self.wall_clock();
            if self.pending.clock_steps.is_step(self.clock.now(&self.runtime), wall) {
                self.input(Input::Clock(wall));
            }
        }
    }

    /// The time since the Unix epoch. A clock that was never set may stand before 1970.
    fn wall_clock(&self) -> Duration {
        self.runtime.wall_clock().duration_since(UNIX_EPOCH).unwrap_or_default()
    }

    fn advertise(&mut self, addr: SocketAddr) {
        let token = self.pending.token();
        self.input(Input::Command { token, command: Command::Advertise(addr) });
    }

    async fn wait(&mut self, turns: &mut RoundRobin, takes_requests: bool) -> Wake<R::Stream> {
        let socket = pin!(async {
            self.udp.ready().await;
            Wake::Socket
        });
        let incoming = pin!(async { Wake::Incoming(self.acceptor.next().await) });
        let reports = pin!(async {
            self.streams.reports.recv_many(&mut self.pending.reports, TAKEN_MAX).await;
            Wake::Reports
        });
        let requests = pin!(async {
            only_if(takes_requests).await;
            Wake::Requests(self.requests.recv_many(&mut self.pending.requests, TAKEN_MAX).await)
        });
        let completion = pin!(async { Wake::Completion(self.completions.recv().await) });
        let timer = pin!(async {
            only_if(self.timer.is_armed()).await;
            self.timer.rings().await;
            Wake::Timer
        });
        turns.select([socket, incoming, reports, requests, completion, timer]).await
    }

    /// Handles a wake-up; an error ends the node.
    fn on_wake(&mut self, wake: Wake<R::Stream>) -> Result<(), Error> {
        match wake {
            Wake::Socket => self.on_socket(),
            Wake::Incoming(incoming) => {
                let from = incoming.from;
                let id = self.streams.accept(incoming);
                self.input(Input::Stream { id, event: StreamEvent::Accepted { from } });
            }
            Wake::Reports => self.on_reports(),
            Wake::Requests(0) => return Err(Error::Stopped),
            Wake::Requests(_) => return self.on_requests(),
            Wake::Completion(completion) => match completion {
                Some(Completion::Persisted { id, result }) => self.input(Input::Persisted { id, result }),
                Some(Completion::Checked { id, status, output }) => {
                    self.input(Input::CheckResult { id, status, output });
                }
                Some(Completion::Resolved { id, result }) => self.input(Input::Resolved { id, result }),
                Some(Completion::Request(command)) => {
                    self.between.on_command(&command);
                    let token = self.pending.token();
                    self.input(Input::Command { token, command: Command::Request(command) });
                }
                Some(Completion::Upgrade(id, events)) => {
                    self.between.upgrade(id, events);
                    let (token, command) =
                        (self.pending.token(), Command::Request(RequestCommand::Upgrade(id)));
                    self.input(Input::Command { token, command });
                }
                Some(Completion::ActorPersisted(result)) => {
                    result?;
                    self.read_clock();
                    if let Some(actor) = &mut self.actor {
                        actor.handle_persisted();
                    }
                }
                Some(Completion::DataDir(report)) => self.events.report(report),
                None => unreachable!("the driver holds a sender"),
            },
            Wake::Timer => self.on_timer(),
        }
        Ok(())
    }

    fn on_timer(&mut self) {
        self.timer.disarm();
        self.input(Input::Timeout);
        self.notify_actor(|actor, now, node| actor.handle_timeout(now, node));
    }

    fn on_call(&mut self, call: Box<dyn Any + Send>) {
        self.read_clock();
        self.notify_actor(|actor, now, node| actor.handle_call(now, node, call));
        self.settle();
    }

    /// The actor reads the node's state, so it first gets the outputs that led to that state.
    fn notify_actor(&mut self, notify: impl FnOnce(&mut dyn AnyActor, Time, &Node)) {
        if self.actor.is_some() {
            self.publish();
            self.execute_outputs();
        }
        if let Some(actor) = &mut self.actor {
            notify(actor.as_mut(), self.now, &self.node);
        }
    }

    fn on_actor_work(&mut self, work: ActorWork) {
        match work {
            ActorWork::Command { token, command } => self.follow_up(Input::Command { token, command }),
            ActorWork::Write(write) => {
                let completer = self.completer.clone();
                // Sending fails only if the node has stopped.
                self.runtime
                    .spawn_blocking(move || drop(completer.send(Completion::ActorPersisted(write()))));
            }
        }
    }

    fn on_socket(&mut self) {
        self.udp.flush();
        self.read_clock();
        let Driver { udp, node, now, .. } = self;
        udp.receive(|from, payload| feed(node, *now, Input::Datagram { from, payload }));
    }

    fn on_reports(&mut self) {
        let mut reports = std::mem::take(&mut self.pending.reports);
        for Report { id, notice } in reports.drain(..) {
            if !self.streams.is_open(id) {
                continue;
            }
            match notice {
                StreamNotice::Connected => self.stream(id, StreamEvent::Connected),
                StreamNotice::Data(bytes) => self.stream(id, StreamEvent::Data(&bytes)),
                StreamNotice::Closed => self.stream(id, StreamEvent::Closed),
                StreamNotice::Refused(text) => {
                    self.streams.forget(id);
                    self.stream(id, StreamEvent::Refused(&text));
                }
                StreamNotice::Failed(text) => {
                    self.streams.forget(id);
                    self.stream(id, StreamEvent::Failed(&text));
                }
            }
            // Execute the core's actions on a stream before its next report.
            self.publish();
            self.execute_outputs();
        }
        self.pending.reports = reports;
    }

    /// Carries out requests; an error: one of them was to stop.
    fn on_requests(&mut self) -> Result<(), Error> {
        let mut requests = std::mem::take(&mut self.pending.requests);
        for request in requests.drain(..) {
            match request {
                Request::Command { command, waiting } => self.on_command(command, waiting),
                Request::Inspect(inspector) => inspector(&self.node),
                Request::Call(call) => self.on_call(call),
                Request::LeaveAndShutdown => {
                    self.pending.stops = true;
                    if self.pending.leave.is_none() {
                        // Callers get the result when the node ends.
                        let waiting =
                            CommandWaiter { reply: oneshot::channel().0, answers: None, member_answer: None };
                        self.on_command(Command::Leave, waiting);
                    }
                }
                Request::Shutdown => return Err(Error::Stopped),
            }
        }
        self.pending.requests = requests;
        Ok(())
    }

    fn on_command(&mut self, command: Command, waiting: CommandWaiter) {
        let token = self.pending.token();
        self.pending.replies.insert(token, waiting);
        if matches!(command, Command::Leave) {
            self.pending.leave.get_or_insert(token);
        }
        self.input(Input::Command { token, command });
    }

    fn stream(&mut self, id: StreamId, event: StreamEvent<'_>) {
        self.input(Input::Stream { id, event });
    }

    fn input(&mut self, input: Input<'_>) {
        self.read_clock();
        self.follow_up(input);
    }

    /// An input that follows from the last one, at the same time.
    fn follow_up(&mut self, input: Input<'_>) {
        if let Input::Command { command: Command::Request(command), .. } = &input
            && let RequestCommand::Answer { id, .. } | RequestCommand::Refuse { id, .. } = command
        {
            self.streams.mark_response(id.stream());
        }
        feed(&mut self.node, self.now, input);
    }

    fn read_clock(&mut self) {
        self.now = self.clock.now(&self.runtime);
    }

    /// Publishes the views, executes the outputs of node and actor, and arms the timer.
    fn settle(&mut self) {
        self.publish();
        self.execute_outputs();
        loop {
            if let Some((id, text)) = self.pending.failed.pop() {
                self.follow_up(Input::Stream { id, event: StreamEvent::Failed(&text) });
            } else if std::mem::take(&mut self.pending.reads_clock) {
                self.follow_up(Input::Clock(self.wall_clock()));
                if let Some(host) = &self.host {
                    self.follow_up(Input::Network(host.network(self.node.advertised().ip())));
                }
            } else if let Some(actor) = &mut self.actor
                && let Some(work) = actor.poll_work()
            {
                self.on_actor_work(work);
            } else {
                break;
            }
            self.publish();
            self.execute_outputs();
        }
        let mut deadline = self.node.poll_timeout();
        if let Some(actor) = &self.actor {
            deadline = deadline.into_iter().chain(actor.poll_timeout()).min();
        }
        self.timer.arm(self.clock, deadline);
    }

    /// Runs before events are delivered, so that a subscriber finds each change in the view.
    fn publish(&self) {
        let (view, registry, old) = (self.node.view(), self.node.registry(), self.shared.views.load());
        let view_changed = !old.0.same(&view);
        let registered = !old.1.same(&registry) || old.1.is_synced() != registry.is_synced();
        if view_changed || registered {
            let view = if view_changed { Arc::new(view) } else { Arc::clone(&old.0) };
            let registry = if registered { Arc::new(registry) } else { Arc::clone(&old.1) };
            self.shared.views.store(Arc::new((view, registry)));
            self.changes.notify();
        }
    }

    fn execute_outputs(&mut self) {
        while let Some(output) = self.node.poll_output() {
            if let Some(actor) = &mut self.actor
                && actor.handle_output(self.now, &self.node, &output)
            {
                continue;
            }
            self.execute(output);
        }
    }

    fn execute(&mut self, output: Output) {
        match output {
            Output::Datagram { to, payload } => self.udp.send(to, payload),
            Output::Stream { id, action } => self.on_action(id, action),
            Output::Reply { token, result } => self.on_reply(token, result),
            Output::Event(Event::Answer(answer)) => self.on_answer(answer),
            Output::Event(event) => self.deliver(event),
            Output::Resolve { id, host, port } => self.resolver.start(id, host, port),
            Output::Persist(persist) => self.records.hand_over(persist),
            Output::RunCheck { id, spec } => self.checks.hand_over(id, spec),
            Output::ReadClock => self.pending.reads_clock = true,
            Output::Request { id, news } => self.between.on_event(id, news),
            Output::Trace(trace) => {
                #[cfg(feature = "tracing")]
                tracing::trace!(cause = ?trace.cause, decision = ?trace.decision, "decided");
                self.events.send(Notice::Decision(Arc::from(trace)));
            }
            _ => {}
        }
    }

    fn on_action(&mut self, id: StreamId, action: StreamAction) {
        let done = match action {
            StreamAction::Connect { to } => self.streams.connect(id, to),
            StreamAction::Send(bytes) => self.streams.send(id, bytes).inspect_err(|_| {
                self.shared.counters.streams_overflowed.add(1);
            }),
            StreamAction::Close => {
                self.streams.close(id);
                Ok(())
            }
            _ => Ok(()),
        };
        if let Err(text) = done {
            self.pending.failed.push((id, text));
        }
    }

    fn on_reply(&mut self, token: Token, result: Result<Reply, CommandError>) {
        // The caller may exit as soon as it has the reply.
        self.udp.flush();
        if self.pending.leave == Some(token) {
            self.pending.leave = None;
            if self.pending.stops {
                let _ = self.shared.left.set(result.clone().map(drop));
            }
        }
        let Some(waiting) = self.pending.replies.remove(&token) else { return };
        match (&result, waiting.answers) {
            (Ok(Reply::QueryStarted { id, .. }), Some(answers)) => {
                self.pending.queries.insert(*id, answers);
            }
            (Ok(Reply::Asked { id }), _) => self.between.begin(*id, waiting.member_answer),
            _ => {}
        }
        // The caller may have cancelled.
        let _ = waiting.reply.send(result);
    }

    /// Answers go to the caller; to all subscribers if the query came as a plain command.
    fn on_answer(&mut self, answer: Answer) {
        let Some(answers) = self.pending.queries.get(&answer.query) else {
            return self.deliver(Event::Answer(answer));
        };
        let last = matches!(answer.kind, AnswerKind::Done { .. });
        answers.send(answer.kind);
        if last {
            self.pending.queries.remove(&answer.query);
        }
    }

    fn deliver(&mut self, event: Event) {
        #[cfg(feature = "tracing")]
        tracing::debug!(?event, "event");
        if self.events.has_subscribers() {
            self.events.send(Notice::Event(Arc::new(event)));
        }
    }
}

/// The node's contract holds by construction: time is monotonic, and stream IDs are unique.
pub(crate) fn feed(node: &mut Node, now: Time, input: Input<'_>) {
    if let Err(misuse) = node.handle_input(now, input) {
        panic!("internal error: the driver passed invalid input to the node: {misuse}");
    }
}
