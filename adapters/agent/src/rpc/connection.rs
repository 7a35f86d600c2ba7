//! One client: requests in their order, records in between, and bounds on all that it can make
//! the agent hold.

use std::fmt::Arguments;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tidings_client::protocol::{
    Command, Message as _, ObjectBuffer, RequestHeader, ResponseHeader, error_text,
};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::Shared;
use super::feed::{self, PendingQueries, Record, RecordStream, RecordStreams};
use crate::clients::Client;
use crate::log::Level;
use crate::socket::Socket;

/// Bytes of one request object: a table of all routers that an agent takes over, if their names are not
/// among the longest.
const OBJECT_BYTES_MAX: usize = 4 << 20;
/// The same for a client that has not shaken hands and shown its key.
const UNAUTHENTICATED_BYTES_MAX: usize = 4 << 10;
/// Bytes of requests read ahead of the one that is carried out, besides one object.
const AHEAD_BYTES_MAX: usize = 32 << 10;
/// While this much waits to be sent, no request is taken up and no record added.
const UNSENT_BYTES_MAX: usize = 256 << 10;
/// Room for answers that a connection keeps while it has none.
const KEPT_BYTES_MAX: usize = 32 << 10;
/// A client has this long to finish its handshake and to show its key.
const HANDSHAKE_TIME: Duration = Duration::from_secs(10);
/// Bytes of unfinished requests that all clients together may have sent. Who has sent more than it may read ahead is
/// then cut off.
const UNFINISHED_BYTES_MAX: usize = 64 << 20;
/// A client that has begun a request has this long to finish it.
const REQUEST_TIME: Duration = Duration::from_secs(60);
/// A client that waits for answers of more than this many bytes has as long to take the next piece. Who takes less can
/// be paused.
const UNTAKEN_BYTES_MAX: usize = 1 << 20;
/// A client that has finished sending has this long to take the rest of its answers, a piece each.
const DRAIN_TIME: Duration = Duration::from_secs(10);
const READ_BYTES: usize = 4096;

/// A request that takes time; it goes on when the connection is closed meanwhile.
pub(super) type RequestFuture = Pin<Box<dyn Future<Output = Done> + Send>>;

/// What came of a request.
#[derive(Default)]
pub(super) struct Done {
    /// Empty: it succeeded.
    pub(super) error: String,
    /// The encoded body of the response; empty: none.
    pub(super) body: Vec<u8>,
    pub(super) feed: Option<RecordStream>,
    /// The query that need not be remembered any more.
    pub(super) answered: Option<u64>,
    /// The agent has left the cluster, and ends when this is dropped.
    pub(super) left: Option<oneshot::Sender<()>>,
}

/// Why a connection ends; the client is told nothing more.
pub(super) struct Close;

/// The state of a client's connection apart from its socket.
pub(super) struct Connection<'a> {
    pub(super) shared: &'a Arc<Shared>,
    /// Who it is, for the log.
    pub(super) from: String,
    pub(super) feeds: RecordStreams,
    pub(super) queries: PendingQueries,
    pub(super) handshake_done: bool,
    pub(super) authenticated: bool,
    inbox: ObjectBuffer,
    object_bytes_max: usize,
    out: Vec<u8>,
    /// Bytes at the start of `out` that are sent already.
    sent: usize,
    /// The last header: one without command repeats it, as in the original.
    header: RequestHeader,
    /// The command whose body comes next.
    awaiting: Option<Command>,
    pending: Option<(u64, RequestFuture)>,
    /// Nothing more is read; what is complete is still answered.
    ending: bool,
    /// The agent has left and waits for this to be dropped.
    left: Option<oneshot::Sender<()>>,
    /// Bytes in `inbox`, as they are counted with those of all clients.
    counted: usize,
    /// Since when the end of a request is awaited.
    begun: Option<Instant>,
    /// When the client took something last, or had nothing to take.
    took: Instant,
}

