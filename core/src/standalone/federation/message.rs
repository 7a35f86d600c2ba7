//! The messages of both hops, LAN and WAN. They are MessagePack maps, and unknown fields are skipped.
//!
//! `Mode` and `Outcome` are numbered from 0, in the order of their variants. `Digest` is `siphash13(key 0, body)`, and
//! `Age` is in milliseconds. `Body` holds the response or an error message.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use crate::collections::hash;
use crate::interface::error::Malformed;
use crate::registry::service::Text;
use crate::wire::msgpack::{Dialect, Reader, Writer};

const FETCH: &[&str] = &["Datacenter", "Digest", "Mode", "Question", "Urgent"];
const FETCHED: &[&str] = &["Age", "Body", "Datacenter", "Outcome"];
/// Maximum number of bytes of a peer's error text that are passed on to clients and logs.
const REASON_MAX: usize = 1024;

/// Identifies the content of a response. Unlike an index, a digest means the same at every gateway.
#[must_use]
pub fn digest(answer: &[u8]) -> u64 {
    hash::bytes(0, answer)
}

/// A request to a gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fetch {
    /// The datacenter to query.
    pub datacenter: Text,
    /// The query. Queries with identical bytes share a cache entry.
    pub question: Bytes,
    /// When to respond, and whether the query may be retried.
    pub mode: Mode,
    /// Set if another gateway was slow or has left the route. A local gateway then tries several remote gateways at
    /// once.
    pub is_urgent: bool,
}

/// How a gateway handles a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Respond immediately. A cached response is acceptable if a watch is keeping it fresh.
    Current,
    /// Respond as soon as the response's [`digest`] differs from this one. The client may cancel at any time.
    Change(u64),
    /// A read that is forwarded and never cached. It may be sent to several gateways at once.
    Read,
    /// A read that is forwarded and never cached. It may take a long time, so it is resent only after a failure.
    Wait,
    /// A write that is forwarded, and retried only if it definitely was not applied.
    Write,
}

impl Mode {
    /// Whether the response is cached.
    #[must_use]
    pub const fn is_copied(self) -> bool {
        matches!(self, Mode::Current | Mode::Change(_))
    }
}

/// A gateway's response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fetched {
    /// The datacenter that the response is about.
    pub datacenter: Text,
    /// The response body, or why there is none.
    pub outcome: Outcome,
}

/// The result of a [`Fetch`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The response body.
    Answer(Bytes),
    /// A response that should not be cached, such as a rejection of the query or its token.
    Transient(Bytes),
    /// The query was not executed. Another gateway may succeed.
    Unavailable {
        /// Why the query was not executed.
        reason: String,
        /// How long this gateway has been out of contact with the remote datacenter.
        age: Duration,
    },
    /// A write may or may not have been applied.
    Unknown(String),
}

impl Fetch {
    /// The body of the request.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let (mode, digest) = match self.mode {
            Mode::Current => (0, 0),
            Mode::Change(digest) => (1, digest),
            Mode::Read => (2, 0),
            Mode::Wait => (3, 0),
            Mode::Write => (4, 0),
        };
        let mut out = Vec::with_capacity(self.question.len() + 128);
        let mut w = Writer::new(&mut out, Dialect::Gossip);
        w.map(FETCH.len()).str("Datacenter").str(&self.datacenter).str("Digest").uint(digest);
        w.str("Mode").uint(mode).str("Question").bytes(&self.question).str("Urgent").bool(self.is_urgent);
        out.into()
    }

    /// Decodes a request. Returns `None` if it names no datacenter, which means that it is not a `Fetch`.
    ///
    /// # Errors
    /// The request is malformed.
    pub fn decode(bytes: &Bytes) -> Result<Option<Fetch>, Malformed> {
        let (mut datacenter, mut digest, mut mode, mut question, mut is_urgent) = ("", 0, 0, &[][..], false);
        Reader::new(bytes).fields(FETCH, |field, r| {
            match field {
                0 => datacenter = r.str()?,
                1 => digest = r.u64()?,
                2 => mode = r.u8()?,
                3 => question = r.bytes()?,
                _ => is_urgent = r.bool()?,
            }
            Ok(())
        })?;
        let modes = [Mode::Current, Mode::Change(digest), Mode::Read, Mode::Wait, Mode::Write];
        let mode = *modes.get(usize::from(mode)).ok_or(Malformed::Range)?;
        // A slice would keep the entire request in memory, but a border counts only the query toward its limit.
        let question = Bytes::copy_from_slice(question);
        Ok((!datacenter.is_empty()).then(|| Fetch {
            datacenter: datacenter.into(),
            question,
            mode,
            is_urgent,
        }))
    }
}

impl Fetched {
    /// The body of the response.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let (outcome, body, age) = match &self.outcome {
            Outcome::Answer(body) => (0, &body[..], Duration::ZERO),
            Outcome::Transient(body) => (1, &body[..], Duration::ZERO),
            Outcome::Unavailable { reason, age } => (2, reason.as_bytes(), *age),
            Outcome::Unknown(reason) => (3, reason.as_bytes(), Duration::ZERO),
        };
        let mut out = Vec::with_capacity(body.len() + 128);
        let mut w = Writer::new(&mut out, Dialect::Gossip);
        w.map(FETCHED.len()).str("Age").uint(u64::try_from(age.as_millis()).unwrap_or(u64::MAX));
        w.str("Body").bytes(body).str("Datacenter").str(&self.datacenter).str("Outcome").uint(outcome);
        out.into()
    }

    /// Decodes a response. The body shares memory with `bytes`, unless the rest of the message is unusually large.
    ///
    /// # Errors
    /// The response is malformed.
    pub fn decode(bytes: &Bytes) -> Result<Fetched, Malformed> {
        let (mut age, mut body, mut datacenter, mut outcome) = (0, &[][..], "", u8::MAX);
        Reader::new(bytes).fields(FETCHED, |field, r| {
            match field {
                0 => age = r.u64()?,
                1 => body = r.bytes()?,
                2 => datacenter = r.str()?,
                _ => outcome = r.u8()?,
            }
            Ok(())
        })?;
        let reason = || String::from_utf8_lossy(&body[..body.len().min(REASON_MAX)]).to_string();
        // A slice keeps the entire message in memory, but a border counts only the body toward its limit.
        let is_padded = bytes.len() - body.len() > REASON_MAX;
        let answer = || if is_padded { Bytes::copy_from_slice(body) } else { bytes.slice_ref(body) };
        let outcome = match outcome {
            0 => Outcome::Answer(answer()),
            1 => Outcome::Transient(answer()),
            2 => Outcome::Unavailable { reason: reason(), age: Duration::from_millis(age) },
            3 => Outcome::Unknown(reason()),
            _ => return Err(Malformed::Range),
        };
        if datacenter.len() > REASON_MAX {
            return Err(Malformed::Range);
        }
        Ok(Fetched { datacenter: datacenter.into(), outcome })
    }
}
