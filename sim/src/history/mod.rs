//! Histories of calls, and a check that they are linearizable.
//!
//! A service is *linearizable* if each call appears to take effect at one instant between the call and its reply. Its
//! clients then cannot tell it from a single-threaded program, so they never see a stale read, a lost write or a write
//! that was applied twice.
//!
//! To check a service, describe that single-threaded program as a [`Model`], record a [`History`], and call
//! [`History::check`]. For an actor, [`Cluster::record_history`](crate::Cluster::record_history) records the history.
//! In any other test, such as one that uses the `turmoil` crate, record it with [`History::start`] and
//! [`History::finish`]:
//!
//! ```
//! use std::time::Duration;
//! use tidings_sim::history::{History, Model};
//!
//! #[derive(Debug, PartialEq)]
//! enum Call {
//!     Write(u32),
//!     Read,
//! }
//!
//! /// A register whose calls reply with its new or current value.
//! #[derive(Clone, Debug, PartialEq, Eq, Hash)]
//! struct Register(u32);
//!
//! impl Model for Register {
//!     type Call = Call;
//!     type Reply = u32;
//!
//!     fn step(&self, call: &Call, reply: Option<&u32>) -> Option<Register> {
//!         let value = if let Call::Write(value) = call { *value } else { self.0 };
//!         reply.is_none_or(|reply| *reply == value).then_some(Register(value))
//!     }
//! }
//!
//! let secs = Duration::from_secs;
//! let mut history = History::new();
//! // The write never gets a reply, so it may take effect at any later time, or never.
//! history.start("a", secs(1), Call::Write(7));
//! let read = history.start("b", secs(2), Call::Read);
//! history.finish(read, secs(3), 7);
//! assert_eq!(history.check(Register(0)), Ok(()));
//!
//! // Once a client has seen the write, a later read must not return the old value.
//! let read = history.start("c", secs(4), Call::Read);
//! history.finish(read, secs(5), 0);
//! let violation = history.check(Register(0)).unwrap_err();
//! assert!(violation.what.starts_with("no order of the calls explains call 3: Read -> 0"));
//! ```

mod actors;
mod guess;
mod search;

use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::hash::Hash;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tidings_core::Time;
use tidings_core::actor::CallId;

pub(crate) use self::actors::RecordedCalls;
use self::search::{Failure, search};
use crate::timeline::{HistoryCheck, shorten};
use crate::watch::Violation;

/// Number of calls listed before the one that cannot be explained, and also after it.
const CONTEXT_CALLS: usize = 8;
/// The name of the error for a search that gave up.
const UNKNOWN: &str = "history size";

/// A reference implementation of your service, written as a single-threaded state machine. [`History::check`] uses it
/// to decide whether the real service's replies were correct.
pub trait Model: Clone + Debug + Eq + Hash {
    /// What a client asks the service to do.
    type Call: Debug + PartialEq;
    /// What the client gets back.
    type Reply: Debug;

    /// Returns the state after `call`, or `None` if a correct service in this state could not have given this reply.
    ///
    /// `reply` is `None` if the outcome of the call is unknown. In that case, assume that the call took effect, and
    /// return the resulting state. [`History::check`] separately tries the possibility that the call was never
    /// executed.
    fn step(&self, call: &Self::Call, reply: Option<&Self::Reply>) -> Option<Self>;

    /// Returns whether a reply means that the call was executed, was not executed, or may have been. Override this
    /// method if your replies include errors, such as timeouts.
    fn outcome(_reply: &Self::Reply) -> CallOutcome {
        CallOutcome::Known
    }
}

/// Whether a call was executed, as far as the client can tell from the reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CallOutcome {
    /// The call definitely took effect before the client received the reply. [`Model::step`] decides whether the reply
    /// is correct.
    Known,
    /// The call may have been executed, may be executed later, or may never be. A call without a reply also has this
    /// outcome.
    Unknown,
    /// The call was not executed, and never will be. [`History::check`] ignores the call.
    NotExecuted,
}