/// Serves a client until it goes or has to.
pub(super) async fn serve(socket: &Socket, client: &Client, shared: &Arc<Shared>) {
    let mut connection = Connection::new(client.from.clone(), shared);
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
    fn new(from: String, shared: &'a Arc<Shared>) -> Self {
        Connection {
            shared,
            from,
            feeds: RecordStreams::default(),
            queries: PendingQueries::default(),
            handshake_done: false,
            authenticated: shared.auth_key.is_empty(),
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
            took: Instant::now(),
        }
    }

    async fn run(&mut self, socket: &Socket, client: &Client) -> Result<(), Close> {
        let handshake_deadline = Instant::now() + HANDSHAKE_TIME;
        loop {
            if !self.has_unsent() {
                self.took = Instant::now();
            }
            self.take_up_requests();
            self.count()?;
            if self.has_unsent() {
                // Most answers fit the socket's buffer: no need to ask whether it is ready.
                if let Ok(n) = socket.try_write(&self.out[self.sent..]) {
                    self.sent(n);
                    continue;
                }
            } else if self.pending.is_none() && (self.ending || self.left.is_some()) {
                return Ok(());
            }
            client.on_activity(self.has_unsent() || self.pending.is_some() || self.feeds.len() > 0);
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
            self.complain(format_args!("no room for so many unfinished requests, closing"));
            return Err(Close);
        }
        Ok(())
    }

    /// When the client has to have done something, and what is said of it if it has not.
    fn deadline(&mut self, handshake: Instant) -> Option<(Instant, &'static str)> {
        if !(self.handshake_done && self.authenticated) {
            return Some((handshake, "No handshake or key in time, closing:"));
        }
        if self.out.len() - self.sent > UNTAKEN_BYTES_MAX {
            return Some((self.took + REQUEST_TIME, "An answer is not read, closing:"));
        }
        let awaited = self.awaiting.is_some() || !self.inbox.is_empty();
        if self.ending || self.pending.is_some() || !self.has_room() || !awaited {
            self.begun = None;
            return None;
        }
        let begun = *self.begun.get_or_insert_with(Instant::now);
        Some((begun + REQUEST_TIME, "A request is not finished in time, closing:"))
    }

    /// Waits for one thing to happen and does it.
    async fn wait(&mut self, socket: &Socket, handshake_deadline: Instant) -> Result<(), Close> {
        let deadline = self.deadline(handshake_deadline);
        let unsent = self.has_unsent();
        let room = self.has_room();
        let may_read = !self.ending && self.inbox.spare().len() < self.object_bytes_max + AHEAD_BYTES_MAX;
        let must_drain = unsent && self.ending;
        tokio::select! {
            result = socket.write(&self.out[self.sent..]), if unsent => {
                self.sent(result.map_err(|_| Close)?);
            }
            result = read(socket, &mut self.inbox), if may_read => {
                self.ending = result.map_err(|_| Close)? == 0;
            }
            done = finished(&mut self.pending), if self.pending.is_some() => {
                let (seq, done) = done;
                self.pending = None;
                self.finish(seq, done);
            }
            (seq, record) = next_record(&mut self.feeds), if room => {
                feed::encode(seq, record, &mut self.queries, &mut self.out);
            }
            text = passed(deadline) => {
                self.shared.complaints.tell(Level::Warn, format_args!("{text} {}", self.from));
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
        self.took = Instant::now();
        if !self.has_unsent() {
            self.sent = 0;
            self.out.clear();
            // A single large answer must not keep its memory for ever.
            self.out.shrink_to(KEPT_BYTES_MAX);
        }
    }

    /// Carries out complete requests, one after another, until one takes time or there is no room
    /// for answers.
    fn take_up_requests(&mut self) {
        while self.pending.is_none() && self.left.is_none() && self.has_room() {
            let end = match self.inbox.next_object() {
                Ok(None) => return,
                Ok(Some(object)) => self.on_object(&object),
                Err(error) => {
                    self.complain(format_args!("failed to decode request: {error}"));
                    Err(Close)
                }
            };
            if end.is_err() {
                // What was said before is still sent; the rest of the input is not looked at.
                self.ending = true;
                self.inbox = ObjectBuffer::new(UNAUTHENTICATED_BYTES_MAX);
                self.feeds = RecordStreams::default();
            }
        }
    }

    fn on_object(&mut self, object: &[u8]) -> Result<(), Close> {
        self.begun = None;
        let Some(command) = self.awaiting.take() else { return self.on_header(object) };
        match command.decode_request(object) {
            Ok(request) => self.execute(self.header.seq, request),
            Err(error) => {
                self.complain(format_args!("decode of {} failed: {error}", command.as_str()));
                Err(Close)
            }
        }
    }

    fn on_header(&mut self, object: &[u8]) -> Result<(), Close> {
        let header = match RequestHeader::decode(object) {
            Ok(header) => header,
            Err(error) => {
                self.complain(format_args!("failed to decode request header: {error}"));
                return Err(Close);
            }
        };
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
        // The body, if there is one, is taken for a header: clients know it that way.
        if !self.authenticated && !matches!(command, Some(Command::Auth | Command::Handshake)) {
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
                self.execute(seq, request)
            }
        }
    }

    /// Takes larger requests from a client that is no stranger any more.
    pub(super) fn raise_limits(&mut self) {
        if self.handshake_done && self.authenticated && self.object_bytes_max != OBJECT_BYTES_MAX {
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

    /// Begins what may be finished later; the next request waits.
    pub(super) fn later(&mut self, seq: u64, pending: impl Future<Output = Done> + Send + 'static) {
        let mut pending: RequestFuture = Box::pin(pending);
        // At once: a client may be gone the next moment, and what it asked for is done all the same.
        match pending.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(done) => self.finish(seq, done),
            Poll::Pending => self.pending = Some((seq, pending)),
        }
    }

    /// Appends the response to a request that took time.
    fn finish(&mut self, seq: u64, done: Done) {
        self.respond(seq, &done.error);
        self.out.extend_from_slice(&done.body);
        if let Some(id) = done.answered {
            self.queries.forget(id);
        }
        if let Some(feed) = done.feed {
            self.feeds.add(feed);
        }
        self.left = done.left;
    }

    pub(super) fn complain(&self, problem: Arguments<'_>) {
        self.shared.complaints.tell(Level::Err, format_args!("{problem} client={}", self.from));
    }
}

async fn read(socket: &Socket, inbox: &mut ObjectBuffer) -> std::io::Result<usize> {
    let spare = inbox.spare();
    spare.reserve(READ_BYTES);
    socket.read(spare).await
}

/// Waits for a deadline, if there is one; what is said of it.
async fn passed(deadline: Option<(Instant, &'static str)>) -> &'static str {
    match deadline {
        Some((deadline, text)) => {
            tokio::time::sleep_until(deadline).await;
            text
        }
        None => std::future::pending().await,
    }
}

/// Waits for the pending request; not to be called without one.
async fn finished(pending: &mut Option<(u64, RequestFuture)>) -> (u64, Done) {
    match pending {
        Some((seq, pending)) => (*seq, pending.as_mut().await),
        None => std::future::pending().await,
    }
}

async fn next_record(feeds: &mut RecordStreams) -> (u64, Record) {
    std::future::poll_fn(|context| feeds.poll(context)).await
}
