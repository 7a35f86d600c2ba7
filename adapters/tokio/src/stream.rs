//! Streams: one task each, which connects, reads slices, writes what waits and closes.
//!
//! The core owns their deadlines. This side bounds what they hold: sockets by permits, unread bytes by the queue of
//! reports, unwritten bytes by a budget for each stream and for all together.

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use tidings_core::StreamId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use crate::accept::Incoming;
use crate::error::os_text;
use crate::runtime::{Alarm, Runtime, Stream};
use crate::task::round_robin::{RoundRobin, only_if};
use crate::udp::{canonical, in_zone};

/// Bytes read at once.
const SLICE: usize = 16 << 10;
/// Minimum charge for a queued write, in bytes: roughly its overhead.
const WRITE_COST: usize = 256;
/// Reports waiting for the node; beyond, streams stop reading.
const REPORTS_MAX: usize = 64;
/// After what is pending was written, how long the peer may take to finish. A response gets [`Limits::linger`] more.
const DRAIN: Duration = Duration::from_secs(1);

/// A message from a stream's task to the node.
#[derive(Debug)]
pub(crate) struct Report {
    pub(crate) id: StreamId,
    pub(crate) notice: StreamNotice,
}

/// The owned form of [`StreamEvent`](tidings_core::StreamEvent).
#[derive(Debug)]
pub(crate) enum StreamNotice {
    Connected,
    Data(Bytes),
    Closed,
    Failed(String),
    /// The peer's port is closed.
    Refused(String),
}

/// Resource limits of streams.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// Streams connected by this node.
    pub(crate) dialled_max: usize,
    /// Bytes waiting to be written on one stream.
    pub(crate) backlog_each_max: usize,
    /// Bytes waiting to be written on all.
    pub(crate) backlog_max: usize,
    /// How long a closed stream may still write.
    pub(crate) linger: Duration,
    /// The zone of the address that the node is bound to.
    pub(crate) zone: u32,
}

/// All open streams, as the node's task sees them.
#[derive(Debug)]
pub(crate) struct Streams<R> {
    runtime: R,
    links: BTreeMap<StreamId, StreamHandle>,
    accepted: u64,
    reporter: mpsc::Sender<Report>,
    pub(crate) reports: mpsc::Receiver<Report>,
    slots: Arc<Semaphore>,
    room: Arc<Semaphore>,
    limits: Limits,
    /// The task of each stream with a response holds a clone, so `responded` closes when they have all ended.
    responding: Option<mpsc::Sender<Infallible>>,
    responded: mpsc::Receiver<Infallible>,
}

/// Controls one stream's task. Dropping it ends the task at once.
#[derive(Debug)]
struct StreamHandle {
    commands: mpsc::UnboundedSender<StreamCommand>,
    room: Arc<Semaphore>,
    has_response: bool,
}

#[derive(Debug)]
enum StreamCommand {
    /// Keep this until the task ends.
    Hold(mpsc::Sender<Infallible>),
    Write(QueuedBytes),
    Close,
}

/// Bytes to write, and the room they occupy until they are dropped.
#[derive(Debug)]
struct QueuedBytes {
    bytes: Bytes,
    _room: [OwnedSemaphorePermit; 2],
}

impl<R: Runtime> Streams<R> {
    pub(crate) fn new(runtime: R, limits: Limits) -> Self {
        let (reporter, reports) = mpsc::channel(REPORTS_MAX);
        let (responding, responded) = mpsc::channel(1);
        Streams {
            responding: Some(responding),
            responded,
            runtime,
            links: BTreeMap::new(),
            accepted: 0,
            reporter,
            reports,
            slots: Arc::new(Semaphore::new(limits.dialled_max)),
            room: Arc::new(Semaphore::new(limits.backlog_max)),
            limits,
        }
    }

    /// Whether the core has not closed this stream; reports about others are of no interest.
    pub(crate) fn is_open(&self, id: StreamId) -> bool {
        self.links.contains_key(&id)
    }

    /// Takes over an accepted connection.
    pub(crate) fn accept(&mut self, incoming: Incoming<R::Stream>) -> StreamId {
        let id = StreamId::accepted(self.accepted);
        self.accepted += 1;
        let worker = self.worker(id, incoming.permit);
        self.runtime.spawn(worker.serve(incoming.stream));
        id
    }

    /// Opens a connection.
    ///
    /// # Errors
    /// Too many are open.
    pub(crate) fn connect(&mut self, id: StreamId, to: SocketAddr) -> Result<(), String> {
        let Ok(permit) = self.slots.clone().try_acquire_owned() else {
            return Err(format!("dial tcp {to}: too many streams open"));
        };
        let worker = self.worker(id, permit);
        self.runtime.spawn(worker.dial(in_zone(to, self.limits.zone)));
        Ok(())
    }

