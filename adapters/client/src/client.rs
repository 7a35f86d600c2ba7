//! The client: one method per command.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};

use crate::connection::{Outgoing, drive};
use crate::dial::dial;
use crate::error::Error;
use crate::pending::{Feed, RpcResponse, Table, Tally};
use crate::protocol::{
    Auth, Call, CallResponse, Coordinate, CoordinateResponse, Event, ForceLeave, GetCoordinate, Handshake,
    Join, JoinResponse, KeyRequest, KeyResponse, LogRecord, Member, MembersFiltered, MembersResponse,
    Message, MicroApp, Monitor, Query, QueryRecord, Request, Respond, Router, StatsResponse, Stop, Stream,
    StreamRecord, Tags, VERSION,
};
use crate::subscription::Subscription;

/// Timeouts and size limits for an RPC connection. Pass them to [`Client::connect_with`].
///
/// ```
/// use std::time::Duration;
/// use tidings_client::Limits;
///
/// let mut limits = Limits::default();
/// limits.connect = Duration::from_secs(1);
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Limits {
    /// Timeout for each step of connecting: the DNS lookup, each connection attempt, and the handshake. The default is
    /// 10 s.
    pub connect: Duration,
    /// Timeout for writing one request. The default is 10 s.
    pub write: Duration,
    /// Maximum size in bytes of one message from the agent, such as the member list. A larger message closes the
    /// connection. The default is 128 MiB.
    pub object_bytes_max: usize,
    /// Maximum number of unread records (events, log lines or query responses) that each [`Subscription`] buffers.
    /// Further records are dropped. The default is 512.
    pub records_max: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            connect: Duration::from_secs(10),
            write: Duration::from_secs(10),
            // Fits the largest member list with the largest tags.
            object_bytes_max: 128 << 20,
            records_max: 512,
        }
    }
}

/// Capacity of the write queue; further callers wait.
const OUTGOING_MAX: usize = 64;

/// An RPC connection to a Tidings or Serf agent. Clones share the connection and can send requests concurrently.
///
/// The client waits for responses with no timeout, because some commands, such as `leave`, can take a long time.
/// Dropping all clones and subscriptions closes the connection.
#[derive(Clone, Debug)]
pub struct Client {
    inner: Arc<Inner>,
}

/// What clones and subscriptions share.
pub(crate) struct Inner {
    outgoing: mpsc::Sender<Outgoing>,
    pub(crate) table: Arc<Table>,
    /// The number of the last request.
    seq: AtomicU64,
    records_max: usize,
}

impl std::fmt::Debug for Inner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Inner").field("seq", &self.seq).finish_non_exhaustive()
    }
}

impl Client {
    /// Connects to an agent and performs the RPC handshake. `addr` is `host:port`, or a socket file such as
    /// `unix:///run/tidings.sock`. `auth_key` is the secret from the agent's `rpc_auth` setting, or `None` to skip
    /// authentication.
    ///
    /// Must be called inside a tokio runtime with I/O and time enabled.
    ///
    /// # Errors
    /// [`Error::Dial`] if the agent cannot be reached, [`Error::Silent`] if the handshake times out, or
    /// [`Error::Agent`] if the agent rejects `auth_key`.
    pub async fn connect(addr: &str, auth_key: Option<&str>) -> Result<Client, Error> {
        Client::connect_with(addr, auth_key, Limits::default()).await
    }

    /// Like [`connect`](Self::connect), but with custom timeouts and size limits.
    ///
    /// # Errors
    /// The same errors as [`connect`](Self::connect).
    pub async fn connect_with(addr: &str, auth_key: Option<&str>, limits: Limits) -> Result<Client, Error> {
        let halves = dial(addr, limits.connect).await?;
        let (outgoing, requests) = mpsc::channel(OUTGOING_MAX);
        let table = Arc::new(Table::new());
        let connection = drive(halves, requests, Arc::clone(&table), limits.object_bytes_max, limits.write);
        tokio::spawn(connection);
        let seq = AtomicU64::new(0);
        // A channel of capacity 0 panics.
        let records_max = limits.records_max.max(1);
        let client = Client { inner: Arc::new(Inner { outgoing, table, seq, records_max }) };
        let greeting = client.inner.greet(auth_key);
        tokio::time::timeout(limits.connect, greeting).await.unwrap_or(Err(Error::Silent))?;
        Ok(client)
    }

    /// Broadcasts a user event (an application-defined name and payload) to all members of the cluster.
    ///
    /// # Errors
    /// [`Error::Agent`] if the event is too large.
    pub async fn user_event(&self, event: Event) -> Result<(), Error> {
        self.inner.request(&Request::Event(event)).await
    }

