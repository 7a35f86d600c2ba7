//! The application's handle to a running node.

pub(crate) mod changes;
pub(crate) mod properties;
mod registry;
mod requests;

use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use tidings_core::registry::RegistryView;
use tidings_core::{
    Command, CommandError, Config, JoinFailure, KeyCommand, KeyReport, Metrics, Node, QueryId, QueryParams,
    RemovalReport, Reply, Seeds, Stats, Time, View,
};
use tokio::sync::{mpsc, oneshot, watch};

use self::changes::Changes;
use crate::error::Error;
use crate::events::{AnswerSender, Events, QueryStream, WeakPublisher, answers};
use crate::metrics::SocketMetrics;
use crate::requests::MemberAnswer;
use crate::task::{CommandWaiter, EndWatcher, Request, Shared};

/// The result of [`Handle::join`] or [`Handle::rejoin`]: how many addresses were joined, and which ones failed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Joined {
    /// Number of addresses that responded and whose cluster state was merged. At least 1, unless the address list was
    /// empty.
    pub contacted: usize,
    /// The addresses that could not be joined, each with the reason.
    pub failures: Vec<JoinFailure>,
}

/// A handle for controlling a running node. It is cheap to clone, and you can use it from any task.
///
/// The node runs until you call [`Handle::shutdown`] or drop the last handle. In both cases it stops without leaving
/// the cluster, so other members mark it as failed. Call [`Handle::leave`] first to leave gracefully.
///
/// If two nodes use the same name, the other members vote on which one keeps it. The losing node emits
/// [`Event::NameLost`](tidings_core::Event::NameLost). It then owns no keys, and its writes, events, queries and
/// requests fail. Shut that node down without calling `leave`.
///
/// You can cancel any call by dropping its future. A command that was already sent to the node still runs.
#[derive(Clone, Debug)]
#[must_use = "the node stops when its last handle is dropped"]
pub struct Handle {
    pub(crate) requests: mpsc::Sender<Request>,
    /// Weak, so that subscriptions end with the node and not with the last handle.
    pub(crate) events: WeakPublisher,
    pub(crate) ended: EndWatcher,
    /// Signalled after the view or the registry has changed. Closes when the node ends.
    pub(crate) changed: Changes,
    pub(crate) shared: Arc<Shared>,
}

impl Handle {
    /// Joins a cluster by contacting all of the given addresses once. Most programs should use [`seek`](Self::seek),
    /// which also merges a cluster again after a long partition.
    ///
    /// Each address has the form `[node-name/]host[:port]`, and the port defaults to this node's port. If `replay` is
    /// true, the node also delivers user events that were sent before it joined.
    ///
    /// # Errors
    /// - [`CommandError::Join`] if no address could be joined. The node is unchanged.
    /// - [`CommandError::OnlyItself`] if the node reached only itself. The node is unchanged.
    /// - [`CommandError::NameTaken`] if a live member already has this node's name.
    pub async fn join(&self, addresses: Vec<String>, replay: bool) -> Result<Joined, Error> {
        self.joined(Command::Join { addresses, replay }).await
    }

    /// Sets the seed addresses that the node keeps trying to join in the background, replacing any earlier seeds. The
    /// members saved in a [`data_dir`](crate::Options::data_dir) are still tried too. An empty list stops both.
    ///
    /// Because the node retries, members can start in any order. The node emits
    /// [`Event::SeedsTried`](tidings_core::Event::SeedsTried) after each round of attempts. If the node is alone,
    /// [`user_event`](Self::user_event) and [`query`](Self::query) wait for the first round, by default for at most 20 s.
    ///
    /// # Errors
    /// Fails if the node has left the cluster.
    pub async fn seek(&self, seeds: Seeds) -> Result<(), Error> {
        self.done(Command::Seek(seeds)).await
    }

    /// Rejoins the cluster after a restart. `addresses` lists members that this node knew before, each in the form
    /// `node-name/host:port`. The node tries them in order until one responds.
    ///
    /// # Errors
    /// The same errors as [`Handle::join`].
    pub async fn rejoin(&self, addresses: Vec<String>) -> Result<Joined, Error> {
        self.joined(Command::Rejoin { addresses }).await
    }

    async fn joined(&self, command: Command) -> Result<Joined, Error> {
        match self.command(command).await? {
            Reply::Joined { contacted, failures } => Ok(Joined { contacted, failures }),
            other => unexpected(&other),
        }
    }