/// The calls that clients made to a service, and the replies that they got.
///
/// The order in which you record calls and replies determines which calls overlap. The timestamps that you pass are
/// used only in error messages.
#[derive(Clone, Debug)]
pub struct History<C, R> {
    operations: Vec<Operation<C, R>>,
    /// Number of calls and replies recorded.
    events: u64,
    /// Tells the cluster that recorded the history where its timeline should end.
    cluster: Option<Arc<Mutex<Option<HistoryCheck>>>>,
}

/// When a call or a reply was recorded.
#[derive(Clone, Copy, Debug)]
struct Moment {
    /// The position among all calls and replies.
    order: u64,
    at: Time,
}

#[derive(Clone, Debug)]
struct Operation<C, R> {
    id: CallId,
    client: String,
    call: C,
    start: Moment,
    reply: Option<(Moment, R)>,
}

impl<C, R> Default for History<C, R> {
    fn default() -> Self {
        Self::new()
    }
}

impl<C, R> History<C, R> {
    /// Creates an empty history.
    #[must_use]
    pub const fn new() -> Self {
        History { operations: Vec::new(), events: 0, cluster: None }
    }

    /// Records a call, just before the client sends it. `at` is the time since the start of the test.
    pub fn start(&mut self, client: impl Into<String>, at: Duration, call: C) -> CallId {
        let id = CallId(self.operations.last().map_or(1, |last| last.id.0 + 1));
        self.start_as(id, client.into(), Time::ZERO + at, call);
        id
    }

    /// IDs must increase.
    fn start_as(&mut self, id: CallId, client: String, at: Time, call: C) {
        let start = self.moment(at);
        self.operations.push(Operation { id, client, call, start, reply: None });
    }

    /// Records the reply to a call, just after the client has received it. If the client gives up waiting, either skip
    /// this method or record a reply whose [outcome](Model::outcome) is unknown.
    ///
    /// # Panics
    /// If the call is not in this history, or already has a reply.
    #[track_caller]
    pub fn finish(&mut self, id: CallId, at: Duration, reply: R) {
        let Ok(index) = self.operations.binary_search_by_key(&id, |operation| operation.id) else {
            panic!("call {} is not in this history", id.0)
        };
        assert!(self.operations[index].reply.is_none(), "call {} already has a reply", id.0);
        self.operations[index].reply = Some((self.moment(Time::ZERO + at), reply));
    }

    /// Iterates over the calls in the order in which they started, each with its reply if it has one.
    pub fn iter(&self) -> impl Iterator<Item = (&C, Option<&R>)> {
        self.operations
            .iter()
            .map(|operation| (&operation.call, operation.reply.as_ref().map(|(_, reply)| reply)))
    }

    const fn moment(&mut self, at: Time) -> Moment {
        self.events += 1;
        Moment { order: self.events, at }
    }
}

impl<C: Debug + PartialEq, R: Debug> History<C, R> {
    /// Checks that the history is linearizable for a service that starts in the state `initial`.
    ///
    /// A history in which no call has a known outcome is linearizable. Use [`Sometimes`](crate::Sometimes) to make sure
    /// that your test gets replies.
    ///
    /// # Errors
    /// Returns a violation named `linearizability` if no valid order of the calls produces the recorded replies. It
    /// identifies the first call with an impossible reply, and lists the calls around it.
    ///
    /// The search can take exponential time if many calls overlap or have unknown outcomes. After a few seconds, it
    /// gives up with an error named `history size`. The result is then [unknown](Violation::is_unknown): the history may
    /// or may not be linearizable. Make fewer calls at a time, or use [`check_by_key`](Self::check_by_key).
    pub fn check<M: Model<Call = C, Reply = R>>(&self, initial: M) -> Result<(), Violation> {
        self.check_by_key(initial, |_| ())
    }