    /// Changes a member's status from `failed` to `left`, so that the cluster stops trying to reconnect to it. `node`
    /// is the member's name. If `prune` is true, also deletes the member from the member list immediately.
    ///
    /// # Errors
    /// [`Error::Agent`] if the agent could not broadcast the change.
    pub async fn force_leave(&self, node: &str, prune: bool) -> Result<(), Error> {
        self.inner.request(&Request::ForceLeave(ForceLeave { node: node.to_owned(), prune })).await
    }

    /// Makes the agent join a cluster through the given addresses, and returns the number of addresses that the agent
    /// contacted successfully. If `replay` is true, the agent's event handlers and subscribers also receive recent user
    /// events from before the join.
    ///
    /// # Errors
    /// [`Error::Agent`] if no address could be joined.
    pub async fn join(&self, addresses: Vec<String>, replay: bool) -> Result<i64, Error> {
        let request = Request::Join(Join { existing: addresses, replay });
        Ok(self.inner.request_body::<JoinResponse>(&request).await?.num)
    }

    /// Returns all members that the agent knows, in no particular order.
    ///
    /// # Errors
    /// [`Error::Closed`] if the connection is closed, or [`Error::Agent`] if the agent rejects the request.
    pub async fn members(&self) -> Result<Vec<Member>, Error> {
        Ok(self.inner.request_body::<MembersResponse>(&Request::Members).await?.members)
    }

    /// Returns the members whose name, status and tags match the regular expressions in `filter`.
    ///
    /// # Errors
    /// [`Error::Closed`] if a regular expression is invalid, because the agent then closes the connection.
    pub async fn members_filtered(&self, filter: MembersFiltered) -> Result<Vec<Member>, Error> {
        Ok(self.inner.request_body::<MembersResponse>(&Request::MembersFiltered(filter)).await?.members)
    }

    /// Makes the agent leave its cluster gracefully and exit.
    ///
    /// # Errors
    /// [`Error::Agent`] if the agent is already leaving.
    pub async fn leave(&self) -> Result<(), Error> {
        self.inner.request(&Request::Leave).await
    }

    /// Changes the agent's tags: removes the keys in `delete`, then adds or updates the tags in `set`.
    ///
    /// # Errors
    /// [`Error::Agent`] if the resulting tags would be too large.
    pub async fn update_tags(&self, set: BTreeMap<String, String>, delete: Vec<String>) -> Result<(), Error> {
        self.inner.request(&Request::Tags(Tags { tags: set, delete_tags: delete })).await
    }

    /// Returns the agent's statistics as key-value pairs, grouped by section.
    ///
    /// # Errors
    /// [`Error::Closed`] if the connection is closed, or [`Error::Agent`] if the agent rejects the request.
    pub async fn stats(&self) -> Result<StatsResponse, Error> {
        self.inner.request_body(&Request::Stats).await
    }

    /// Returns a member's network coordinate, for estimating round-trip times, or `None` if the agent has no coordinate
    /// for that member.
    ///
    /// # Errors
    /// [`Error::Closed`] if the connection is closed, or [`Error::Agent`] if the agent rejects the request.
    pub async fn coordinate(&self, node: &str) -> Result<Option<Coordinate>, Error> {
        let request = Request::GetCoordinate(GetCoordinate { node: node.to_owned() });
        let response: CoordinateResponse = self.inner.request_body(&request).await?;
        Ok(response.ok.then_some(response.coord))
    }

    /// Installs a base64-encoded gossip encryption key on all members.
    ///
    /// # Errors
    /// [`Error::Keys`] with each node's response if any of them failed.
    pub async fn install_key(&self, key: &str) -> Result<KeyResponse, Error> {
        self.keys(&Request::InstallKey(KeyRequest { key: key.to_owned() })).await
    }

    /// Makes all members encrypt gossip with the given base64-encoded key, which must already be installed.
    ///
    /// # Errors
    /// The same errors as [`install_key`](Self::install_key).
    pub async fn use_key(&self, key: &str) -> Result<KeyResponse, Error> {
        self.keys(&Request::UseKey(KeyRequest { key: key.to_owned() })).await
    }

    /// Removes a base64-encoded gossip encryption key from all members.
    ///
    /// # Errors
    /// The same errors as [`install_key`](Self::install_key).
    pub async fn remove_key(&self, key: &str) -> Result<KeyResponse, Error> {
        self.keys(&Request::RemoveKey(KeyRequest { key: key.to_owned() })).await
    }

