//! Delivers events to subscribers, and query responses to callers. Neither can block the node.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use tidings_core::{AnswerKind, Event, QueryId, Trace};
use tokio::sync::broadcast::error::{RecvError, TryRecvError};
use tokio::sync::{broadcast, mpsc};

use crate::files::Report;
use crate::mutex::lock;

/// Maximum number of repairs that are repeated to a new subscriber.
const REPAIRS_MAX: usize = 8;

/// An item in an [`Events`] subscription: a cluster event, or a notification about the node or the subscription.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Notice {
    /// A cluster event, such as a membership change, a user event or a query.
    Event(Arc<Event>),
    /// A record of a protocol decision, for debugging. Sent only if [`Config::trace`](tidings_core::Config::trace) is
    /// set.
    Decision(Arc<Trace>),
    /// The subscriber fell behind, and this many of its oldest unread notices were dropped. Call
    /// [`Handle::view`](crate::Handle::view) to get the current member list. To follow properties without gaps,
    /// use [`Handle::watch_properties`](crate::Handle::watch_properties).
    Missed(u64),
    /// The host has lost the IP address that the node listens on or advertises, and the node cannot switch to another
    /// address. Other members cannot reach the node.
    AddressLost(IpAddr),
    /// The host has regained the IP address that was reported in [`Notice::AddressLost`].
    AddressRestored(IpAddr),
    /// A problem in [`Options::data_dir`](crate::Options::data_dir), as a message for your log. For example, a file was
    /// damaged, or writes have begun to fail. The node keeps running, and retries the writes.
    ///
    /// A new subscription starts with the first few warnings of this run, and with why writes fail if they still do.
    DataDirWarning(String),
}

/// A subscription that yields a node's events in order, starting from when you subscribed.
///
/// If you fall further behind than [`Options::events_max`](crate::Options::events_max) allows, the oldest events are
/// dropped and you receive [`Notice::Missed`]. A subscription does not keep its node running.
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
    lanes: [Lane; 2],
    /// Warnings from before the subscription.
    earlier: VecDeque<String>,
}

/// A notice and its position among all notices of the node.
type Numbered = (u64, Notice);

#[derive(Debug)]
struct Lane {
    receiver: broadcast::Receiver<Numbered>,
    /// Received, but not returned yet.
    head: Option<Numbered>,
}

impl Events {
    fn new(receivers: [broadcast::Receiver<Numbered>; 2]) -> Self {
        Events { lanes: receivers.map(|receiver| Lane { receiver, head: None }), earlier: VecDeque::new() }
    }

    /// Waits for the next notice. Returns `None` once the node has stopped and all notices have been read.
    ///
    /// Cancel safe: nothing is lost when the future is dropped.
    pub async fn next(&mut self) -> Option<Notice> {
        if let Some(text) = self.earlier.pop_front() {
            return Some(Notice::DataDirWarning(text));
        }
        if self.lanes.iter().all(|lane| lane.head.is_none()) {
            match self.receive().await {
                (lane, Ok(notice)) => self.lanes[lane].head = Some(notice),
                (_, Err(RecvError::Lagged(missed))) => return Some(Notice::Missed(missed)),
                (_, Err(RecvError::Closed)) => {}
            }
        }
        // Whatever was sent before the notice at hand is in the other lane by now.
        for lane in self.lanes.iter_mut().filter(|lane| lane.head.is_none()) {
            match lane.receiver.try_recv() {
                Err(TryRecvError::Lagged(missed)) => return Some(Notice::Missed(missed)),
                received => lane.head = received.ok(),
            }
        }
        let oldest =
            self.lanes.iter_mut().min_by_key(|lane| lane.head.as_ref().map_or(u64::MAX, |it| it.0))?;
        oldest.head.take().map(|(_, notice)| notice)
    }

    /// Waits for either lane, and returns its index.
    async fn receive(&mut self) -> (usize, Result<Numbered, RecvError>) {
        let [first, second] = &mut self.lanes;
        let (mut first, mut second) = (pin!(first.receiver.recv()), pin!(second.receiver.recv()));
        poll_fn(|cx| match first.as_mut().poll(cx) {
            Poll::Ready(received) => Poll::Ready((0, received)),
            Poll::Pending => second.as_mut().poll(cx).map(|received| (1, received)),
        })
        .await
    }
}

/// The node's end of all subscriptions. Property events have a separate buffer, because one restart or sync can produce
/// thousands of them, which would push out the membership events that explain them.
#[derive(Debug)]
pub(crate) struct Publisher {
    lanes: [broadcast::Sender<Numbered>; 2],
    /// The first lane without decisions, if the node reports any. Each probe makes some, which would wake every subscriber.
    untraced: Option<broadcast::Sender<Numbered>>,
    sent: u64,
    warnings: Arc<Mutex<Warnings>>,
}

/// What a new subscriber needs to know about the data directory. The lock is also held while a warning is sent and while a
/// subscription is created, so that each subscriber gets a warning once.
#[derive(Debug, Default)]
struct Warnings {
    repairs: Vec<String>,
    failure: Option<String>,
}

impl Publisher {
    pub(crate) fn new(capacity: usize, has_properties: bool) -> (Self, Events) {
        let lanes = [capacity, if has_properties { capacity } else { 1 }].map(broadcast::Sender::new);
        let events = Events::new(lanes.each_ref().map(broadcast::Sender::subscribe));
        (Publisher { lanes, untraced: None, sent: 0, warnings: Arc::default() }, events)
    }

    /// Prepares for subscribers that do not want the node's decisions.
    pub(crate) fn expect_decisions(&mut self, capacity: usize) {
        self.untraced = Some(broadcast::Sender::new(capacity));
    }

