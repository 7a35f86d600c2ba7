//! The header and the bodies of requests (`adapters/agent/docs/control.md#commands`).

use std::collections::BTreeMap;

use bytes::Bytes;

use super::message::messages;

messages! {
    /// The header that a client sends at the start of every request.
    pub struct RequestHeader {
        /// The command's name, such as `join`. See [`Command`](super::Command).
        command: String = "Command" @ 0,
        /// A sequence number chosen by the client. The agent repeats it in every response and record for this request.
        seq: u64 = "Seq" @ 1,
    }

    /// The body of the `handshake` RPC request, the first request of a connection.
    pub struct Handshake {
        /// The RPC protocol version, which must be [`VERSION`](super::VERSION).
        version: i64 = "Version" @ 0,
    }

    /// The body of the `auth` RPC request: authenticate the connection.
    pub struct Auth {
        /// The secret key, which must match the agent's `rpc_auth` setting.
        auth_key: String = "AuthKey" @ 0,
    }

    /// The body of the `event` RPC request: broadcast a user event (an application-defined name and payload) to the
    /// cluster.
    pub struct Event {
        /// Whether agents may skip this event when a newer event with the same name arrives shortly after it.
        coalesce: bool = "Coalesce" @ 2,
        /// Name of the event.
        name: String = "Name" @ 0,
        /// The event's payload. By default, an event and its name are limited to 64 KiB (512 bytes in Serf).
        payload: Bytes = "Payload" @ 1,
    }

    /// The body of the `force-leave` RPC request: change a member's status from `failed` to `left`, so that the cluster
    /// stops trying to reconnect to it.
    pub struct ForceLeave {
        /// Name of the member.
        node: String = "Node" @ 0,
        /// Whether to also delete the member from the member list immediately.
        prune: bool = "Prune" @ 1,
    }

    /// The body of the `join` RPC request: make the agent join a cluster.
    pub struct Join {
        /// Addresses of existing members, each in the form `[node-name/]host[:port]`. The agent tries all of them.
        existing: Vec<String> = "Existing" @ 0,
        /// Whether the agent's event handlers and subscribers also receive recent user events from before the join.
        replay: bool = "Replay" @ 1,
    }

    /// The body of the `members-filtered` RPC request: list the members that match all of the filters. Each filter is a
    /// regular expression, which the agent anchors with `^` and `$`.
    pub struct MembersFiltered {
        /// A regular expression that the member's name must match. If empty, any name matches.
        name: String = "Name" @ 2,
        /// A regular expression that the member's status, such as `alive`, must match. If empty, any status matches.
        status: String = "Status" @ 1,
        /// Maps tag names to regular expressions that the tags' values must match. A missing tag is treated as an empty
        /// string.
        tags: BTreeMap<String, String> = "Tags" @ 0,
    }

    /// The body of the `stream` RPC request: subscribe to the agent's future events.
    pub struct Stream {
        /// A comma-separated list of event types, such as `member-join,user:deploy,query`. `user:deploy` selects only
        /// the user events named `deploy`. An empty string or `*` selects all events.
        event_type: String = "Type" @ 0,
    }

    /// The body of the `monitor` RPC request: subscribe to the agent's log. The agent sends its recent log lines,
    /// followed by new ones.
    pub struct Monitor {
        /// The minimum level of the log lines to send, such as `info`. Case-insensitive.
        log_level: String = "LogLevel" @ 0,
    }

    /// The body of the `stop` RPC request: cancel a `stream` or `monitor` subscription.
    pub struct Stop {
        /// The sequence number of the `stream` or `monitor` request to cancel.
        stop: u64 = "Stop" @ 0,
    }

    /// The body of the `tags` RPC request: change the agent's tags. The agent removes `delete_tags` first, then sets
    /// `tags`.
    pub struct Tags {
        /// The names of the tags to remove.
        delete_tags: Vec<String> = "DeleteTags" @ 1,
        /// The tags to add or update.
        tags: BTreeMap<String, String> = "Tags" @ 0,
    }

    /// The body of the `query` RPC request: send a query to the cluster.
    pub struct Query {
        /// The names of the nodes that should respond. If empty, nodes are not filtered by name.
        filter_nodes: Vec<String> = "FilterNodes" @ 0,
        /// Maps tag names to regular expressions. A node responds only if each named tag matches its expression. An
        /// expression can match any part of a value. `None` and an empty map both disable this filter.
        filter_tags: Option<BTreeMap<String, String>> = "FilterTags" @ 1,
        /// Name of the query.
        name: String = "Name" @ 5,
        /// The query's payload.
        payload: Bytes = "Payload" @ 6,
        /// Number of other members through which each responder sends extra copies of its response, in case of packet
        /// loss.
        relay_factor: u8 = "RelayFactor" @ 3,
        /// Whether each node that matches the filters should acknowledge receiving the query, separately from any
        /// response.
        request_ack: bool = "RequestAck" @ 2,
        /// How long to wait for responses, in nanoseconds. 0 selects the agent's default.
        timeout: i64 = "Timeout" @ 4,
    }

    /// The body of the `respond` RPC request: respond to a query received on an event stream.
    pub struct Respond {
        /// The `id` of a [`StreamRecord::Query`](super::StreamRecord::Query) received on this connection.
        id: u64 = "ID" @ 0,
        /// The response payload.
        payload: Bytes = "Payload" @ 1,
    }

    /// The body of the `install-key`, `use-key` and `remove-key` RPC requests, which manage gossip encryption keys.
    pub struct KeyRequest {
        /// The base64-encoded gossip encryption key.
        key: String = "Key" @ 0,
    }

    /// The body of the `call` RPC request: run an operation of a Tidings agent's control API (its JSON management
    /// interface). Serf agents do not support this command.
    pub struct Call {
        /// The operation's arguments as JSON. An empty body is equivalent to `{}`.
        body: Bytes = "Body" @ 1,
        /// The operation's name, such as `members`. The operations are listed in `adapters/agent/docs/control.md`.
        name: String = "Name" @ 0,
    }

    /// The body of the `get-coordinate` RPC request: get a member's network coordinate, which is used to estimate
    /// round-trip times.
    pub struct GetCoordinate {
        /// Name of the member.
        node: String = "Node" @ 0,
    }
}
