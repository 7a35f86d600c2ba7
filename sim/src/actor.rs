//! Runs actors on simulated members. An actor is the same type that a driver runs in production.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::{self, Write as _};

use tidings_core::actor::{Actor, ActorOutput, ActorRunner, CallId};
use tidings_core::{Node, Time, Token};

use crate::digest::Digest;
use crate::harness::cluster::Cluster;
use crate::harness::plan::Plan;
use crate::machine::host::HostInput;
use crate::net::HostId;
use crate::rider::{Rider, RiderInput, RiderOutput};

/// The rider that drives an [`Actor`]. Created by [`Plan::actors`].
pub struct ActorRider<A: Actor> {
    runner: ActorRunner<A>,
    /// Calls that the process has not handled yet, oldest first.
    calls: VecDeque<(CallId, A::Call)>,
    /// Replies from every run of this host's process, so that a caller keeps its reply after the process ends.
    replies: BTreeMap<CallId, A::CallReply>,
    phase: Phase,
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
        let runner = ActorRunner::new(actor);
        ActorRider { runner, calls: VecDeque::new(), replies: BTreeMap::new(), phase: Phase::Running }
    }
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
    fn handle_input(&mut self, now: Time, node: &Node, input: RiderInput<'_>) {
        if self.phase != Phase::Running {
            return;
        }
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
        match self.phase {
            Phase::Running => {}
            Phase::WriteFailed => {
                self.phase = Phase::Stopped;
                return Some(RiderOutput::Stop);
            }
            Phase::Stopped => return None,
        }
        Some(match self.runner.poll_output()? {
            ActorOutput::Command { token, command } => RiderOutput::Command { token, command },
            // Only one write is outstanding at a time, so a constant token is enough.
            ActorOutput::Persist { bytes, replace } => {
                RiderOutput::Persist { token: Token(0), bytes, replace }
            }
            ActorOutput::Reply { id, reply } => {
                let mut digest = Digest::default();
                // Writing to a digest cannot fail.
                let _ = write!(digest, "{id:?} {reply:?}");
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
    /// Puts an actor on each host, and enables the registry and requests, as a driver does.
    ///
    /// `make` is called each time a host's process starts. The actor's storage is on the host's [`Disk`](crate::Disk):
    /// a write takes a millisecond, a power loss tears a write in progress, and a full disk ends the process.
    /// [The front page](crate#your-own-service) has an example.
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
    /// Calls a host's actor, as another task in the same program would. Get the result from [`reply`](Self::reply).
    ///
    /// A call to a frozen or busy host is queued. The call never gets a reply if the process is not running, or ends
    /// before replying.
    ///
    /// # Panics
    /// If there is no such host.
    #[track_caller]
    pub fn call(&mut self, host: HostId, call: A::Call) -> CallId {
        self.calls += 1;
        let id = CallId(self.calls);
        if self.host(host).node().is_some() {
            self.world.host_mut(host).rider.calls.push_back((id, call));
            self.world.deliver(host, HostInput::Call);
            self.check_invariants();
        }
        id
    }

    /// The reply to a call, or `None` if there is none yet. A reply stays available after its host crashes or restarts.
    ///
    /// This method shadows [`World::reply`](crate::World::reply), which returns the replies to the test's commands.
    /// Call that method as `World::reply(&cluster, host, token)`.
    #[must_use]
    pub fn reply(&self, id: CallId) -> Option<&A::CallReply> {
        self.hosts().iter().find_map(|host| host.rider.replies.get(&id))
    }

    /// A host's actor, for inspection. If the process has ended, the actor keeps its last state, so an invariant that
    /// spans several hosts should look only at the [living](crate::World::living) ones.
    ///
    /// # Panics
    /// If there is no such host.
    #[must_use]
    #[track_caller]
    pub fn actor(&self, host: HostId) -> &A {
        self.host(host).rider.runner.actor()
    }
}