    pub(crate) fn has_subscribers(&self) -> bool {
        self.untraced.iter().chain(&self.lanes[..1]).any(|lane| lane.receiver_count() > 0)
    }

    pub(crate) fn send(&mut self, notice: Notice) {
        let is_property =
            matches!(&notice, Notice::Event(event) if matches!(**event, Event::Property { .. }));
        self.sent += 1;
        // There may be no subscriber.
        if let Some(untraced) = &self.untraced
            && !is_property
            && !matches!(notice, Notice::Decision(_))
        {
            let _ = untraced.send((self.sent, notice.clone()));
        }
        let _ = self.lanes[usize::from(is_property)].send((self.sent, notice));
    }

    pub(crate) fn report(&mut self, report: Report) {
        let shared = self.warnings.clone();
        let mut warnings = lock(&shared);
        let text = match report {
            Report::Recovered => return warnings.failure = None,
            Report::Failing(text) => warnings.failure.insert(text).clone(),
            Report::Repaired(text) => {
                warnings.repairs.push(text.clone());
                warnings.repairs.truncate(REPAIRS_MAX);
                text
            }
        };
        self.send(Notice::DataDirWarning(text.clone()));
        // A logger may subscribe.
        drop(warnings);
        #[cfg(feature = "tracing")]
        tracing::warn!("{text}");
    }

    pub(crate) fn downgrade(&self) -> WeakPublisher {
        let [all, properties] = self.lanes.each_ref().map(broadcast::Sender::downgrade);
        let untraced = self.untraced.as_ref().map_or_else(|| all.clone(), broadcast::Sender::downgrade);
        WeakPublisher { all, untraced, properties, warnings: self.warnings.clone() }
    }
}

/// Creates subscriptions without keeping them open after the node has stopped.
#[derive(Clone, Debug)]
pub(crate) struct WeakPublisher {
    all: broadcast::WeakSender<Numbered>,
    untraced: broadcast::WeakSender<Numbered>,
    properties: broadcast::WeakSender<Numbered>,
    warnings: Arc<Mutex<Warnings>>,
}

impl WeakPublisher {
    pub(crate) fn subscribe(&self) -> Events {
        self.subscribe_to(&self.all)
    }

    pub(crate) fn subscribe_without_decisions(&self) -> Events {
        self.subscribe_to(&self.untraced)
    }

    fn subscribe_to(&self, lane: &broadcast::WeakSender<Numbered>) -> Events {
        let warnings = lock(&self.warnings);
        let lanes = [lane, &self.properties].map(broadcast::WeakSender::upgrade);
        let earlier = warnings
            .repairs
            .iter()
            .chain(&warnings.failure)
            .filter(|_| lanes[0].is_some())
            .cloned()
            .collect();
        let receivers = lanes.map(|lane| lane.unwrap_or_else(|| broadcast::Sender::new(1)).subscribe());
        Events { earlier, ..Events::new(receivers) }
    }
}

/// An item in a [`QueryStream`], such as a member's acknowledgment or response.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum QueryItem {
    /// A member acknowledged that it received the query.
    Ack {
        /// The name of the member that sent the acknowledgment.
        from: Arc<str>,
    },
    /// A member responded to the query.
    Response {
        /// The name of the member that responded.
        from: Arc<str>,
        /// The response payload.
        payload: Bytes,
    },
    /// This many acks and responses were dropped because they were not read in time.
    Missed(u64),
    /// The query has ended. This is the last item in the stream.
    Done {
        /// How long the query was open.
        after: Duration,
    },
}

/// A stream of the acknowledgments and responses to a query, returned by [`Handle::query`](crate::Handle::query).
///
/// The stream buffers up to two items per member or [`Options::events_max`](crate::Options::events_max) items,
/// whichever is greater. When the buffer is full, new items are dropped and you receive [`QueryItem::Missed`]. You can
/// drop the stream at any time.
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

    /// Returns the ID that identifies the query in the cluster.
    #[must_use]
    pub fn id(&self) -> QueryId {
        self.id
    }

    /// Returns the maximum time that the node waits for responses, measured from the start of the query.
    #[must_use]
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Waits for the next item. Returns `None` after [`QueryItem::Done`], or if the node has stopped.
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
    async fn a_subscription_without_decisions_gets_everything_else() {
        async fn notices(mut events: Events) -> Vec<String> {
            let mut all = Vec::new();
            while let Some(notice) = events.next().await {
                all.push(format!("{notice:?}"));
            }
            all
        }
        for trace in [false, true] {
            let mut config = tidings_core::Config::local("a", "127.0.0.1:0".parse().unwrap());
            (config.trace, config.registry.enabled) = (trace, true);
            let node = crate::spawn(config, crate::Options::default()).unwrap();
            let (all, others) = (node.subscribe(), node.subscribe_without_decisions());
            node.set_property("key", "value").await.unwrap();
            node.leave_and_shutdown().await.unwrap();
            let (decisions, expected): (Vec<_>, Vec<_>) =
                notices(all).await.into_iter().partition(|it| it.starts_with("Decision"));
            assert_eq!(!decisions.is_empty(), trace);
            assert!(expected.iter().any(|it| it.contains("Property")), "{expected:?}");
            assert_eq!(notices(others).await, expected);
        }
    }

    #[tokio::test]
    async fn a_subscription_to_a_stopped_node_ends_at_once() {
        let stopped = Publisher::new(1, true).0.downgrade();
        assert!(stopped.subscribe().next().await.is_none());
    }
}
