//! Delivers events to subscribers, and query responses to callers. Neither can block the node.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tidings_core::{AnswerKind, Event, QueryId, Trace};
use tokio::sync::{broadcast, mpsc};

/// What a subscriber reads.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Notice {
    /// An event, shared by all subscribers.
    Event(Arc<Event>),
    /// The node decided something; only when [`Config::trace`](tidings_core::Config::trace) is set.
    Decision(Arc<Trace>),
    /// This many events were dropped because they were not read in time. What follows is newer;
    /// [`Handle::view`](crate::Handle::view) has the current state.
    Missed(u64),
    /// The host no longer has this address, which the node listens on or advertises, and the node cannot move to
    /// another one. Other members cannot reach it.
    AddressLost(IpAddr),
    /// The address that was lost is back.
    AddressRestored(IpAddr),
}

/// A subscription to a node's events, in their order, from the moment of subscribing.
///
/// At most [`Options::events_max`](crate::Options::events_max) events wait; then the oldest are dropped, and the reader
/// gets their number. A subscription does not keep its node running.
///
/// To use it, or a [`QueryStream`], as a `Stream`:
///
/// ```
/// use futures_lite::{StreamExt, stream};
/// # use tidings_core::Config;
/// # use tidings_tokio::{Notice, Options, spawn_with_events};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let config = Config::local("a", "127.0.0.1:0".parse()?);
/// let (node, events) = spawn_with_events(config, Options::default())?;
/// let events = stream::unfold(events, async |mut events| Some((events.next().await?, events)));
///
/// node.shutdown().await?;
/// assert!(matches!(events.collect::<Vec<_>>().await[..], [Notice::Event(_)])); // it saw itself join
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Events {
    receiver: broadcast::Receiver<Notice>,
}

impl Events {
    pub(crate) fn new(receiver: broadcast::Receiver<Notice>) -> Self {
        Events { receiver }
    }

    /// A subscription to a node that has stopped.
    pub(crate) fn ended() -> Self {
        Events { receiver: broadcast::channel(1).1 }
    }

    /// Waits for the next notice; `None`: the node has stopped and everything was read.
    ///
    /// Cancel safe: nothing is lost when the future is dropped.
    pub async fn next(&mut self) -> Option<Notice> {
        match self.receiver.recv().await {
            Ok(notice) => Some(notice),
            Err(broadcast::error::RecvError::Lagged(missed)) => Some(Notice::Missed(missed)),
            Err(broadcast::error::RecvError::Closed) => None,
        }
    }
}

/// What comes back for a query.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum QueryItem {
    /// A member has the query.
    Ack {
        /// The member.
        from: Arc<str>,
    },
    /// A member's answer.
    Response {
        /// The member.
        from: Arc<str>,
        /// The response.
        payload: Bytes,
    },
    /// This many acks and responses were dropped because they were not read in time.
    Missed(u64),
    /// The query has ended; the last item.
    Done {
        /// How long it was open.
        after: Duration,
    },
}

/// The answers to a query, as they come.
///
/// It buffers two items per member, or [`Options::events_max`](crate::Options::events_max) if that is more; further ones
/// are dropped, and the reader gets their number. Dropping it is fine at any time.
#[derive(Debug)]
pub struct QueryStream {
    id: QueryId,
    timeout: Duration,
    items: mpsc::UnboundedReceiver<QueryItem>,
    state: Arc<QueueState>,
}

impl QueryStream {
    pub(crate) fn new(id: QueryId, timeout: Duration, queue: AnswerReceiver) -> Self {
        QueryStream { id, timeout, items: queue.items, state: queue.state }
    }

    /// The query's identity in the cluster.
    #[must_use]
    pub fn id(&self) -> QueryId {
        self.id
    }

