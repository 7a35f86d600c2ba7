//! The application's handle to a running node.

mod registry;

use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidings_core::registry::RegistryView;
use tidings_core::requests::RequestCommand;
use tidings_core::{
    Command, CommandError, Config, JoinFailure, KeyCommand, KeyReport, Metrics, Node, QueryId, QueryParams,
    RemovalReport, Reply, Seeds, Stats, Time, View,
};
use tokio::sync::{broadcast, mpsc, oneshot, watch};

use crate::error::Error;
use crate::events::{AnswerSender, Events, Notice, QueryStream, answers};
use crate::metrics::SocketMetrics;
use crate::requests::MemberAnswer;
use crate::task::{CommandWaiter, EndWatcher, Request, Shared};

/// The result of a join.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Joined {
    /// Addresses that answered and whose state was merged; at least one, unless none was given.
    pub contacted: usize,
    /// Addresses that did not.
    pub failures: Vec<JoinFailure>,
}

/// A running node, as its application holds it: cheap to clone, usable from any task.
///
/// The node runs until [`Handle::shutdown`] or until the last handle is dropped; both stop it at once, without leaving:
/// other members detect it as failed. Call [`Handle::leave`] first to leave gracefully.
///
/// In an address conflict the other members vote, and the node that loses emits
/// [`Event::NameLost`](tidings_core::Event::NameLost): shut it down then, without leaving.
///
/// Any call may be cancelled. A command that was already sent is still executed.
#[derive(Clone, Debug)]
#[must_use = "the node stops when its last handle is dropped"]
pub struct Handle {
    pub(crate) requests: mpsc::Sender<Request>,
    /// Weak, so that subscriptions end with the node and not with the last handle.
    pub(crate) events: broadcast::WeakSender<Notice>,
    pub(crate) ended: EndWatcher,
    /// Signalled after the view or the registry has changed. Closes when the node ends.
    pub(crate) changed: watch::Receiver<()>,
    pub(crate) shared: Arc<Shared>,
}

impl Handle {
    /// Joins a cluster through any of these addresses (`[node-name/]host[:port]`; the default port is this node's). All
    /// are tried. With `replay`, user events older than the join are delivered.
    ///
    /// # Errors
    /// [`CommandError::Join`] if none worked, and [`CommandError::OnlyItself`] if no other member answered; the node is as it
    /// was. [`CommandError::NameTaken`]: a living member has the name of this one.
    pub async fn join(&self, addresses: Vec<String>, replay: bool) -> Result<Joined, Error> {
        self.joined(Command::Join { addresses, replay }).await
    }

    /// Sets the seed addresses, at which the node looks for its cluster until it stops or gets others: nodes and networks
    /// may come up in any order, at any time. [`Event::SeedsTried`](tidings_core::Event::SeedsTried) reports each round.
    ///
    /// # Errors
    /// The node has left.
    pub async fn seek(&self, seeds: Seeds) -> Result<(), Error> {
        self.done(Command::Seek(seeds)).await
    }

    /// Rejoins through members known earlier (`name/address`), one by one until one answers.
    ///
    /// # Errors
    /// As for [`Handle::join`].
    pub async fn rejoin(&self, addresses: Vec<String>) -> Result<Joined, Error> {
        self.joined(Command::Rejoin { addresses }).await
    }

    async fn joined(&self, command: Command) -> Result<Joined, Error> {
        match self.command(command).await? {
            Reply::Joined { contacted, failures } => Ok(Joined { contacted, failures }),
            other => unexpected(&other),
        }
    }

    /// Leaves gracefully: returns when the leave has been broadcast, or has timed out. The node keeps running, with the
    /// status left, until it is shut down.
    ///
    /// # Errors
    /// [`CommandError::LeaveInProgress`] and the like.
    pub async fn leave(&self) -> Result<(), Error> {
        self.done(Command::Leave).await
    }

    /// Announces that this process is about to end, and that another one will replace it. Call it before
    /// [`shutdown`](Self::shutdown): members then wait 10 s for the next process, instead of declaring this one failed
    /// within 3 s.
    ///
    /// # Errors
    /// [`Error::Stopped`].
    pub async fn announce_restart(&self) -> Result<(), Error> {
        self.done(Command::AnnounceRestart).await
    }

    /// Marks a failed member as left; with `prune` it is forgotten everywhere at once.
    ///
    /// # Errors
    /// [`CommandError::UnknownMember`], or [`CommandError::RemovalTimedOut`] if the broadcast timed out.
    pub async fn force_leave(&self, node: impl Into<String>, prune: bool) -> Result<(), Error> {
        self.done(Command::ForceLeave { node: node.into(), prune }).await
    }

