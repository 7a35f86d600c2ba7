//! A machine in the simulated cluster, with a clock, a socket buffer, a disk, and a process that may be running.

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
use super::stalls::Stalls;
use super::wake::WakeSlot;
use crate::net::stream::StreamName;

/// An input to a process. It owns its bytes, so that it can be queued.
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
    /// A service's health probe has finished.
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
    /// A rider's write has finished.
    RiderPersisted {
        id: PersistId,
        token: Token,
        result: Result<(), String>,
    },
    /// The test calls the rider. The call itself is queued in the rider.
    Call,
    /// The socket stops or resumes accepting datagrams.
    Stalled(bool),
    /// The process exits voluntarily.
    Stop,
}

/// An owned version of [`StreamEvent`].
#[derive(Clone, Debug)]
pub(crate) enum StreamInput {
    Accepted(SocketAddr),
    Connected,
    Data(Bytes),
    Closed,
    Failed(String),
}

impl HostInput {
    /// Converts this to a node input, or returns `None` if it is not meant for the node.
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

    /// Bytes that this input occupies in the socket buffer, or `None` if it does not use that buffer.
    fn buffered(&self) -> Option<usize> {
        match self {
            Self::Datagram { payload, .. } | Self::Message { payload, .. } => {
                Some(payload.len() + BUFFER_OVERHEAD)
            }
            _ => None,
        }
    }

    /// Whether this input comes from the network.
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

/// Bytes that the kernel charges against the socket buffer for each datagram, in addition to the payload.
const BUFFER_OVERHEAD: usize = 768;

/// The resource limits of a machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Machine {
    /// Size of the socket's receive buffer in bytes. Each datagram also counts 768 bytes of overhead, and datagrams
    /// that do not fit are dropped. Default: 208 KiB, as on Linux.
    pub socket_buffer: usize,
    /// Maximum number of outgoing datagrams that are buffered while a fault [blocks the process's
    /// I/O](crate::FaultKind::BlockIo). Further datagrams are dropped. Default: 2.
    pub blocked_sends: usize,
    /// CPU time that the machine's process needs to handle each input, such as a packet. The default, zero, means that
    /// inputs are handled instantly.
    pub service: Duration,
}

impl Default for Machine {
    fn default() -> Self {
        Machine { socket_buffer: 212_992, blocked_sends: 2, service: Duration::ZERO }
    }
}

/// The counters and timer for a host's rider and requests. They are separate from the protocol's, so that a node
/// behaves the same with and without an application.
#[derive(Clone, Debug)]
pub(crate) struct Application {
    /// Number of messages and stream parts sent, across restarts.
    pub(crate) sent: u64,
    /// Number of streams accepted, across restarts.
    pub(crate) accepted: u64,
    /// Number of writes, across restarts.
    pub(crate) writes: u64,
    pub(crate) wake: WakeSlot,
}

