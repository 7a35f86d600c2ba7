//! Commands of the application, their replies and their errors.

use alloc::borrow::ToOwned;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use bytes::Bytes;
use thiserror::Error;

use crate::interface::event::QueryId;
use crate::interface::evidence::Evidence;
use crate::interface::lamport::LamportTime;
use crate::registry::command::{RegistryCommand, RegistryError};
use crate::requests::{RequestCommand, RequestError, RequestId};
use crate::wire::member::Status;

/// An ID that you choose for a [`Command`]. The node returns it with the [`Reply`], so that you can match the two.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

/// An operation that the application asks the node to perform, passed in [`Input::Command`](crate::Input::Command).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Command {
    /// Join a cluster through the given addresses. After trying every address, the node replies with [`Reply::Joined`],
    /// or with [`CommandError::Join`] if none responded.
    ///
    /// An address has the form `[node-name/]host[:port]`. The port defaults to this node's port.
    Join {
        /// Addresses of existing members. The node tries all of them.
        addresses: Vec<String>,
        /// Whether this node also delivers recent user events that were sent before it joined.
        replay: bool,
    },
    /// Keep trying to join the cluster in the background, through the addresses in [`Seeds`]. They replace the
    /// addresses of any earlier `Seek`, except that a list of [former members](Seeds::former_members) is still tried next to
    /// ordinary seeds. The node replies immediately, and emits
    /// [`Event::SeedsTried`](crate::Event::SeedsTried) after each pass over the addresses.
    Seek(Seeds),
    /// Leave the cluster gracefully. The node replies once it has announced its departure, or the announcement has
    /// timed out, and a peer has confirmed that it has all of this node's properties and services. Without that
    /// confirmation, the node leaves anyway and replies with [`CommandError::LeaveUnconfirmed`].
    Leave,
    /// Announce that this node is about to restart, so that members wait at least
    /// [`Suspicion::restart`](crate::config::Suspicion::restart) before declaring it failed. The node replies once the
    /// announcement is sent. Has no effect unless [fast detection](crate::View::has_fast_detection) is active.
    AnnounceRestart,
    /// Mark a failed member as having left. Fails with [`CommandError::UnknownMember`] if this node does not know the
    /// member.
    ForceLeave {
        /// The failed member's name.
        node: String,
        /// Whether to also erase the member from every member list, instead of listing it as left.
        prune: bool,
    },
    /// Mark a member as having left, and wait for the other members to confirm the removal. The node replies with
    /// [`Reply::Removed`] when all live members have confirmed that member's status, or after 40 s. If the member to
    /// remove is still running, it announces that it is alive and stays in the cluster.
    ///
    /// The command fails if no node in the cluster knows a member with this name.
    Remove {
        /// The member's name.
        node: String,
        /// Whether to also erase the member from every member list, instead of listing it as left.
        prune: bool,
    },
    /// Send a user event and track which members receive it. The node replies with [`Reply::Heard`] when all members
    /// have the event, or when `within` expires.
    Announce {
        /// The event's name.
        name: String,
        /// The event's payload, which may be empty.
        payload: Bytes,
        /// Whether receivers may drop this event in favor of a newer one with the same name.
        coalesce: bool,
        /// Maximum time to wait for members to confirm receipt. Zero means 10 s.
        within: Duration,
    },
    /// Ask every member for a diagnostic report: which problems it has seen recently, and which members it can reach.
    /// The node replies with [`Reply::Examined`] within seconds.
    Examine,
    /// Send a user event to all members.
    ///
    /// While a lone node makes its first attempt to join, events and queries wait for that attempt, and so do their
    /// replies. The wait is at most two stream timeouts (20 s by default).
    UserEvent {
        /// The event's name.
        name: String,
        /// The event's payload, which may be empty.
        payload: Bytes,
        /// Whether receivers may drop this event in favor of a newer one with the same name.
        coalesce: bool,
    },
    /// Send a query to the cluster. The node replies with [`Reply::QueryStarted`], then delivers each
    /// response as an [`Event::Answer`](crate::Event::Answer).
    Query(Box<QueryParams>),
    /// Answer a query delivered as [`Event::Query`](crate::Event::Query).
    Respond {
        /// The query's ID, from [`Query::id`](crate::Query::id).
        id: QueryId,
        /// The response; may be empty.
        payload: Bytes,
    },
    /// Tell the sender of a query that this node will not [respond](Command::Respond), so that the query can end
    /// sooner. A sender that runs Serf, or that set an explicit timeout, still waits for the full timeout.
    Decline {
        /// The query's ID, from [`Query::id`](crate::Query::id).
        id: QueryId,
    },
    /// Change this node's tags. The tags listed in `delete` are removed first, then those in `set` are written.
    UpdateTags {
        /// Keys of the tags to remove.
        delete: Vec<String>,
        /// Keys and values of the tags to set.
        set: Vec<(String, String)>,
        /// Drop every tag that is not in `set`.
        replace: bool,
    },
    /// Tell the cluster that this node has a new address. Members that run Tidings switch to it within seconds. Members
    /// that run Serf switch after they have declared this node failed at the old address.
    ///
    /// The node also tries to reconnect to some failed members immediately. After a network outage, you can therefore
    /// send this command with an unchanged address to recover sooner.
    Advertise(SocketAddr),
    /// Change or list the gossip encryption keys of the whole cluster.
    Keys(KeyCommand),
    /// Change this node's gossip encryption settings. Use this to introduce encryption without restarting the cluster.
    Encrypt(Encryption),
    /// Change this node's entries in the service registry, such as its services and health checks.
    Registry(Box<RegistryCommand>),
    /// Send a request to the application of another member, or answer one.
    Request(RequestCommand),
    /// Rejoin the cluster after a restart, through the members that this node knew before. The node tries them one at a
    /// time until one responds, then replies with [`Reply::Joined`].
    ///
    /// An old address may now belong to another cluster. This node therefore joins a peer only if the peer has the name
    /// given in `addresses`, or if the two nodes' member lists overlap.
    Rejoin {
        /// The members to try, in order, each as `node-name/host:port`.
        addresses: Vec<String>,
    },
    /// Mark as failed the members that this node knew before its restart and that have not reappeared. They are added
    /// to the member list without tags. A member is skipped if a peer knows that it left gracefully.
    ///
    /// Send this command after [`Command::Rejoin`] has finished and other restarting members have had time to join. The
    /// node replies immediately.
    ReportMissing,
    /// Set or delete a property: a key-value pair that this node publishes to all members that enable the
    /// [registry](crate::config::Registry::enabled). Those members receive [`Event::Property`](crate::Event::Property),
    /// and can read the value with [`RegistryView::property`](crate::registry::RegistryView::property). The node
    /// replies with [`Reply::Done`] once it has applied the change locally.
    SetProperty {
        /// The property's key, 1 to 1,024 bytes long. Each member has its own set of keys.
        key: String,
        /// The new value, at most 128 KiB, or `None` to delete the property.
        value: Option<String>,
    },
    /// Set a [property](Self::SetProperty) (a key-value pair that this node publishes) that expires unless it is set
    /// again in time. The property expires on the other members even if this node fails.
    SetPropertyWithTtl {
        /// The property's key, 1 to 1,024 bytes long.
        key: String,
        /// The property's value, at most 128 KiB long.
        value: String,
        /// The time until the property expires, between 1 second and 365 days.
        ttl: Duration,
    },
}

