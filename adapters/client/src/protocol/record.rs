//! What a stream, a monitor and a query send until they end (`adapters/agent/docs/control.md#streams`).

use bytes::Bytes;
use tidings_core::wire::msgpack::Reader;

use super::message::messages;
use super::response::Member;
use super::value::{RpcWriter, Value};
use crate::protocol::Malformed;

messages! {
    /// A line of the agent's log.
    pub struct LogRecord {
        /// The line, without its newline.
        log: String = "Log" @ 0,
    }

    /// Any stream record as it came: fields of other kinds are zero.
    struct AnyStreamRecord {
        coalesce: bool = "Coalesce" @ 0,
        event: String = "Event" @ 1,
        id: u64 = "ID" @ 2,
        ltime: u64 = "LTime" @ 3,
        members: Vec<Member> = "Members" @ 4,
        name: String = "Name" @ 5,
        payload: Bytes = "Payload" @ 6,
    }

    /// Any query record as it came.
    struct AnyQueryRecord {
        from: String = "From" @ 1,
        payload: Bytes = "Payload" @ 2,
        kind: String = "Type" @ 0,
    }
}

/// A cluster event that the agent sends to a client after a `stream` request.
#[derive(Clone, Debug, PartialEq)]
pub enum StreamRecord {
    /// Members joined, left, failed, were updated, or were removed from the member list (reaped).
    Members {
        /// `member-join`, `member-leave`, `member-failed`, `member-update` or `member-reap`.
        event: String,
        /// The affected members.
        members: Vec<Member>,
    },
    /// A custom event that a member broadcast to the cluster.
    User {
        /// Whether agents may skip this event when a newer event with the same name arrives shortly after it.
        coalesce: bool,
        /// The event's Lamport timestamp: a logical counter that orders user events.
        ltime: u64,
        /// The event's name.
        name: String,
        /// The event's payload.
        payload: Bytes,
    },
    /// A query that the agent received, to which the client can respond.
    Query {
        /// The ID to pass in [`Respond`](super::Respond). It is valid only on this connection.
        id: u64,
        /// The query's Lamport timestamp: a logical counter that orders queries.
        ltime: u64,
        /// The query's name.
        name: String,
        /// The query's payload.
        payload: Bytes,
    },
}

impl StreamRecord {
    /// Returns the name of the event type, such as `member-join`, `user` or `query`.
    #[must_use]
    pub fn event(&self) -> &str {
        match self {
            StreamRecord::Members { event, .. } => event,
            StreamRecord::User { .. } => "user",
            StreamRecord::Query { .. } => "query",
        }
    }
}

impl Value for StreamRecord {
    fn zero() -> Self {
        StreamRecord::Members { event: String::new(), members: Vec::new() }
    }

    fn write(&self, writer: &mut RpcWriter<'_>) {
        match self {
            StreamRecord::Members { event, members } => {
                writer.map(2).str("Event").str(event).str("Members");
                members.write(writer);
            }
            StreamRecord::User { coalesce, ltime, name, payload } => {
                writer.map(5).str("Coalesce").bool(*coalesce).str("Event").str("user");
                write_clocked(*ltime, name, payload, writer);
            }
            StreamRecord::Query { id, ltime, name, payload } => {
                writer.map(5).str("Event").str("query").str("ID").uint(*id);
                write_clocked(*ltime, name, payload, writer);
            }
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let AnyStreamRecord { coalesce, event, id, ltime, members, name, payload } = Value::read(reader)?;
        Ok(match event.as_str() {
            "user" => StreamRecord::User { coalesce, ltime, name, payload },
            "query" => StreamRecord::Query { id, ltime, name, payload },
            _ => StreamRecord::Members { event, members },
        })
    }
}

/// The fields that user events and queries end with.
fn write_clocked(ltime: u64, name: &str, payload: &Bytes, writer: &mut RpcWriter<'_>) {
    writer.str("LTime").uint(ltime).str("Name").str(name).str("Payload").bytes_or_nil(payload);
}

/// An acknowledgment, response or end marker that the agent sends after a `query` request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryRecord {
    /// The name of the member that acknowledged or responded. Empty in the final `Done` record.
    pub from: String,
    /// Whether this record is an acknowledgment, a response or the end of the query.
    pub kind: QueryRecordKind,
    /// The response payload. Empty unless `kind` is [`QueryRecordKind::Response`].
    pub payload: Bytes,
}

/// The type of a [`QueryRecord`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueryRecordKind {
    /// A member received the query.
    Ack,
    /// A member responded to the query.
    Response,
    /// The query has ended; nothing follows.
    Done,
}

impl QueryRecordKind {
    /// Returns the name used in the protocol: `ack`, `response` or `done`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            QueryRecordKind::Ack => "ack",
            QueryRecordKind::Response => "response",
            QueryRecordKind::Done => "done",
        }
    }
}

impl Value for QueryRecord {
    fn zero() -> Self {
        QueryRecord { from: String::new(), kind: QueryRecordKind::Done, payload: Bytes::new() }
    }

    fn write(&self, writer: &mut RpcWriter<'_>) {
        writer.map(3).str("From").str(&self.from);
        writer.str("Payload").bytes_or_nil(&self.payload);
        writer.str("Type").str(self.kind.as_str());
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let AnyQueryRecord { from, kind, payload } = Value::read(reader)?;
        let kind = match kind.as_str() {
            "ack" => QueryRecordKind::Ack,
            "response" => QueryRecordKind::Response,
            "done" => QueryRecordKind::Done,
            _ => return Err(Malformed::Type),
        };
        Ok(QueryRecord { from, kind, payload })
    }
}
