//! What crosses the border, on both hops: MessagePack maps, whose unknown fields are skipped.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use crate::error::Malformed;
use crate::hash;
use crate::registry::service::Text;
use crate::wire::msgpack::{Dialect, Reader, Writer};

const FETCH: &[&str] = &["Datacenter", "Digest", "Mode", "Question", "Urgent"];
const FETCHED: &[&str] = &["Age", "Body", "Datacenter", "Outcome"];
/// Bytes of a peer's reason that are passed on to clients and logs.
const REASON_MAX: usize = 1024;

/// Identifies the content of an answer. Unlike an index it means the same at every gateway.
#[must_use]
pub fn digest(answer: &[u8]) -> u64 {
    hash::bytes(0, answer)
}

/// A request to a gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fetch {
    /// The datacenter that is to answer.
    pub datacenter: Text,
    /// The question. Equal bytes share a copy.
    pub question: Bytes,
    /// When to answer, and whether the question may be repeated.
    pub mode: Mode,
    /// Another gateway was slow already: a gateway at home asks several at once.
    pub is_urgent: bool,
}

/// How a question is to be answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// At once; a copy that is being renewed will do.
    Current,
    /// As soon as the answer has another [`digest`] than this. The client ends the request when it likes.
    Change(u64),
    /// Passed on, never copied. It may be sent to several gateways at once.
    Read,
    /// Passed on, never copied: a read that may take long, and is repeated only after a failure.
    Wait,
    /// Passed on, and repeated only if it was certainly not carried out.
    Write,
}

impl Mode {
    /// Whether the answer is kept as a copy.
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
    /// The answer, or why there is none.
    pub outcome: Outcome,
}

/// The result of a [`Fetch`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The answer.
    Answer(Bytes),
    /// An answer that is not worth a copy, such as a refusal of the question or its token.
    Transient(Bytes),
    /// The question was not carried out; another gateway may do better.
    Unavailable {
        /// Why not.
        reason: String,
        /// How long this gateway has been without contact.
        age: Duration,
    },
    /// A write may have been carried out.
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

    /// Reads a request. `None`: it names no datacenter, so it is a request of another kind.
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
        // A slice would hold on to the entire request, of which a border counts only the question.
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

    /// Reads a response. Its answer is not copied.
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
        // A slice holds on to the entire response, of which a border counts only the answer.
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