    /// Leaves the cluster gracefully. The node keeps running, with the status `Left`, until you shut it down.
    ///
    /// The call waits until the leave has been broadcast or the broadcast has timed out. If this node has published
    /// properties or services, and another member with a registry remains, it also waits until such a member has all of
    /// them. That includes writes made during the leave. Later writes fail.
    ///
    /// # Errors
    /// - [`CommandError::LeaveUnconfirmed`] if no member confirmed the writes, or responded to a join in progress. The
    ///   node has still left. It gives up after 5 s without progress, by default.
    /// - [`CommandError::LeaveInProgress`] if the node is already leaving.
    /// - [`Error::Stopped`] if it has been shut down.
    pub async fn leave(&self) -> Result<(), Error> {
        self.done(Command::Leave).await
    }

    /// Tells the other members that this node is about to restart. Call it before [`shutdown`](Self::shutdown).
    ///
    /// Members then wait for [`Suspicion::restart`](tidings_core::config::Suspicion::restart) (10 s by default) before
    /// they mark the node as failed, instead of doing so within 3 s. The call has no effect unless the cluster uses
    /// [fast failure detection](View::has_fast_detection).
    ///
    /// # Errors
    /// [`Error::Stopped`] if the node has been shut down.
    pub async fn announce_restart(&self) -> Result<(), Error> {
        self.done(Command::AnnounceRestart).await
    }

    /// Changes a failed member's status to left, and broadcasts the change. `node` is the member's name. If `prune` is
    /// true, the member is also deleted from every member list. To wait for the other members to confirm the change,
    /// use [`remove`](Self::remove).
    ///
    /// # Errors
    /// [`CommandError::UnknownMember`] if this node does not know the name, or [`CommandError::RemovalTimedOut`] if the
    /// broadcast timed out.
    pub async fn force_leave(&self, node: impl Into<String>, prune: bool) -> Result<(), Error> {
        self.done(Command::ForceLeave { node: node.into(), prune }).await
    }

    /// Marks a member as left throughout the cluster, and waits for the other members to confirm the change. The
    /// returned report says whether they did.
    ///
    /// `node` is the name of the member to remove. If `prune` is true, that member is also deleted from every member
    /// list.
    ///
    /// The call usually takes a second or two. If the member has just crashed, the call waits until the failure is
    /// detected. A member that is still running announces that it is alive, and stays in the cluster.
    ///
    /// # Errors
    /// [`CommandError::UnknownMember`]: no member knows the name.
    pub async fn remove(&self, node: impl Into<String>, prune: bool) -> Result<RemovalReport, Error> {
        match self.command(Command::Remove { node: node.into(), prune }).await? {
            Reply::Removed(report) => Ok(*report),
            other => unexpected(&other),
        }
    }

    /// Sends a user event to all members. If `coalesce` is true, a receiver may deliver only the newest of several
    /// events with the same name.
    ///
    /// When the call returns, a few members have been sent the event and will gossip it to the rest. Your program can
    /// then exit, unless the event is too large for one packet. Members must fetch such an event, so keep this node
    /// running a little longer.
    ///
    /// Each call waits for the next round of gossip, and rounds are at least 10 ms apart by default. To send many
    /// events quickly, make the calls concurrently.
    ///
    /// # Errors
    /// Fails if the event is too large or the node has left the cluster.
    pub async fn user_event(
        &self,
        name: impl Into<String>,
        payload: impl Into<Bytes>,
        coalesce: bool,
    ) -> Result<(), Error> {
        let (name, payload) = (name.into(), payload.into());
        self.done(Command::UserEvent { name, payload, coalesce }).await
    }

    /// Sends a query to the cluster, and returns a stream of acknowledgments and responses.
    ///
    /// By default, the stream ends when every live member that matches the query's filters has responded. If you set a
    /// [timeout](QueryParams::timeout), the stream stays open for that long, because members that this node does not
    /// know yet may also respond. You can stop reading at any time.
    ///
    /// ```
    /// use tidings_core::{Config, Event, QueryParams};
    /// use tidings_tokio::{Notice, Options, QueryItem, spawn_with_events};
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let config = Config::local("a", "127.0.0.1:0".parse()?);
    /// let (node, mut events) = spawn_with_events(config, Options::default())?;
    /// let mut answers = node.query(QueryParams { name: "uptime".into(), ..QueryParams::default() }).await?;
    ///
    /// // The sender receives its own query, too.
    /// while let Some(notice) = events.next().await {
    ///     if let Notice::Event(event) = notice
    ///         && let Event::Query(query) = &*event
    ///     {
    ///         node.respond(query.id, "3 days").await?;
    ///         break;
    ///     }
    /// }
    /// let answer = answers.next().await;
    /// assert_eq!(answer, Some(QueryItem::Response { from: "a".into(), payload: "3 days".into() }));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails if the query is too large, its name is reserved, or this node has too many open queries.
    pub async fn query(&self, params: QueryParams) -> Result<QueryStream, Error> {
        // As in Serf, there is room for an ack and a response from every member.
        let (sender, receiver) = answers(self.shared.events_max.max(2 * self.view().len()));
        match self.submit(Command::Query(Box::new(params)), Some(sender), None).await? {
            Reply::QueryStarted { id, timeout } => Ok(QueryStream::new(id, timeout, receiver)),
            other => unexpected(&other),
        }
    }

