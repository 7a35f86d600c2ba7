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

use crate::interface::command::JoinFailure;
use crate::interface::error::Refused;
use crate::interface::lamport::LamportTime;
use crate::interface::time::Time;
use crate::members::member::Member;
use crate::registry::check::Health;

/// A notification for the application.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Event {
    /// A member joined, left, failed, was updated or was reaped (removed from the member list). With
    /// [coalescing](crate::config::Members::coalesce), one event may cover several members.
    Members(MemberEvent),
    /// A user event was received from another member, or sent by this node.
    User(UserEvent),
    /// A query arrived that this node may answer with
    /// [`Command::Respond`](crate::Command::Respond).
    Query(Box<Query>),
    /// A query sent by this node received an ack or a response, or has ended.
    Answer(Answer),
    /// A query from this node did not reach some members. The query was too large for a UDP packet, so it was sent over
    /// TCP, and the transfers to these members did not complete. Emitted just before the query's [`AnswerKind::Done`].
    Unasked {
        /// The query's ID.
        query: QueryId,
        /// Names of the members that the query did not reach.
        members: Vec<Arc<str>>,
    },
    /// Two nodes are using the same name: a member that this node already knows, and a node at a different address.
    Conflict {
        /// The member that this node already knows by the conflicting name.
        existing: Member,
        /// The address of the other node that claims the name.
        addr: SocketAddr,
    },
    /// This node has lost a name conflict. It found another node using its name, and asked the members which address
    /// they have for that name. No more than half of the responses gave this node's address.
    ///
    /// Shut this node down without sending [`Command::Leave`](crate::Command::Leave). If this node keeps running, it
    /// owns no keys and publishes nothing while the other node holds the name. Its writes, events and queries fail with
    /// [`CommandError::NameTaken`](crate::CommandError::NameTaken), and its requests are rejected.
    NameLost {
        /// Number of members that responded that the conflicting name belongs to this node's address.
        matching: usize,
        /// Number of members that responded when this node asked which address the conflicting name belongs to.
        responses: usize,
    },
    /// The node rejected input from the network. The rejected input did not change the node's state.
    Refused(Box<Refused>),
    /// An outgoing gossip queue has reached its [warning depth](crate::config::Queues::depth_warning), and may have
    /// dropped messages.
    QueueWarning {
        /// The queue's name, as in Serf's logs: `Intent` (join and leave announcements), `Event` or `Query`.
        queue: &'static str,
        /// Number of messages in the queue.
        depth: usize,
        /// Number of messages just dropped because the queue was full.
        dropped: usize,
    },
    /// A push/pull sync (an exchange of full member lists over TCP) with another member failed. The next periodic sync
    /// still runs on schedule.
    SyncFailed {
        /// The address of the other member.
        peer: SocketAddr,
        /// An error message suitable for logging.
        reason: String,
    },
    /// The node has finished one round of attempts to join the cluster through its [seed addresses](crate::Seeds).
    SeedsTried(SeedsTried),
    /// The node tries to reconnect to a failed member.
    Reconnecting {
        /// The failed member.
        member: Member,
    },
    /// A service instance was deregistered because a check stayed critical for its
    /// [`deregister_after`](crate::registry::check::CheckSpec::deregister_after) period.
    Deregistered {
        /// The instance's ID.
        service: Arc<str>,
        /// The ID of the check that was critical.
        check: Arc<str>,
    },
    /// This node has restarted under a new name, and has registered its saved services and health checks under that
    /// name. Other members also keep the records under the old name until they remove it from their member lists.
    Renamed {
        /// This node's name before the restart.
        before: Arc<str>,
        /// Number of registrations moved to the new name: service instances, health checks and external nodes (catalog
        /// nodes that run no agent).
        registrations: usize,
    },
    /// Another member has taken over an external node that was registered through this node. An external node is a host
    /// that is listed in the service registry but is not a cluster member, so a member manages its records for it.
    NodeClaimLost {
        /// The external node's name.
        node: Arc<str>,
        /// The name of the member that now manages the external node's records. Either that member registered the
        /// external node more recently, or the external node has joined the cluster and now manages its own records.
        to: Arc<str>,
    },
    /// This node has learned that another member declared it failed, for example because this node was frozen or
    /// unreachable. If your application reassigns the tasks of failed members, this node's tasks may have moved.
    ///
    /// Emitted once for each incarnation number at which this node was declared failed, even if it has already refuted
    /// the suspicion, and never for failures from before a restart.
    ///
    /// The event is not guaranteed to arrive, because it can depend on a single datagram from a peer that notices the
    /// member's return. If a partition outlasts `gossip.to_the_dead` (30 s), the peer sends that datagram only if the
    /// returning member has `gossip.rings` or `registry.enabled` turned on. Either setting tells the peer that the
    /// member runs Tidings rather than Serf.
    #[non_exhaustive]
    DeclaredFailed {},
    /// A member's [property](crate::Command::SetProperty) (a key-value pair that it publishes) has changed. After
    /// several quick changes, only the last value may be reported.
    #[non_exhaustive]
    Property {
        /// The name of the member that owns the property, which may be this node.
        member: Arc<str>,
        /// The property's key.
        key: Arc<str>,
        /// The property's new value, or `None` if it was deleted. A property is also deleted when the member that
        /// published it restarts or is removed from the member list.
        value: Option<Arc<str>>,
    },
    /// The status of a check that is registered on this node has changed.
    #[non_exhaustive]
    CheckChanged {
        /// The check's ID.
        check: Arc<str>,
        /// The new status.
        status: Health,
        /// The output text of the health check result that changed the status.
        output: Arc<str>,
    },
    /// Another member has restarted, even if it was back too quickly to be declared failed. Emitted only if both that
    /// member and this node enable the [registry](crate::config::Registry::enabled). Several restarts in quick
    /// succession may cause only one event.
    #[non_exhaustive]
    Restarted {
        /// The member's name.
        member: Arc<str>,
        /// The member's new [generation](crate::Node::generation), a number that increases with each restart.
        generation: u64,
    },
    /// This node has received its initial copy of the services and [properties](crate::Command::SetProperty) (key-value
    /// pairs) that other members publish. Before this event, lookups may return incomplete results. See
    /// [`Node::is_synced`](crate::Node::is_synced).
    #[non_exhaustive]
    Synced {},
    /// Other members cannot reach this node, because it advertises an unspecified IP address such as `0.0.0.0`, or port
    /// 0. Correct [`Config::advertise`](crate::Config::advertise), or pass the real address in
    /// [`Command::Advertise`](crate::Command::Advertise).
    #[non_exhaustive]
    UnreachableAddress {
        /// The advertised address.
        addr: SocketAddr,
    },
}

