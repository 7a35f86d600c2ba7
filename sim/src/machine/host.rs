//! A machine of the simulated cluster: a process that may run, a clock, a socket buffer, a disk.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidings_core::registry::check::Health;
use tidings_core::{
    CheckId, Command, CommandError, Config, Event, Input, Member, Node, PersistId, Reply, ResolveId,
    StreamEvent, Time, Token,
};

use super::clock::Clock;
use super::disk::Disk;
use super::wake::WakeSlot;
use crate::net::stream::StreamName;

/// An input of a process. It owns its bytes, so that it can be queued.
#[derive(Clone, Debug)]
pub(crate) enum HostInput {
    Datagram {
        from: SocketAddr,
        payload: Bytes,
    },
    Stream {
        name: StreamName,
        event: StreamInput,
    },
    Command {
        token: Token,
        command: Box<Command>,
    },
    Resolved {
        id: ResolveId,
        result: Result<Vec<SocketAddr>, String>,
    },
    Persisted {
        id: PersistId,
        result: Result<(), String>,
    },
    /// A probe of a service has ended.
    CheckResult {
        id: CheckId,
        status: Health,
        output: String,
    },
    /// The time of day.
    Clock(Duration),
    Message {
        from: SocketAddr,
        payload: Bytes,
    },
    /// A write of the rider has ended.
    RiderPersisted {
        id: PersistId,
        token: Token,
        result: Result<(), String>,
    },
    /// The test calls the rider, which holds the call.
    Call,
    /// The socket stops or resumes accepting datagrams.
    Stalled(bool),
    /// The process ends by its own decision.
    Stop,
}

/// A [`StreamEvent`] with bytes of its own.
#[derive(Clone, Debug)]
pub(crate) enum StreamInput {
    Accepted(SocketAddr),
    Connected,
    Data(Bytes),
    Closed,
    Failed(String),
}

impl HostInput {
    /// Converts it for the node; `None` if it is for the rider.
    pub(crate) fn as_input(&self) -> Option<Input<'_>> {
        Some(match self {
            Self::Datagram { from, payload } => Input::Datagram { from: *from, payload },
            Self::Stream { name: StreamName::Node(id), event } => {
                Input::Stream { id: *id, event: event.as_event() }
            }
            Self::Stalled(stalled) => Input::Stalled(*stalled),
            Self::Clock(time) => Input::Clock(*time),
            Self::Command { token, command } => {
                Input::Command { token: *token, command: (**command).clone() }
            }
            Self::Resolved { id, result } => Input::Resolved { id: *id, result: result.clone() },
            Self::Persisted { id, result } => Input::Persisted { id: *id, result: result.clone() },
            Self::CheckResult { id, status, output } => {
                Input::CheckResult { id: *id, status: *status, output: output.clone() }
            }
            Self::Stream { name: StreamName::Rider(_), .. }
            | Self::Message { .. }
            | Self::RiderPersisted { .. }
            | Self::Call
            | Self::Stop => return None,
        })
    }

    /// Bytes it takes in a socket's buffer; `None`: it does not go through one.
    fn buffered(&self) -> Option<usize> {
        match self {
            Self::Datagram { payload, .. } | Self::Message { payload, .. } => {
                Some(payload.len() + BUFFER_OVERHEAD)
            }
            _ => None,
        }
    }

    /// Whether it comes from the network.
    fn is_network(&self) -> bool {
        matches!(self, Self::Datagram { .. } | Self::Stream { .. } | Self::Message { .. })
    }
}

impl StreamInput {
    pub(crate) fn as_event(&self) -> StreamEvent<'_> {
        match self {
            Self::Accepted(from) => StreamEvent::Accepted { from: *from },
            Self::Connected => StreamEvent::Connected,
            Self::Data(bytes) => StreamEvent::Data(bytes),
            Self::Closed => StreamEvent::Closed,
            Self::Failed(reason) => StreamEvent::Failed(reason),
        }
    }
}

/// What the kernel charges a datagram in a socket's buffer for, beside its bytes.
const BUFFER_OVERHEAD: usize = 768;

/// The resource limits of a machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Machine {
    /// Bytes of received datagrams that may wait (768 bytes of overhead each counted in); more are
    /// dropped. 208 KiB is Linux's default.
    pub socket_buffer: usize,
    /// Packets that a sending task buffers while the process's I/O is blocked; more are dropped.
    pub blocked_sends: usize,
    /// Time the processor takes for each input; zero: none.
    pub service: Duration,
}

