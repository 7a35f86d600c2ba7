//! Requests about the store that another agent answers, since it has the store.
//!
//! How many requests two agents may have under way is bounded. Reads that wait for a change, other reads and writes each
//! have a part of that for themselves, so that writes and renewals of sessions never queue behind readers. Clients that
//! wait for the same thing share one request.

mod message;
mod shared;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::Method;
use tidings_core::CommandError;
use tidings_core::registry::service::Text;
use tidings_core::requests::RequestError;
use tidings_tokio::Error;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use self::message::{is_reading, read_answer, write_request};
pub(crate) use self::message::{read_request, write_answer};
use self::shared::{Joinable, Joined, SharedReads};
use super::StoreError;
use super::announce::{SERVICE, holders};
use crate::catalog::{LiveCatalog, Watch};
use crate::log::{ConditionLog, Log};
use crate::web::answer::Answer;
use crate::web::params::{BlockingQuery, Since};
use crate::web::request::Request;

/// So long an agent that has the store may take to take a request. It may be starting again.
const PATIENCE: Duration = Duration::from_millis(6500);
/// Time between attempts.
const PAUSE: Duration = Duration::from_millis(200);
/// How long a read that clients share waits for a change: as long as any of them may.
const WAIT: &str = "10m";

/// Who answers a request about the store.
pub(crate) enum ForwardResult {
    /// This agent.
    Here,
    /// Nobody has a store.
    Nobody,
    /// Another agent, which has done so; or nobody can, and this is what the client is told.
    Elsewhere(Answer),
}

/// Why another agent has not answered a request.
#[derive(Clone, Debug)]
enum Unanswered {
    /// This agent has the store.
    Here,
    /// No agent has one.
    NoStore,
    Failed(StoreError),
}

type Reply = Result<Bytes, Unanswered>;

/// How a request is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// It changes nothing, and is repeated if its answer is lost.
    Read,
    /// The same, and the answer may take long: time counts from the moment at which it was lost.
    WaitingRead,
    Write,
}

/// How many of the requests that two agents may have under way wait for a change at most.
pub(crate) fn waiting_max(requests_max: u16) -> usize {
    (usize::from(requests_max) * 3 / 4).max(1)
}

/// Passes requests on to the agent that has the store. Clones share its bounds.
#[derive(Clone)]
pub(crate) struct Forwarder(Arc<Inner>);

struct Inner {
    directory: LiveCatalog,
    waiting_max: usize,
    waiting_permits: Arc<Semaphore>,
    read_permits: Arc<Semaphore>,
    write_permits: Arc<Semaphore>,
    waiting_reads: SharedReads<Reply>,
    reads: SharedReads<Reply>,
    conditions: ConditionLog,
}

impl Forwarder {
    pub(crate) fn new(directory: LiveCatalog, log: Log) -> Self {
        let bounds = &directory.node().config().requests;
        let requests_max = bounds.per_member_max.min(bounds.open_max);
        let waiting_max = waiting_max(requests_max);
        let others_max = usize::from(requests_max).saturating_sub(waiting_max);
        let permits = |max: usize| Arc::new(Semaphore::new(max.max(1)));
        Forwarder(Arc::new(Inner {
            waiting_max,
            waiting_permits: permits(waiting_max),
            read_permits: permits(others_max / 2),
            write_permits: permits(others_max / 2),
            waiting_reads: SharedReads::default(),
            reads: SharedReads::default(),
            conditions: ConditionLog::new(log, "store"),
            directory,
        }))
    }

    /// Has a request answered by the agent that has the store. `announces`: this one has a store for all.
    pub(crate) async fn answer(&self, announces: bool, request: &Request) -> ForwardResult {
        let reply = match self.holder(announces).await {
            Ok(_) if request.method == Method::GET => self.read(request).await,
            Ok(_) => self.send(write_request(request, &request.params), Kind::Write, None).await,
            Err(error) => Err(error),
        };
        match reply {
            Ok(bytes) => ForwardResult::Elsewhere(read_answer(&bytes).unwrap_or_else(|error| {
                let reason = format!("the answer of the agent that has the store cannot be read: {error}");
                StoreError::Unknown(reason).into()
            })),
            Err(Unanswered::Here) => ForwardResult::Here,
            Err(Unanswered::NoStore) => ForwardResult::Nobody,
            Err(Unanswered::Failed(error)) => ForwardResult::Elsewhere(error.into()),
        }
    }

    /// The agent that has the store, if it is another one.
    async fn holder(&self, announces: bool) -> Result<Text, Unanswered> {
        let directory = &self.0.directory;
        directory.settled().await;
        let mut holders = holders(directory, announces);
        if holders.is_empty() {
            let mut changed = directory.watch(Watch::Service(SERVICE.into()));
            while holders.is_empty() {
                if directory.is_complete() {
                    return Err(Unanswered::NoStore);
                }
                let _ = timeout(PAUSE, changed.changed()).await;
                holders = self::holders(directory, announces);
            }
        }
        if holders.len() > 1 {
            let names = holders.iter().map(|name| format!("\"{name}\"")).collect::<Vec<_>>();
            return Err(Unanswered::Failed(StoreError::MultipleStores(names.join(" and "))));
        }
        holders.into_iter().next().filter(|_| !announces).ok_or(Unanswered::Here)
    }

