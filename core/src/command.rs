//! What an application may ask of a node, and how it is answered.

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

/// Ties a [`Reply`] to its [`Command`]; chosen by the caller, never looked at by the core.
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
    /// Look for the cluster at these addresses from now on, in place of those of an earlier command;
    /// answered at once. Each round ends with [`Event::SeedsTried`](crate::Event::SeedsTried).
    Seek(Seeds),
    /// Leave gracefully; answered when the word has spread (or could not).
    Leave,
    /// Announce that this process is about to end without leaving, and that another one will take its place; answered once
    /// that was sent. Members then wait for [`Suspicion::restart`](crate::config::Suspicion::restart) before they declare it
    /// failed. Has no effect unless [fast detection](crate::View::has_fast_detection) is in force.
    AnnounceRestart,
    /// Turn a failed member into one that left. It is an error if there is no such member.
    ForceLeave {
        /// The failed member's name.
        node: String,
        /// Also forget it at once, everywhere.
        prune: bool,
    },
    /// Make sure that a member is gone, on all members alike; answered by [`Reply::Removed`] when they agree, or
    /// after 40 s. A member that lives objects, and stays.
    ///
    /// It is an error if no member knows the name.
    Remove {
        /// The member's name.
        node: String,
        /// Also forget it at once, everywhere.
        prune: bool,
    },
    /// Send a user event to everyone, and find out who has it; answered by [`Reply::Heard`] when all have, or the time
    /// is over.
    Announce {
        /// The event's name.
        name: String,
        /// Its payload; empty and absent are the same.
        payload: Bytes,
        /// Receivers may fold events of one name into the newest.
        coalesce: bool,
        /// How long members are asked at most; zero: 10 s.
        within: Duration,
    },
    /// Gather what all members have noticed of themselves and of one another, and how they reach each other now;
    /// answered by [`Reply::Examined`] within seconds.
    Examine,
    /// Send a user event to everyone.
    UserEvent {
        /// The event's name.
        name: String,
        /// Its payload; empty and absent are the same.
        payload: Bytes,
        /// Receivers may fold events of one name into the newest.
        coalesce: bool,
    },
    /// Ask the cluster; answered at once by [`Reply::QueryStarted`], then by
    /// [`Event::Answer`](crate::Event::Answer)s.
    Query(Box<QueryParams>),
    /// Answer a query delivered as [`Event::Query`](crate::Event::Query).
    Respond {
        /// The query, as its event names it.
        id: QueryId,
        /// The answer, empty if there is nothing to say.
        payload: Bytes,
    },
    /// Change the own tags: deletions first, then settings.
    UpdateTags {
        /// Keys of the tags to remove.
        delete: Vec<String>,
        /// Keys and values of the tags to set.
        set: Vec<(String, String)>,
        /// Drop every tag that is not in `set`.
        replace: bool,
    },
    /// Tell all members another address of this node, since that of its host has changed. The port counts, too. Members know it
    /// within seconds; those of Serf once they have declared the old address failed.
    /// Some failed members are contacted at once, also if the address is the same and was only lost for a while.
    Advertise(SocketAddr),
    /// Change or list the encryption keys of the whole cluster.
    Keys(KeyCommand),
    /// Change whether this node encrypts, as a step of moving a running cluster to encryption.
    Encrypt(Encryption),
    /// Change what this agent keeps in the registry.
    Registry(Box<RegistryCommand>),
    /// Ask the application of another member, or answer it.
    Request(RequestCommand),
    /// Try to re-enter through members known earlier (from a snapshot): one by one, until one
    /// answers. Answered by [`Reply::Joined`].
    Rejoin {
        /// `name/address` entries, tried in this order.
        addresses: Vec<String>,
    },
    /// Report the members of the restored snapshot that have not come back as failed, unless peers know that they left.
    /// They are reconnected to and reaped like other failed members; their tags are unknown. Hand it in once
    /// [`Command::Rejoin`] has ended and members that restart at the same time could join. Answered at once.
    ReportMissing,
}

