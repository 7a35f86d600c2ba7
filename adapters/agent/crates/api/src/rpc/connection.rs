//! One RPC connection: executes requests in order, interleaves stream records, and bounds the client's memory use.

use std::fmt::Arguments;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tidings_agent_access::{Caller, Credentials, Identity};
use tidings_agent_runtime::log::Level;
use tidings_agent_runtime::util::clients::Client;
use tidings_agent_runtime::util::socket::Socket;
use tidings_client::protocol::{
    Command, Message as _, ObjectBuffer, RequestHeader, ResponseHeader, error_text,
};
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use super::Shared;
use super::auth::{Admission, CheckedKey};
use super::records::{self, PendingQueries, RecordStream, RecordStreams};

/// Maximum bytes of a request object: enough for a full table of routers with ordinary names.
const OBJECT_BYTES_MAX: usize = 4 << 20;
/// The limit before the handshake and authentication.
const UNAUTHENTICATED_BYTES_MAX: usize = 4 << 10;
/// Bytes of requests read ahead of the one that is carried out, besides one object.
const AHEAD_BYTES_MAX: usize = 32 << 10;
/// Backpressure: above this many unsent bytes, requests and streams pause.
const UNSENT_BYTES_MAX: usize = 256 << 10;
/// The capacity that an empty output buffer retains.
const IDLE_CAPACITY: usize = 32 << 10;
/// Time-out for the handshake and authentication.
const HANDSHAKE_TIME: Duration = Duration::from_secs(10);
/// Total bytes of all clients' incomplete requests. Above it, a client that exceeds its read-ahead is disconnected.
const UNFINISHED_BYTES_MAX: usize = 64 << 20;
/// A client that has begun a request has this long to finish it.
const REQUEST_TIME: Duration = Duration::from_secs(60);
/// Above this many unread bytes, a client must read within [`REQUEST_TIME`]. Below it, a client may pause indefinitely.
const UNREAD_BYTES_MAX: usize = 1 << 20;
/// Time-out for each write after the client has closed its sending side.
const DRAIN_TIME: Duration = Duration::from_secs(10);
const READ_BYTES: usize = 4096;

/// A pending request. Its effect is not cancelled when the connection closes.
pub(super) type RequestFuture = Pin<Box<dyn Future<Output = Done> + Send>>;

/// The result of a request.
#[derive(Default)]
pub(super) struct Done {
    /// Empty: it succeeded.
    pub(super) error: String,
    /// The encoded body of the response; empty: none.
    pub(super) body: Vec<u8>,
    pub(super) stream: Option<RecordStream>,
    /// The query that need not be remembered any more.
    pub(super) answered: Option<u64>,
    /// The agent has left the cluster, and ends when this is dropped.
    pub(super) left: Option<oneshot::Sender<()>>,
    /// The request was `auth`, whose response depends on this.
    pub(super) auth: Option<CheckedKey>,
}

/// Closes the connection without a further response.
pub(super) struct Close;

/// The state of a client's connection apart from its socket.
pub(super) struct Connection<'a> {
    pub(super) shared: &'a Arc<Shared>,
    /// The client's address, for the log.
    pub(super) from: String,
    pub(super) streams: RecordStreams,
    pub(super) queries: PendingQueries,
    pub(super) handshake_done: bool,
    pub(super) admission: Admission,
    pub(super) key_changes: watch::Receiver<String>,
    pub(super) credentials: Credentials,
    /// The client's rights at its last command or record.
    pub(super) caller: Caller,
    inbox: ObjectBuffer,
    object_bytes_max: usize,
    out: Vec<u8>,
    /// Bytes at the start of `out` that are sent already.
    sent: usize,
    /// The last header. As in Serf, a header without a command repeats it.
    header: RequestHeader,
    /// The command whose body comes next.
    awaiting: Option<Command>,
    pending: Option<(u64, RequestFuture)>,
    /// Nothing more is read; what is complete is still answered.
    ending: bool,
    /// The agent has left and waits for this to be dropped.
    left: Option<oneshot::Sender<()>>,
    /// This connection's share of `Shared::unfinished`.
    counted: usize,
    /// When the incomplete request began.
    begun: Option<Instant>,
    /// When the client last read, or had nothing to read.
    last_read: Instant,
}