    /// How long answers are awaited, counted from the start of the query.
    #[must_use]
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Waits for the next item; `None` after [`QueryItem::Done`], or when the node has stopped.
    ///
    /// Cancel safe: nothing is lost when the future is dropped.
    pub async fn next(&mut self) -> Option<QueryItem> {
        if let Some(missed) = self.state.take_missed() {
            return Some(QueryItem::Missed(missed));
        }
        let item = self.items.recv().await?;
        self.state.waiting.fetch_sub(1, Ordering::Relaxed);
        Some(item)
    }
}

/// Both ends of a query's queue of at most `max` answers, and room for the last item.
pub(crate) fn answers(max: usize) -> (AnswerSender, AnswerReceiver) {
    let (sender, items) = mpsc::unbounded_channel();
    let state = Arc::new(QueueState::default());
    (AnswerSender { sender, max, state: state.clone() }, AnswerReceiver { items, state })
}

#[derive(Debug, Default)]
struct QueueState {
    waiting: AtomicUsize,
    missed: AtomicU64,
}

impl QueueState {
    fn take_missed(&self) -> Option<u64> {
        Some(self.missed.swap(0, Ordering::Relaxed)).filter(|missed| *missed > 0)
    }
}

/// The caller's end, before the query's ID is known.
#[derive(Debug)]
pub(crate) struct AnswerReceiver {
    items: mpsc::UnboundedReceiver<QueryItem>,
    state: Arc<QueueState>,
}

/// The node's end.
#[derive(Debug)]
pub(crate) struct AnswerSender {
    sender: mpsc::UnboundedSender<QueryItem>,
    max: usize,
    state: Arc<QueueState>,
}

impl AnswerSender {
    /// Queues an answer, or counts it as missed. Never waits.
    pub(crate) fn send(&self, kind: AnswerKind) {
        let item = match kind {
            AnswerKind::Ack { from } => QueryItem::Ack { from },
            AnswerKind::Response { from, payload } => QueryItem::Response { from, payload },
            AnswerKind::Done { after } => QueryItem::Done { after },
        };
        let last = matches!(item, QueryItem::Done { .. });
        if !last && self.state.waiting.load(Ordering::Relaxed) >= self.max {
            self.state.missed.fetch_add(1, Ordering::Relaxed);
            return;
        }
        self.state.waiting.fetch_add(1, Ordering::Relaxed);
        // The caller may have dropped the stream.
        let _ = self.sender.send(item);
    }
}

#[cfg(all(test, feature = "rt"))]
mod tests {
    use super::*;

    fn ack(n: usize) -> AnswerKind {
        AnswerKind::Ack { from: format!("node-{n}").into() }
    }

    #[tokio::test]
    async fn a_slow_caller_gets_the_number_of_missed_answers_and_the_end() {
        let (sender, receiver) = answers(2);
        let id = QueryId { ltime: tidings_core::LamportTime::default(), id: 1 };
        let mut stream = QueryStream::new(id, Duration::from_secs(1), receiver);
        for n in 0..5 {
            sender.send(ack(n));
        }
        sender.send(AnswerKind::Done { after: Duration::from_secs(1) });
        drop(sender);
        assert_eq!(stream.next().await, Some(QueryItem::Missed(3)));
        assert_eq!(stream.next().await, Some(QueryItem::Ack { from: "node-0".into() }));
        assert_eq!(stream.next().await, Some(QueryItem::Ack { from: "node-1".into() }));
        assert_eq!(stream.next().await, Some(QueryItem::Done { after: Duration::from_secs(1) }));
        assert_eq!(stream.next().await, None);
    }

    #[tokio::test]
    async fn reading_makes_room_for_more_answers() {
        let (sender, receiver) = answers(1);
        let id = QueryId { ltime: tidings_core::LamportTime::default(), id: 1 };
        let mut stream = QueryStream::new(id, Duration::from_secs(1), receiver);
        for n in 0..10 {
            sender.send(ack(n));
            assert_eq!(stream.next().await, Some(QueryItem::Ack { from: format!("node-{n}").into() }));
        }
    }

    #[tokio::test]
    async fn a_subscription_to_a_stopped_node_ends_at_once() {
        assert!(Events::ended().next().await.is_none());
    }
}