/// A simulated machine, with a clock, a disk and a process that runs a node.
// The fields that every event reads come first, next to the node's fields, because with thousands of hosts each access
// to a host starts with a cache miss.
#[repr(C)]
#[derive(Clone, Debug)]
pub struct Host<R = ()> {
    pub(crate) clock: Clock,
    pub(crate) machine: Machine,
    /// Number of active faults that freeze the process. This is a count because faults may overlap.
    pub(crate) frozen: u32,
    /// Number of active faults that block the process's I/O.
    pub(crate) blocked: u32,
    pub(crate) busy_until: Time,
    /// Messages sent across restarts: the RNG index of the next one.
    pub(crate) sent: u64,
    pub(crate) node: Option<Node>,
    pub(crate) config: Arc<Config>,
    /// The user's state machine, recreated at each restart.
    pub(crate) rider: R,
    pub(crate) life: u32,
    /// Whether the process restored its state from the disk.
    pub(crate) restored: bool,
    pub(crate) disk: Disk,
    /// The socket buffer limit in bytes of each fault that lowers it.
    pub(crate) cramped: Vec<usize>,
    pub(crate) resuming: bool,
    inbox: VecDeque<HostInput>,
    inbox_bytes: usize,
    /// Datagrams sent while I/O was blocked, waiting to be flushed.
    pub(crate) outbox: Vec<(SocketAddr, Bytes)>,
    /// The connection number and side of each stream of the node and the rider.
    pub(crate) streams: BTreeMap<StreamName, (u64, usize)>,
    pub(crate) accepted: u64,
    pub(crate) events: Vec<(Time, Event)>,
    pub(crate) replies: HashMap<Token, (Time, Result<Reply, CommandError>)>,
    /// Services whose health probes fail.
    pub(crate) ill: BTreeSet<String>,
    /// Health probes started across restarts: the RNG index of the next one.
    pub(crate) probes: u64,
    /// No health probe completes.
    pub(crate) probes_hang: bool,
    /// Datagrams dropped because the socket's buffer was full.
    pub(crate) overflowed: u64,
    /// The last time a fault that froze, blocked or slowed the process ended.
    pub(crate) eased: Option<Time>,
    pub(crate) stalls: Stalls,
    /// The last time the clock was wrong, or [`Time::MAX`] if it still is.
    pub(crate) clock_wrong_until: Option<Time>,
    /// Without power, the machine does not even refuse connections.
    pub(crate) powered: bool,
    pub(crate) application: Application,
    /// The last process, by its `life`, that `restart-alone` has started.
    pub(crate) lone_life: Option<u32>,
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
            probes_hang: false,
            overflowed: 0,
            eased: None,
            stalls: Stalls::default(),
            clock_wrong_until: None,
            powered: true,
            lone_life: None,
        }
    }

    /// Returns the host's name in the cluster.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.config.name
    }

    /// Returns the host's advertised address.
    #[must_use]
    pub fn addr(&self) -> SocketAddr {
        self.config.advertise
    }

    /// Returns the configuration that the host's process was, or will be, started with.
    #[must_use]
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Returns the running node, or `None` if the process is not running.
    #[must_use]
    pub const fn node(&self) -> Option<&Node> {
        self.node.as_ref()
    }

    /// Looks up a member by name in the node's view. Returns `None` if the node is not running.
    pub(crate) fn member(&self, name: &str) -> Option<&Member> {
        self.node()?.members().get(name)
    }

    /// Returns the [`Rider`](crate::Rider), the user-defined state machine that runs on this host.
    #[must_use]
    pub const fn rider(&self) -> &R {
        &self.rider
    }

    /// Returns the host's disk.
    #[must_use]
    pub const fn disk(&self) -> &Disk {
        &self.disk
    }

    /// Returns how many times the host's process has ended. For a running host, this is the number of restarts.
    #[must_use]
    pub const fn life(&self) -> u32 {
        self.life
    }

    /// Returns the events that the node delivered to its application, with their times, oldest first. Empty if
    /// [`Plan::keep_events`](crate::Plan::keep_events) is off.
    #[must_use]
    pub fn events(&self) -> &[(Time, Event)] {
        &self.events
    }

    /// Returns the number of datagrams dropped because the host's receive buffer was full.
    #[must_use]
    pub const fn overflowed(&self) -> u64 {
        self.overflowed
    }

    /// Returns the host's local clock.
    #[must_use]
    pub const fn clock(&self) -> &Clock {
        &self.clock
    }

    /// Returns whether the host's process is frozen, has its I/O blocked or has a slow CPU.
    #[must_use]
    pub fn is_hampered(&self) -> bool {
        self.frozen > 0 || self.blocked > 0 || self.machine.service > Duration::ZERO
    }

    /// Returns whether the host's process has been [frozen, blocked or slow](Self::is_hampered) at any point since
    /// `time`.
    #[must_use]
    pub fn was_hampered_since(&self, time: Time) -> bool {
        self.is_hampered() || self.eased.is_some_and(|eased| eased >= time)
    }

    /// Returns whether the host's clock is wrong, or has been at any point since `time`. A clock is wrong if a fault
    /// moves it, makes it run fast or slow, or makes its timers fire late.
    #[must_use]
    pub fn had_wrong_clock_since(&self, time: Time) -> bool {
        self.clock_wrong_until.is_some_and(|until| until >= time)
    }

    /// How much faults and a slow machine may have delayed the process's timers since `since`.
    pub(crate) fn time_lost(&self, since: Time, now: Time) -> Duration {
        self.stalls.time_lost(since, now).saturating_add(self.timer_delay())
    }

    /// How late a deadline may be because of inexact timers. Some deadlines take two timers in a row.
    pub(crate) fn timer_delay(&self) -> Duration {
        self.clock.timer_error().saturating_mul(2)
    }

    /// Whether a stall that had not ended before `since` was long enough to make the process miss a probe.
    pub(crate) fn has_stalled_since(&self, since: Time, now: Time) -> bool {
        self.stalls.longest(since, now) >= self.config.probe.timeout / 2
    }

    /// Changes the numbers of active faults that freeze the process and that block its I/O.
    pub(crate) fn stall(&mut self, now: Time, frozen: i32, blocked: i32) {
        self.frozen = self.frozen.wrapping_add_signed(frozen);
        self.blocked = self.blocked.wrapping_add_signed(blocked);
        self.stalls.update(now, self.frozen > 0, self.blocked > 0);
    }

    /// Whether the current process has no address to join, and waits for others to find it.
    pub(crate) fn has_restarted_alone(&self) -> bool {
        self.lone_life == Some(self.life)
    }

    /// The size of the fields that every event reads, which come first.
    pub(crate) const fn hot_bytes(&self) -> usize {
        std::mem::offset_of!(Self, config)
    }

    /// Whether the process can handle an input immediately, without becoming busy.
    pub(crate) fn is_free(&self, now: Time) -> bool {
        self.node.is_some()
            && self.frozen == 0
            && self.blocked == 0
            && self.busy_until <= now
            && self.machine.service.is_zero()
    }

    /// Whether an input that arrives now must be queued.
    pub(crate) fn must_wait(&self, now: Time, input: &HostInput) -> bool {
        if matches!(input, HostInput::Stalled(_)) {
            // The sending tasks stall and resume independently of the receiving task and its backlog.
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

    /// The number of queued inputs.
    pub(crate) fn backlog(&self) -> usize {
        self.inbox.len()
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

    /// Sets the registry generation for the next run of the process. As in an agent, it is based on the wall-clock time
    /// in milliseconds, and no two runs get the same value.
    pub(crate) fn number_run(&mut self, now: Time) {
        if self.config.registry.enabled {
            let millis = self.clock.time_of_day(now).as_millis() as u64;
            Arc::make_mut(&mut self.config).registry.assign_generation(millis + u64::from(self.life) + 1);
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
