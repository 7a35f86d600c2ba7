//! Runs actors on simulated members. An actor is the same type that a driver runs in production.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::{self, Write as _};

use tidings_core::actor::{Actor, ActorOutput, ActorRunner, CallId};
use tidings_core::requests::{RequestCommand, RequestEvent};
use tidings_core::{Command, Event, Node, Reply, Time, Token};

use crate::digest::Digest;
use crate::harness::cluster::Cluster;
use crate::harness::plan::Plan;
use crate::history::RecordedCalls;
use crate::machine::host::HostInput;
use crate::net::HostId;
use crate::rider::{Rider, RiderInput, RiderOutput};
use crate::timeline::{ActorStep, Timeline, shorten};

/// Runs an [`Actor`] on a simulated host by adapting it to [`Rider`], the simulator's interface for application code
/// that runs next to a node. Created by [`Plan::actors`].
pub struct ActorRider<A: Actor> {
    runner: ActorRunner<A>,
    /// Calls that the process has not handled yet, oldest first.
    calls: VecDeque<(CallId, A::Call)>,
    /// Replies from every run of this host's process, so that a caller keeps its reply after the process ends.
    replies: BTreeMap<CallId, A::CallReply>,
    /// The actor's commands that await a reply, except for requests.
    commands: BTreeSet<Token>,
    phase: Phase,
    /// Outputs to return before the runner is polled again.
    queued: VecDeque<RiderOutput>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Running,
    /// A write has failed, and the process must end.
    WriteFailed,
    Stopped,
}

impl<A: Actor> ActorRider<A> {
    fn new(actor: A) -> Self {
        let mut runner = ActorRunner::new(actor);
        runner.enable_trace();
        let (calls, queued) = (VecDeque::new(), VecDeque::new());
        ActorRider {
            runner,
            calls,
            replies: BTreeMap::new(),
            commands: BTreeSet::new(),
            phase: Phase::Running,
            queued,
        }
    }
}

/// The timeline's step for an input, unless the runner traces the input or does not pass it to the actor.
fn input_step(input: &RiderInput<'_>, own_commands: &mut BTreeSet<Token>) -> Option<ActorStep> {
    Some(match *input {
        RiderInput::Event(Event::Members(event)) => {
            let names = Vec::from_iter(event.members.iter().map(|it| it.name())).join(", ");
            ActorStep::Other(shorten(format_args!("{}: {names}", event.kind)))
        }
        RiderInput::Event(event) => ActorStep::Other(shorten(format_args!("event: {event:?}"))),
        RiderInput::Reply { token, result } if own_commands.remove(&token) => {
            ActorStep::Other(shorten(format_args!("result of a command: {result:?}")))
        }
        RiderInput::Reply { token, result: Ok(Reply::Asked { id }) } => {
            ActorStep::Sent { request: token, id: *id }
        }
        RiderInput::Request { id, news: RequestEvent::Asked { from, body } } => {
            ActorStep::Receive { id, from: from.to_string(), body: body.clone() }
        }
        RiderInput::Request { id, news: RequestEvent::Withdrawn } => ActorStep::Withdrawn(id),
        RiderInput::Persisted { result, .. } => ActorStep::Persisted(result.clone()),
        _ => return None,
    })
}

/// The timeline's step for a command, unless the command is only flow control.
fn command_step(token: Token, command: &Command) -> Option<ActorStep> {
    Some(match command {
        Command::Request(RequestCommand::Send { member, body, .. }) => {
            ActorStep::Send { request: token, to: member.clone(), body: body.clone() }
        }
        Command::Request(RequestCommand::Answer { id, body }) => {
            ActorStep::Respond { id: *id, body: body.clone() }
        }
        Command::Request(RequestCommand::Refuse { id, reason }) => {
            ActorStep::Reject { id: *id, reason: reason.clone() }
        }
        Command::Request(_) => return None,
        other => ActorStep::Other(shorten(format_args!("command: {other:?}"))),
    })
}

impl<A: Actor> fmt::Debug for ActorRider<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ActorRider")
            .field("runner", &self.runner)
            .field("phase", &self.phase)
            .finish_non_exhaustive()
    }
}

impl<A: Actor> Rider for ActorRider<A> {
    const HAS_TIMELINE: bool = true;

    fn handle_input(&mut self, now: Time, node: &Node, input: RiderInput<'_>) {
        if self.phase != Phase::Running {
            return;
        }
        self.queued.extend(input_step(&input, &mut self.commands).map(RiderOutput::Step));
        let runner = &mut self.runner;
        match input {
            RiderInput::Started { kept } => {
                // Simulated disks lose only the end of a log, which an actor's storage tolerates.
                if let Err(error) = runner.open_storage(kept) {
                    panic!("cannot open the actor storage on {}: {error}", node.members().local_name());
                }
                runner.start(now, node);
            }
            RiderInput::Timeout => runner.handle_timeout(now, node),
            RiderInput::Event(event) => runner.handle_event(now, node, event),
            RiderInput::Reply { token, result } => _ = runner.handle_reply(now, node, token, result),
            RiderInput::Request { id, news } => _ = runner.handle_request(now, node, id, news),
            RiderInput::Persisted { result: Ok(()), .. } => runner.handle_persisted(),
            RiderInput::Persisted { result: Err(_), .. } => self.phase = Phase::WriteFailed,
            RiderInput::Call => {
                if let Some((id, call)) = self.calls.pop_front() {
                    runner.handle_call(now, node, id, call);
                }
            }
            // Actors use neither rider messages nor rider streams.
            RiderInput::Message { .. } | RiderInput::Stream { .. } => {}
        }
    }

