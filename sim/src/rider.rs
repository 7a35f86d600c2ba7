//! The user's own state machine on each simulated node.

use std::net::SocketAddr;

use bytes::Bytes;
use tidings_core::requests::{RequestEvent, RequestId};
use tidings_core::{Command, CommandError, Event, Node, Reply, StreamAction, StreamEvent, Time, Token};

/// Something that happened to a rider.
#[derive(Debug)]
#[non_exhaustive]
pub enum RiderInput<'a> {
    /// The process has started; the node may know nobody yet.
    Started {
        /// What riders of this host have kept on its disk; empty at first.
        kept: &'a [u8],
    },
    /// The moment of [`Rider::poll_timeout`] has come.
    Timeout,
    /// The node has news for its application.
    Event(&'a Event),
    /// A command of the rider was answered.
    Reply {
        /// As given with the command.
        token: Token,
        /// The reply, or why the command was refused.
        result: &'a Result<Reply, CommandError>,
    },
    /// The node has news of a request to another member, or of one: of all that this rider asked, and of those that
    /// others ask of it.
    Request {
        /// The request.
        id: RequestId,
        /// What has happened.
        news: &'a RequestEvent,
    },
    /// A write has reached the disk, and outlives a loss of power; or it failed.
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
    /// Something happened to a stream. Whoever is dialled learns the address of the node that the
    /// dialler rides on.
    Stream {
        /// The stream that this is about.
        id: RiderStream,
        /// What, as a node is told it.
        event: StreamEvent<'a>,
    },
}

/// A stream between two riders, as the one at this end calls it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RiderStream {
    /// Dialled by this rider, under a number of its own that names no other stream of its life.
    Dialled(u64),
    /// Dialled by another rider; numbered by the simulator.
    Accepted(u64),
}

/// Something a rider wants.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum RiderOutput {
    /// Have the node do something.
    Command {
        /// Found again in the reply. Riders and stories number their tokens apart.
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
    /// Dial the rider of another node, and talk to it: ordered and whole, or broken off. As for a node,
    /// nothing is heard of a stream any more that has failed or that this end has closed.
    Stream {
        /// Which one. To dial under a number that is in use is a panic.
        id: RiderStream,
        /// What to do, as a node asks for it.
        action: StreamAction,
    },
    /// Write to the host's disk. Until that is said to be done, a loss of power may leave any part of it;
    /// of a replacement all or nothing.
    Persist {
        /// Found again in the answer.
        token: Token,
        /// The bytes to write.
        bytes: Bytes,
        /// In place of all that was kept, not behind it.
        replace: bool,
    },
}

/// A state machine that rides on a node, in the style of the node itself: inputs in, outputs out,
/// nothing else touched. Each life of a host has a new one, which is handed what the last one kept on the
/// host's disk: replicated logs and elections can be tested over crashes, torn writes and old backups.
///
/// `()` is the rider that does nothing.
///
/// ```
/// use std::time::Duration;
/// use tidings_core::{Event, Node, Time};
/// use tidings_sim::{Cluster, Rider, RiderInput, RiderOutput};
///
/// /// Counts the members it was told of.
/// #[derive(Default)]
/// struct Counter(usize);
///
/// impl Rider for Counter {
///     fn handle_input(&mut self, _: Time, _: &Node, input: RiderInput<'_>) {
///         if let RiderInput::Event(Event::Members(news)) = input {
///             self.0 += news.members.len();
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
    /// Takes in one thing that happened. `now` is the host's own time, `node` the node as it is.
    fn handle_input(&mut self, now: Time, node: &Node, input: RiderInput<'_>);

    /// The next thing to do.
    fn poll_output(&mut self) -> Option<RiderOutput>;

    /// When to come back, on the host's own clock; `None`: not at all.
    fn poll_timeout(&self) -> Option<Time>;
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