    /// Responds to a query that this node received as an [`Event::Query`](tidings_core::Event::Query).
    ///
    /// # Errors
    /// Fails if the query has expired, this node has already responded, or the response is too large.
    pub async fn respond(&self, id: QueryId, payload: impl Into<Bytes>) -> Result<(), Error> {
        self.done(Command::Respond { id, payload: payload.into() }).await
    }

    /// Tells the sender of a query that this node will not respond, so that the query can end sooner. See
    /// [`Command::Decline`].
    ///
    /// # Errors
    /// Fails if the query has expired or this node has already responded.
    pub async fn decline(&self, id: QueryId) -> Result<(), Error> {
        self.done(Command::Decline { id }).await
    }

    /// Returns the time remaining until `moment` on the node's clock, or zero if `moment` has passed. Use it for times
    /// in events, such as a query's [`deadline`](tidings_core::Query::deadline).
    #[must_use]
    pub fn time_until(&self, moment: Time) -> Duration {
        moment.since(self.shared.clock.now())
    }

    /// Changes this node's tags, and broadcasts them to the cluster. `delete` lists the names of tags to remove. `set`
    /// lists name-value pairs to add or overwrite afterward. If `replace` is true, all existing tags are removed first.
    ///
    /// # Errors
    /// Fails if the encoded tags exceed 512 bytes, or if the broadcast times out. After a timeout, the new tags remain
    /// in effect.
    pub async fn update_tags(
        &self,
        delete: Vec<String>,
        set: Vec<(String, String)>,
        replace: bool,
    ) -> Result<(), Error> {
        self.done(Command::UpdateTags { delete, set, replace }).await
    }

    /// Changes or lists the gossip encryption keys of all members.
    ///
    /// # Errors
    /// [`CommandError::Keys`] if the operation did not succeed on every member. The error contains a
    /// [`KeyReport`] with the details.
    pub async fn keys(&self, command: KeyCommand) -> Result<KeyReport, Error> {
        match self.command(Command::Keys(command)).await? {
            Reply::Keys(report) => Ok(*report),
            other => unexpected(&other),
        }
    }

    /// Sends a raw [`Command`] to the node and returns the reply. If the command is a query, its responses go to all
    /// subscribers as [`Event::Answer`](tidings_core::Event::Answer).
    ///
    /// # Errors
    /// Fails if the node rejects the command or has stopped. [`Command::Request`] is always rejected: use
    /// [`ask_member`](Self::ask_member) instead.
    pub async fn command(&self, command: Command) -> Result<Reply, Error> {
        if let Command::Request(_) = command {
            let words =
                "Handle::command cannot return the response of another member: use Handle::ask_member";
            return Err(CommandError::Invalid(words.to_owned()).into());
        }
        self.submit(command, None, None).await
    }

    /// Returns an immutable snapshot of the current member list, without blocking or locking.
    #[must_use]
    pub fn view(&self) -> Arc<View> {
        Arc::clone(&self.shared.views.load().0)
    }

    /// Returns an immutable snapshot of the registry (the members' services, health checks and properties), without
    /// blocking or locking.
    #[must_use]
    pub fn registry(&self) -> Arc<RegistryView> {
        Arc::clone(&self.shared.views.load().1)
    }

    /// The [`view`](Self::view) and the [`registry`](Self::registry) of one moment.
    #[doc(hidden)]
    #[must_use]
    pub fn views(&self) -> Arc<(Arc<View>, Arc<RegistryView>)> {
        self.shared.views.load_full()
    }

    /// Returns a receiver that is notified whenever the [member list](Self::view) or the [service
    /// registry](Self::registry) changes. The channel closes when the node stops.
    ///
    /// Call this method once for each task, instead of cloning the receiver. Tokio wakes the clones of one receiver in a
    /// random order, which a simulation cannot replay.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    /// Estimates how many members this node can reach, including itself, from how many of its recent probes were
    /// acknowledged. After a network partition, the estimate drops before the [member list](Self::view) shows any
    /// failures. See [`Node::reachable_members`].
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn reachable_members(&self) -> Result<usize, Error> {
        let shared = self.shared.clone();
        self.inspect(move |node| node.reachable_members(shared.clock.now())).await
    }