    /// Writes bytes after all earlier ones. Unknown streams have failed already.
    ///
    /// # Errors
    /// The backlog is full; the stream is closed.
    pub(crate) fn send(&mut self, id: StreamId, bytes: Bytes) -> Result<(), String> {
        let Some(link) = self.links.get(&id) else { return Ok(()) };
        let len = bytes.len();
        let room = u32::try_from(len.max(WRITE_COST)).ok().and_then(|permits| {
            let own = link.room.clone().try_acquire_many_owned(permits).ok()?;
            let shared = self.room.clone().try_acquire_many_owned(permits).ok()?;
            Some([own, shared])
        });
        let Some(room) = room else {
            self.links.remove(&id);
            return Err(format!(
                "write: no room in the send buffer for {len} more bytes; the peer is reading too slowly"
            ));
        };
        // Without a receiver the task has failed, and its report is on the way.
        let _ = link.commands.send(StreamCommand::Write(QueuedBytes { bytes, _room: room }));
        Ok(())
    }

    /// Writes what is pending, then closes. Nothing more is reported about this stream.
    pub(crate) fn close(&mut self, id: StreamId) {
        if let Some(link) = self.links.remove(&id) {
            let _ = link.commands.send(StreamCommand::Close);
        }
    }

    /// Makes [`close_all`](Self::close_all) wait for this stream.
    pub(crate) fn mark_response(&mut self, id: StreamId) {
        if let Some((link, token)) = self.links.get_mut(&id).zip(self.responding.as_ref())
            && !std::mem::replace(&mut link.has_response, true)
        {
            let _ = link.commands.send(StreamCommand::Hold(token.clone()));
        }
    }

    /// Closes all streams, and waits until the peers have read those that carry a response.
    pub(crate) async fn close_all(&mut self) {
        for link in std::mem::take(&mut self.links).into_values().filter(|link| link.has_response) {
            let _ = link.commands.send(StreamCommand::Close);
        }
        self.responding = None;
        loop {
            tokio::select! {
                biased;
                _ = self.responded.recv() => return,
                // A task whose report finds no room would never get to its writes.
                _ = self.reports.recv() => {}
            }
        }
    }

    /// Forgets a stream that failed.
    pub(crate) fn forget(&mut self, id: StreamId) {
        self.links.remove(&id);
    }

    fn worker(&mut self, id: StreamId, permit: OwnedSemaphorePermit) -> Worker<R> {
        let (sender, commands) = mpsc::unbounded_channel();
        let room = Arc::new(Semaphore::new(self.limits.backlog_each_max));
        self.links.insert(id, StreamHandle { commands: sender, room, has_response: false });
        Worker {
            runtime: self.runtime.clone(),
            id,
            commands,
            reporter: self.reporter.clone(),
            pending: VecDeque::new(),
            linger: self.limits.linger,
            _permit: permit,
            held: None,
        }
    }
}

/// One stream's task.
#[derive(Debug)]
struct Worker<R> {
    runtime: R,
    id: StreamId,
    commands: mpsc::UnboundedReceiver<StreamCommand>,
    reporter: mpsc::Sender<Report>,
    pending: VecDeque<QueuedBytes>,
    linger: Duration,
    _permit: OwnedSemaphorePermit,
    /// Set if the stream carries a response.
    held: Option<mpsc::Sender<Infallible>>,
}

/// What one attempt to read gave.
enum Slice {
    Data(Bytes),
    End,
    NotReady,
}

/// What woke a stream's task.
enum Wake {
    Command(Option<StreamCommand>),
    Readable,
    Writable,
}

impl<R: Runtime> Worker<R> {
    /// Connects, then serves the connection; a close before that abandons it.
    async fn dial(mut self, to: SocketAddr) {
        let stream = {
            let mut connecting = pin!(self.runtime.connect(to));
            loop {
                tokio::select! {
                    biased;
                    result = &mut connecting => break result,
                    command = self.commands.recv() => match command {
                        Some(StreamCommand::Write(pending)) => self.pending.push_back(pending),
                        Some(StreamCommand::Hold(token)) => self.held = Some(token),
                        Some(StreamCommand::Close) | None => return,
                    },
                }
            }
        };
        match stream {
            Ok(stream) => {
                if self.report(StreamNotice::Connected).await {
                    self.serve(stream).await;
                }
            }
            Err(error) => {
                let text = format!("dial tcp {to}: connect: {}", os_text(&error));
                let is_refused = error.kind() == io::ErrorKind::ConnectionRefused;
                self.report(if is_refused {
                    StreamNotice::Refused(text)
                } else {
                    StreamNotice::Failed(text)
                })
                .await;
            }
        }
    }

