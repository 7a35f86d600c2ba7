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

use crate::event::QueryId;
use crate::evidence::Evidence;
use crate::lamport::LamportTime;
use crate::registry::command::{RegistryCommand, RegistryError};
use crate::requests::{RequestCommand, RequestError, RequestId};
use crate::wire::member::Status;

/// Ties a [`Reply`] to its [`Command`]; chosen by the caller, opaque to the core.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

/// A request of the application.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Command {
    /// Enter a cluster through any of these addresses; answered by [`Reply::Joined`] once every
    /// address has been tried, or [`CommandError::Join`] when none worked.
    ///
    /// An address is `[node-name/]host[:port]`; without a port the node's own is used.
    Join {
        /// The addresses, all of them tried.
        addresses: Vec<String>,
        /// Deliver user events that are older than this join.
        replay: bool,
    },
    /// Set the seed addresses, replacing earlier ones; answered at once. Each round of join attempts ends with
    /// [`Event::SeedsTried`](crate::Event::SeedsTried).
    Seek(Seeds),
    /// Leave gracefully; answered when the leave has been gossiped, or that has timed out.
    Leave,
    /// Announce that this process is about to exit without leaving, and that another one will replace it; answered once
    /// that was sent. Members then wait for [`Suspicion::restart`](crate::config::Suspicion::restart) before they declare it
    /// failed. Has no effect unless [fast detection](crate::View::has_fast_detection) is in force.
    AnnounceRestart,
    /// Turn a failed member into one that left. It is an error if there is no such member.
    ForceLeave {
        /// The failed member's name.
        node: String,
        /// Also prune it on all members.
        prune: bool,
    },
    /// Remove a member from all views; answered by [`Reply::Removed`] when all members agree, or after 40 s. A live
    /// member refutes its removal, and stays.
    ///
    /// It is an error if no member knows the name.
    Remove {
        /// The member's name.
        node: String,
        /// Also prune it on all members.
        prune: bool,
    },
    /// Send a user event and collect receipts; answered by [`Reply::Heard`] when all members have received it, or at
    /// the time-out.
    Announce {
        /// The event's name.
        name: String,
        /// Its payload; empty and absent are the same.
        payload: Bytes,
        /// Receivers may coalesce events of one name into the newest.
        coalesce: bool,
        /// Time-out for the receipts; zero: 10 s.
        within: Duration,
    },
    /// Collect diagnostic reports from all members: recent problems and current reachability. Answered by
    /// [`Reply::Examined`] within seconds.
    Examine,
    /// Send a user event to all members.
    UserEvent {
        /// The event's name.
        name: String,
        /// Its payload; empty and absent are the same.
        payload: Bytes,
        /// Receivers may coalesce events of one name into the newest.
        coalesce: bool,
    },
    /// Query the cluster; answered at once by [`Reply::QueryStarted`], then by
    /// [`Event::Answer`](crate::Event::Answer)s.
    Query(Box<QueryParams>),
    /// Answer a query delivered as [`Event::Query`](crate::Event::Query).
    Respond {
        /// The query, as its event names it.
        id: QueryId,
        /// The response; may be empty.
        payload: Bytes,
    },
    /// Give no response to a query, in place of [`Respond`](Command::Respond). Its originator then does not wait for this
    /// member, unless it is a Serf agent or has set a time-out.
    Decline {
        /// The query, as its event names it.
        id: QueryId,
    },
    /// Change this node's tags: `delete` is applied before `set`.
    UpdateTags {
        /// Keys of the tags to remove.
        delete: Vec<String>,
        /// Keys and values of the tags to set.
        set: Vec<(String, String)>,
        /// Drop every tag that is not in `set`.
        replace: bool,
    },
    /// Advertise a new address and port, after the host's address has changed. Tidings members adopt it within seconds,
    /// Serf members once they have declared the old address failed. The node also reconnects to some failed members at
    /// once, even if the address is the same and was only lost for a while.
    Advertise(SocketAddr),
    /// Change or list the encryption keys of the whole cluster.
    Keys(KeyCommand),
    /// Change whether this node encrypts, as a step of moving a running cluster to encryption.
    Encrypt(Encryption),
    /// Change this agent's records in the registry.
    Registry(Box<RegistryCommand>),
    /// Send a request to the application of another member, or answer one.
    Request(RequestCommand),
    /// Rejoin through members known from a snapshot: one by one, until one
    /// answers. Answered by [`Reply::Joined`].
    ///
    /// An address may belong to another cluster by now. So the node that answers is joined only if it is the named member,
    /// or knows a member that this node knows.
    Rejoin {
        /// `name/address` entries, tried in this order.
        addresses: Vec<String>,
    },
    /// Report the members of the restored snapshot that have not come back as failed, unless peers know that they left.
    /// They are reconnected to and reaped like other failed members; their tags are unknown. Hand it in once
    /// [`Command::Rejoin`] has ended and members that restart at the same time could join. Answered at once.
    ReportMissing,
    /// Set or delete a property of this member: a value that is replicated to all members with a registry. They receive
    /// [`Event::Property`](crate::Event::Property), and read it with
    /// [`RegistryView::property`](crate::registry::RegistryView::property). Answered like a command to the registry.
    SetProperty {
        /// 1 to 1,024 bytes. Each member has its own keys.
        key: String,
        /// At most 128 KiB; `None` deletes the property.
        value: Option<String>,
    },
}