/// Where a node finds its cluster, however late either of them comes.
///
/// A host name is looked up anew in each round. An address at which a member is known to live is left alone, so
/// that in a whole cluster nothing is dialled. All others are tried, also when one has answered: hosts that start
/// before their network does may each have found another part of the cluster, or only themselves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Seeds {
    /// The addresses, `[node-name/]host[:port]`; without a port the node's own is used. None: the search ends.
    pub addresses: Vec<String>,
    /// Time from the end of a round to the next while the node is alone, at least 100 ms, and less after the first rounds:
    /// 1 s, then twice as long each time. In company up to four times as long.
    pub interval: Duration,
    /// Deliver user events from before the cluster was found.
    pub replay: bool,
}

impl Seeds {
    /// Seeds that are tried again after this time.
    #[must_use]
    pub fn new(addresses: impl IntoIterator<Item = impl Into<String>>, interval: Duration) -> Self {
        Seeds { addresses: addresses.into_iter().map(Into::into).collect(), interval, replay: false }
    }
}

/// What to ask, and of whom.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueryParams {
    /// The query's name. The prefix `_serf_` is reserved (only `_serf_ping` may be asked).
    pub name: String,
    /// The question, empty if the name says it all.
    pub payload: Bytes,
    /// Only these nodes answer; empty: all.
    pub nodes: Vec<String>,
    /// Only nodes whose tag matches the expression answer (unanchored, RE2 syntax).
    pub tags: Vec<(String, String)>,
    /// Ask every receiver for an acknowledgement.
    pub ack: bool,
    /// Answers also travel through this many other members.
    pub relay_factor: u8,
    /// How long answers are awaited; zero: until every member that is asked and lives has answered, or for the
    /// default time for the cluster's size.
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
    /// Ask everyone for its keys.
    List,
}

/// How a running node encrypts from now on, in place of what its [`Security`](crate::config::Security) says.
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
    /// Done, with nothing to tell.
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
        /// Found again in its [`Event::Answer`](crate::Event::Answer)s.
        id: QueryId,
        /// How long answers are awaited.
        timeout: Duration,
    },
    /// What the members said to a key operation.
    Keys(Box<KeyReport>),
    /// Who has the event.
    Heard(Box<EventReceipts>),
    /// What the members have noticed; `diagnosis::diagnose` judges it.
    Examined(Box<Evidence>),
    /// What the members say of the one removed.
    Removed(Box<RemovalReport>),
    /// The other member is being asked.
    Asked {
        /// Found again in each [`Output::Request`](crate::Output::Request) about it.
        id: RequestId,
    },
}

/// Which of the members alive have a user event. Those that joined after it was sent are not counted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct EventReceipts {
    /// The event's time.
    pub ltime: LamportTime,
    /// How many have it, the sender included.
    pub have: usize,
    /// Those that say that they do not have it yet.
    pub lack: Vec<Arc<str>>,
    /// Those that have not answered.
    pub silent: Vec<Arc<str>>,
    /// Those that run another program, which cannot say.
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
    /// What went wrong, as a whole sentence.
    pub reason: String,
}

/// The sum of all answers to a key operation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyReport {
    /// Members alive when it was asked.
    pub nodes: usize,
    /// Members that answered.
    pub responses: usize,
    /// Members that answered that they failed.
    pub errors: usize,
    /// Names of members, and what each of them reported.
    pub messages: Vec<(String, String)>,
    /// For a listing: each key in base64, and how many members hold it.
    pub keys: Vec<(String, usize)>,
    /// For a listing: each primary key, and how many members use it.
    pub primary_keys: Vec<(String, usize)>,
}