/// The outcome of one round of attempts to join a cluster through seeds: the addresses of possible members that were
/// passed to [`Command::Seek`](crate::Command::Seek).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SeedsTried {
    /// Number of seeds that this node successfully contacted in this round. Seeds that it already knew as members do
    /// not count.
    pub contacted: usize,
    /// Whether one of the seed addresses turned out to be this node's own.
    pub itself: bool,
    /// Addresses that did not answer, and why.
    pub failures: Vec<JoinFailure>,
    /// Whether this node knows no other live member.
    pub alone: bool,
    /// Time until the next round, before up to 12.5% of random jitter is added.
    pub next: Duration,
    /// How long this node has been retrying without finding another live member, in whole multiples of
    /// [`Seeds::interval`](crate::Seeds::interval). Only the delays between rounds count. Use this to decide when to
    /// give up.
    ///
    /// The node may have run more rounds than this, because the delay starts at 1 s and doubles up to that interval.
    pub retries: u64,
}

/// The kind of change that a [`MemberEvent`] reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MemberEventKind {
    /// The member joined, or came back.
    Join,
    /// The member left gracefully, or was marked as left by a command such as
    /// [`Command::ForceLeave`](crate::Command::ForceLeave).
    Leave,
    /// The member was declared failed.
    Failed,
    /// The member's tags or address changed.
    Update,
    /// The member was removed from the member list after it failed or left.
    Reap,
}

impl MemberEventKind {
    /// Returns the event name used in configuration, scripts and RPC, such as `member-join`.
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

/// A membership change that affects one or more members.
#[derive(Clone, Debug, PartialEq)]
pub struct MemberEvent {
    /// What happened to each member in `members`.
    pub kind: MemberEventKind,
    /// The members in their new state; never empty.
    pub members: SmallVec<[Member; 1]>,
}

/// An application-defined event that is broadcast to all members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserEvent {
    /// The Lamport time at which the event was sent.
    pub ltime: LamportTime,
    /// The event's name.
    pub name: Arc<str>,
    /// The event's payload, empty if it has none.
    pub payload: Bytes,
    /// Whether the event may be dropped in favor of a newer one with the same name.
    pub coalesce: bool,
}

/// Identifies a query within the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct QueryId {
    /// The Lamport time at which the query was sent.
    pub ltime: LamportTime,
    /// A random number that distinguishes queries with the same Lamport time.
    pub id: u32,
}

/// A received query, which the application can respond to with [`Command::Respond`](crate::Command::Respond).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Query {
    /// The query's ID, which you need to respond.
    pub id: QueryId,
    /// The query's name.
    pub name: Arc<str>,
    /// The query's payload, empty if it has none.
    pub payload: Bytes,
    /// The name of the member that sent the query. Empty if the sender runs an old version that omits it.
    pub source: Arc<str>,
    /// The deadline for responding, on this node's clock. Later responses are rejected.
    pub deadline: Time,
}

/// An ack, a response or the completion of a query that this node sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The query's ID.
    pub query: QueryId,
    /// Whether this is an ack, a response or the end of the query.
    pub kind: AnswerKind,
}

/// What an [`Answer`] reports: an ack, a response or the end of the query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AnswerKind {
    /// A member has confirmed that it received the query. Reported at most once per member.
    Ack {
        /// The name of the member that acknowledged the query.
        from: Arc<str>,
    },
    /// A member has responded to the query. Reported at most once per member.
    Response {
        /// The name of the member that responded.
        from: Arc<str>,
        /// The response's payload, which may be empty.
        payload: Bytes,
    },
    /// The query has ended. No more acks or responses are delivered.
    Done {
        /// Time since the query was sent.
        after: Duration,
    },
}