impl Default for Machine {
    fn default() -> Self {
        Machine { socket_buffer: 212_992, blocked_sends: 2, service: Duration::ZERO }
    }
}

/// The counters and the alarm of a host's rider and requests. They are apart from those of the protocol, so that a
/// node does the same with and without an application.
#[derive(Clone, Debug)]
pub(crate) struct Application {
    /// Messages and parts of streams sent across restarts.
    pub(crate) sent: u64,
    /// Streams accepted across restarts.
    pub(crate) accepted: u64,
    /// Writes across restarts.
    pub(crate) writes: u64,
    pub(crate) wake: WakeSlot,
}

/// One machine of the cluster.
// The fields that every event reads come first, next to the node's: with thousands of hosts, each access
// starts with a cache miss.
#[repr(C)]
#[derive(Clone, Debug)]
pub struct Host<R = ()> {
    pub(crate) clock: Clock,
    pub(crate) machine: Machine,
    /// Faults that stop the process; their number, since they may overlap.
    pub(crate) frozen: u32,
    /// Faults that block its I/O.
    pub(crate) blocked: u32,
    pub(crate) busy_until: Time,
    /// Messages sent across restarts: the RNG index of the next one.
    pub(crate) sent: u64,
    pub(crate) node: Option<Node>,
    pub(crate) config: Arc<Config>,
    /// The user's state machine, recreated at each restart.
    pub(crate) rider: R,
    pub(crate) life: u32,
    /// Its process restored state from the disk.
    pub(crate) restored: bool,
    pub(crate) disk: Disk,
    /// The socket buffer limit in bytes of each fault that lowers it.
    pub(crate) cramped: Vec<usize>,
    pub(crate) resuming: bool,
    inbox: VecDeque<HostInput>,
    inbox_bytes: usize,
    /// Sent while blocked.
    pub(crate) outbox: Vec<(SocketAddr, Bytes)>,
    /// Streams of the node and the rider: connection and side.
    pub(crate) streams: BTreeMap<StreamName, (u64, usize)>,
    pub(crate) accepted: u64,
    pub(crate) events: Vec<(Time, Event)>,
    pub(crate) replies: HashMap<Token, (Time, Result<Reply, CommandError>)>,
    /// Services whose health probes fail.
    pub(crate) ill: BTreeSet<String>,
    /// Health probes started across restarts: the RNG index of the next one.
    pub(crate) probes: u64,
    /// Datagrams dropped because the socket's buffer was full.
    pub(crate) overflowed: u64,
    /// When a fault that froze, blocked or slowed it ended last.
    pub(crate) eased: Option<Time>,
    /// Until when its clock was wrong last; [`Time::MAX`]: it still is.
    pub(crate) clock_wrong_until: Option<Time>,
    /// Without power, the machine does not even refuse connections.
    pub(crate) powered: bool,
    pub(crate) application: Application,
}

impl<R> Host<R> {
    pub(crate) fn new(config: Arc<Config>, machine: Machine, rider: R) -> Self {
        Host {
            application: Application {
                sent: 0,
                accepted: 0,
                writes: 0,
                wake: WakeSlot::new(config.advertise),
            },
            config,
            node: None,
            rider,
            life: 0,
            restored: false,
            clock: Clock::default(),
            machine,
            disk: Disk::default(),
            frozen: 0,
            blocked: 0,
            cramped: Vec::new(),
            busy_until: Time::ZERO,
            resuming: false,
            inbox: VecDeque::new(),
            inbox_bytes: 0,
            outbox: Vec::new(),
            sent: 0,
            streams: BTreeMap::new(),
            accepted: 0,
            events: Vec::new(),
            replies: HashMap::new(),
            ill: BTreeSet::new(),
            probes: 0,
            overflowed: 0,
            eased: None,
            clock_wrong_until: None,
            powered: true,
        }
    }