    /// Lists the gossip encryption keys in the cluster, with the number of members that have each key.
    ///
    /// # Errors
    /// The same errors as [`install_key`](Self::install_key).
    pub async fn list_keys(&self) -> Result<KeyResponse, Error> {
        self.keys(&Request::ListKeys).await
    }

    /// Returns the applications that registered with the agent as providers or consumers of services. Applications
    /// register through an optional REST API that emulates Blued, a service discovery agent based on Serf.
    ///
    /// # Errors
    /// [`Error::Agent`] if the agent's REST API (`-rest-addr`) is not enabled. [`Error::Closed`] if the agent does not
    /// support the command, which is the case for Serf agents.
    pub async fn micro_apps(&self) -> Result<Vec<MicroApp>, Error> {
        self.inner.request_body(&Request::ListMicroApps).await
    }

    /// Returns the agent's routing table: for each service, the addresses of the applications ([`MicroApp`]) that
    /// provide it.
    ///
    /// # Errors
    /// The same errors as [`micro_apps`](Self::micro_apps).
    pub async fn routers(&self) -> Result<Vec<Router>, Error> {
        self.inner.request_body(&Request::ListRouters).await
    }

    /// Adds routes to the agent. Each [`Router`] lists the addresses at which one service is available. To copy
    /// routes between agents, call [`routers`](Self::routers) on one agent and pass the result to the other.
    ///
    /// # Errors
    /// The same errors as [`micro_apps`](Self::micro_apps).
    pub async fn update_routers(&self, routers: Vec<Router>) -> Result<(), Error> {
        self.inner.request(&Request::UpdateRouters(routers)).await
    }

    /// Reloads the agent's configuration, and waits until it is applied.
    ///
    /// # Errors
    /// [`Error::Agent`] if the new configuration cannot be applied. The old configuration then stays in effect.
    /// [`Error::Closed`] if the agent does not support the command, which is the case for Serf agents.
    pub async fn reload(&self) -> Result<(), Error> {
        self.inner.request(&Request::Reload).await
    }

    /// Runs an operation of a Tidings agent's control API (its JSON management interface). `operation` is the
    /// operation's name, such as `members`. `body` contains the arguments as JSON, and the result is also JSON. The
    /// operations are listed in `adapters/agent/docs/control.md`.
    ///
    /// # Errors
    /// [`Error::Agent`] if the operation fails. [`Error::Closed`] if the agent does not support the command, which is
    /// the case for Serf agents.
    pub async fn call(&self, operation: &str, body: impl Into<Bytes>) -> Result<Bytes, Error> {
        let request = Request::Call(Call { name: operation.to_owned(), body: body.into() });
        Ok(self.inner.request_body::<CallResponse>(&request).await?.body)
    }

    /// Responds to a query. `id` comes from a [`StreamRecord::Query`] that this connection received through
    /// [`stream`](Self::stream).
    ///
    /// # Errors
    /// [`Error::Agent`] if the query is unknown, has expired or already has a response, or if `payload` is too large.
    pub async fn respond(&self, id: u64, payload: Bytes) -> Result<(), Error> {
        self.inner.request(&Request::Respond(Respond { id, payload })).await
    }

    /// Subscribes to the agent's future events. `event_type` is a comma-separated list of event types, such as
    /// `member-join,user:deploy,query`, or `*` for all events. `user:deploy` selects only the user events named
    /// `deploy`.
    ///
    /// # Errors
    /// [`Error::Agent`] when the list holds an unknown event type.
    pub async fn stream(&self, event_type: &str) -> Result<Subscription<StreamRecord>, Error> {
        let request = Request::Stream(Stream { event_type: event_type.to_owned() });
        self.inner.subscribe(&request, true).await
    }

    /// Subscribes to the agent's log at `log_level` and above. The agent sends its recent log lines, followed by new
    /// lines as they are written. Each connection can have only one log subscription.
    ///
    /// # Errors
    /// [`Error::Agent`] if the level is unknown, or if this connection already subscribes to the log.
    pub async fn monitor(&self, log_level: &str) -> Result<Subscription<LogRecord>, Error> {
        let request = Request::Monitor(Monitor { log_level: log_level.to_owned() });
        self.inner.subscribe(&request, true).await
    }