    /// Removes a member, or with `prune` forgets it, on all members, and reports their final view of it. That takes a
    /// second or two; for a member that has just died, until its failure is detected. A live member refutes, and stays.
    ///
    /// # Errors
    /// [`CommandError::UnknownMember`]: no member knows the name.
    pub async fn remove(&self, node: impl Into<String>, prune: bool) -> Result<RemovalReport, Error> {
        match self.command(Command::Remove { node: node.into(), prune }).await? {
            Reply::Removed(report) => Ok(*report),
            other => unexpected(&other),
        }
    }

    /// Sends a user event to all members. With `coalesce`, receivers may merge events of one name into the newest.
    ///
    /// When this returns, the event has been sent to the first members, which gossip it, so the program may exit. (An
    /// event larger than a packet is fetched from this node, which must then run a moment longer.)
    ///
    /// # Errors
    /// It is too large, or the node has left.
    pub async fn user_event(
        &self,
        name: impl Into<String>,
        payload: impl Into<Bytes>,
        coalesce: bool,
    ) -> Result<(), Error> {
        let (name, payload) = (name.into(), payload.into());
        self.done(Command::UserEvent { name, payload, coalesce }).await
    }

    /// Sends a query; the stream yields acks and responses as they arrive.
    ///
    /// It ends when every live member that matches has answered. With an explicit [time-out](QueryParams::timeout) it
    /// lasts that long, since members not yet known here may answer; the caller may stop reading earlier.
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
    /// It is too large, its name is reserved, or too many queries are open.
    pub async fn query(&self, params: QueryParams) -> Result<QueryStream, Error> {
        // As in Serf, there is room for an ack and a response from every member.
        let (sender, receiver) = answers(self.shared.events_max.max(2 * self.view().len()));
        match self.request(Command::Query(Box::new(params)), Some(sender), None).await? {
            Reply::QueryStarted { id, timeout } => Ok(QueryStream::new(id, timeout, receiver)),
            other => unexpected(&other),
        }
    }

    /// Answers a query that came as [`Event::Query`](tidings_core::Event::Query).
    ///
    /// # Errors
    /// The query has expired, it was answered already, or the answer is too large.
    pub async fn respond(&self, id: QueryId, payload: impl Into<Bytes>) -> Result<(), Error> {
        self.done(Command::Respond { id, payload: payload.into() }).await
    }

    /// [Declines](tidings_core::Command::Decline) a query, so that its originator does not wait for this member.
    ///
    /// # Errors
    /// The query has expired, or it was answered already.
    pub async fn decline(&self, id: QueryId) -> Result<(), Error> {
        self.done(Command::Decline { id }).await
    }

    /// Sends a request to the application of another member, which reads its requests from
    /// [`Options::requests`](crate::Options::requests). Both need
    /// [`requests.enabled`](tidings_core::config::Requests::enabled). The body is opaque. The member must accept the
    /// request `within` this time; its answer may take longer.
    ///
    /// ```
    /// use std::time::Duration;
    /// use tidings_core::Config;
    /// use tidings_tokio::{Options, mpsc, spawn};
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let config = |name| -> Result<Config, std::net::AddrParseError> {
    ///     let mut config = Config::local(name, "127.0.0.1:0".parse()?);
    ///     config.registry.enabled = true;
    ///     config.requests.enabled = true;
    ///     Ok(config)
    /// };
    /// let (sender, mut requests) = mpsc::channel(8);
    /// let mut options = Options::default();
    /// options.requests = Some(sender);
    /// let a = spawn(config("a")?, options)?;
    /// let b = spawn(config("b")?, Options::default())?;
    /// b.join(vec![a.local_addr().to_string()], false).await?;
    ///
    /// let answer = b.ask_member("a", "uptime", Duration::from_secs(5)).await?;
    /// let request = requests.recv().await.expect("the node runs");
    /// assert_eq!((&*request.from, &request.body[..]), ("b", &b"uptime"[..]));
    /// request.reply.answer("3 days");
    /// assert_eq!(answer.whole().await?, "3 days");
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`CommandError::Request`]: it was not sent.
    pub async fn ask_member(
        &self,
        member: impl Into<String>,
        body: impl Into<Bytes>,
        within: Duration,
    ) -> Result<MemberAnswer, Error> {
        self.send_request(RequestCommand::Ask { member: member.into(), body: body.into(), within }).await
    }

    /// As [`ask_member`](Self::ask_member), but the member may be this node, which must then respond `within` that
    /// time.
    #[doc(hidden)]
    pub async fn ask_any_member(
        &self,
        member: &str,
        body: Bytes,
        within: Duration,
    ) -> Result<MemberAnswer, Error> {
        if member != self.config().name {
            return self.ask_member(member, body, within).await;
        }
        self.send_request(RequestCommand::Send { member: member.into(), body, timeout: within }).await
    }

    async fn send_request(&self, command: RequestCommand) -> Result<MemberAnswer, Error> {
        let (sender, receiver) = oneshot::channel();
        match self.request(Command::Request(command), None, Some(sender)).await? {
            Reply::Asked { .. } => receiver.await.map_err(|_| Error::Stopped),
            other => unexpected(&other),
        }
    }