/// Addresses through which a node keeps trying to join its cluster, so that members can start in any order.
///
/// In each round of attempts, the node resolves the hostnames again and tries every address that does not belong to a
/// known live member. It continues after the first success, because members that started while the network was down may
/// have formed separate groups that need to be merged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Seeds {
    /// The seed addresses, as `[node-name/]host[:port]`. The port defaults to this node's port. An empty list stops the
    /// join attempts.
    pub addresses: Vec<String>,
    /// Longest delay between join retries while the node knows no other member, at least 100 ms. The delay starts at 1
    /// s and doubles up to this value. Once the node knows other members, the delay can be four times this value.
    /// With 10 s or more, a cluster that has lost all its seeds retries sooner (`core/docs/gossip.md#seeds`).
    pub interval: Duration,
    /// Whether this node also delivers recent user events that were sent before it joined.
    pub replay: bool,
    /// Whether the addresses are those of previously known members, each as `node-name/host:port`. If so, the node
    /// checks each peer as [`Command::Rejoin`] does, to avoid joining another cluster that now uses the address.
    pub former_members: bool,
}

impl Seeds {
    /// Creates a list of seed addresses that are retried every `interval`.
    #[must_use]
    pub fn new(addresses: impl IntoIterator<Item = impl Into<String>>, interval: Duration) -> Self {
        Seeds { addresses: addresses.into_iter().map(Into::into).collect(), interval, ..Seeds::default() }
    }
}

