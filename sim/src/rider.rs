//! The user's own state machine on each simulated node.

use std::net::SocketAddr;

use bytes::Bytes;
use tidings_core::requests::{RequestEvent, RequestId};
use tidings_core::{Command, CommandError, Event, Node, Reply, StreamAction, StreamEvent, Time, Token};

use crate::digest::Digest;

/// An input of a rider.
#[derive(Debug)]
#[non_exhaustive]
pub enum RiderInput<'a> {
    /// The process has started; the node may not know any member yet.
    Started {
        /// What earlier riders of this host stored on its disk; empty at first.
        kept: &'a [u8],
    },
    /// The moment of [`Rider::poll_timeout`] has come.
    Timeout,
    /// The node delivers an event.
    Event(&'a Event),
    /// A command of the rider was answered.
    Reply {
        /// As given with the command.
        token: Token,
        /// The reply, or why the command was refused.
        result: &'a Result<Reply, CommandError>,
    },
    /// An event of a request between members: one that this rider sent, or an incoming one.
    Request {
        /// The request.
        id: RequestId,
        /// What has happened.
        news: &'a RequestEvent,
    },
    /// A write is durable, or has failed.
    Persisted {
        /// As given with the write.
        token: Token,
        /// Why nothing was written.
        result: &'a Result<(), String>,
    },
    /// A message of another rider arrived.
    Message {
        /// The address of the node it rides on.
        from: SocketAddr,
        /// Its bytes.
        payload: &'a [u8],
    },
    /// A stream event. The accepting side learns the address of the dialler's node.
    Stream {
        /// The stream that this is about.
        id: RiderStream,
        /// The event, as a node would receive it.
        event: StreamEvent<'a>,
    },
    /// The oldest call of [`Cluster::call`](crate::Cluster::call) is due. Only an actor's rider gets it.
    #[doc(hidden)]
    Call,
}

/// The local ID of a stream between two riders.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RiderStream {
    /// Dialled by this rider, with a number that it chooses and never reuses until a restart.
    Dialled(u64),
    /// Dialled by another rider; numbered by the simulator.
    Accepted(u64),
}

/// An action that a rider requests.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum RiderOutput {
    /// Send a command to the node.
    Command {
        /// Returned in the reply. Riders and tests have separate token spaces.
        token: Token,
        /// The command for the node.
        command: Command,
    },
    /// Send a message to the rider of another node: it travels as a datagram, through the same
    /// network and its faults.
    Send {
        /// The address of that node.
        to: SocketAddr,
        /// The bytes to send.
        payload: Bytes,
    },
    /// Dial or use a stream to another node's rider. Data arrives complete and in order, or the stream fails.
    /// As for a node, a stream has no more events once it has failed or this end has closed it.
    Stream {
        /// The stream. Dialling with a number that is in use panics.
        id: RiderStream,
        /// The action, as a node would request it.
        action: StreamAction,
    },
    /// Write to the host's disk. Until the write is confirmed, a power loss may leave any part of it; a
    /// replacement is atomic.
    Persist {
        /// Returned in the confirmation.
        token: Token,
        /// The bytes to write.
        bytes: Bytes,
        /// Replace the stored bytes instead of appending.
        replace: bool,
    },
    /// End the process, as a crash does. Nothing restarts it but the test or a script's `start`.
    Stop,
    /// Add a result that the simulator cannot see, such as a reply to the program, to the
    /// [digest of the run](crate::World::digest).
    Record(Digest),
}

/// An application's state machine on a node, without I/O like the node itself. Each start of a host creates a
/// new one, which gets what its predecessor stored on the host's disk. So replicated logs and elections can
/// be tested against crashes, torn writes and old backups.
///
/// A rider runs only in the simulator. An [actor](crate::Plan::actors) runs in production too.
///
/// `()` is the rider that does nothing.
///
/// ```
/// use std::time::Duration;
/// use tidings_core::{Event, Node, Time};
/// use tidings_sim::{Cluster, Rider, RiderInput, RiderOutput};
///
/// /// Counts the members in its events.
/// #[derive(Default)]
/// struct Counter(usize);
///
/// impl Rider for Counter {
///     fn handle_input(&mut self, _: Time, _: &Node, input: RiderInput<'_>) {
///         if let RiderInput::Event(Event::Members(event)) = input {
///             self.0 += event.members.len();
///         }
///     }
///
///     fn poll_output(&mut self) -> Option<RiderOutput> {
///         None
///     }
///
///     fn poll_timeout(&self) -> Option<Time> {
///         None
///     }
/// }
///
/// let mut cluster = Cluster::lan(4).alone().riding(|_| Counter::default()).start();
/// cluster.join_all(0).run(Duration::from_secs(5));
/// assert!((0..4).all(|host| cluster.host(host).rider().0 == 4));
/// ```
pub trait Rider: Sized + 'static {
    /// Handles one input. `now` is the host's local time.
    fn handle_input(&mut self, now: Time, node: &Node, input: RiderInput<'_>);

    /// Returns the next output.
    fn poll_output(&mut self) -> Option<RiderOutput>;

    /// The next deadline in the host's local time, if any.
    fn poll_timeout(&self) -> Option<Time>;

    /// At a restart, takes from the host's previous rider what belongs to the test and not to the process.
    #[doc(hidden)]
    fn inherit(&mut self, _previous: Self) {}
}

impl Rider for () {
    fn handle_input(&mut self, _now: Time, _node: &Node, _input: RiderInput<'_>) {}

    fn poll_output(&mut self) -> Option<RiderOutput> {
        None
    }

    fn poll_timeout(&self) -> Option<Time> {
        None
    }
}
