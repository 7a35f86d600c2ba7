//! Requests to another member: opaque bytes there and opaque bytes back, on a stream of their own.
//!
//! ```text
//! application --Ask--> node ==========stream=========> node --Asked--> application
//!             <-Part--      <=====================         <-Answer--
//! ```
//!
//! What is asked and answered is the applications' affair. The two nodes see to it that an answer of any length
//! travels no faster than it is read, that each side soon learns when the other one is gone, and that whoever asks
//! knows whether the request may have been carried out ([`RequestError`]).
//!
//! | file | purpose |
//! |---|---|
//! | `frames` | what the nodes say to each other |
//! | `state` | the requests under way, their stages and bounds |

mod frames;
mod state;

use alloc::string::String;
use alloc::sync::Arc;
use core::time::Duration;

use bytes::Bytes;
use thiserror::Error;

pub(crate) use self::frames::is_request;
pub(crate) use self::state::Requests;
use crate::input::StreamId;

/// Bytes of a request at most.
pub const REQUEST_MAX: usize = 1536 << 10;
/// After so long without a sign of life the other side counts as gone.
pub const SILENCE_MAX: Duration = Duration::from_secs(6);
/// A request and its answer take so long at most.
pub const REQUEST_TIME_MAX: Duration = Duration::from_secs(15 * 60);

/// Names a request that is under way, at one of its two members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub(crate) StreamId);

/// What an application does about requests, sent as [`Command::Request`](crate::Command::Request). All but
/// [`Ask`](Self::Ask) are answered by [`Reply::Done`](crate::Reply::Done), also where the request is over.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RequestCommand {
    /// Ask another member. Answered at once by [`Reply::Asked`](crate::Reply::Asked); then the answer comes, or why
    /// there is none, as [`Output::Request`](crate::Output::Request).
    Ask {
        /// The name of the member.
        member: String,
        /// The request, at most [`REQUEST_MAX`] bytes.
        body: Bytes,
        /// Time in which the member must take the request, at most [`SILENCE_MAX`]. Its answer may take longer.
        within: Duration,
    },
    /// A part of an answer was read: one more may come. Some come before that, so that the way is never empty.
    Read(RequestId),
    /// Answer another member's request.
    Answer {
        /// The request.
        id: RequestId,
        /// The answer, of any length.
        body: Bytes,
    },
    /// Tell another member that its request was not carried out, and never will be.
    Refuse {
        /// The request.
        id: RequestId,
        /// Why, in words for who asks.
        reason: String,
    },
    /// Have nothing more to do with a request. Of an own one no answer is wanted; who sent it if it is another
    /// member's learns that no answer will come, and cannot know what became of it.
    Drop(RequestId),
}

/// What an application learns of requests.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RequestEvent {
    /// Another member asks.
    Asked {
        /// Its name, as it says itself.
        from: Arc<str>,
        /// The request.
        body: Bytes,
    },
    /// The member that asked is gone, or wants no answer any more.
    Withdrawn,
    /// The next part of the answer to an own request; to be confirmed by [`RequestCommand::Read`].
    Part(Bytes),
    /// The answer to an own request is complete.
    Answered,
    /// There will be no answer to an own request, or no more of it.
    Failed(RequestError),
}

#[doc(hidden)]
pub use self::RequestEvent as RequestNews;

/// Why another member gave no answer.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RequestError {
    /// This node asks nobody.
    #[error("requests to other members are off: `requests.enabled` is not set")]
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
    #[error("node \"{member}\" cannot be asked: {reason}")]
    NotReached {
        /// The member that was to be asked.
        member: String,
        /// Why not.
        reason: String,
    },
    /// The request was refused, by that member or by a bound of this node. It was certainly not carried out.
    #[error("node \"{member}\" did not take the request: {reason}")]
    Refused {
        /// The member that was to be asked.
        member: String,
        /// Why not.
        reason: String,
    },
    /// The member has the request, and may have carried it out. Its answer is lost.
    #[error("node \"{member}\" has the request, but its answer is lost: {reason}")]
    AnswerLost {
        /// The member that was asked.
        member: String,
        /// What has happened.
        reason: String,
    },
}