/// Serves a client until it disconnects or is evicted.
pub(super) async fn serve(socket: &Socket, client: &Client, shared: &Arc<Shared>) {
    let mut connection = Connection::new(client.from.clone(), socket, shared);
    let mut closing = shared.closing.subscribe();
    let _ = tokio::select! {
        end = connection.run(socket, client) => end,
        () = client.evicted() => Err(Close),
        _ = closing.wait_for(|closing| *closing) => Err(Close),
    };
}

impl Drop for Connection<'_> {
    fn drop(&mut self) {
        self.shared.unfinished.fetch_sub(self.counted, Ordering::Relaxed);
    }
}

impl<'a> Connection<'a> {
    fn new(from: String, socket: &Socket, shared: &'a Arc<Shared>) -> Self {
        let key_changes = shared.auth_key.subscribe();
        let is_open = key_changes.borrow().is_empty();
        let credentials = match socket {
            // The permissions of the file decide.
            Socket::Unix(_) if is_open => Credentials { identity: Identity::Host, from: None },
            _ => Credentials {
                identity: Identity::Anonymous,
                from: socket.peer_addr().ok().map(|addr| addr.ip()),
            },
        };
        Connection {
            shared,
            from,
            streams: RecordStreams::default(),
            queries: PendingQueries::default(),
            handshake_done: false,
            admission: if is_open { Admission::Open } else { Admission::None },
            key_changes,
            credentials,
            caller: Caller::default(),
            inbox: ObjectBuffer::new(UNAUTHENTICATED_BYTES_MAX),
            object_bytes_max: UNAUTHENTICATED_BYTES_MAX,
            out: Vec::new(),
            sent: 0,
            header: RequestHeader::default(),
            awaiting: None,
            pending: None,
            ending: false,
            left: None,
            counted: 0,
            begun: None,
            last_read: Instant::now(),
        }
    }

    async fn run(&mut self, socket: &Socket, client: &Client) -> Result<(), Close> {
        let handshake_deadline = Instant::now() + HANDSHAKE_TIME;
        loop {
            if !self.has_unsent() {
                self.last_read = Instant::now();
            }
            if matches!(self.admission, Admission::Token) && !self.inbox.is_empty() {
                self.shared.control.gate().load(self.credentials.identity).await;
            }
            self.follow_key();
            self.execute_requests();
            self.count()?;
            if self.has_unsent() {
                // Most responses fit the socket's buffer, so try without waiting for readiness.
                if let Ok(n) = socket.try_write(&self.out[self.sent..]) {
                    self.sent(n);
                    continue;
                }
            } else if self.pending.is_none() && (self.ending || self.left.is_some()) {
                return Ok(());
            }
            client.on_activity(self.has_unsent() || self.pending.is_some() || self.streams.len() > 0);
            self.wait(socket, handshake_deadline).await?;
        }
    }

    /// Counts what has arrived of an unfinished request.
    fn count(&mut self) -> Result<(), Close> {
        let bytes = self.inbox.spare().len();
        let before = std::mem::replace(&mut self.counted, bytes);
        let all = &self.shared.unfinished;
        let others = all.fetch_add(bytes, Ordering::Relaxed).saturating_sub(before);
        all.fetch_sub(before, Ordering::Relaxed);
        if bytes > before && bytes > AHEAD_BYTES_MAX && others + bytes > UNFINISHED_BYTES_MAX {
            return Err(self.close_on(format_args!(
                "closing connection: incomplete requests from clients are using too \
                much memory"
            )));
        }
        Ok(())
    }

