//! Direct requests between members. Requests and responses are opaque bytes, and each request uses its own stream.
//!
//! ```text
//! application --Ask--> node ==========stream=========> node --Asked--> application
//!             <-Part--      <=====================         <-Answer--
//! ```
//!
//! The applications define the content. The nodes provide flow control for answers of any length, detect an unreachable
//! peer quickly, and report to the client whether a failed request may have been executed ([`RequestError`]).
//!
//! | file | purpose |
//! |---|---|
//! | `channel` | a request that has become a two-way channel |
//! | `frames` | the messages on the stream |
//! | `open` | one request and its stages |
//! | `outgoing` | the start of this node's requests |
//! | `reuse` | streams that are kept for the next request |
//! | `state` | the requests under way, and their bounds |
//! | `waiting` | outgoing requests that wait for room |

mod channel;
mod frames;
mod open;
mod outgoing;
mod pacing;
mod reuse;
mod state;
mod waiting;

use alloc::string::String;
use alloc::sync::Arc;
use core::time::Duration;

use bytes::Bytes;
use thiserror::Error;

pub(crate) use self::frames::is_request;
pub(crate) use self::state::Requests;
use crate::context::Context;
use crate::interface::input::StreamId;
use crate::interface::output::Output;

/// Maximum size of a request body in bytes (1.5 MiB).
pub const REQUEST_MAX: usize = 1536 << 10;
/// Maximum time that a peer may stay silent during a request before it is considered unreachable (6 s).
pub const SILENCE_MAX: Duration = Duration::from_secs(6);
/// Maximum time from sending a request to receiving the whole response (15 minutes).
pub const REQUEST_TIME_MAX: Duration = Duration::from_secs(15 * 60);

/// Maximum bytes of one write to a channel.
#[doc(hidden)]
pub const CHANNEL_WRITE_MAX: usize = frames::PART;

/// Identifies a request in progress. The ID is meaningful only on the node that issued it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId {
    stream: StreamId,
    /// Earlier requests on that stream. A late command about one of them must not reach this one.
    turn: u32,
}

impl RequestId {
    /// The stream that carries the request. The simulator uses it to match a request with its sender.
    #[doc(hidden)]
    #[must_use]
    pub const fn stream(self) -> StreamId {
        self.stream
    }
}

/// A command to send, respond to or cancel a direct request between two members. Pass it to the local node as
/// [`Command::Request`](crate::Command::Request).
///
/// The node replies to [`Ask`](Self::Ask) and [`Send`](Self::Send) with the new request's ID. The other commands get
/// [`Reply::Done`](crate::Reply::Done), even if the request has already ended.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RequestCommand {
    /// Send a request to another member. The local node immediately returns the request's ID in
    /// [`Reply::Asked`](crate::Reply::Asked). The member's response, or an error, arrives later as
    /// [`Output::Request`](crate::Output::Request).
    Ask {
        /// The name of the member that the request is addressed to.
        member: String,
        /// The request body, at most 1.5 MiB.
        body: Bytes,
        /// How long the member has to accept the request, capped at 6 seconds. The response may take longer.
        within: Duration,
    },
    /// Send a request like [`Ask`](Self::Ask), but with a timeout for the whole exchange, including the response. The
    /// connection stays open for 3 seconds afterward, so that another request to the same member can reuse it.
    ///
    /// If [too many](crate::config::Requests::open_max) requests are in progress, the request waits for its turn within
    /// `timeout`, and the node replies when the wait has ended.
    ///
    /// `member` may be this node's own name. The outgoing and the incoming request then have the same [`RequestId`].
    Send {
        /// The name of the member that the request is addressed to.
        member: String,
        /// The request body, at most 1.5 MiB.
        body: Bytes,
        /// Maximum time to wait for the whole response, capped at 15 minutes.
        timeout: Duration,
    },
    /// Acknowledge one chunk of a response ([`RequestEvent::Part`]), so that the responding member can send another.
    /// That member pauses once a few chunks are unacknowledged.
    Read(RequestId),
    /// Answer another member's request.
    Answer {
        /// The ID of the incoming request.
        id: RequestId,
        /// The response body, of any length.
        body: Bytes,
    },
    /// Reject an incoming request. The sender gets [`RequestError::Refused`], which promises that the request was not
    /// executed and never will be.
    Refuse {
        /// The ID of the incoming request.
        id: RequestId,
        /// The reason for the rejection, which is reported to the sender.
        reason: String,
    },
    /// Abandon a request. If this node sent the request, the request is canceled. If this node received it, the sender
    /// is told that no response will come, but not whether the request was executed.
    Drop(RequestId),
    /// As [`Ask`](Self::Ask), but the member may [upgrade](Self::Upgrade) the request to a channel.
    #[doc(hidden)]
    OpenChannel { member: String, body: Bytes, within: Duration },
    /// Turn another member's [`OpenChannel`](Self::OpenChannel) into a channel. Both sides then get
    /// [`RequestEvent::Upgraded`], receive parts and confirm them with [`Read`](Self::Read), and close the channel with
    /// [`Drop`](Self::Drop).
    #[doc(hidden)]
    Upgrade(RequestId),
    /// Send one part on a channel. This uses up one unit of [`RequestEvent::Credit`]; without any, the channel fails.
    #[doc(hidden)]
    Write { id: RequestId, bytes: Bytes },
}