    /// Its name in the cluster.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.config.name
    }

    /// Its address.
    #[must_use]
    pub fn addr(&self) -> SocketAddr {
        self.config.advertise
    }

    /// The configuration its process was, or will be, started with.
    #[must_use]
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// The running node; `None`: the process is dead.
    #[must_use]
    pub const fn node(&self) -> Option<&Node> {
        self.node.as_ref()
    }

    /// The member of that name in the view of its node, if that runs.
    pub(crate) fn member(&self, name: &str) -> Option<&Member> {
        self.node()?.members().get(name)
    }

    /// The user's own state machine.
    #[must_use]
    pub const fn rider(&self) -> &R {
        &self.rider
    }

    /// What is on its disk.
    #[must_use]
    pub const fn disk(&self) -> &Disk {
        &self.disk
    }

    /// How often it has been restarted.
    #[must_use]
    pub const fn life(&self) -> u32 {
        self.life
    }

    /// The events delivered to its application, in order; empty if the cluster does not store events.
    #[must_use]
    pub fn events(&self) -> &[(Time, Event)] {
        &self.events
    }

    /// Datagrams dropped because its socket's buffer was full.
    #[must_use]
    pub const fn overflowed(&self) -> u64 {
        self.overflowed
    }

    /// The clock that its process reads.
    #[must_use]
    pub const fn clock(&self) -> &Clock {
        &self.clock
    }

    /// Whether a fault freezes its process, blocks its I/O or slows it.
    #[must_use]
    pub fn is_hampered(&self) -> bool {
        self.frozen > 0 || self.blocked > 0 || self.machine.service > Duration::ZERO
    }

    /// Whether it is [hampered](Self::is_hampered), or was at some time since then.
    #[must_use]
    pub fn was_hampered_since(&self, time: Time) -> bool {
        self.is_hampered() || self.eased.is_some_and(|eased| eased >= time)
    }

    /// Whether its clock is wrong, or was at some time since then: a fault moved it, makes it run
    /// fast or slow, or makes its timers coarse.
    #[must_use]
    pub fn had_wrong_clock_since(&self, time: Time) -> bool {
        self.clock_wrong_until.is_some_and(|until| until >= time)
    }

    /// Whether its process handles an input at once, and is then ready for more.
    pub(crate) fn is_free(&self, now: Time) -> bool {
        self.node.is_some()
            && self.frozen == 0
            && self.blocked == 0
            && self.busy_until <= now
            && self.machine.service.is_zero()
    }

    /// Whether something that reaches it now must wait.
    pub(crate) fn must_wait(&self, now: Time, input: &HostInput) -> bool {
        if matches!(input, HostInput::Stalled(_)) {
            // The sending tasks stop and go on beside the receiving one and its backlog.
            return self.frozen > 0;
        }
        self.frozen > 0
            || self.busy_until > now
            || self.blocked > 0 && input.is_network()
            || !self.inbox.is_empty() && self.machine.service > Duration::ZERO
    }

    /// Queues an input, or returns it if the buffer is full.
    pub(crate) fn wait(&mut self, input: HostInput) -> Option<HostInput> {
        if let Some(bytes) = input.buffered() {
            let room = self.cramped.iter().copied().fold(self.machine.socket_buffer, usize::min);
            if self.inbox_bytes + bytes > room {
                self.overflowed += 1;
                return Some(input);
            }
            self.inbox_bytes += bytes;
        }
        self.inbox.push_back(input);
        None
    }

    /// The next queued input that may be handled now.
    pub(crate) fn next_waiting(&mut self, now: Time) -> Option<HostInput> {
        if self.frozen > 0 || self.busy_until > now {
            return None;
        }
        let index = match self.blocked {
            0 => 0,
            _ => self.inbox.iter().position(|input| !input.is_network())?,
        };
        let input = self.inbox.remove(index)?;
        self.inbox_bytes -= input.buffered().unwrap_or(0);
        Some(input)
    }

    /// Whether to deliver a stream event: the process may have closed the stream meanwhile.
    pub(crate) fn accepts(&mut self, name: StreamName, event: &StreamInput) -> bool {
        match event {
            StreamInput::Failed(_) => self.streams.remove(&name).is_some(),
            _ => self.streams.contains_key(&name),
        }
    }

    /// Numbers the coming run of the process, as an agent does by the time of day: in milliseconds, and no
    /// two runs alike.
    pub(crate) fn number_run(&mut self, now: Time) {
        if self.config.registry.enabled {
            let millis = self.clock.time_of_day(now).as_millis() as u64;
            Arc::make_mut(&mut self.config).registry.generation = millis + u64::from(self.life) + 1;
        }
    }

    /// Clears the state of a process that has ended.
    pub(crate) fn clear(&mut self) {
        self.node = None;
        self.inbox.clear();
        self.inbox_bytes = 0;
        self.outbox.clear();
        self.resuming = false;
        self.busy_until = Time::ZERO;
        self.application.wake.disarm();
        self.life += 1;
    }
}
