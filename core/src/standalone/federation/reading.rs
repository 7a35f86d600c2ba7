//! The interface of a [`Border`](super::Border): its limits, inputs and outputs.

use alloc::string::{String, ToString};
use core::time::Duration;

use bytes::Bytes;
use thiserror::Error;

use super::message::{Fetched, Outcome};
use crate::registry::service::Text;

/// The resource limits of a border.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Limits {
    /// Maximum number of cached responses and, counted separately, of forwarded queries. Each holds a request open.
    pub copies_max: usize,
    /// Maximum total size of the cached responses and their queries, in bytes.
    pub bytes_max: usize,
}

impl Limits {
    /// For an agent and its own clients.
    pub const AGENT: Limits = Limits { copies_max: 512, bytes_max: 64 << 20 };
    /// For a gateway, which serves all agents of its cluster.
    pub const GATEWAY: Limits = Limits { copies_max: 4096, bytes_max: 256 << 20 };
}

/// Identifies a read. The driver chooses it, and it must be unique among the reads in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReaderId(pub u64);

/// Identifies a request to a gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SendId(pub u64);

/// Which cached response a client of this agent accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Read {
    /// The last known response, even during a WAN partition.
    Last,
    /// Only a response that a watch is keeping fresh.
    Current,
    /// A response whose index differs from this one: a blocking query. It keeps waiting through a WAN partition, and
    /// has no timeout.
    Change(u64),
}

/// A response from a remote datacenter.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reading {
    /// The response body.
    pub body: Bytes,
    /// Increases each time this agent's cached response changes. `None` if the response is not cached.
    pub index: Option<u64>,
    /// Time since the last contact with the remote datacenter. Zero while a watch keeps the response fresh.
    pub age: Duration,
}

/// Why a remote datacenter gave no response. Consul clients match on the first words of the message.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum BorderError {
    /// The datacenter is unknown, or has no live gateway.
    #[error("No path to datacenter")]
    NoPath,
    /// Several clusters claim the datacenter's name.
    #[error(
        "No path to datacenter: several clusters are named \"{0}\". Rename one of them; run `tidings doctor` in that \
         datacenter to list the conflicting gateways"
    )]
    Disputed(Text),
    /// No gateway responded. Holds the reason why the last one failed.
    #[error("No path to datacenter: {0}")]
    Unavailable(String),
    /// A write may or may not have been applied.
    #[error(
        "it is not known whether the remote datacenter applied the write; read the data back to check: {0}"
    )]
    Unknown(String),
    /// One of the [`Limits`] was reached.
    #[error(
        "too many distinct queries to remote datacenters (limits: {0} queries, {1} MiB of cached responses)"
    )]
    Busy(usize, usize),
}

/// What a border asks its driver to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BorderOutput {
    /// Send a request to a member, and pass the result to [`handle_response`](super::Border::handle_response). The
    /// border cancels the request before it reaches the maximum request duration.
    Send {
        /// Identifies the request.
        id: SendId,
        /// The name of the member to send it to.
        gateway: Text,
        /// An encoded [`Fetch`](super::Fetch).
        body: Bytes,
    },
    /// Abandon a request. A result that arrives later is ignored.
    Cancel(SendId),
    /// The result of a [read](super::Border::handle_read) or a [forwarded query](super::Border::handle_pass).
    Reply(ReaderId, Result<Reading, BorderError>),
    /// The response to [another member's request](super::Border::handle_fetch).
    Respond(ReaderId, Fetched),
}

/// Counters and sizes of a border.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct BorderStats {
    /// Current number of cache entries.
    pub copies: usize,
    /// Number of cached responses that no watch is keeping fresh.
    pub stale: usize,
    /// Total size of the cached responses and their queries.
    pub bytes: usize,
    /// Reads by clients, plus requests from other members.
    pub reads: u64,
    /// Requests sent to gateways.
    pub requests: u64,
    /// Requests that were sent because another gateway was slow.
    pub hedged: u64,
    /// Requests to gateways that failed.
    pub failures: u64,
    /// Responses that named a different datacenter than the query did.
    pub misdirected: u64,
    /// Cache entries that were evicted to make room.
    pub evicted: u64,
}

/// Converts the result of a local gateway's border into the outcome that the gateway sends to the requesting member.
pub(super) fn outcome(result: Result<Reading, BorderError>, age: Duration) -> Outcome {
    match result {
        Ok(Reading { body, index: Some(_), .. }) => Outcome::Answer(body),
        Ok(Reading { body, .. }) => Outcome::Transient(body),
        Err(BorderError::Unknown(reason)) => Outcome::Unknown(reason),
        Err(BorderError::Unavailable(reason)) => Outcome::Unavailable { reason, age },
        Err(BorderError::NoPath) => {
            Outcome::Unavailable { reason: "none of its gateways is alive".to_string(), age }
        }
        Err(error) => Outcome::Unavailable { reason: error.to_string(), age },
    }
}