    /// Returns statistics about the node's current state.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn stats(&self) -> Result<Stats, Error> {
        self.inspect(Node::stats).await
    }

    /// Returns a snapshot of the node's protocol metrics.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn metrics(&self) -> Result<Metrics, Error> {
        self.inspect(|node| node.metrics().clone()).await
    }

    /// Returns the node's counts of socket errors and dropped datagrams, without blocking.
    #[must_use]
    pub fn socket_metrics(&self) -> SocketMetrics {
        self.shared.counters.snapshot()
    }

    /// Returns the address that this node currently advertises to other members. It can differ from the configured
    /// address if the host's IP address has changed.
    #[must_use]
    pub fn advertised(&self) -> SocketAddr {
        self.view().local().map_or(self.config().advertise, |member| member.addr())
    }

    /// Returns the address that the node bound at startup. If you requested port 0, this has the assigned port.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.shared.local_addr
    }

    /// Returns the node's configuration, with the advertised IP address and port that were chosen at startup.
    #[must_use]
    pub fn config(&self) -> &Arc<Config> {
        &self.shared.config
    }

    /// A number that differs between calls, members and runs, and replays whenever the node does. It is not a secret.
    #[doc(hidden)]
    #[must_use]
    pub fn next_seed(&self) -> u64 {
        self.shared.next_seed.fetch_add(1, Ordering::Relaxed)
    }

    /// Calls `inspector` with the [`Node`] in the node's task, and returns the result.
    ///
    /// Keep the closure short, because it blocks the node. If the closure panics, the panic resumes in the caller and
    /// the node keeps running.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn inspect<T: Send + 'static>(
        &self,
        inspector: impl FnOnce(&Node) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let (sender, receiver) = oneshot::channel();
        let inspector = Box::new(move |node: &Node| {
            let _ = sender.send(catch_unwind(AssertUnwindSafe(|| inspector(node))));
        });
        self.send(Request::Inspect(inspector), receiver).await?.or_else(|panic| resume_unwind(panic))
    }

    /// Subscribes to the node's future events, and its [warnings so far](crate::Notice::DataDirWarning). If the node has already stopped, the subscription yields nothing.
    #[must_use]
    pub fn subscribe(&self) -> Events {
        self.events.subscribe()
    }

    /// Like [`subscribe`](Self::subscribe), without [`Notice::Decision`](crate::Notice::Decision).
    #[doc(hidden)]
    #[must_use]
    pub fn subscribe_without_decisions(&self) -> Events {
        self.events.subscribe_without_decisions()
    }

    /// Stops the node without leaving the cluster, and waits until its sockets and its actor's storage are closed. You
    /// can call this on a node that has already stopped.
    ///
    /// The node first sends the responses that you have already given. It waits at most 2 s for their receivers, so `Ok`
    /// does not mean that every response has arrived.
    ///
    /// # Errors
    /// [`Error::Panicked`] or [`Error::Storage`] if the node had already stopped because of a panic or a failed write.
    /// [`Error::NotSaved`] if its last write failed or hangs.
    pub async fn shutdown(&self) -> Result<(), Error> {
        // If this fails, the node has ended already.
        let _ = self.requests.send(Request::Shutdown).await;
        match self.ended().await {
            Error::Stopped => Ok(()),
            error => Err(error),
        }
    }

    /// Leaves the cluster, then stops the node even if leaving failed. If a leave is already in progress, waits for
    /// that leave and returns its result.
    ///
    /// # Errors
    /// The errors of [`Handle::leave`], or [`Error::Stopped`] if the node was shut down before it finished leaving.
    pub async fn leave_and_shutdown(&self) -> Result<(), Error> {
        // If this fails, the node has ended already.
        let _ = self.requests.send(Request::LeaveAndShutdown).await;
        match (self.ended().await, self.shared.left.get()) {
            (Error::Stopped, Some(left)) => Ok(left.clone()?),
            (error, _) => Err(error),
        }
    }

    /// Waits until the node has stopped, for whatever reason, and returns the cause.
    ///
    /// After a normal shutdown, the cause is [`Error::Stopped`].
    pub async fn ended(&self) -> Error {
        self.ended.wait().await
    }

    async fn done(&self, command: Command) -> Result<(), Error> {
        self.command(command).await.map(|_| ())
    }

    pub(crate) async fn submit(
        &self,
        command: Command,
        answers: Option<AnswerSender>,
        member_answer: Option<oneshot::Sender<MemberAnswer>>,
    ) -> Result<Reply, Error> {
        let (reply, receiver) = oneshot::channel();
        let waiting = CommandWaiter { reply, answers, member_answer };
        Ok(self.send(Request::Command { command, waiting }, receiver).await??)
    }

    pub(crate) async fn send<T>(&self, request: Request, receiver: oneshot::Receiver<T>) -> Result<T, Error> {
        if self.requests.send(request).await.is_ok()
            && let Ok(answer) = receiver.await
        {
            return Ok(answer);
        }
        Err(self.ended().await)
    }
}

fn unexpected(reply: &Reply) -> ! {
    panic!("the node's reply does not match the command: {reply:?}")
}
