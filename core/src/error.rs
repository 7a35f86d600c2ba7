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
        /// What is wrong with it and what is allowed.
        problem: String,
    },
    /// The Serf protocol version is below the supported range.
    #[error("Protocol version '{0}' too low. Must be in range: [2, 5]")]
    ProtocolTooLow(u8),
    /// The Serf protocol version is above the supported range.
    #[error("Protocol version '{0}' too high. Must be in range: [2, 5]")]
    ProtocolTooHigh(u8),
    /// The tags do not fit the 512 bytes they have on the wire.
    #[error("Encoded length of tags exceeds limit of 512 bytes")]
    TagsTooLarge,
    /// A key has none of the three sizes of AES.
    #[error("key size must be 16, 24 or 32 bytes")]
    KeySize,
}

/// The caller violated the node's contract. The node is unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Misuse {
    /// Time went backwards; inputs must carry times that never decrease.
    #[error("time went backwards: an input's time must not be earlier than the previous input's")]
    TimeWentBack,
    /// An accepted stream carries a number of the core's own streams.
    #[error("the ID of an accepted stream must be created with StreamId::accepted")]
    StreamNotAccepted,
    /// An accepted stream carries the number of a stream that is still open.
    #[error("a stream with this ID is already open")]
    StreamExists,
}

/// Network input that was rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    /// Where it came from.
    pub source: SocketAddr,
    /// Why it was refused.
    pub reason: Refusal,
}

/// Why network input was refused.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Refusal {
    /// An unknown message type.
    #[error("message type {0} is not supported here")]
    UnknownType(u8),
    /// An unknown Serf message type.
    #[error("Serf message type {0} is not supported")]
    UnknownSerfType(u8),
    /// The message cannot be decoded as its type.
    #[error("malformed {what}: {error}")]
    Malformed {
        /// The kind of message.
        what: &'static str,
        /// The decoder's error.
        error: Malformed,
    },
    /// The label differs from the configured one.
    #[error("its label does not match this node's cluster_name")]
    Label,
    /// The checksum does not match.
    #[error("the checksum does not match")]
    Checksum,
    /// It could not be decrypted with any key.
    #[error("no installed gossip key can decrypt it")]
    Decrypt,
    /// It is plain although encryption is required.
    #[error("it is not encrypted, but encryption is configured")]
    Plaintext,
    /// It is encrypted although this node has no key.
    #[error("it is encrypted, but encryption is not configured")]
    Encrypted,
    /// It is larger than a limit.
    #[error("{what} of {size} bytes or entries exceeds the limit of {limit}")]
    TooLarge {
        /// What is too large.
        what: &'static str,
        /// Its claimed or real size.
        size: u64,
        /// The limit.
        limit: u64,
    },
    /// It speaks no common protocol version.
    #[error("member {node} does not support any protocol version that all other members support")]
    Version {
        /// The member.
        node: String,
    },
    /// It belongs to another datacenter.
    #[error(
        "member {node} is in datacenter {theirs}, not in {ours}, so the two clusters will not merge. Check \
         the join addresses"
    )]
    Datacenter {
        /// The member.
        node: String,
        /// Its datacenter.
        theirs: String,
        /// This node's.
        ours: String,
    },
    /// It is from, or names, an address outside the allowed networks.
    #[error("address {0} is not in an allowed network")]
    NotAllowed(core::net::IpAddr),
    /// It is meant for another node, which advertises this node's address.
    #[error(
        "it is addressed to node {node}, which advertises the same address as this node, {addr}. Unless this node was \
         renamed, give each host a unique address (-advertise)"
    )]
    SharedAddress {
        /// The other node.
        node: String,
        /// The address.
        addr: SocketAddr,
    },
    /// It is meant for another node.
    #[error("it is addressed to node {0}")]
    WrongNode(String),
    /// A table or budget is full.
    #[error("{0} is full")]
    Full(&'static str),
    /// A stream was silent or too slow for its deadline.
    #[error("the stream did not finish in time")]
    StreamTimedOut,
    /// A stream ended in the middle of a message.
    #[error("the stream ended in the middle of a message")]
    StreamTruncated,
    /// A peer reported an error.
    #[error("remote error: {0}")]
    Remote(String),
    /// Any other reason.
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
    /// A value has another type than its field.
    #[error("a value has the wrong type")]
    Type,
    /// A number does not fit its field.
    #[error("a number is out of range")]
    Range,
    /// A text is not UTF-8.
    #[error("a string is not valid UTF-8")]
    Utf8,
    /// Values are nested too deeply.
    #[error("it is nested too deeply")]
    Depth,
    /// Something is larger than its limit.
    #[error("it is larger than its limit")]
    TooLarge,
    /// The compressed bytes are no LZW stream, or name an unknown algorithm.
    #[error("it is not a valid compressed stream")]
    Compression,
    /// An address has neither 4 nor 16 bytes.
    #[error("an IP address is not 4 or 16 bytes long")]
    Address,
    /// A required part is empty.
    #[error("a required part is empty")]
    Empty,
}