/// The content and recipients of a query: a request that is broadcast to the cluster and collects members' responses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueryParams {
    /// The query's name. The prefix `_serf_` is reserved (only `_serf_ping` is allowed).
    pub name: String,
    /// The payload; may be empty.
    pub payload: Bytes,
    /// Names of the members that should respond. An empty list means all members.
    pub nodes: Vec<String>,
    /// Tag filters, as (tag key, regular expression) pairs. Only members that match every filter respond. Expressions
    /// use RE2 syntax and are not anchored.
    pub tags: Vec<(String, String)>,
    /// Whether each recipient should confirm that it received the query, separately from any response.
    pub ack: bool,
    /// Number of other members that relay a copy of each response, in case the direct response is lost.
    pub relay_factor: u8,
    /// How long to wait for responses. With zero, the query ends when every live recipient has responded or declined,
    /// or after the [default timeout](crate::config::Queries::timeout_mult).
    pub timeout: Duration,
}

/// An operation on every member's keyring, the set of keys that encrypt gossip.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyCommand {
    /// Add this gossip key to every member's keyring.
    Install(Bytes),
    /// Make this installed gossip key the primary key, which every member encrypts with.
    Use(Bytes),
    /// Remove this gossip key from every member's keyring.
    Remove(Bytes),
    /// List the gossip keys installed on the members.
    List,
}

/// New encryption settings for a running node; they override its [`Security`](crate::config::Security).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Encryption {
    /// A gossip key of 16, 24 or 32 bytes to install if the node has none. Ignored if the node already has keys; use
    /// [`Command::Keys`] to change those.
    pub key: Option<Bytes>,
    /// Whether to reject unencrypted incoming traffic.
    pub verify_incoming: bool,
    /// Whether to encrypt all outgoing traffic.
    pub verify_outgoing: bool,
}

/// The result of a successful [`Command`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reply {
    /// The command succeeded and has no result.
    Done,
    /// The join succeeded: at least one address responded, or the address list was empty.
    Joined {
        /// Number of addresses joined successfully, not counting this node's own addresses.
        contacted: usize,
        /// The addresses that could not be joined, each with the reason.
        failures: Vec<JoinFailure>,
    },
    /// The result of [`Command::Query`]: the node has started sending the query. Responses arrive later, as events.
    QueryStarted {
        /// The query's ID, which each [`Event::Answer`](crate::Event::Answer) for this query carries.
        id: QueryId,
        /// Maximum time that the node waits for responses.
        timeout: Duration,
    },
    /// The result of [`Command::Keys`]: the members' responses to the gossip key operation.
    Keys(Box<KeyReport>),
    /// The result of [`Command::Announce`]: which members received the event.
    Heard(Box<EventReceipts>),
    /// The result of [`Command::Examine`]: the members' diagnostic reports.
    Examined(Box<Evidence>),
    /// The result of [`Command::Remove`]: whether the other members have confirmed the removal.
    Removed(Box<RemovalReport>),
    /// The node has started sending the request that you passed in [`Command::Request`]. The response arrives later.
    Asked {
        /// The request's ID, which each [`Output::Request`](crate::Output::Request) for this request carries.
        id: RequestId,
    },
}

/// Which live members have received a user event. Members that joined after it was sent are not counted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct EventReceipts {
    /// The logical timestamp that the sender gave the event.
    pub ltime: LamportTime,
    /// Number of members that have received the event, including the sender.
    pub have: usize,
    /// Names of the members that reported not having received the event.
    pub lack: Vec<Arc<str>>,
    /// Names of the members that did not respond when asked whether they had received the event.
    pub silent: Vec<Arc<str>>,
    /// Names of the members that do not support receipt confirmations, such as Serf agents.
    pub cannot_say: Vec<Arc<str>>,
}

#[doc(hidden)]
#[deprecated(note = "renamed to `EventReceipts`")]
pub type HeardReport = EventReceipts;

