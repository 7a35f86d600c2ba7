//! Riders: user-defined state machines that run alongside each simulated node.

use std::net::SocketAddr;

use bytes::Bytes;
use tidings_core::requests::{RequestEvent, RequestId};
use tidings_core::{Command, CommandError, Event, Node, Reply, StreamAction, StreamEvent, Time, Token};

use crate::digest::Digest;
use crate::timeline::ActorStep;

/// An input that the simulator passes to a [`Rider`], your own state machine that runs alongside a node.
#[derive(Debug)]
#[non_exhaustive]
pub enum RiderInput<'a> {
    /// The host has started or restarted, which created this rider. The local node may not know any other member yet.
    Started {
        /// The data saved on this host with [`RiderOutput::Persist`] before the restart. Empty on the first start.
        kept: &'a [u8],
    },
    /// The deadline from [`Rider::poll_timeout`] has been reached.
    Timeout,
    /// The local node delivered an event, such as a membership change or a user event.
    Event(&'a Event),
    /// The node replied to one of the rider's commands.
    Reply {
        /// The token that was passed with the command.
        token: Token,
        /// The reply, or the reason the command was rejected.
        result: &'a Result<Reply, CommandError>,
    },
    /// An event about a direct request between this node and another member. For example, a
    /// new request arrived, or a request that this rider sent got a response.
    Request {
        /// The ID of the request.
        id: RequestId,
        /// What happened to the request.
        news: &'a RequestEvent,
    },
    /// A disk write requested with [`RiderOutput::Persist`] is now durable, or has failed.
    Persisted {
        /// The token that was passed with the write.
        token: Token,
        /// On failure, the reason nothing was written.
        result: &'a Result<(), String>,
    },
    /// A message from another rider arrived.
    Message {
        /// The address of the sending rider's node.
        from: SocketAddr,
        /// The message's bytes.
        payload: &'a [u8],
    },
    /// Something happened on a stream between this rider and another. If the event announces an incoming connection, it
    /// contains the address of the connecting rider's node.
    Stream {
        /// The stream that the event belongs to.
        id: RiderStream,
        /// What happened on the stream, such as data arriving.
        event: StreamEvent<'a>,
    },
    /// The oldest call queued by [`Cluster::call`](crate::Cluster::call) is due. Only an actor's rider
    /// receives this input.
    #[doc(hidden)]
    Call,
}

/// The ID by which a [`Rider`], your own state machine on a simulated host, refers to a TCP-like connection to another
/// rider.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RiderStream {
    /// A stream opened by this rider. The rider chooses the number, and must not reuse it until a restart.
    Dialled(u64),
    /// A stream opened by another rider. The simulator assigns the number.
    Accepted(u64),
}

/// An action that a [`Rider`], your own state machine that runs alongside a node, asks the simulator to perform.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum RiderOutput {
    /// Send a command to the node.
    Command {
        /// An ID that you choose, which is returned in [`RiderInput::Reply`]. It needs to be unique only among this
        /// rider's commands.
        token: Token,
        /// The command for the node.
        command: Command,
    },
    /// Send a message to another node's rider. The message travels as a datagram over the same network as the nodes'
    /// packets, and is subject to the same faults.
    Send {
        /// The address of the receiving rider's node.
        to: SocketAddr,
        /// The bytes to send.
        payload: Bytes,
    },
    /// Open, write to or close a TCP-like stream to another node's rider. Data arrives complete and in order, or the
    /// stream fails. Once the stream has failed or this rider has closed it, this rider gets no more events for it.
    Stream {
        /// The ID of the stream. Connecting with an ID that is already in use panics.
        id: RiderStream,
        /// What to do with the stream, such as connect or send.
        action: StreamAction,
    },
    /// Save bytes on the host's disk, to get them back in [`RiderInput::Started`] after a restart.
    ///
    /// The write is durable once [`RiderInput::Persisted`] confirms it. If power is lost before then, an append may be
    /// only partly written. A write that replaces the contents is atomic.
    Persist {
        /// An ID that you choose, which is returned in [`RiderInput::Persisted`].
        token: Token,
        /// The bytes to write.
        bytes: Bytes,
        /// Replace the stored bytes instead of appending.
        replace: bool,
    },
    /// End the process, as a crash would. It stays down until the test or script restarts it.
    Stop,
    /// Include a hash of your own data in the [run's digest](crate::World::digest), the fingerprint used to check that
    /// two runs were identical. That check then also covers your data, such as a result that the rider computed.
    Record(Digest),
    /// Add a step to the timeline. Only an actor's rider produces this output.
    #[doc(hidden)]
    Step(ActorStep),
}

/// Your own state machine, which the simulator runs alongside the Tidings node on each host. A rider performs no I/O
/// itself: it receives inputs, and returns actions for the simulator to perform.
///
/// Each start of a host creates a new rider, which receives what its predecessor stored on the host's disk. This lets
/// you test replicated logs and elections against crashes, torn writes and old backups.
///
/// A rider runs only in the simulator. To run the same code in production too, write an [actor](crate::Plan::actors)
/// instead.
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
    /// Whether the run records a [`Timeline`](crate::Timeline).
    #[doc(hidden)]
    const HAS_TIMELINE: bool = false;

    /// Handles one input, such as a message or a timeout. `now` is the time on the host's clock. `node` is the host's
    /// Tidings node, for reading state such as the member list.
    fn handle_input(&mut self, now: Time, node: &Node, input: RiderInput<'_>);

    /// Returns the next action for the simulator to perform, or `None` if there is none.
    fn poll_output(&mut self) -> Option<RiderOutput>;

    /// Returns the local time at which the rider next needs a [`RiderInput::Timeout`], or `None` if no timer is set.
    fn poll_timeout(&self) -> Option<Time>;

    /// On a restart, takes over the previous rider's state that belongs to the test rather than to the process.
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