/// Seed addresses, at which a node keeps looking for its cluster, whichever of the two starts first.
///
/// Host names are resolved again in each round. Addresses of live members are skipped, so a complete cluster dials
/// nothing. All others are tried, even after one has answered: hosts that start before their network may each have
/// found a different part of the cluster, or only themselves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Seeds {
    /// The addresses, `[node-name/]host[:port]`; without a port the node's own is used. None: the search ends.
    pub addresses: Vec<String>,
    /// Pause between rounds while the node is alone, at least 100 ms. The first pauses are shorter: 1 s, doubling each
    /// time. Up to four times as long once the node knows other members.
    pub interval: Duration,
    /// Deliver user events from before the cluster was found.
    pub replay: bool,
    /// The addresses are `name/address` entries of former members, as for [`Command::Rejoin`]. A node of another cluster
    /// that has taken over one of them is not joined.
    pub former_members: bool,
}

impl Seeds {
    /// Seeds that are tried again after this time.
    #[must_use]
    pub fn new(addresses: impl IntoIterator<Item = impl Into<String>>, interval: Duration) -> Self {
        Seeds { addresses: addresses.into_iter().map(Into::into).collect(), interval, ..Seeds::default() }
    }
}

/// The content and the recipients of a query.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueryParams {
    /// The query's name. The prefix `_serf_` is reserved (only `_serf_ping` is allowed).
    pub name: String,
    /// The payload; may be empty.
    pub payload: Bytes,
    /// Only these nodes answer; empty: all.
    pub nodes: Vec<String>,
    /// Only nodes whose tag matches the expression answer (unanchored, RE2 syntax).
    pub tags: Vec<(String, String)>,
    /// Request an ack from every receiver.
    pub ack: bool,
    /// Responses are also relayed through this many other members.
    pub relay_factor: u8,
    /// Time-out for responses; zero: until every live recipient has responded or declined, at most the default for the
    /// cluster's size.
    pub timeout: Duration,
}

/// An operation on the cluster's keyring.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyCommand {
    /// Add a key everywhere.
    Install(Bytes),
    /// Encrypt with this key everywhere.
    Use(Bytes),
    /// Remove a key everywhere.
    Remove(Bytes),
    /// List the keys of all members.
    List,
}

/// New encryption settings for a running node; they override its [`Security`](crate::config::Security).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Encryption {
    /// The first key, 16, 24 or 32 bytes, of a node that has none. Others keep theirs, which [`Command::Keys`]
    /// changes.
    pub key: Option<Bytes>,
    /// Refuse what is not encrypted.
    pub verify_incoming: bool,
    /// Encrypt all that is sent.
    pub verify_outgoing: bool,
}

/// A successful answer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reply {
    /// The command succeeded and has no result.
    Done,
    /// At least one address answered, or none was given.
    Joined {
        /// Addresses that answered and whose state was merged; this node's own do not count.
        contacted: usize,
        /// Addresses that did not, and why.
        failures: Vec<JoinFailure>,
    },
    /// The query is under way.
    QueryStarted {
        /// Identifies its [`Event::Answer`](crate::Event::Answer)s.
        id: QueryId,
        /// How long answers are awaited.
        timeout: Duration,
    },
    /// The members' responses to a key operation.
    Keys(Box<KeyReport>),
    /// The receipts of an event.
    Heard(Box<EventReceipts>),
    /// What the members have noticed; `diagnosis::diagnose` judges it.
    Examined(Box<Evidence>),
    /// The members' views of the removed member.
    Removed(Box<RemovalReport>),
    /// The request to the other member has started.
    Asked {
        /// Identifies its [`Output::Request`](crate::Output::Request)s.
        id: RequestId,
    },
}

/// Which live members have received a user event. Members that joined after it was sent are not counted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct EventReceipts {
    /// The event's Lamport time.
    pub ltime: LamportTime,
    /// Number of members that have received it, including the sender.
    pub have: usize,
    /// Members that report it as missing.
    pub lack: Vec<Arc<str>>,
    /// Members that have not responded.
    pub silent: Vec<Arc<str>>,
    /// Members that do not support receipts, such as Serf's.
    pub cannot_say: Vec<Arc<str>>,
}

#[doc(hidden)]
#[deprecated(note = "renamed to `EventReceipts`")]
pub type HeardReport = EventReceipts;

/// Why one address could not be joined through.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{reason}")]
pub struct JoinFailure {
    /// The address, resolved where that worked.
    pub address: String,
    /// The error, as a complete sentence.
    pub reason: String,
}