/// A failed attempt to join through one address.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{reason}")]
pub struct JoinFailure {
    /// The address that was tried: the resolved address, or the original one if it could not be resolved.
    pub address: String,
    /// The error, as a complete sentence.
    pub reason: String,
}

/// The members' combined responses to a [`KeyCommand`], which changes or lists the gossip encryption keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyReport {
    /// Number of members expected to respond: those that were alive when the operation started.
    pub nodes: usize,
    /// Number of members that answered.
    pub responses: usize,
    /// Number of members that reported an error.
    pub errors: usize,
    /// The errors and notes that members returned, as (member name, message) pairs.
    pub messages: Vec<(String, String)>,
    /// For [`KeyCommand::List`]: each gossip key in base64, and how many members have it installed.
    pub keys: Vec<(String, usize)>,
    /// For [`KeyCommand::List`]: each primary gossip key in base64, and how many members encrypt with it.
    pub primary_keys: Vec<(String, usize)>,
}

impl KeyReport {
    /// Returns a one-line error message in Serf's wording, or `None` if every member succeeded.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        if self.errors > 0 {
            Some(alloc::format!("{}/{} nodes reported failure", self.errors, self.nodes))
        } else if self.responses != self.nodes {
            Some(alloc::format!("{}/{} nodes reported success", self.responses, self.nodes))
        } else {
            None
        }
    }
}

/// The result of [`Command::Remove`]: how many live members have confirmed that a member was removed.
///
/// A member confirms by reporting the expected status for the removed member, which is normally "left" or "not listed".
/// If the command set `prune`, only "not listed" counts. If the removed member turned out to be running
/// ([`objected`](Self::objected)), the expected status is "alive".
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RemovalReport {
    /// The removed member's name.
    pub node: String,
    /// The removed member's status on this node, or [`Status::None`] if it is not listed.
    pub status: Status,
    /// Whether the member to remove announced that it is still alive, and therefore stays in the cluster.
    pub objected: bool,
    /// Number of members asked for the removed member's status: all live members, including this node.
    pub asked: usize,
    /// Number of members that confirmed the removal. If [`objected`](Self::objected) is true, counts those that
    /// confirmed that the member to remove is alive.
    pub agree: usize,
    /// Members whose member list does not yet show the outcome of the removal. Each pair holds such a member's name and
    /// the status that it lists for the removed member. At most [`RemovalReport::NAMES_MAX`] pairs are included.
    pub differ: Vec<(String, Status)>,
    /// Names of the members that did not respond, at most [`RemovalReport::NAMES_MAX`].
    pub silent: Vec<String>,
}

impl RemovalReport {
    /// Maximum number of names in each of [`differ`](Self::differ) and [`silent`](Self::silent).
    pub const NAMES_MAX: usize = 16;

    /// Returns whether every member that was asked reported the [expected status](RemovalReport) for the removed
    /// member.
    #[must_use]
    pub const fn is_settled(&self) -> bool {
        self.agree == self.asked
    }
}

