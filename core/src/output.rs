//! The outputs of a node: bytes to send, work for the adapter, events for the application.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use core::net::SocketAddr;

use bytes::Bytes;

use crate::command::{CommandError, Reply, Token};
use crate::event::Event;
use crate::input::{CheckId, PersistId, ResolveId, StreamId};
use crate::registry::check::CheckSpec;
use crate::requests::{RequestEvent, RequestId};
use crate::trace::Trace;

/// An action for the adapter or a notification, in the order in which the node decided it.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Output {
    /// Send a datagram from the gossip socket (its port is part of the protocol).
    Datagram {
        /// The peer's gossip address.
        to: SocketAddr,
        /// The bytes: a slice of the node's reused buffer.
        payload: Bytes,
    },
    /// Do something with a stream.
    Stream {
        /// The stream.
        id: StreamId,
        /// Connect, send or close.
        action: StreamAction,
    },
    /// The answer to a command.
    Reply {
        /// As given with the command.
        token: Token,
        /// The command's result.
        result: Result<Reply, CommandError>,
    },
    /// An event for the application.
    Event(Event),
    /// Look up a host name and hand back [`Input::Resolved`](crate::Input::Resolved).
    ///
    /// The node waits for [`Stream::timeout`](crate::config::Stream::timeout). A driver may give its own meaning to names
    /// of the form `KIND=VALUE`, for which the node waits at least a minute.
    Resolve {
        /// Names this request.
        id: ResolveId,
        /// The host name, never an address literal.
        host: String,
        /// The port to put into the addresses found.
        port: u16,
    },
    /// Write to stable storage and, if the request has an ID, hand back
    /// [`Input::Persisted`](crate::Input::Persisted).
    Persist(Persist),
    /// Run a health probe and hand back [`Input::CheckResult`](crate::Input::CheckResult).
    RunCheck {
        /// Names this request.
        id: CheckId,
        /// What to do: its [`Probe::Run`](crate::registry::check::Probe::Run).
        spec: Arc<CheckSpec>,
    },
    /// Progress of a request to or from another member. Deliver it at once, in order, and to one reader.
    Request {
        /// The request.
        id: RequestId,
        /// What has happened.
        news: RequestEvent,
    },
    /// Report the wall-clock time as [`Input::Clock`](crate::Input::Clock), for comparison with other members. An
    /// adapter without a clock may ignore this.
    ReadClock,
    /// A decision and its cause; only if [`Config::trace`](crate::Config::trace) is set.
    Trace(Box<Trace>),
}

/// What to do with a stream. Deadlines, caps and retries are the core's; the adapter obeys.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StreamAction {
    /// Open a connection, then report [`StreamEvent::Connected`](crate::StreamEvent::Connected)
    /// or with [`Refused`](crate::StreamEvent::Refused) or [`Failed`](crate::StreamEvent::Failed).
    Connect {
        /// The peer's gossip address, or one to join through.
        to: SocketAddr,
    },
    /// Write these bytes after all earlier ones.
    Send(Bytes),
    /// Write what is pending, then close. Nothing more is reported about this stream.
    Close,
}

/// Bytes for stable storage.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Persist {
    /// Append lines to the snapshot.
    Append {
        /// Complete lines, each ending in `\n`.
        lines: Bytes,
        /// `true`: flush now (leaving, shutting down); `false`: whenever convenient.
        flush: bool,
    },
    /// Replace the snapshot (atomically, by a temporary file and a rename).
    Replace {
        /// The new content, in lines that end in `\n`.
        lines: Bytes,
    },
    /// Append lines to the snapshot that record delivered user events. The node delivers the events once the lines are
    /// reported durable. Only used with [`events.order_within`](crate::config::Events::order_within).
    Events {
        /// Names this request; report it with [`Input::Persisted`](crate::Input::Persisted).
        id: PersistId,
        /// Complete lines, each ending in `\n`.
        lines: Bytes,
    },
    /// Append to the log of registrations, or replace it. Report it only once it is durable.
    Registry {
        /// Names this request; report it with [`Input::Persisted`](crate::Input::Persisted).
        id: PersistId,
        /// What to append, or the new content.
        bytes: Bytes,
        /// It is the new content (to be put in place atomically).
        replace: bool,
    },
    /// Replace the keyring file; the outcome decides the response to the key query.
    Keyring {
        /// Names this request; report it with [`Input::Persisted`](crate::Input::Persisted).
        id: PersistId,
        /// The keys, primary first.
        keys: Box<[Bytes]>,
    },
}