    /// How long it is until a moment that an event names, as a query does with its
    /// [`deadline`](tidings_core::Query::deadline); zero: it has passed.
    #[must_use]
    pub fn time_until(&self, moment: Time) -> Duration {
        moment.since(self.shared.clock.now())
    }

    /// Changes this node's tags: removes the keys in `delete`, then sets those in `set`. With `replace`, every tag that
    /// is not in `set` is removed.
    ///
    /// # Errors
    /// They are too large; or the broadcast timed out, in which case they are still changed.
    pub async fn update_tags(
        &self,
        delete: Vec<String>,
        set: Vec<(String, String)>,
        replace: bool,
    ) -> Result<(), Error> {
        self.done(Command::UpdateTags { delete, set, replace }).await
    }

    /// Changes or lists the encryption keys of all members.
    ///
    /// # Errors
    /// [`CommandError::Keys`] with the report, if not every member did it.
    pub async fn keys(&self, command: KeyCommand) -> Result<KeyReport, Error> {
        match self.command(Command::Keys(command)).await? {
            Reply::Keys(report) => Ok(*report),
            other => unexpected(&other),
        }
    }

    /// Any command. The answers of a query sent this way come as [`Event::Answer`](tidings_core::Event::Answer) to all
    /// subscribers.
    ///
    /// # Errors
    /// The node rejects the command, or has stopped.
    pub async fn command(&self, command: Command) -> Result<Reply, Error> {
        if let Command::Request(_) = command {
            let words =
                "Handle::command cannot return the response of another member: use Handle::ask_member";
            return Err(CommandError::Invalid(words.to_owned()).into());
        }
        self.request(command, None, None).await
    }

    /// The members as they are now. Never waits, takes no lock; the copy never changes.
    #[must_use]
    pub fn view(&self) -> Arc<View> {
        Arc::clone(&self.shared.views.load().0)
    }

    /// What the registry knows now. Never waits, takes no lock; the copy never changes.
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

    /// Signals each later change of [`view`](Self::view) or [`registry`](Self::registry), until the node ends.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<()> {
        let mut changed = self.changed.clone();
        changed.mark_unchanged();
        changed
    }

    /// Estimates how many members this one reaches, itself included: see [`Node::reachable_members`]. After a partition it
    /// falls sooner than the number of living members in the [view](Self::view).
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn reachable_members(&self) -> Result<usize, Error> {
        let shared = self.shared.clone();
        self.inspect(move |node| node.reachable_members(shared.clock.now())).await
    }

    /// Statistics of the node's current state.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn stats(&self) -> Result<Stats, Error> {
        self.inspect(Node::stats).await
    }

    /// The node's counters.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn metrics(&self) -> Result<Metrics, Error> {
        self.inspect(|node| node.metrics().clone()).await
    }

    /// Counters of socket errors and drops. Never waits.
    #[must_use]
    pub fn socket_metrics(&self) -> SocketMetrics {
        self.shared.counters.snapshot()
    }

    /// The address that other members use now. It differs from the configured one once that of the host has changed.
    #[must_use]
    pub fn advertised(&self) -> SocketAddr {
        self.view().local().map_or(self.config().advertise, |member| member.addr())
    }

    /// The address listened on at the start, with the real port.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.shared.local_addr
    }

    /// The configuration in force, with the address really advertised.
    #[must_use]
    pub fn config(&self) -> &Arc<Config> {
        &self.shared.config
    }

    /// Runs a closure on the node's task. The node waits for it: be brief. If it panics, the panic resumes in the caller
    /// and the node keeps running.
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

    /// Subscribes to events from now on. Subscribing after the node's end gives an empty
    /// subscription.
    #[must_use]
    pub fn subscribe(&self) -> Events {
        match self.events.upgrade() {
            Some(events) => Events::new(events.subscribe()),
            None => Events::ended(),
        }
    }

    /// Stops the node at once, without leaving. On return its sockets and its actor's storage are closed.
    /// Stopping a stopped node is fine.
    ///
    /// # Errors
    /// [`Error::Panicked`] or [`Error::Storage`] if that had ended the node.
    pub async fn shutdown(&self) -> Result<(), Error> {
        // If this fails, the node has ended already.
        let _ = self.requests.send(Request::Shutdown).await;
        match self.ended().await {
            Error::Stopped => Ok(()),
            error => Err(error),
        }
    }

    /// Leaves, then stops, even if the leave fails. A call during a leave waits for that leave, and returns its result.
    ///
    /// # Errors
    /// Those of [`Handle::leave`]; the node is stopped all the same. [`Error::Stopped`] if it was stopped
    /// before it had left.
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
    /// [`Error::Stopped`] is the normal end.
    pub async fn ended(&self) -> Error {
        self.ended.wait().await
    }

    async fn done(&self, command: Command) -> Result<(), Error> {
        self.command(command).await.map(|_| ())
    }

    pub(crate) async fn request(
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