/// An update on an incoming or outgoing request, delivered in [`Output::Request`](crate::Output::Request).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RequestEvent {
    /// A request from another member has arrived.
    Asked {
        /// The sender's self-reported member name.
        from: Arc<str>,
        /// The request body.
        body: Bytes,
    },
    /// The sender of an incoming request has canceled it or become unreachable.
    Withdrawn,
    /// The next chunk of the response to an outgoing request. Acknowledge it with [`RequestCommand::Read`].
    Part(Bytes),
    /// The response to an outgoing request is complete.
    Answered,
    /// An outgoing request has failed. No more response data will arrive.
    Failed(RequestError),
    /// The request is now a channel, until it has [`Failed`](Self::Failed).
    #[doc(hidden)]
    Upgraded,
    /// This many more parts may be written to the channel.
    #[doc(hidden)]
    Credit(usize),
    /// A keep-alive has arrived on the channel.
    #[doc(hidden)]
    Alive,
}

#[doc(hidden)]
pub use self::RequestEvent as RequestNews;

/// Why a request to another member failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RequestError {
    /// This node cannot send requests, because `requests.enabled` is not set in its configuration.
    #[error("requests to other members are disabled: `requests.enabled` is not set")]
    Off,
    /// The request was not sent, because its body exceeds 1.5 MiB.
    #[error("the request has {size} bytes; at most {max} are allowed")]
    TooLarge {
        /// Size of the request in bytes.
        size: usize,
        /// The maximum size in bytes (1.5 MiB).
        max: usize,
    },
    /// The member could not be reached, so the request was not executed.
    #[error("node \"{member}\" is unavailable: {reason}")]
    NotReached {
        /// The name of the member that the request is addressed to.
        member: String,
        /// Why the member could not be reached.
        reason: String,
    },
    /// The target member rejected the request, or this node already has too many requests in progress. The request was
    /// not executed.
    #[error("node \"{member}\" rejected the request: {reason}")]
    Refused {
        /// The name of the member that the request is addressed to.
        member: String,
        /// Why the request was rejected.
        reason: String,
    },
    /// The member received the request and may have executed it, but the response was lost.
    #[error("node \"{member}\" received the request, but its response was lost: {reason}")]
    AnswerLost {
        /// The name of the member that the request is addressed to.
        member: String,
        /// Why the response was lost.
        reason: String,
    },
}

impl RequestError {
    /// Returns whether the receiver may have executed the request. If so, a retry may execute it twice. If not, a retry
    /// is safe.
    #[must_use]
    pub const fn may_have_executed(&self) -> bool {
        match self {
            Self::AnswerLost { .. } => true,
            Self::Off | Self::TooLarge { .. } | Self::NotReached { .. } | Self::Refused { .. } => false,
        }
    }
}

fn emit(cx: &mut Context, id: RequestId, event: RequestEvent) {
    cx.outputs.push_back(Output::Request { id, news: event });
}
