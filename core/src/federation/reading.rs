//! The interface of a [`Border`](super::Border): its limits, inputs and outputs.

use alloc::string::{String, ToString};
use core::time::Duration;

use bytes::Bytes;
use thiserror::Error;

use super::message::{Fetched, Outcome};
use crate::registry::service::Text;

/// The bounds of a border.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Limits {
    /// Copies at most, and as many questions that are passed on. Each holds a request open.
    pub copies_max: usize,
    /// Bytes of all copies and their questions at most.
    pub bytes_max: usize,
}

impl Limits {
    /// For an agent and its own clients.
    pub const AGENT: Limits = Limits { copies_max: 512, bytes_max: 64 << 20 };
    /// For a gateway, which serves all agents of its cluster.
    pub const GATEWAY: Limits = Limits { copies_max: 4096, bytes_max: 256 << 20 };
}

/// Names a read; chosen by the driver, and unique among those under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReaderId(pub u64);

/// Names a request to a gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SendId(pub u64);

/// What a client of this agent accepts of a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Read {
    /// The last answer, also while the border is cut.
    Last,
    /// Only an answer that is being renewed.
    Current,
    /// An answer with another index than this: a blocking query. It outlasts a cut, and has no time-out.
    Change(u64),
}

/// An answer from another datacenter.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reading {
    /// The answer.
    pub body: Bytes,
    /// Grows with each change of the copy at this agent; `None`: there is no copy.
    pub index: Option<u64>,
    /// Time since the last contact with that datacenter; zero while the copy is being renewed.
    pub age: Duration,
}

/// Why there is no answer from another datacenter. Consul's clients look for the first words.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum BorderError {
    /// The datacenter is unknown, or has no live gateway.
    #[error("No path to datacenter")]
    NoPath,
    /// Several clusters claim the name.
    #[error(
        "No path to datacenter: several clusters are named \"{0}\". Rename one; `tidings doctor` there names the \
         other's gateways"
    )]
    Disputed(Text),
    /// No gateway has answered; the reason is that of the last one.
    #[error("No path to datacenter: {0}")]
    Unavailable(String),
    /// A write may have been carried out.
    #[error("it is not known whether this was carried out in the other datacenter; read it again: {0}")]
    Unknown(String),
    /// A limit is reached.
    #[error("too many different questions wait for other datacenters: at most {0}, and {1} MiB of answers")]
    Busy(usize, usize),
}

/// What a border asks its driver to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BorderOutput {
    /// Send a request to a member, and pass the result to [`handle_response`](super::Border::handle_response). The
    /// border ends it before the longest time of a request.
    Send {
        /// Names the request.
        id: SendId,
        /// The member.
        gateway: Text,
        /// An encoded [`Fetch`](super::Fetch).
        body: Bytes,
    },
    /// Abandon a request. A result that still comes is ignored.
    Cancel(SendId),
    /// The result of a [read](super::Border::handle_read) or a [question passed on](super::Border::handle_pass).
    Reply(ReaderId, Result<Reading, BorderError>),
    /// The response to [another member's request](super::Border::handle_fetch).
    Respond(ReaderId, Fetched),
}

/// Counters and sizes of a border.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct BorderStats {
    /// Copies now.
    pub copies: usize,
    /// Those of them that are not being renewed.
    pub stale: usize,
    /// Their bytes.
    pub bytes: usize,
    /// Reads and requests of other members.
    pub reads: u64,
    /// Requests sent to gateways.
    pub requests: u64,
    /// Those of them that were sent because another gateway was slow.
    pub hedged: u64,
    /// Those of them that have failed.
    pub failures: u64,
    /// Responses that were about another datacenter than the question.
    pub misdirected: u64,
    /// Copies that were dropped to make room.
    pub evicted: u64,
}

/// What a gateway at home responds when its border has this result.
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