    /// Sends a query to the cluster, and returns a subscription that yields acknowledgments and responses until the
    /// query ends.
    ///
    /// # Errors
    /// [`Error::Agent`] if the query is too large, or if its name is reserved for internal queries.
    pub async fn query(&self, query: Query) -> Result<Subscription<QueryRecord>, Error> {
        self.inner.subscribe(&Request::Query(query), false).await
    }

    async fn keys(&self, request: &Request) -> Result<KeyResponse, Error> {
        let RpcResponse { error, body } = self.inner.exchange(request, true).await?;
        let report = body.map(|body| KeyResponse::decode(&body)).transpose()?;
        match report {
            Some(report) if error.is_empty() => Ok(report),
            Some(report) => Err(Error::Keys { error, report }),
            None => Err(Error::Agent(error)),
        }
    }
}

impl Inner {
    async fn greet(&self, auth_key: Option<&str>) -> Result<(), Error> {
        self.request(&Request::Handshake(Handshake { version: VERSION })).await?;
        if let Some(key) = auth_key {
            self.request(&Request::Auth(Auth { auth_key: key.to_owned() })).await?;
        }
        Ok(())
    }

    /// Sends a request whose answer has no body.
    pub(crate) async fn request(&self, request: &Request) -> Result<(), Error> {
        let answer = self.exchange(request, false).await?;
        if answer.error.is_empty() { Ok(()) } else { Err(Error::Agent(answer.error)) }
    }

    /// Sends a request whose answer has a body.
    async fn request_body<M: Message>(&self, request: &Request) -> Result<M, Error> {
        match self.exchange(request, true).await? {
            RpcResponse { error, body: Some(body) } if error.is_empty() => Ok(M::decode(&body)?),
            RpcResponse { error, .. } => Err(Error::Agent(error)),
        }
    }

    async fn exchange(&self, request: &Request, has_body: bool) -> Result<RpcResponse, Error> {
        let (to, answer) = oneshot::channel();
        let (_, failed) = self.send(request, |seq| self.table.expect_answer(seq, to, has_body)).await?;
        self.wait(answer, failed).await
    }

    async fn subscribe<M: Message>(
        self: &Arc<Self>,
        request: &Request,
        must_stop: bool,
    ) -> Result<Subscription<M>, Error> {
        let (to, answer) = oneshot::channel();
        let (records, receiver) = mpsc::channel(self.records_max);
        let tally = Arc::new(Tally::default());
        let feed = Feed { records, tally: Arc::clone(&tally), is_query: !must_stop };
        let (seq, failed) = self.send(request, |seq| self.table.expect_records(seq, to, feed)).await?;
        // Created before the response, so that cancelling the wait stops it as well.
        let mut subscription = Subscription::new(receiver, tally, seq, must_stop, Arc::clone(self));
        let answer = self.wait(answer, failed).await?;
        if answer.error.is_empty() {
            return Ok(subscription);
        }
        subscription.never_started();
        Err(Error::Agent(answer.error))
    }

    /// Queues a request. `expect` is called with its number and returns whether the connection is open.
    ///
    /// Cancel-safe: there is no await between the two.
    async fn send(
        &self,
        request: &Request,
        expect: impl FnOnce(u64) -> bool,
    ) -> Result<(u64, oneshot::Receiver<Error>), Error> {
        let permit = self.outgoing.reserve().await.map_err(|_| self.table.close_error())?;
        let seq = self.next_seq();
        if !expect(seq) {
            return Err(self.table.close_error());
        }
        let mut bytes = Vec::new();
        request.encode(seq, &mut bytes);
        let (failure, failed) = oneshot::channel();
        permit.send(Outgoing { bytes, failure: Some(failure) });
        Ok((seq, failed))
    }

    /// Stops a dropped subscription if the write queue has room; otherwise its records are discarded.
    pub(crate) fn stop_unattended(&self, of: u64) {
        let seq = self.next_seq();
        let mut bytes = Vec::new();
        Request::Stop(Stop { stop: of }).encode(seq, &mut bytes);
        if let Ok(permit) = self.outgoing.try_reserve()
            && self.table.expect_stop(seq, of)
        {
            permit.send(Outgoing { bytes, failure: None });
        }
    }

    /// Waits for the response, or for a write error.
    async fn wait(
        &self,
        answer: oneshot::Receiver<RpcResponse>,
        mut failed: oneshot::Receiver<Error>,
    ) -> Result<RpcResponse, Error> {
        answer.await.map_err(|_| failed.try_recv().unwrap_or_else(|_| self.table.close_error()))
    }

    fn next_seq(&self) -> u64 {
        self.seq.fetch_add(1, Ordering::Relaxed).wrapping_add(1)
    }
}