    /// The client's next deadline, and the message to log if it passes.
    fn deadline(&mut self, handshake: Instant) -> Option<(Instant, &'static str)> {
        let must_authenticate = match self.admission {
            // A connection that has lost access still gets the response to its last request, which may be the reload.
            Admission::None => !self.ending,
            Admission::NextKey(_) => self.pending.is_none(),
            Admission::Open | Admission::Key(_) | Admission::Token => false,
        };
        if !self.handshake_done || must_authenticate {
            return Some((
                handshake,
                "Timed out waiting for handshake or authentication, closing connection:",
            ));
        }
        if self.out.len() - self.sent > UNREAD_BYTES_MAX {
            return Some((
                self.last_read + REQUEST_TIME,
                "Client is not reading its responses, closing connection:",
            ));
        }
        let awaited = self.awaiting.is_some() || !self.inbox.is_empty();
        if self.ending || self.pending.is_some() || !self.has_room() || !awaited {
            self.begun = None;
            return None;
        }
        let begun = *self.begun.get_or_insert_with(Instant::now);
        Some((begun + REQUEST_TIME, "Timed out reading a request, closing connection:"))
    }

    /// Waits for one I/O event, result, record or time-out, and handles it.
    async fn wait(&mut self, socket: &Socket, handshake_deadline: Instant) -> Result<(), Close> {
        let deadline = self.deadline(handshake_deadline);
        let unsent = self.has_unsent();
        let room = self.has_room();
        let may_read = !self.ending && self.inbox.spare().len() < self.object_bytes_max + AHEAD_BYTES_MAX;
        let has_streams = self.streams.len() > 0;
        let must_drain = unsent && self.ending;
        tokio::select! {
            result = socket.write(&self.out[self.sent..]), if unsent => {
                self.sent(result.map_err(|_| Close)?);
            }
            result = read(socket, &mut self.inbox), if may_read => {
                self.ending = result.map_err(|_| Close)? == 0;
            }
            (seq, done) = finished(&mut self.pending), if self.pending.is_some() => {
                self.pending = None;
                self.finish(seq, done);
            }
            (seq, record) = std::future::poll_fn(|context| self.streams.poll(context)), if room => {
                if let Some(record) = self.visible(record)? {
                    records::encode(seq, record, &mut self.queries, &mut self.out);
                }
            }
            () = self.caller.changed(), if has_streams => self.on_token_change()?,
            Ok(()) = self.key_changes.changed() => self.on_key_change(),
            text = passed(deadline) => {
                self.shared.client_log.write(Level::Warn, format_args!("{text} {}", self.from));
                return Err(Close);
            }
            () = tokio::time::sleep(DRAIN_TIME), if must_drain => return Err(Close),
        }
        Ok(())
    }

    fn has_unsent(&self) -> bool {
        self.sent < self.out.len()
    }

    fn has_room(&self) -> bool {
        self.out.len() - self.sent < UNSENT_BYTES_MAX
    }

    fn sent(&mut self, n: usize) {
        self.sent += n;
        self.last_read = Instant::now();
        if !self.has_unsent() {
            self.sent = 0;
            self.out.clear();
            // A single large answer must not keep its memory for ever.
            self.out.shrink_to(IDLE_CAPACITY);
        }
    }

    /// Executes complete requests in order, until one is pending or the output buffer is full.
    fn execute_requests(&mut self) {
        while self.pending.is_none() && self.left.is_none() && self.has_room() {
            let end = match self.inbox.next_object() {
                Ok(None) => return,
                Ok(Some(object)) => self.on_object(&object),
                Err(error) => Err(self.close_on(format_args!("failed to decode request: {error}"))),
            };
            if end.is_err() {
                self.end();
            }
        }
    }

    /// Stops all streams and discards the remaining input. The connection closes once earlier responses are sent.
    pub(super) fn end(&mut self) {
        self.ending = true;
        self.inbox = ObjectBuffer::new(UNAUTHENTICATED_BYTES_MAX);
        self.streams = RecordStreams::default();
    }

    fn on_object(&mut self, object: &[u8]) -> Result<(), Close> {
        self.begun = None;
        let Some(command) = self.awaiting.take() else { return self.on_header(object) };
        match command.decode_request(object) {
            Ok(request) => self.execute_if_allowed(self.header.seq, request),
            Err(error) => Err(self.close_on(format_args!("decode of {} failed: {error}", command.as_str()))),
        }
    }

