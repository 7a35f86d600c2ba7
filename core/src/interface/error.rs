//! Errors, grouped by their source.
//!
//! * [`ConfigError`]: the configuration is invalid; no node was created.
//! * [`Misuse`]: the caller violated the node's contract; the node is unchanged.
//! * [`Refused`]: network input was rejected; the node is unchanged, and reports it by an event and a counter.
//!
//! Commands fail with [`CommandError`](crate::CommandError).

use alloc::string::String;
use core::net::SocketAddr;

use thiserror::Error;

/// What is wrong with a configuration.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// A field has an invalid value.
    #[error("{field}: {problem}")]
    Field {
        /// The path of the field, as in Rust: `probe.interval`.
        field: &'static str,
        /// What is wrong with the value, and which values are allowed.
        problem: String,
    },
    /// The configured Serf protocol version is below the supported range, 2 to 5. Contains the configured version.
    #[error("Protocol version '{0}' too low. Must be in range: [2, 5]")]
    ProtocolTooLow(u8),
    /// The configured Serf protocol version is above the supported range, 2 to 5. Contains the configured version.
    #[error("Protocol version '{0}' too high. Must be in range: [2, 5]")]
    ProtocolTooHigh(u8),
    /// The encoded tags exceed the limit of 512 bytes.
    #[error("Encoded length of tags exceeds limit of 512 bytes")]
    TagsTooLarge,
    /// A gossip key is not 16, 24 or 32 bytes long.
    #[error("key size must be 16, 24 or 32 bytes")]
    KeySize,
}

/// An error caused by calling [`Node::handle_input`](crate::Node::handle_input) incorrectly. The node is unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Misuse {
    /// Time went backwards; inputs must carry times that never decrease.
    #[error("time went backwards: an input's time must not be earlier than the previous input's")]
    TimeWentBack,
    /// The ID of an incoming stream was not created with [`StreamId::accepted`](crate::StreamId::accepted).
    #[error("the ID of an accepted stream must be created with StreamId::accepted")]
    StreamNotAccepted,
    /// An incoming stream reuses the ID of a stream that is still open.
    #[error("a stream with this ID is already open")]
    StreamExists,
}

/// Network input that was rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    /// The sender's address.
    pub source: SocketAddr,
    /// Why the input was rejected.
    pub reason: Refusal,
}

/// Why network input was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Refusal {
    /// The membership (memberlist) protocol does not know the message's type, or does not allow that type in this
    /// context, such as a TCP-only message in a UDP packet. Contains the type byte.
    #[error("message type {0} is not supported here")]
    UnknownType(u8),
    /// The Serf layer, which handles user events and queries, does not support the message's type. Contains the type
    /// byte.
    #[error("Serf message type {0} is not supported")]
    UnknownSerfType(u8),
    /// The message cannot be decoded as its type.
    #[error("malformed {what}: {error}")]
    Malformed {
        /// The name of the message type that could not be decoded.
        what: &'static str,
        /// The decoder's error.
        error: Malformed,
    },
    /// The message's [label](crate::config::Security::label), which identifies its cluster, differs from this node's.
    #[error("its label does not match this node's cluster_name")]
    Label,
    /// The checksum does not match.
    #[error("the checksum does not match")]
    Checksum,
    /// None of the installed gossip keys can decrypt the message.
    #[error("no installed gossip key can decrypt it")]
    Decrypt,
    /// The message is not encrypted, but this node requires encryption.
    #[error("it is not encrypted, but encryption is configured")]
    Plaintext,
    /// The message is encrypted, but this node has no gossip key.
    #[error("it is encrypted, but encryption is not configured")]
    Encrypted,
    /// The message, or a part of it, exceeds a size limit.
    #[error("{what} of {size} bytes or entries exceeds the limit of {limit}")]
    TooLarge {
        /// The name of the part that is too large.
        what: &'static str,
        /// The declared or actual size, in bytes or entries.
        size: u64,
        /// The maximum allowed size, in the same unit as `size`.
        limit: u64,
    },
    /// A member has no protocol version in common with the rest of the cluster.
    #[error("member {node} does not support any protocol version that all other members support")]
    Version {
        /// The rejected member's name.
        node: String,
    },
    /// A member belongs to another datacenter.
    #[error(
        "member {node} is in datacenter {theirs}, not in {ours}, so the two clusters will not merge. Check \
         the join addresses"
    )]
    Datacenter {
        /// The rejected member's name.
        node: String,
        /// The rejected member's datacenter.
        theirs: String,
        /// This node's datacenter.
        ours: String,
    },
    /// The sender's address, or an address in the message, is outside the [allowed
    /// networks](crate::config::Security::allowed).
    #[error("address {0} is not in an allowed network")]
    NotAllowed(core::net::IpAddr),
    /// The message is meant for another member that advertises the same IP address and port as this node.
    #[error(
        "it is addressed to node {node}, which advertises the same address as this node, {addr}. Unless this node was \
         renamed, give each host a unique address (-advertise)"
    )]
    SharedAddress {
        /// The name of the node that the message is meant for.
        node: String,
        /// The address that both nodes advertise.
        addr: SocketAddr,
    },
    /// The message is addressed to a node name other than this node's. Contains the intended recipient's name.
    #[error("it is addressed to node {0}")]
    WrongNode(String),
    /// One of this node's internal tables or buffers is full. Contains its name.
    #[error("{0} is full")]
    Full(&'static str),
    /// A stream did not finish before its deadline.
    #[error("the stream did not finish in time")]
    StreamTimedOut,
    /// A stream ended in the middle of a message.
    #[error("the stream ended in the middle of a message")]
    StreamTruncated,
    /// The peer sent an error instead of the expected response. Contains the peer's error message.
    #[error("remote error: {0}")]
    Remote(String),
    /// A reason that no other variant covers. Contains a short description.
    #[error("{0}")]
    Other(&'static str),
}

/// Why bytes could not be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Malformed {
    /// The bytes end too early.
    #[error("it is truncated")]
    Truncated,
    /// A value has the wrong type for its field.
    #[error("a value has the wrong type")]
    Type,
    /// A number does not fit its field.
    #[error("a number is out of range")]
    Range,
    /// A string is not valid UTF-8.
    #[error("a string is not valid UTF-8")]
    Utf8,
    /// Values are nested too deeply.
    #[error("it is nested too deeply")]
    Depth,
    /// A value exceeds its size limit.
    #[error("it is larger than its limit")]
    TooLarge,
    /// The compressed data is not valid LZW, or uses an unknown algorithm.
    #[error("it is not a valid compressed stream")]
    Compression,
    /// An IP address is not 4 or 16 bytes long.
    #[error("an IP address is not 4 or 16 bytes long")]
    Address,
    /// A required part is empty.
    #[error("a required part is empty")]
    Empty,
}
