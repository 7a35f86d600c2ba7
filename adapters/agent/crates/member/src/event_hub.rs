//! Publishes events to the clients' streams. A slow stream loses events without affecting the others.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use tidings_agent_config::handlers::filter::EventFilter;
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::util::mutex::lock;
use tidings_core::{Event, QueryId};
use tokio::sync::mpsc;

/// Events that wait for a slow stream; further ones are dropped.
const STREAM_EVENTS: usize = 512;
/// Queries whose names are remembered; the oldest are forgotten first.
const QUERIES_MAX: usize = 1024;

/// All running streams. Clones share them.
#[derive(Clone)]
pub struct Hub(Arc<Inner>);

struct Inner {
    log: Log,
    streams: Mutex<Vec<Subscriber>>,
    /// A response names its query by the ID, and is authorized by the name.
    queries: Mutex<VecDeque<(QueryId, String)>>,
}

struct Subscriber {
    filters: Vec<EventFilter>,
    events: mpsc::Sender<Arc<Event>>,
    /// The client's address, for the log.
    client: String,
    lagging: bool,
}

impl Hub {
    /// Creates a hub without streams.
    #[must_use]
    pub fn new(log: Log) -> Hub {
        Hub(Arc::new(Inner { log, streams: Mutex::new(Vec::new()), queries: Mutex::default() }))
    }

    /// Events that match any of the filters, from now on. Dropping the receiver ends it.
    #[must_use]
    pub fn subscribe(&self, filters: Vec<EventFilter>, client: String) -> mpsc::Receiver<Arc<Event>> {
        let (events, receiver) = mpsc::channel(STREAM_EVENTS);
        let subscriber = Subscriber { filters, events, client, lagging: false };
        let mut streams = lock(&self.0.streams);
        streams.retain(|stream| !stream.events.is_closed());
        streams.push(subscriber);
        receiver
    }

    /// Whether a client would receive this event.
    #[doc(hidden)]
    pub fn has_stream_for(&self, event: &Event) -> bool {
        let receives = |stream: &Subscriber| {
            !stream.events.is_closed() && stream.filters.iter().any(|filter| filter.matches(event))
        };
        lock(&self.0.streams).iter().any(receives)
    }

    /// Sends an event to every stream with a matching filter.
    pub fn publish(&self, event: &Arc<Event>) {
        let mut streams = lock(&self.0.streams);
        if let (Event::Query(query), false) = (&**event, streams.is_empty()) {
            let mut queries = lock(&self.0.queries);
            queries.truncate(QUERIES_MAX - 1);
            queries.push_front((query.id, query.name.to_string()));
        }
        streams.retain_mut(|stream| stream.offer(event, &self.0.log));
    }

    /// The name of a recent query that a stream may have delivered.
    #[doc(hidden)]
    pub fn query_name(&self, id: QueryId) -> Option<String> {
        lock(&self.0.queries).iter().find(|(known, _)| *known == id).map(|(_, name)| name.clone())
    }
}

impl Subscriber {
    /// Returns `false` if the stream is closed.
    fn offer(&mut self, event: &Arc<Event>, log: &Log) -> bool {
        if !self.filters.iter().any(|filter| filter.matches(event)) {
            return !self.events.is_closed();
        }
        match self.events.try_send(Arc::clone(event)) {
            Ok(()) => self.lagging = false,
            Err(mpsc::error::TrySendError::Closed(_)) => return false,
            Err(mpsc::error::TrySendError::Full(_)) => {
                if !self.lagging {
                    log.warn("agent.ipc", format_args!("Dropping event to {}", self.client));
                }
                self.lagging = true;
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use tidings_agent_runtime::log::Level;
    use tidings_core::{LamportTime, UserEvent};

    use super::*;

    #[test]
    fn a_stream_that_does_not_read_loses_events_and_is_reported_once() {
        let log = Log::new(Level::Info, None);
        let hub = Hub::new(log.clone());
        let all = || EventFilter::parse_list("*").unwrap();
        let mut slow = hub.subscribe(all(), "127.0.0.1:9".into());
        drop(hub.subscribe(all(), "closed".into()));
        let event = Arc::new(Event::User(UserEvent {
            ltime: LamportTime(1),
            name: "e".into(),
            payload: Bytes::new(),
            coalesce: false,
        }));
        for _ in 0..1000 {
            hub.publish(&event);
        }
        let mut got = 0;
        while slow.try_recv().is_ok() {
            got += 1;
        }
        assert_eq!(got, STREAM_EVENTS);
        let lines = log.subscribe(Level::Warn, "test".into()).backlog;
        assert_eq!(lines.len(), 1);
        assert!(lines[0].text.ends_with("Dropping event to 127.0.0.1:9"));
    }
}
