//! The pending requests of a connection, by sequence number.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};

use crate::error::Error;
use crate::protocol::{Malformed, Message, QueryRecord, QueryRecordKind, ResponseHeader, error_text};

/// An answer to a plain request: the agent's error text, empty if none, and the body, if any.
pub(crate) struct RpcResponse {
    pub(crate) error: String,
    pub(crate) body: Option<Bytes>,
}

/// What both ends of a subscription see.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    /// Records that found the queue full.
    pub(crate) missed: AtomicU64,
    /// Either side ended it cleanly.
    pub(crate) ended: AtomicBool,
}

/// The sending end of a subscription.
pub(crate) struct Feed {
    pub(crate) records: mpsc::Sender<Bytes>,
    pub(crate) tally: Arc<Tally>,
    /// A query ends with a final record; a stream ends when it is stopped.
    pub(crate) is_query: bool,
}

impl Feed {
    /// Hands a record on; false if it was the last.
    fn push(&self, record: Bytes) -> bool {
        if self.is_query && is_done(&record) {
            self.tally.ended.store(true, Ordering::Release);
            return false;
        }
        if let Err(mpsc::error::TrySendError::Full(_)) = self.records.try_send(record) {
            self.tally.missed.fetch_add(1, Ordering::Relaxed);
        }
        true
    }
}

/// Whether this is a query's final record. A malformed one is left to the receiver.
fn is_done(record: &[u8]) -> bool {
    QueryRecord::decode(record).is_ok_and(|record| record.kind == QueryRecordKind::Done)
}

enum PendingReply {
    /// For an answer; with a body if one follows its header.
    Answer { to: oneshot::Sender<RpcResponse>, has_body: bool },
    /// For the answer that starts a subscription.
    Start { to: oneshot::Sender<RpcResponse>, feed: Feed },
    /// For records.
    Records(Feed),
    /// For the answer to the stop of this dropped subscription.
    Stop { of: u64 },
}

/// Stopped subscriptions whose number is remembered.
const STOPPED_MAX: usize = 64;

/// The pending requests. All fail when the connection closes.
pub(crate) struct Table(Mutex<State>);

enum State {
    Open(Open),
    /// With the decoding error, if that was the cause.
    Ended(Option<Malformed>),
}

#[derive(Default)]
struct Open {
    waiting: BTreeMap<u64, PendingReply>,
    /// The subscriptions stopped last. Serf's agent answers a stop at once, and sends afterwards the
    /// records that were queued before it.
    stopped: VecDeque<u64>,
}

impl Open {
    fn end(&mut self, seq: u64) {
        if let Some(PendingReply::Records(feed)) = self.waiting.remove(&seq) {
            feed.tally.ended.store(true, Ordering::Release);
            self.stopped.truncate(STOPPED_MAX - 1);
            self.stopped.push_front(seq);
        }
    }
}

/// What the connection's reader has to do with a header.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// Nothing follows; the header was delivered.
    Header,
    /// A body or record follows.
    Body(u64, String),
}

impl Table {
    pub(crate) fn new() -> Self {
        Table(Mutex::new(State::Open(Open::default())))
    }

    /// Expects an answer to `seq`. False when the connection has ended.
    pub(crate) fn expect_answer(&self, seq: u64, to: oneshot::Sender<RpcResponse>, has_body: bool) -> bool {
        self.insert(seq, PendingReply::Answer { to, has_body })
    }

    /// Expects a subscription to start. False when the connection has ended.
    pub(crate) fn expect_records(&self, seq: u64, to: oneshot::Sender<RpcResponse>, feed: Feed) -> bool {
        self.insert(seq, PendingReply::Start { to, feed })
    }

    /// Expects the answer to the stop of a dropped subscription. False when the connection has ended.
    pub(crate) fn expect_stop(&self, seq: u64, of: u64) -> bool {
        self.insert(seq, PendingReply::Stop { of })
    }

    /// Ends a subscription cleanly.
    pub(crate) fn end(&self, seq: u64) {
        if let State::Open(open) = &mut *self.lock() {
            open.end(seq);
        }
    }

    /// Fails all pending requests. The first cause is kept.
    pub(crate) fn close(&self, cause: Option<Malformed>) {
        let mut state = self.lock();
        if let State::Open(_) = *state {
            *state = State::Ended(cause);
        }
    }

    /// The error for requests on a closed connection.
    pub(crate) fn close_error(&self) -> Error {
        match *self.lock() {
            State::Ended(Some(cause)) => Error::Garbled(cause),
            _ => Error::Closed,
        }
    }

    /// Takes a header in, and delivers it if nothing follows.
    ///
    /// # Errors
    /// The header matches no request, so the type of the next object is unknown.
    pub(crate) fn on_header(&self, header: ResponseHeader) -> Result<Next, Malformed> {
        let ResponseHeader { error, seq } = header;
        let mut state = self.lock();
        let State::Open(open) = &mut *state else { return Err(Malformed::Type) };
        match open.waiting.get(&seq) {
            Some(PendingReply::Answer { has_body: true, .. }) if is_followed(&error) => {
                return Ok(Next::Body(seq, error));
            }
            Some(PendingReply::Records(_)) if error.is_empty() => return Ok(Next::Body(seq, error)),
            Some(_) => {}
            // An agent that requires authentication takes the body for a second request of the same number and refuses
            // that as well (`adapters/agent/docs/control.md#errors`).
            None if !error.is_empty() => return Ok(Next::Header),
            None if open.stopped.contains(&seq) => return Ok(Next::Body(seq, error)),
            None => return Err(Malformed::Type),
        }
        match open.waiting.remove(&seq) {
            Some(PendingReply::Answer { to, .. }) => _ = to.send(RpcResponse { error, body: None }),
            Some(PendingReply::Start { to, feed }) => {
                if error.is_empty() {
                    open.waiting.insert(seq, PendingReply::Records(feed));
                }
                let _ = to.send(RpcResponse { error, body: None });
            }
            Some(PendingReply::Stop { of }) => open.end(of),
            Some(PendingReply::Records(_)) | None => {}
        }
        Ok(Next::Header)
    }

    /// Delivers the body or record that followed a header.
    pub(crate) fn on_body(&self, seq: u64, error: String, body: Bytes) {
        let mut state = self.lock();
        let State::Open(Open { waiting, .. }) = &mut *state else { return };
        let is_over = match waiting.get(&seq) {
            Some(PendingReply::Records(feed)) => !feed.push(body.clone()),
            _ => true,
        };
        if is_over && let Some(PendingReply::Answer { to, .. }) = waiting.remove(&seq) {
            let _ = to.send(RpcResponse { error, body: Some(body) });
        }
    }

    fn insert(&self, seq: u64, waiting: PendingReply) -> bool {
        let mut state = self.lock();
        let State::Open(open) = &mut *state else { return false };
        open.waiting.insert(seq, waiting);
        true
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // Nothing under the lock can panic half-way through a change.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether a body follows an answer with this error: it does, unless the command was not looked at.
fn is_followed(error: &str) -> bool {
    !matches!(
        error,
        error_text::AUTHENTICATION_REQUIRED
            | error_text::HANDSHAKE_REQUIRED
            | error_text::UNSUPPORTED_COMMAND
    )
}