    fn on_header(&mut self, object: &[u8]) -> Result<(), Close> {
        let header = RequestHeader::decode(object)
            .map_err(|error| self.close_on(format_args!("failed to decode request header: {error}")))?;
        if !header.command.is_empty() || header.seq != 0 {
            self.header = header;
        }
        let (word, seq) = (self.header.command.as_str(), self.header.seq);
        self.shared.commands.fetch_add(1, Ordering::Relaxed);
        let command = Command::from_word(word);
        if !self.handshake_done && command != Some(Command::Handshake) {
            self.respond(seq, error_text::HANDSHAKE_REQUIRED);
            return Err(Close);
        }
        // Any body is then parsed as a header, which Serf's clients expect.
        if !self.is_admitted() && !matches!(command, Some(Command::Auth | Command::Handshake)) {
            self.respond(seq, error_text::AUTHENTICATION_REQUIRED);
            return Ok(());
        }
        match command {
            None => {
                self.respond(seq, error_text::UNSUPPORTED_COMMAND);
                Err(Close)
            }
            Some(command) if command.has_body() => {
                self.awaiting = Some(command);
                Ok(())
            }
            Some(command) => {
                let request = command.decode_request(&[]).map_err(|_| Close)?;
                self.execute_if_allowed(seq, request)
            }
        }
    }

    /// Allows larger requests once the client is authenticated.
    pub(super) fn raise_limits(&mut self) {
        if self.handshake_done && self.is_admitted() && self.object_bytes_max != OBJECT_BYTES_MAX {
            let mut inbox = ObjectBuffer::new(OBJECT_BYTES_MAX);
            inbox.extend(self.inbox.spare());
            self.inbox = inbox;
            self.object_bytes_max = OBJECT_BYTES_MAX;
        }
    }

    pub(super) fn respond(&mut self, seq: u64, error: &str) {
        ResponseHeader { error: error.to_owned(), seq }.encode(&mut self.out);
    }

    /// Appends a response with an encoded body.
    pub(super) fn respond_with(&mut self, seq: u64, body: &[u8]) {
        self.respond(seq, "");
        self.out.extend_from_slice(body);
    }

    pub(super) fn append(&mut self, body: &[u8]) {
        self.out.extend_from_slice(body);
    }

    /// Starts a request that may finish later. The next request waits for it.
    pub(super) fn later(&mut self, seq: u64, pending: impl Future<Output = Done> + Send + 'static) {
        let mut pending: RequestFuture = Box::pin(pending);
        // Polls immediately, so that the request takes effect even if the client disconnects.
        match pending.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(done) => self.finish(seq, done),
            Poll::Pending => self.pending = Some((seq, pending)),
        }
    }

    /// Appends the response to a request that took time.
    fn finish(&mut self, seq: u64, done: Done) {
        if let Some(checked) = done.auth {
            return self.finish_auth(seq, checked);
        }
        self.respond(seq, &done.error);
        self.out.extend_from_slice(&done.body);
        if let Some(id) = done.answered {
            self.queries.forget(id);
        }
        if let Some(stream) = done.stream {
            self.streams.add(stream);
        }
        self.left = done.left;
    }

    /// Logs why the connection must be closed.
    pub(super) fn close_on(&self, problem: Arguments<'_>) -> Close {
        self.shared.client_log.write(Level::Err, format_args!("{problem} client={}", self.from));
        Close
    }
}

async fn read(socket: &Socket, inbox: &mut ObjectBuffer) -> std::io::Result<usize> {
    let spare = inbox.spare();
    spare.reserve(READ_BYTES);
    socket.read(spare).await
}

/// Waits for the deadline, if any, and returns its message.
async fn passed(deadline: Option<(Instant, &'static str)>) -> &'static str {
    let Some((deadline, text)) = deadline else { return std::future::pending().await };
    tokio::time::sleep_until(deadline).await;
    text
}

/// Waits for the pending request; not to be called without one.
async fn finished(pending: &mut Option<(u64, RequestFuture)>) -> (u64, Done) {
    match pending {
        Some((seq, pending)) => (*seq, pending.as_mut().await),
        None => std::future::pending().await,
    }
}
