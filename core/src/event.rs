//! Events for the application.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::net::SocketAddr;
use core::time::Duration;

use bytes::Bytes;
use smallvec::SmallVec;

use crate::command::JoinFailure;
use crate::error::Refused;
use crate::lamport::LamportTime;
use crate::registry::check::Health;
use crate::swim::table::member::Member;
use crate::time::Time;

/// A notification for the application.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Event {
    /// Members changed. With coalescing, several members may share one event.
    Members(MemberEvent),
    /// A user event arrived (or was sent by this very node).
    User(UserEvent),
    /// A query arrived that this node may answer with
    /// [`Command::Respond`](crate::Command::Respond).
    Query(Box<Query>),
    /// An ack, a response or the end of a query of this node.
    Answer(Answer),
    /// A query of this node, too large for a datagram, did not reach these members. Delivered before the query ends.
    Unasked {
        /// The query.
        query: QueryId,
        /// Their names.
        members: Vec<Arc<str>>,
    },
    /// Another node at `addr` claims the name of a known member.
    Conflict {
        /// The member as it is known here.
        existing: Member,
        /// Where the other one is.
        addr: SocketAddr,
    },
    /// The vote about this node's own name was lost: it must stop, without leaving. If it keeps running, it does not
    /// publish its services and properties while the other member holds the name.
    NameLost {
        /// Answers that know the name at this node's address.
        matching: usize,
        /// Members that answered.
        responses: usize,
    },
    /// Bytes or claims from outside were refused; nothing changed.
    Refused(Box<Refused>),
    /// A queue is long, or dropped messages because it is full.
    QueueWarning {
        /// `Intent`, `Event` or `Query`, as in Serf's logs.
        queue: &'static str,
        /// Messages that wait in it.
        depth: usize,
        /// Messages that were dropped now.
        dropped: usize,
    },
    /// A push/pull with a member failed; the next one is tried in time.
    SyncFailed {
        /// The address that was dialled.
        peer: SocketAddr,
        /// The error, as for a log.
        reason: String,
    },
    /// A round through the [seeds](crate::Seeds) has ended.
    SeedsTried(SeedsTried),
    /// The node tries to reconnect to a failed member.
    Reconnecting {
        /// The failed member.
        member: Member,
    },
    /// An instance was critical for as long as its check allows, and was deregistered.
    Deregistered {
        /// The instance's ID.
        service: Arc<str>,
        /// The ID of the check that was critical.
        check: Arc<str>,
    },
    /// This agent had another name in its last run. Its registrations move to the new name; the records under the old
    /// one remain until that node is reaped.
    Renamed {
        /// The name that the records on disk were written under.
        before: Arc<str>,
        /// Number of records moved: instances, checks and external nodes.
        registrations: usize,
    },
    /// This agent no longer owns an external node.
    NodeClaimLost {
        /// The name of that node.
        node: Arc<str>,
        /// The new owner: an agent with a later claim, or the node itself.
        to: Arc<str>,
    },
    /// Other members declared this one failed, and may have taken over its work: it was frozen, cut off or too slow.
    /// Reported once each time, and not for an earlier run of the process.
    #[non_exhaustive]
    DeclaredFailed {},
    /// A [property](crate::Command::SetProperty) has changed. Values that were replaced quickly may be skipped.
    #[non_exhaustive]
    Property {
        /// Its member, which may be this one.
        member: Arc<str>,
        /// Its key.
        key: Arc<str>,
        /// The new value; `None`: it was deleted, or its member has restarted or was reaped.
        value: Option<Arc<str>>,
    },
    /// The status of a check that is registered on this node has changed.
    #[non_exhaustive]
    CheckChanged {
        /// The check's ID.
        check: Arc<str>,
        /// The new status.
        status: Health,
        /// The output of the probe or report that changed the status.
        output: Arc<str>,
    },
}

/// The outcome of a round through the seed addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SeedsTried {
    /// Addresses that answered where no member was known to be, and whose state was merged.
    pub contacted: usize,
    /// This node itself has answered at one of them.
    pub itself: bool,
    /// Addresses that did not answer, and why.
    pub failures: Vec<JoinFailure>,
    /// This node knows no other live member.
    pub alone: bool,
    /// Time until the next round. Jitter adds up to an eighth.
    pub next: Duration,
    /// How many whole [intervals](crate::Seeds::interval) this node has waited since it last knew another member. Compare a
    /// retry limit with this number, so that the quick first rounds do not use up the limit.
    pub retries: u64,
}

/// What happened to members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MemberEventKind {
    /// It joined, or came back.
    Join,
    /// It left gracefully, or was forced to.
    Leave,
    /// It was declared failed.
    Failed,
    /// Its tags or address changed.
    Update,
    /// It was reaped.
    Reap,
}

impl MemberEventKind {
    /// The word used in configuration, scripts and RPC.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Join => "member-join",
            Self::Leave => "member-leave",
            Self::Failed => "member-failed",
            Self::Update => "member-update",
            Self::Reap => "member-reap",
        }
    }
}

impl fmt::Display for MemberEventKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Members that changed in the same way.
#[derive(Clone, Debug, PartialEq)]
pub struct MemberEvent {
    /// The change, the same for all of them.
    pub kind: MemberEventKind,
    /// The members in their new state; never empty.
    pub members: SmallVec<[Member; 1]>,
}

/// An event sent by some node's application to all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserEvent {
    /// When it was sent, on the cluster's event clock.
    pub ltime: LamportTime,
    /// Its name.
    pub name: Arc<str>,
    /// Its payload, empty if it has none.
    pub payload: Bytes,
    /// The sender allows coalescing into a newer event of the same name.
    pub coalesce: bool,
}

/// Names a query within the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct QueryId {
    /// When it was sent, on the cluster's query clock.
    pub ltime: LamportTime,
    /// A random number that distinguishes queries with the same Lamport time.
    pub id: u32,
}

/// A query of some node's application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Query {
    /// Its identity, needed to answer it.
    pub id: QueryId,
    /// Its name.
    pub name: Arc<str>,
    /// Its payload, empty if it has none.
    pub payload: Bytes,
    /// The originator's name; empty if an old peer omitted it.
    pub source: Arc<str>,
    /// Answers after this moment of the node's clock are refused.
    pub deadline: Time,
}

/// Progress of a query of this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The query it answers.
    pub query: QueryId,
    /// An ack, a response, or the end.
    pub kind: AnswerKind,
}

/// The kinds of answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AnswerKind {
    /// A member has received the query (once for each member).
    Ack {
        /// The member that acknowledges.
        from: Arc<str>,
    },
    /// A member's answer (once for each member).
    Response {
        /// The member that answers.
        from: Arc<str>,
        /// The answer, empty if it has none.
        payload: Bytes,
    },
    /// The query has ended; nothing follows.
    Done {
        /// Time since the query was sent.
        after: Duration,
    },
}
