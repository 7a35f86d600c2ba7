//! What goes into a node: the passing of time, bytes from the network, commands from the application.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use crate::interface::command::{Command, Token};
use crate::interface::evidence::HostNetwork;
use crate::registry::check::Health;

/// Something for a node to process, such as a packet, a timeout or a command.
///
/// Pass inputs to [`Node::handle_input`](crate::Node::handle_input), which never blocks. You can pass several before
/// you poll the node's outputs.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Input<'a> {
    /// The deadline from [`Node::poll_timeout`](crate::Node::poll_timeout) has been reached. It is harmless to pass
    /// this input late, early or more often than needed.
    Timeout,
    /// A datagram arrived on the gossip socket.
    Datagram {
        /// The sender's address.
        from: SocketAddr,
        /// The datagram's contents, at most 65,535 bytes.
        payload: &'a [u8],
    },
    /// A stream (TCP connection) was opened, received data, was closed or failed.
    Stream {
        /// The stream's ID.
        id: StreamId,
        /// What happened on the stream.
        event: StreamEvent<'a>,
    },
    /// Sending on the gossip socket has become blocked (`true`) or works again (`false`).
    ///
    /// While sending is blocked, the node pauses gossip and its current probe, and afterward it resumes them at once.
    /// Suspicion timers keep running. The node may still output acks and one more ping, which the driver may queue or
    /// drop. Repeating the same value is harmless.
    ///
    /// The simulator uses this input to model slow members. A driver with a non-blocking socket never needs it.
    Stalled(bool),
    /// A command from the application. The reply comes back as [`Output::Reply`](crate::Output::Reply) with the same
    /// token.
    Command {
        /// An ID that you choose. The reply carries the same ID, so that you can match it to this command.
        token: Token,
        /// The command to execute.
        command: Command,
    },
    /// The result of a hostname lookup that the node requested with [`Output::Resolve`](crate::Output::Resolve).
    Resolved {
        /// The ID from the corresponding `Output::Resolve`.
        id: ResolveId,
        /// The resolved addresses, or an error message.
        result: Result<Vec<SocketAddr>, String>,
    },
    /// The driver has finished the write that an [`Output::Persist`](crate::Output::Persist) requested, or the write
    /// failed.
    Persisted {
        /// The ID from the corresponding [`Persist`](crate::Persist) request.
        id: PersistId,
        /// `Ok` if the data is durable, or an error message.
        result: Result<(), String>,
    },
    /// The wall-clock time since the Unix epoch, in reply to [`Output::ReadClock`](crate::Output::ReadClock).
    ///
    /// With [`registry.durable`](crate::config::Registry::durable), also pass it at the start, and whenever the clock has
    /// been stepped. Otherwise, the next run counts the step as downtime.
    Clock(Duration),
    /// Problems that the driver has found with the host's network addresses. [`Command::Examine`] uses them to explain
    /// connectivity failures. This input is optional. Pass it along with [`Input::Clock`] when the node outputs
    /// [`Output::ReadClock`](crate::Output::ReadClock), and whenever the host loses or regains the node's address. While
    /// the address is lost, a node with a registry takes its instances out of lookups.
    Network(HostNetwork),
    /// The result of a health check that the node requested with [`Output::RunCheck`](crate::Output::RunCheck).
    CheckResult {
        /// The ID from the corresponding `Output::RunCheck`.
        id: CheckId,
        /// The status that the health probe found.
        status: Health,
        /// The text that the health check produced, for display to operators.
        output: String,
    },
}

/// Identifies a stream (TCP connection) between this node and a peer.
///
/// Outgoing streams have even IDs and incoming streams have odd IDs, so the node and the driver can assign IDs
/// independently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamId(u64);

impl StreamId {
    /// Returns the ID for the `n`-th incoming connection that the driver accepts.
    #[must_use]
    pub const fn accepted(n: u64) -> Self {
        StreamId(n << 1 | 1)
    }

    /// The `n`-th stream opened by the core.
    #[must_use]
    pub(crate) const fn dialled(n: u64) -> Self {
        StreamId(n << 1)
    }

    /// The `n`-th stream opened for a request. They are numbered apart, so that the protocol's streams have the same
    /// numbers with and without requests.
    pub(crate) const fn for_request(n: u64) -> Self {
        StreamId(1 << 63 | n << 1)
    }

    /// Whether the core dialled this stream for a request.
    #[doc(hidden)]
    #[must_use]
    pub const fn is_request(self) -> bool {
        self.0 >> 63 == 1
    }

    /// Returns `true` for an incoming stream, and `false` for one that this node opened.
    #[must_use]
    pub const fn is_accepted(self) -> bool {
        self.0 & 1 == 1
    }

    /// Returns the ID as a number, unique among all streams of one node.
    #[must_use]
    pub const fn as_u64(self) -> u64 {
        self.0
    }
}

/// What happened to a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StreamEvent<'a> {
    /// A peer connected to the gossip port.
    Accepted {
        /// The peer's address.
        from: SocketAddr,
    },
    /// The connection requested by [`StreamAction::Connect`](crate::StreamAction::Connect) is established.
    Connected,
    /// Bytes arrived, in order.
    Data(&'a [u8]),
    /// The peer finished sending.
    Closed,
    /// Connecting, reading or writing failed. Contains a description of the error, for use in error messages.
    ///
    /// For compatibility with older drivers, the node treats this event as [`Refused`](Self::Refused) if the
    /// description ends in `refused` or contains `Connection refused`.
    Failed(&'a str),
    /// Connecting failed because the peer's port is closed (`std::io::ErrorKind::ConnectionRefused`). A closed port
    /// suggests that the peer has crashed, which can help the node detect the failure sooner. Contains a description of
    /// the error, used only in error messages.
    Refused(&'a str),
}

/// Identifies one [`Output::Resolve`](crate::Output::Resolve) request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ResolveId(pub u64);

/// Identifies one [`Output::RunCheck`](crate::Output::RunCheck) request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CheckId(pub u64);

/// Identifies one [`Output::Persist`](crate::Output::Persist) request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PersistId(pub u64);

/// A [`PersistId`], decoded into the part of the node that requested the write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteId {
    Keyring(u64),
    Registrations(u64),
    /// The record of delivered user events.
    Events(u64),
}

impl WriteId {
    /// The bit of a [`PersistId`] that marks registrations.
    const REGISTRATIONS: u64 = 1 << 63;
    /// The bit that marks events.
    const EVENTS: u64 = 1 << 62;
}

impl From<WriteId> for PersistId {
    fn from(id: WriteId) -> Self {
        match id {
            WriteId::Keyring(number) => PersistId(number),
            WriteId::Registrations(number) => PersistId(number | WriteId::REGISTRATIONS),
            WriteId::Events(number) => PersistId(number | WriteId::EVENTS),
        }
    }
}

impl From<PersistId> for WriteId {
    fn from(PersistId(number): PersistId) -> Self {
        if number & WriteId::REGISTRATIONS != 0 {
            WriteId::Registrations(number & !WriteId::REGISTRATIONS)
        } else if number & WriteId::EVENTS != 0 {
            WriteId::Events(number & !WriteId::EVENTS)
        } else {
            WriteId::Keyring(number)
        }
    }
}