/// The aggregated responses to a key operation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyReport {
    /// Members alive when the query was sent.
    pub nodes: usize,
    /// Members that answered.
    pub responses: usize,
    /// Members that reported an error.
    pub errors: usize,
    /// Names of members, and what each of them reported.
    pub messages: Vec<(String, String)>,
    /// For a listing: each key in base64, and how many members hold it.
    pub keys: Vec<(String, usize)>,
    /// For a listing: each primary key, and how many members use it.
    pub primary_keys: Vec<(String, usize)>,
}

impl KeyReport {
    /// The failure as one line, in Serf's wording; `None`: every member succeeded.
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

/// The outcome of a removal: the status of the removed member in the views of the others.
///
/// They agree when it has left or is unknown; after a prune, when it is unknown; after a refutation, when it is alive
/// in all views.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RemovalReport {
    /// The member's name.
    pub node: String,
    /// Its status at this node; [`Status::None`]: unknown.
    pub status: Status,
    /// It is alive, and has refuted the removal.
    pub objected: bool,
    /// Number of members queried: all live ones, including this node.
    pub asked: usize,
    /// How many of them agree.
    pub agree: usize,
    /// Members that disagree, with the status they report: at most [`RemovalReport::NAMES_MAX`].
    pub differ: Vec<(String, Status)>,
    /// Members that have not responded, with the same limit.
    pub silent: Vec<String>,
}

impl RemovalReport {
    /// Names in each list of a report.
    pub const NAMES_MAX: usize = 16;

    /// Whether all members agree.
    #[must_use]
    pub const fn is_settled(&self) -> bool {
        self.agree == self.asked
    }
}

/// Why a command was refused. Nothing changed in the node unless the variant documents it.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CommandError {
    /// No address answered. The node is unchanged.
    #[error("{}", join_errors(.0))]
    Join(Vec<JoinFailure>),
    /// Only this node's own addresses answered. It is unchanged, and may be the first member of a cluster whose members
    /// share one join list.
    #[error("no other member responded; this node only reached itself{}", others(.0))]
    OnlyItself(Vec<JoinFailure>),
    /// The join succeeded, but a live member already has this node's name. Only one of the two will stay.
    #[error("another live member is already named '{name}': give each node a unique name")]
    NameTaken {
        /// The name of both.
        name: String,
        /// Addresses that answered.
        contacted: usize,
    },
    /// The node has left or is leaving.
    #[error("Serf can't Join after Leave or Shutdown")]
    JoinAfterLeave,
    /// The node has left, so no member would receive the event or query.
    #[error("the node has left the cluster and can no longer send events or queries")]
    SendAfterLeave,
    /// Too many joins are under way at once.
    #[error("too many joins in progress; wait for one to finish")]
    TooManyJoins,
    /// A leave is under way already.
    #[error("Leave already in progress")]
    LeaveInProgress,
    /// The node has been shut down.
    #[error("Leave called after Shutdown")]
    AfterShutdown,
    /// No member has this name here. The intent was gossiped anyway, since another member may know it.
    #[error("No node found with name '{0}'")]
    UnknownMember(String),
    /// The removal did not get through in time; it stays known locally.
    #[error("timed out broadcasting node removal")]
    RemovalTimedOut,
    /// Too many removals are in progress. This one was not gossiped.
    #[error("too many node removals in progress; wait for some to finish")]
    TooManyRemovals,
    /// The tag change did not get through in time; it stays in force locally.
    #[error("timeout waiting for update broadcast")]
    UpdateTimedOut,
    /// The event is too large before encoding.
    #[error("user event exceeds configured limit of {0} bytes before encoding")]
    EventTooLarge(usize),
    /// The event is too large once encoded.
    #[error("encoded user event exceeds configured limit of {0} bytes after encoding")]
    EncodedEventTooLarge(usize),
    /// The query is too large once encoded.
    #[error("query exceeds limit of {0} bytes")]
    QueryTooLarge(usize),
    /// The query's name is reserved.
    #[error("Queries cannot contain the '_serf_' prefix")]
    ReservedQuery,
    /// The configured protocol version does not support queries.
    #[error("Feature not supported")]
    NotSupported,
    /// Too many queries of this node are open.
    #[error("too many open queries; wait for one to finish")]
    TooManyQueries,
    /// The query is unknown or past its deadline.
    #[error("response is past the deadline")]
    PastDeadline,
    /// The query was answered already.
    #[error("response already sent")]
    AlreadyResponded,
    /// The answer is too large once encoded.
    #[error("response exceeds limit of {0} bytes")]
    ResponseTooLarge(usize),
    /// Too many large answers of this node are still to be sent.
    #[error("too many large responses are waiting to be sent")]
    TooManyResponses,
    /// The tags do not fit the wire.
    #[error("Encoded length of tags exceeds limit of 512 bytes")]
    TagsTooLarge,
    /// The registry refused.
    #[error("{0}")]
    Registry(RegistryError),
    /// A request to another member failed.
    #[error("{0}")]
    Request(RequestError),
    /// A name or tag that cannot be sent.
    #[error("{0}")]
    Invalid(String),
    /// A key operation that not every member carried out; those that did keep the change.
    #[error("{}", .0.failure().unwrap_or_else(|| "no failure".to_owned()))]
    Keys(Box<KeyReport>),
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