    async fn read(&self, request: &Request) -> Reply {
        let params = request.params.clone().without(&["pretty"]);
        let Ok(Some(waiting @ BlockingQuery { since: Since::Index(index), .. })) = params.waiting() else {
            return self.read_now(write_request(request, &params)).await;
        };
        let params = params.without(&["index", "wait"]);
        let now = write_request(request, &params);
        let later = write_request(request, &params.with("index", index).with("wait", WAIT));
        let joined = match self.0.waiting_reads.join(&later) {
            Some(joined) => joined,
            None => self.begin_waiting(later)?,
        };
        tokio::select! {
            reply = result(&joined) => {
                // A client that came later may have seen a newer state already.
                if joined.is_first || !reply.as_ref().is_ok_and(is_reading) {
                    return reply;
                }
            }
            () = sleep_until(waiting.end()) => {}
        }
        drop(joined);
        self.read_now(now).await
    }

    /// Begins a read that waits for a change.
    ///
    /// # Errors
    /// There are too many.
    fn begin_waiting(&self, request: Bytes) -> Result<Joined<Reply>, Unanswered> {
        let Ok(permit) = Arc::clone(&self.0.waiting_permits).try_acquire_owned() else {
            let reason = format!(
                "clients of this agent wait for changes of {} different keys or sessions, and may wait for no more \
                 (timings.requests.per_member_max)",
                self.0.waiting_max
            );
            self.0.conditions.on_refusal(&reason);
            return Err(Unanswered::Failed(StoreError::Busy(reason)));
        };
        let (forwarder, body) = (self.clone(), request.clone());
        Ok(self.0.waiting_reads.begin(request, |joinable| async move {
            let reply = forwarder.send_permitted(body, Kind::WaitingRead, Instant::now() + PATIENCE).await;
            drop((joinable, permit));
            reply
        }))
    }

    /// Reads the present state, together with the clients that ask for the same before the request is sent.
    async fn read_now(&self, request: Bytes) -> Reply {
        let joined = self.0.reads.join(&request).unwrap_or_else(|| {
            let (forwarder, body) = (self.clone(), request.clone());
            self.0.reads.begin(request, |joinable| async move {
                forwarder.send(body, Kind::Read, Some(joinable)).await
            })
        });
        result(&joined).await
    }

    /// Sends a request once others of its kind leave room for it. No further client can join it then.
    async fn send(&self, body: Bytes, kind: Kind, joinable: Option<Joinable<Reply>>) -> Reply {
        let until = Instant::now() + PATIENCE;
        let permits = if kind == Kind::Write { &self.0.write_permits } else { &self.0.read_permits };
        let permit: Option<OwnedSemaphorePermit> =
            timeout_at(until, Arc::clone(permits).acquire_owned()).await.ok().and_then(Result::ok);
        drop(joinable);
        if permit.is_none() {
            return Err(Unanswered::Failed(StoreError::NoLeader));
        }
        self.send_permitted(body, kind, until).await
    }

    /// Sends a request until the agent that has the store takes it.
    async fn send_permitted(&self, body: Bytes, kind: Kind, mut until: Instant) -> Reply {
        loop {
            let holder = self.holder(false).await?;
            let left = until.saturating_duration_since(Instant::now());
            let error = match self.ask(holder, body.clone(), left).await {
                Ok(bytes) => return Ok(bytes),
                Err(error) => error,
            };
            let is_repeatable = match error {
                RequestError::NotReached { .. } | RequestError::Refused { .. } => true,
                RequestError::AnswerLost { .. } => kind != Kind::Write,
                _ => false,
            };
            if kind == Kind::WaitingRead && matches!(error, RequestError::AnswerLost { .. }) {
                until = Instant::now() + PATIENCE;
            }
            if !is_repeatable || Instant::now() + PAUSE >= until {
                return Err(Unanswered::Failed(reason(error, kind)));
            }
            sleep(PAUSE).await;
        }
    }

    async fn ask(&self, holder: Text, body: Bytes, within: Duration) -> Result<Bytes, RequestError> {
        let node = self.0.directory.node();
        let answer = async { node.ask_member(&*holder, body, within).await?.whole().await };
        answer.await.map_err(|error| match error {
            Error::Command(CommandError::Request(error)) => error,
            // The node of this agent ends, and nobody knows how far the request came.
            other => RequestError::AnswerLost { member: holder.to_string(), reason: other.to_string() },
        })
    }
}

async fn result(joined: &Joined<Reply>) -> Reply {
    joined.result().await.unwrap_or(Err(Unanswered::Failed(StoreError::NoLeader)))
}

/// What a client is told that gets no answer.
fn reason(error: RequestError, kind: Kind) -> StoreError {
    match error {
        RequestError::NotReached { .. } => StoreError::NoLeader,
        RequestError::AnswerLost { .. } if kind != Kind::Write => StoreError::NoLeader,
        RequestError::AnswerLost { .. } => StoreError::Unknown(error.to_string()),
        other => StoreError::NotTaken(other.to_string()),
    }
}