impl KeyReport {
    /// The operation's failure as one line, in the words clients know; `None`: every member agreed.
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

/// What has become of a removal: how the members know the one that was to go.
///
/// They agree when it has left or is unknown, after a prune when it is unknown, or, if it has objected, when it is
/// alive everywhere.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RemovalReport {
    /// The member's name.
    pub node: String,
    /// How it is known here; [`Status::None`]: not at all.
    pub status: Status,
    /// It lives, and has said so.
    pub objected: bool,
    /// Members that have a say: all that live, this node included.
    pub asked: usize,
    /// How many of them agree.
    pub agree: usize,
    /// Some of those that know it otherwise, and how: [`RemovalReport::NAMES_MAX`] at most.
    pub differ: Vec<(String, Status)>,
    /// Some of those that have not answered: as many at most.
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

/// Why a command was refused. Nothing changed in the node unless the variant says so.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CommandError {
    /// No address answered. The node is as it was.
    #[error("{}", join_errors(.0))]
    Join(Vec<JoinFailure>),
    /// No other member answered: all addresses that worked are this node's own. It is as it was, and may be the first member
    /// of a cluster whose members join through one list of all of them.
    #[error("no other member answered, only this node itself{}", others(.0))]
    OnlyItself(Vec<JoinFailure>),
    /// The join worked, and showed that a living member has the name of this node already. The members will keep one of the
    /// two.
    #[error("another living member is called '{name}': give each one a name of its own")]
    NameTaken {
        /// The name of both.
        name: String,
        /// Addresses that answered.
        contacted: usize,
    },
    /// The node has left or is leaving.
    #[error("Serf can't Join after Leave or Shutdown")]
    JoinAfterLeave,
    /// The node has left: nobody would get the event or the query.
    #[error("the node has left the cluster and sends nothing more")]
    SendAfterLeave,
    /// Too many joins are under way at once.
    #[error("too many joins under way; wait for one to finish")]
    TooManyJoins,
    /// A leave is under way already.
    #[error("Leave already in progress")]
    LeaveInProgress,
    /// The node has been shut down.
    #[error("Leave called after Shutdown")]
    AfterShutdown,
    /// No member of this name is known here. The others were told all the same, since one of them may know it.
    #[error("No node found with name '{0}'")]
    UnknownMember(String),
    /// The removal did not get through in time; it stays known locally.
    #[error("timed out broadcasting node removal")]
    RemovalTimedOut,
    /// Too many removals are under way. Nobody was told of this one.
    #[error("too many removals under way; wait for some to finish")]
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
    /// The configured protocol version knows no queries.
    #[error("Feature not supported")]
    NotSupported,
    /// Too many queries of this node are open.
    #[error("too many open queries; wait for one to finish")]
    TooManyQueries,
    /// The query is unknown or its time is over.
    #[error("response is past the deadline")]
    PastDeadline,
    /// The query was answered already.
    #[error("response already sent")]
    AlreadyResponded,
    /// The answer is too large once encoded.
    #[error("response exceeds limit of {0} bytes")]
    ResponseTooLarge(usize),
    /// Too many large answers of this node are still to be sent.
    #[error("too many large responses wait to be sent")]
    TooManyResponses,
    /// The tags do not fit the wire.
    #[error("Encoded length of tags exceeds limit of 512 bytes")]
    TagsTooLarge,
    /// The registry refused.
    #[error("{0}")]
    Registry(RegistryError),
    /// Another member cannot be asked.
    #[error("{0}")]
    Request(RequestError),
    /// A name or tag that cannot be sent.
    #[error("{0}")]
    Invalid(String),
    /// A key operation that not every member carried out; those that did keep the change.
    #[error("{}", .0.failure().unwrap_or_else(|| "no failure".to_owned()))]
    Keys(Box<KeyReport>),
}

/// What came of the other addresses.
fn others(failures: &[JoinFailure]) -> String {
    failures.iter().map(|failure| alloc::format!("; {failure}")).collect()
}

/// The text of several failures in one, as clients of the original know it.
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
