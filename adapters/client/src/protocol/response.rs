//! The header and the bodies of responses (`adapters/agent/docs/control.md#commands`).

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use tidings_core::serf::coordinate;

use super::message::messages;
use super::value::Element;

messages! {
    /// The header that the agent sends before every response and streamed record.
    pub struct ResponseHeader {
        /// The error message, or an empty string if the request succeeded.
        error: String = "Error" @ 0,
        /// The sequence number of the request that this response belongs to.
        seq: u64 = "Seq" @ 1,
    }

    /// The response to `join`. The agent sends it even if the join failed.
    pub struct JoinResponse {
        /// Number of addresses that the agent contacted successfully.
        num: i64 = "Num" @ 0,
    }

    /// The response to `members` and `members-filtered`.
    pub struct MembersResponse {
        /// The members, in no particular order.
        members: Vec<Member> = "Members" @ 0,
    }

    /// The response to the commands that manage gossip encryption keys: `install-key`, `use-key`, `remove-key` and
    /// `list-keys`. The agent sends it even if the command failed.
    pub struct KeyResponse {
        /// Maps each base64-encoded gossip key to the number of nodes that have it. `None` unless the command was
        /// `list-keys`.
        keys: Option<BTreeMap<String, i64>> = "Keys" @ 1,
        /// Messages from individual nodes, keyed by node name. Most are error messages.
        messages: BTreeMap<String, String> = "Messages" @ 0,
        /// Number of nodes on which the command failed.
        num_err: i64 = "NumErr" @ 3,
        /// Number of nodes that were asked to run the command.
        num_nodes: i64 = "NumNodes" @ 2,
        /// Number of nodes that responded.
        num_resp: i64 = "NumResp" @ 4,
    }

    /// The response to a [`Call`](super::Call) request, which runs a named control operation on a Tidings agent.
    pub struct CallResponse {
        /// The operation's result, as JSON.
        body: Bytes = "Body" @ 0,
    }

    /// The response to `get-coordinate`.
    pub struct CoordinateResponse {
        /// The member's network coordinate. Meaningful only if `ok` is true.
        coord: Coordinate = "Coord" @ 0,
        /// Whether the agent knows a network coordinate for the requested member.
        ok: bool = "Ok" @ 1,
    }

    /// A member's Vivaldi network coordinate. The [distance](Self::distance) between two coordinates estimates the
    /// round-trip time between the members.
    pub struct Coordinate {
        /// An offset in seconds that is added to distance estimates, based on recent measurements.
        adjustment: f64 = "Adjustment" @ 2,
        /// The coordinate's estimated relative error, from 0 (accurate) to 1.5 (no confidence).
        error: f64 = "Error" @ 1,
        /// The latency of the member's own network link, in seconds. It is added to every distance estimate.
        height: f64 = "Height" @ 3,
        /// The member's position in Euclidean space, with each component in seconds. Empty if the coordinate is
        /// unknown.
        vec: Vec<f64> = "Vec" @ 0,
    }

    /// A cluster member, as reported by the agent. The `protocol_*` fields are versions of the gossip (memberlist)
    /// protocol, and the `delegate_*` fields are versions of the Serf protocol that runs on top of it.
    pub struct Member {
        /// The member's IP address.
        addr: IpAddr = "Addr" @ 1,
        /// The Serf protocol version that the member currently uses.
        delegate_cur: u8 = "DelegateCur" @ 10,
        /// The highest Serf protocol version that the member supports.
        delegate_max: u8 = "DelegateMax" @ 9,
        /// The lowest Serf protocol version that the member supports.
        delegate_min: u8 = "DelegateMin" @ 8,
        /// The member's node name.
        name: String = "Name" @ 0,
        /// The member's gossip port.
        port: u16 = "Port" @ 2,
        /// The gossip protocol version that the member currently uses.
        protocol_cur: u8 = "ProtocolCur" @ 7,
        /// The highest gossip protocol version that the member supports.
        protocol_max: u8 = "ProtocolMax" @ 6,
        /// The lowest gossip protocol version that the member supports.
        protocol_min: u8 = "ProtocolMin" @ 5,
        /// The member's status: `alive`, `leaving`, `left`, `failed` or `none` (not in the member list).
        status: String = "Status" @ 4,
        /// The member's key-value tags.
        tags: BTreeMap<String, String> = "Tags" @ 3,
    }
}

/// The response to `stats`: a map from each section name to that section's statistics, as key-value pairs.
pub type StatsResponse = BTreeMap<String, BTreeMap<String, String>>;

impl Element for Member {
    const BYTES_MIN: Option<usize> = Some(32);
}

impl Member {
    /// Returns the member's IP address and gossip port.
    #[must_use]
    pub const fn gossip_addr(&self) -> SocketAddr {
        SocketAddr::new(self.addr, self.port)
    }
}

impl Coordinate {
    /// Returns the estimated round-trip time between the two coordinates. Returns `None` unless both have exactly 8
    /// components in [`vec`](Self::vec), as every valid coordinate does.
    #[must_use]
    pub fn distance(&self, other: &Coordinate) -> Option<Duration> {
        Some(self.in_space()?.distance(&other.in_space()?))
    }

    fn in_space(&self) -> Option<coordinate::Coordinate> {
        let &Coordinate { adjustment, error, height, ref vec } = self;
        let vec = vec.as_slice().try_into().ok()?;
        Some(coordinate::Coordinate { vec, error, adjustment, height })
    }
}