/// Why a command failed. The node is unchanged unless the variant says otherwise.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CommandError {
    /// None of the join addresses responded. The node is unchanged.
    #[error("{}", join_errors(.0))]
    Join(Vec<JoinFailure>),
    /// The only join address that responded was this node's own. This is normal for the first member to start when all
    /// members use the same list of addresses. Contains the failures at the other addresses.
    #[error("no other member responded; this node only reached itself{}", others(.0))]
    OnlyItself(Vec<JoinFailure>),
    /// The join succeeded, but a live member already has this node's name. By default, the cluster then votes on which
    /// of the two nodes keeps the name. The loser rejects later commands with this error too.
    #[error("another live member is already named '{name}': give each node a unique name")]
    NameTaken {
        /// The name that both nodes use.
        name: String,
        /// Number of join addresses that responded.
        contacted: usize,
    },
    /// The node cannot join because it has left or is leaving.
    #[error("this node has left the cluster and cannot join again; start a new node instead")]
    JoinAfterLeave,
    /// The node has left, so no member would receive the event, query or write.
    #[error("the node has left the cluster and can no longer send events or queries, or publish changes")]
    SendAfterLeave,
    /// The join was not started, because this node already has 64 joins in progress.
    #[error("too many joins in progress; wait for one to finish")]
    TooManyJoins,
    /// The node is still executing an earlier [`Command::Leave`].
    #[error("Leave already in progress")]
    LeaveInProgress,
    /// The node has been shut down.
    #[error("Leave called after Shutdown")]
    AfterShutdown,
    /// This node does not know the member that you asked to remove. Contains the name. The removal was gossiped anyway,
    /// since other members may know the name.
    #[error("No node found with name '{0}'")]
    UnknownMember(String),
    /// Gossiping a member's removal timed out. The removal still applies on this node.
    #[error("timed out broadcasting node removal")]
    RemovalTimedOut,
    /// [`Command::Remove`] was rejected, because this node is already removing 1,024 members, or 64 commands are
    /// already waiting for this member's removal.
    #[error("too many node removals in progress; wait for some to finish")]
    TooManyRemovals,
    /// Gossiping the tag change timed out. The new tags still apply on this node.
    #[error("timeout waiting for update broadcast")]
    UpdateTimedOut,
    /// The user event's name and payload together exceed `events.size_limit` in the node's configuration. Contains the
    /// limit in bytes.
    #[error("user event exceeds configured limit of {0} bytes before encoding")]
    EventTooLarge(usize),
    /// The user event's name and payload fit in the configured `events.size_limit`, but the encoded message does not.
    /// Contains the limit in bytes.
    #[error("encoded user event exceeds configured limit of {0} bytes after encoding")]
    EncodedEventTooLarge(usize),
    /// The encoded query exceeds the configured `queries.size_limit`. Contains the limit in bytes.
    #[error("query exceeds limit of {0} bytes")]
    QueryTooLarge(usize),
    /// The query's name starts with `_serf_`, which is reserved for internal queries.
    #[error("Queries cannot contain the '_serf_' prefix")]
    ReservedQuery,
    /// The node cannot send queries, because [`Config::protocol`](crate::Config::protocol) is below 4.
    #[error("Feature not supported")]
    NotSupported,
    /// This node already has the [maximum number](crate::config::Queries::open_max) of queries in progress.
    #[error("too many open queries; wait for one to finish")]
    TooManyQueries,
    /// This node cannot respond to the query, because its deadline has passed or its ID is unknown.
    #[error("response is past the deadline")]
    PastDeadline,
    /// This node has already responded to the query.
    #[error("response already sent")]
    AlreadyResponded,
    /// This node's response to a query is too large once encoded. Contains the limit in bytes.
    #[error("response exceeds limit of {0} bytes")]
    ResponseTooLarge(usize),
    /// This node's response to a query was not sent: it is too large for UDP, and the TCP send queue is full.
    #[error("too many large responses are waiting to be sent")]
    TooManyResponses,
    /// The encoded tags exceed the limit of 512 bytes.
    #[error("Encoded length of tags exceeds limit of 512 bytes")]
    TagsTooLarge,
    /// A change to this node's services, health checks or properties failed. Contains the reason.
    #[error("{0}")]
    Registry(RegistryError),
    /// A request to another member failed.
    #[error("{0}")]
    Request(RequestError),
    /// An argument, such as a tag filter or a gossip key, is invalid. Contains the error message.
    #[error("{0}")]
    Invalid(String),
    /// A gossip key operation did not succeed on every member. Members where it succeeded keep the change.
    #[error("{}", .0.failure().unwrap_or_else(|| "no failure".to_owned()))]
    Keys(Box<KeyReport>),
    /// The node has left, but no other member confirmed in time that it has the node's last writes, or responded to a
    /// join that was in progress.
    #[error(
        "this node has left, but no other member confirmed it. The others may lack its last writes or list it as failed"
    )]
    LeaveUnconfirmed,
}

/// Lists the failures at the other addresses.
fn others(failures: &[JoinFailure]) -> String {
    failures.iter().map(|failure| alloc::format!("; {failure}")).collect()
}

/// Formats several failures as Serf does.
fn join_errors(failures: &[JoinFailure]) -> String {
    use core::fmt::Write;

    let mut text = String::new();
    let plural = if failures.len() == 1 { "error" } else { "errors" };
    let _ = writeln!(text, "{} {plural} occurred:", failures.len());
    for failure in failures {
        let _ = writeln!(text, "\t* {failure}");
    }
    text.push('\n');
    text
}