    fn poll_output(&mut self) -> Option<RiderOutput> {
        let traced = || Some(RiderOutput::Step(ActorStep::Trace(self.runner.poll_trace()?)));
        if let Some(output) = self.queued.pop_front().or_else(traced) {
            return Some(output);
        }
        match self.phase {
            Phase::Running => {}
            Phase::WriteFailed => {
                self.phase = Phase::Stopped;
                return Some(RiderOutput::Stop);
            }
            Phase::Stopped => return None,
        }
        Some(match self.runner.poll_output()? {
            ActorOutput::Command { token, command } => {
                self.commands.extend((!matches!(command, Command::Request(_))).then_some(token));
                self.queued.extend(command_step(token, &command).map(RiderOutput::Step));
                RiderOutput::Command { token, command }
            }
            // Only one write is outstanding at a time, so a constant token is enough.
            ActorOutput::Persist { bytes, replace } => {
                RiderOutput::Persist { token: Token(0), bytes, replace }
            }
            ActorOutput::Reply { id, reply } => {
                let mut digest = Digest::default();
                // Writing to a digest cannot fail.
                let _ = write!(digest, "{id:?} {reply:?}");
                let step = ActorStep::Reply { id, reply: shorten(format_args!("{reply:?}")) };
                self.queued.push_back(RiderOutput::Step(step));
                self.replies.entry(id).or_insert(reply);
                RiderOutput::Record(digest)
            }
            _ => unreachable!(
                "the simulator handles every output of the tidings-core version it is released with"
            ),
        })
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.runner.poll_timeout().filter(|_| self.phase == Phase::Running)
    }

    fn inherit(&mut self, previous: Self) {
        self.replies = previous.replies;
    }
}

impl Plan<()> {
    /// Runs an [`Actor`], your application's state machine, on each host. Also enables two node features for actors to
    /// use: the service registry, and request/response messaging between members.
    ///
    /// `make` is called each time a host's process starts. The actor's storage is on the host's [`Disk`](crate::Disk):
    /// a write takes a millisecond, a power loss can leave a write incomplete, and a full disk ends the process. [The
    /// crate documentation](crate#your-own-service) has an example.
    ///
    /// # Panics
    /// If the plan already has an [invariant](Plan::invariant).
    #[track_caller]
    pub fn actors<A: Actor>(self, make: impl Fn(HostId) -> A + 'static) -> Plan<ActorRider<A>> {
        let plan = self.configure(|_, config| {
            config.registry.enabled = true;
            config.requests.enabled = true;
        });
        plan.riding(move |host| ActorRider::new(make(host)))
    }
}

impl<A: Actor> Cluster<ActorRider<A>> {
    /// Sends a request to the [`Actor`] (your application code) on `host`. The call is local, so it does not cross the
    /// simulated network. Get the result from [`reply`](Self::reply).
    ///
    /// A call to a frozen or busy host is queued. The call never gets a reply if the process is not running, or ends
    /// before replying.
    ///
    /// # Panics
    /// If there is no such host.
    #[track_caller]
    pub fn call(&mut self, host: HostId, call: A::Call) -> CallId {
        let is_running = self.host(host).node().is_some();
        let id =
            self.world.record(host, |timeline, now, machine| timeline.on_call(now, host, machine, &call));
        let id = id.expect("a cluster with actors has a timeline");
        if let Some(calls) =
            self.calls.as_mut().and_then(|calls| calls.downcast_mut::<RecordedCalls<A::Call>>())
        {
            calls.add(self.world.host(host).name(), self.world.now(), &call, is_running);
        }
        if is_running {
            self.world.host_mut(host).rider.calls.push_back((id, call));
            self.world.deliver(host, HostInput::Call);
            self.check_invariants();
        }
        id
    }

    /// Returns an actor's reply to a [`call`](Self::call), or `None` if there is none yet. A reply stays available
    /// after its host crashes or restarts.
    ///
    /// This method shadows [`World::reply`](crate::World::reply), which returns the replies from nodes instead of
    /// actors. To get those, write `World::reply(&cluster, host, token)`.
    #[must_use]
    pub fn reply(&self, id: CallId) -> Option<&A::CallReply> {
        self.hosts().iter().find_map(|host| host.rider.replies.get(&id))
    }

    /// Returns a timeline of what the [actors](Plan::actors) (your application code on the hosts) have done so far. A
    /// failing test prints the end of the timeline automatically.
    #[must_use]
    pub fn timeline(&self) -> Timeline {
        self.world.timeline.as_ref().map(|recorder| recorder.timeline()).unwrap_or_default()
    }

    /// Returns the [`Actor`] (your application code) on a host, for inspection. If the host's process has ended,
    /// returns the actor's last state. To skip such stale actors, look only at the hosts in
    /// [`living`](crate::World::living).
    ///
    /// # Panics
    /// If there is no such host.
    #[must_use]
    #[track_caller]
    pub fn actor(&self, host: HostId) -> &A {
        self.host(host).rider.runner.actor()
    }
}
