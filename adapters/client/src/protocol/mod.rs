//! Message types and encoding for the agent's RPC protocol, which is described in `adapters/agent/docs/control.md#rpc-protocol`.
//!
//! Each side sends a sequence of MessagePack objects with no extra framing. A request is a [`RequestHeader`], usually
//! followed by a body. A response is a [`ResponseHeader`], followed by a body for some commands. After a `stream`,
//! `monitor` or `query` request, the agent also sends a series of records, each preceded by a header with the request's
//! sequence number.
//!
//! This module does no I/O. [`ObjectBuffer`] splits received bytes into objects, [`Message`] encodes and decodes each
//! object, and [`Request`] encodes a header together with its body.

mod command;
mod discovery;
mod message;
mod object;
mod record;
mod request;
mod response;
mod value;

pub use command::{Command, Request};
pub use discovery::{MicroApp, Router, RouterAddr};
pub use message::Message;
pub use object::ObjectBuffer;
pub use record::{LogRecord, QueryRecord, QueryRecordKind, StreamRecord};
pub use request::{
    Auth, Call, Event, ForceLeave, GetCoordinate, Handshake, Join, KeyRequest, MembersFiltered, Monitor,
    Query, RequestHeader, Respond, Stop, Stream, Tags,
};
pub use response::{
    CallResponse, Coordinate, CoordinateResponse, JoinResponse, KeyResponse, Member, MembersResponse,
    ResponseHeader, StatsResponse,
};
pub use tidings_core::Malformed;

/// The RPC protocol version to send in the [`Handshake`]. No other version exists.
pub const VERSION: i64 = 1;

/// The exact error messages that an agent sends in [`ResponseHeader::error`], for clients to compare against.
pub mod error_text {
    /// The error message for a command sent before authenticating. The agent sends only a response header, even if the
    /// command's response normally has a body.
    pub const AUTHENTICATION_REQUIRED: &str = "Authentication required";
    /// The error message for an `auth` request whose secret does not match the agent's `rpc_auth` setting.
    pub const INVALID_AUTHENTICATION_TOKEN: &str = "Invalid authentication token";
    /// The error message for a command sent before the handshake. The agent closes the connection.
    pub const HANDSHAKE_REQUIRED: &str = "Handshake required";
    /// The error message for a second handshake on the same connection.
    pub const HANDSHAKE_ALREADY_PERFORMED: &str = "Handshake already performed";
    /// The error message for a handshake that requests an RPC protocol version other than [`VERSION`](super::VERSION).
    pub const UNSUPPORTED_IPC_VERSION: &str = "Unsupported IPC version";
    /// The error message for an unknown command. The agent closes the connection.
    pub const UNSUPPORTED_COMMAND: &str = "Unsupported command";
    /// The error message for a `stream` (event subscription) request that contains an unknown event type.
    pub const INVALID_EVENT_FILTER: &str = "Invalid event filter";
    /// The error message for a `stream` (event subscription) request that reuses the sequence number of an active
    /// stream on the same connection.
    pub const STREAM_EXISTS: &str = "Stream with given sequence exists";
    /// The error message for a `monitor` request on a connection that already subscribes to the agent's log.
    pub const MONITOR_EXISTS: &str = "Monitor already exists";
    /// The error message for an attempt to respond to a query that is unknown, has expired, or was received on another
    /// connection.
    pub const NO_SUCH_QUERY: &str = "No pending queries matching ID";
}
