//! Requests to another member: opaque bytes there and opaque bytes back, on a stream of their own.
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
//! | `state` | the requests under way, and their bounds |

mod channel;
mod frames;
mod open;
mod state;

use alloc::string::String;
use alloc::sync::Arc;
use core::time::Duration;

use bytes::Bytes;
use thiserror::Error;

pub(crate) use self::frames::is_request;
pub(crate) use self::state::Requests;
use crate::context::Context;
use crate::input::StreamId;
use crate::output::Output;

/// Bytes of a request at most.
pub const REQUEST_MAX: usize = 1536 << 10;
/// After this time without a message, the peer counts as unreachable.
pub const SILENCE_MAX: Duration = Duration::from_secs(6);
/// Maximum duration of a request and its answer.
pub const REQUEST_TIME_MAX: Duration = Duration::from_secs(15 * 60);

/// Maximum bytes of one write to a channel.
#[doc(hidden)]
pub const CHANNEL_WRITE_MAX: usize = frames::PART;

/// Names a request that is under way, at one of its two members.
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

/// What an application does about requests, sent as [`Command::Request`](crate::Command::Request). All but
/// [`Ask`](Self::Ask) and [`Send`](Self::Send) are answered by [`Reply::Done`](crate::Reply::Done), also where the request is over.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RequestCommand {
    /// Send a request to another member. [`Reply::Asked`](crate::Reply::Asked) follows at once, then the answer or an
    /// error as [`Output::Request`](crate::Output::Request).
    Ask {
        /// The name of the member.
        member: String,
        /// The request, at most [`REQUEST_MAX`] bytes.
        body: Bytes,
        /// Time in which the member must take the request, at most [`SILENCE_MAX`]. Its answer may take longer.
        within: Duration,
    },
    /// As [`Ask`](Self::Ask), with one time-out for the request and its answer. The member may be this node: then both
    /// sides have the same [`RequestId`].
    Send {
        /// The name of the member.
        member: String,
        /// The request, at most [`REQUEST_MAX`] bytes.
        body: Bytes,
        /// From now until the answer is complete, at most [`REQUEST_TIME_MAX`].
        timeout: Duration,
    },
    /// A part of an answer was read, so one more may be sent. A few parts are sent ahead to fill the connection.
    Read(RequestId),
    /// Answer another member's request.
    Answer {
        /// The request.
        id: RequestId,
        /// The answer, of any length.
        body: Bytes,
    },
    /// Notify another member that its request was not executed, and never will be.
    Refuse {
        /// The request.
        id: RequestId,
        /// The reason, for the client.
        reason: String,
    },
    /// Abandon a request. An outgoing one is cancelled; the client of an incoming one learns that no answer will come,
    /// but not whether it was executed.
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

/// Progress of a request, for the application.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RequestEvent {
    /// A request of another member has arrived.
    Asked {
        /// The name that the client claims.
        from: Arc<str>,
        /// The request.
        body: Bytes,
    },
    /// The client is unreachable, or has cancelled the request.
    Withdrawn,
    /// The next part of the answer to an own request; to be confirmed by [`RequestCommand::Read`].
    Part(Bytes),
    /// The answer to an own request is complete.
    Answered,
    /// There will be no answer to an own request, or no more of it.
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

/// Why another member gave no answer.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RequestError {
    /// Requests are disabled on this node.
    #[error("requests to other members are disabled: `requests.enabled` is not set")]
    Off,
    /// The request is too large, and was not sent.
    #[error("the request has {size} bytes; at most {max} are allowed")]
    TooLarge {
        /// Its bytes.
        size: usize,
        /// The limit, 1.5 MiB.
        max: usize,
    },
    /// The member was not reached. The request was certainly not carried out.
    #[error("node \"{member}\" is unavailable: {reason}")]
    NotReached {
        /// The target member.
        member: String,
        /// Why not.
        reason: String,
    },
    /// The request was refused, by that member or by a bound of this node. It was certainly not carried out.
    #[error("node \"{member}\" rejected the request: {reason}")]
    Refused {
        /// The target member.
        member: String,
        /// Why not.
        reason: String,
    },
    /// The member has the request, and may have carried it out. Its answer is lost.
    #[error("node \"{member}\" received the request, but its response was lost: {reason}")]
    AnswerLost {
        /// The target member.
        member: String,
        /// What has happened.
        reason: String,
    },
}

impl RequestError {
    /// Whether the receiver may have executed the request. If so, a retry may execute it twice. If not, a retry is
    /// safe.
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