    /// Moves bytes both ways until the core closes the stream or it fails.
    async fn serve(mut self, stream: R::Stream) {
        // Messages are written in one piece; waiting for more would only delay them.
        stream.set_nodelay();
        let mut reading = true;
        let mut answered = !self.pending.is_empty();
        let mut buffer = BytesMut::new();
        let mut turns = RoundRobin::default();
        loop {
            let result = match self.wait(&mut turns, &stream, reading).await {
                Wake::Command(command) => match command {
                    Some(StreamCommand::Write(pending)) => {
                        answered = true;
                        self.pending.push_back(pending);
                        Ok(())
                    }
                    Some(StreamCommand::Hold(token)) => {
                        self.held = Some(token);
                        Ok(())
                    }
                    // Rejected before any write: nothing to flush or to wait for.
                    Some(StreamCommand::Close) if !answered => return,
                    Some(StreamCommand::Close) => return self.close(&stream).await,
                    None => return,
                },
                Wake::Readable => match read(&stream, &mut buffer) {
                    Ok(Slice::NotReady) => Ok(()),
                    Ok(Slice::Data(bytes)) => {
                        if !self.report(StreamNotice::Data(bytes)).await {
                            return;
                        }
                        Ok(())
                    }
                    Ok(Slice::End) => {
                        reading = false;
                        if !self.report(StreamNotice::Closed).await {
                            return;
                        }
                        Ok(())
                    }
                    Err(error) => Err(("read", error)),
                },
                Wake::Writable => write(&stream, &mut self.pending).map_err(|error| ("write", error)),
            };
            if let Err((doing, error)) = result {
                let text = failure(&stream, doing, &error);
                self.report(StreamNotice::Failed(text)).await;
                return;
            }
        }
    }

    /// Errors are ignored here, because the next read or write reports them.
    async fn wait(&mut self, turns: &mut RoundRobin, stream: &R::Stream, reading: bool) -> Wake {
        let command = pin!(async { Wake::Command(self.commands.recv().await) });
        let readable = pin!(async {
            only_if(reading).await;
            let _ = stream.readable().await;
            Wake::Readable
        });
        let writable = pin!(async {
            only_if(!self.pending.is_empty()).await;
            let _ = stream.writable().await;
            Wake::Writable
        });
        turns.select([command, readable, writable]).await
    }

    /// Writes what is pending and closes, both within bounds. The alarm is polled first, so that a busy peer cannot
    /// keep the stream open.
    async fn close(mut self, stream: &R::Stream) {
        let mut alarm = self.runtime.alarm();
        alarm.set(self.runtime.now() + self.linger);
        while !self.pending.is_empty() {
            tokio::select! {
                biased;
                () = alarm.rings() => return,
                _ = stream.writable() => if write(stream, &mut self.pending).is_err() {
                    return;
                },
            }
        }
        if stream.finish().is_err() {
            return;
        }
        // Closing with bytes unread would reset the connection, and with it destroy what the peer has
        // not read yet: let it finish first.
        alarm.set(self.runtime.now() + DRAIN);
        let mut scratch = BytesMut::with_capacity(1 << 10);
        loop {
            tokio::select! {
                biased;
                () = alarm.rings() => match self.held.take() {
                    // On a slow link, the end of a response is still in the socket's buffer, and the peer still confirms
                    // the parts that arrive. A shutdown does not wait for that.
                    Some(_) => alarm.set(self.runtime.now() + self.linger),
                    None => return,
                },
                _ = stream.readable() => match stream.try_read(&mut scratch, 1 << 10) {
                    Ok(1..) => scratch.clear(),
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                    Ok(0) | Err(_) => return,
                },
            }
        }
    }

    /// Notifies the node; `false` if it has stopped.
    async fn report(&self, notice: StreamNotice) -> bool {
        self.reporter.send(Report { id: self.id, notice }).await.is_ok()
    }
}

fn read(stream: &impl Stream, buffer: &mut BytesMut) -> io::Result<Slice> {
    // Space is taken only now that there is something to read: idle connections hold none.
    if buffer.capacity() < SLICE / 4 {
        buffer.reserve(SLICE);
    }
    match stream.try_read(buffer, SLICE) {
        Ok(0) => Ok(Slice::End),
        Ok(_) => Ok(Slice::Data(buffer.split().freeze())),
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(Slice::NotReady),
        Err(error) => Err(error),
    }
}

/// Writes as much as the socket takes.
fn write(stream: &impl Stream, pending: &mut VecDeque<QueuedBytes>) -> io::Result<()> {
    while let Some(first) = pending.front_mut() {
        if !first.bytes.is_empty() {
            match stream.try_write(&first.bytes) {
                Ok(written) => first.bytes.advance(written),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        if first.bytes.is_empty() {
            pending.pop_front();
        }
    }
    Ok(())
}

/// A broken stream in Serf's words: `read tcp LOCAL->PEER: read: reason`.
fn failure(stream: &impl Stream, doing: &str, error: &io::Error) -> String {
    let reason = os_text(error);
    match stream.addresses() {
        Some((local, peer)) => {
            format!("{doing} tcp {}->{}: {doing}: {reason}", canonical(local), canonical(peer))
        }
        None => format!("{doing} tcp: {doing}: {reason}"),
    }
}

#[cfg(all(test, feature = "rt"))]
mod tests;