    /// Like [`check`](Self::check), for a service whose keys are independent of each other. `key` returns the key that
    /// a call uses, and the model describes a single key. Checking the keys separately is much faster.
    ///
    /// # Errors
    /// As [`check`](Self::check). If several keys have a violation, returns the earliest one. The result is
    /// unknown only if no key has a violation.
    pub fn check_by_key<'a, M: Model<Call = C, Reply = R>, K: Ord>(
        &'a self,
        initial: M,
        key: impl Fn(&'a C) -> K,
    ) -> Result<(), Violation> {
        let mut by_key = BTreeMap::<K, Vec<_>>::new();
        for operation in &self.operations {
            by_key.entry(key(&operation.call)).or_default().push(operation);
        }
        let check = |operations: &Vec<_>| Some(violation(operations, search(operations, &initial).err()?));
        let found = by_key.values().filter_map(check).min_by_key(|it| (it.is_unknown(), it.at));
        if let Some(cluster) = &self.cluster {
            let is_known = |it: &&Operation<C, R>| {
                it.reply.as_ref().is_some_and(|(_, reply)| M::outcome(reply) == CallOutcome::Known)
            };
            let last_known = self.operations.iter().rfind(is_known).map(|it| it.id);
            let violation = found.as_ref().filter(|it| !it.is_unknown()).map(|it| it.at);
            *cluster.lock().unwrap_or_else(PoisonError::into_inner) =
                Some(HistoryCheck { violation, last_known });
        }
        found.map_or(Ok(()), Err)
    }
}

impl Violation {
    /// Returns whether [`History::check`] gave up. The run has then neither passed nor shown a bug.
    #[must_use]
    pub fn is_unknown(&self) -> bool {
        self.invariant == UNKNOWN
    }
}

fn violation<M: Model>(operations: &[&Operation<M::Call, M::Reply>], failure: Failure<M>) -> Violation {
    let Failure { call, state, gave_up } = failure;
    let index = operations.partition_point(|operation| operation.id < call);
    let culprit = operations[index];
    let (end, _) = culprit.reply.as_ref().expect("only a call with a reply must be placed");
    let (invariant, mut what) = if gave_up {
        let advice = "make fewer calls at a time, or use `check_by_key`";
        (
            UNKNOWN,
            format!("the result is unknown: too many possible orders to check at call {}; {advice}", call.0),
        )
    } else {
        ("linearizability", format!("no order of the calls explains call {}: {}", call.0, culprit.summary()))
    };
    what += &format!("\nthe longest valid order leaves the model at {}", shorten(format_args!("{state:?}")));
    let overlapping = operations[index..].iter().take_while(|later| later.start.order < end.order);
    for operation in operations[index.saturating_sub(CONTEXT_CALLS)..index]
        .iter()
        .chain(overlapping.take(1 + CONTEXT_CALLS))
    {
        what += &format!("\n{} {operation}", if operation.id == call { '>' } else { ' ' });
    }
    Violation { invariant: invariant.into(), at: end.at, members: vec![culprit.client.clone()], what }
}

impl<C: Debug, R: Debug> Operation<C, R> {
    fn summary(&self) -> String {
        let call = shorten(format_args!("{:?}", self.call));
        match &self.reply {
            Some((_, reply)) => format!("{call} -> {}", shorten(format_args!("{reply:?}"))),
            None => format!("{call} -> no reply"),
        }
    }
}

impl<C: Debug, R: Debug> fmt::Display for Operation<C, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "call {} ({}) at {}", self.id.0, self.client, self.start.at)?;
        if let Some((end, _)) = &self.reply {
            write!(f, " to {}", end.at)?;
        }
        write!(f, ": {}", self.summary())
    }
}

/// Prints one line per call.
impl<C: Debug, R: Debug> fmt::Display for History<C, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.operations.iter().try_for_each(|operation| writeln!(f, "{operation}"))
    }
}
