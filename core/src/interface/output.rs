//! The outputs of a node: bytes to send, work for the adapter, events for the application.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use core::net::SocketAddr;

use bytes::Bytes;

use crate::interface::command::{CommandError, Reply, Token};
use crate::interface::event::Event;
use crate::interface::input::{CheckId, PersistId, ResolveId, StreamId};
use crate::interface::trace::Trace;
use crate::registry::check::CheckSpec;
use crate::requests::{RequestEvent, RequestId};

/// An action for the driver (the code that performs a node's I/O), or a notification for the application. Handle
/// outputs in order.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Output {
    /// Send a UDP datagram. Use the gossip socket, because peers reply to the source port.
    Datagram {
        /// The peer's gossip address.
        to: SocketAddr,
        /// The bytes to send.
        payload: Bytes,
    },
    /// Open, write to or close a stream (TCP connection).
    Stream {
        /// The stream's ID.
        id: StreamId,
        /// The operation to perform on the stream.
        action: StreamAction,
    },
    /// The answer to a command.
    Reply {
        /// The token that was passed with the command.
        token: Token,
        /// The command's result.
        result: Result<Reply, CommandError>,
    },
    /// An event for the application.
    Event(Event),
    /// Look up a host name and hand back [`Input::Resolved`](crate::Input::Resolved).
    ///
    /// The lookup times out after [`Stream::timeout`](crate::config::Stream::timeout). `host` may also be a peer
    /// discovery request of the form `KIND=VALUE`, such as `srv=NAME` for DNS SRV records. The driver decides which
    /// kinds it supports. For these requests, the timeout is at least a minute.
    Resolve {
        /// The ID to pass back in `Input::Resolved`.
        id: ResolveId,
        /// The host name, never an address literal.
        host: String,
        /// The port to combine with each resolved IP address.
        port: u16,
    },
    /// Write to stable storage. If the [`Persist`] variant has an `id` field, report the result with that ID in
    /// [`Input::Persisted`](crate::Input::Persisted).
    Persist(Persist),
    /// Run a health probe and hand back [`Input::CheckResult`](crate::Input::CheckResult).
    RunCheck {
        /// The ID to pass back in `Input::CheckResult`.
        id: CheckId,
        /// The check to run. Its `probe` field is a [`Probe::Run`](crate::registry::check::Probe::Run) with the action
        /// and timeout.
        spec: Arc<CheckSpec>,
    },
    /// Progress of an application-level request between this node and another member (see
    /// [`RequestCommand`](crate::RequestCommand)). The driver must pass these outputs to a single consumer, in order
    /// and without delay.
    Request {
        /// The request's ID.
        id: RequestId,
        /// What happened to the request.
        news: RequestEvent,
    },
    /// Read the wall clock and pass the time to the node as [`Input::Clock`](crate::Input::Clock). Cluster diagnostics
    /// use it to detect clock skew between members, and a member with expiring properties to detect that its host was
    /// suspended. A driver without a wall clock may ignore this output.
    ReadClock,
    /// A protocol decision and its cause, for debugging. Emitted only if [`Config::trace`](crate::Config::trace) is
    /// set.
    Trace(Box<Trace>),
}

/// An operation on a stream (TCP connection), requested by a node from the driver that performs its I/O. The node takes
/// care of timeouts, limits and retries.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StreamAction {
    /// Open a connection, then report [`StreamEvent::Connected`](crate::StreamEvent::Connected),
    /// [`Refused`](crate::StreamEvent::Refused) or [`Failed`](crate::StreamEvent::Failed).
    Connect {
        /// The address to connect to.
        to: SocketAddr,
    },
    /// Write these bytes after all earlier ones.
    Send(Bytes),
    /// Flush any buffered data, then close the connection. Do not report further events for this stream.
    Close,
}

/// A write to stable storage, requested by a node from the driver that performs its I/O.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Persist {
    /// Append lines to the snapshot file, which saves the known members and Lamport clocks across restarts.
    Append {
        /// Complete lines, each ending in `\n`.
        lines: Bytes,
        /// Whether to flush immediately, for example because the node is leaving. Otherwise, the driver may buffer the
        /// lines.
        flush: bool,
    },
    /// Replace the snapshot file, which saves the known members and Lamport clocks across restarts. Do so atomically,
    /// by writing a temporary file and renaming it.
    Replace {
        /// The new content, in lines that end in `\n`.
        lines: Bytes,
    },
    /// Append lines to the snapshot file to record the user events that the node is about to deliver. The node delivers
    /// them only after the driver confirms the write, so that a restart cannot deliver them twice. Only used with
    /// [`events.order_within`](crate::config::Events::order_within).
    Events {
        /// The ID to pass back in [`Input::Persisted`](crate::Input::Persisted).
        id: PersistId,
        /// Complete lines, each ending in `\n`.
        lines: Bytes,
    },
    /// Append to the log file that saves this node's service and check registrations, or replace it. Confirm the write
    /// only once it is durable.
    Registry {
        /// The ID to pass back in [`Input::Persisted`](crate::Input::Persisted).
        id: PersistId,
        /// The bytes to append, or the log's entire new content if `replace` is set.
        bytes: Bytes,
        /// Whether to replace the log atomically instead of appending to it.
        replace: bool,
    },
    /// Replace the file that stores the gossip encryption keys, because the node received a request to change them. The
    /// node responds to that request only after the driver reports the result of the write.
    Keyring {
        /// The ID to pass back in [`Input::Persisted`](crate::Input::Persisted).
        id: PersistId,
        /// All gossip encryption keys. The first is the primary key, which encrypts outgoing messages.
        keys: Box<[Bytes]>,
    },
}
