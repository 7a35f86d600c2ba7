//! The records that a connection streams: events, log lines and query responses.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use tidings_agent_runtime::log::{Line, Subscription};
use tidings_agent_runtime::task;
use tidings_client::protocol::{
    LogRecord, Message as _, QueryRecord, QueryRecordKind, ResponseHeader, StreamRecord,
};
use tidings_core::{Event, Query, QueryId};
use tidings_tokio::{QueryItem, QueryStream};
use tokio::sync::mpsc;

use crate::control_api::members;

/// Streams, monitors and queries of one connection at the same time.
pub(super) const STREAMS_MAX: usize = 256;
/// Queries of one connection that may still be answered; the oldest are forgotten first.
const QUERIES_MAX: usize = 1024;
/// Responses buffered for a slow client, before the query's own queue fills.
const ANSWERS_WAITING: usize = 64;

pub(super) struct RecordStream {
    /// The number of the request that started it.
    pub(super) seq: u64,
    source: Source,
}

enum Source {
    Stream(mpsc::Receiver<Arc<Event>>),
    Monitor { backlog: VecDeque<Line>, live: mpsc::Receiver<Line> },
    Query(mpsc::Receiver<QueryRecord>),
}

pub(super) enum Record {
    Event(Arc<Event>),
    Line(Line),
    Answer(QueryRecord),
}

impl RecordStream {
    pub(super) fn stream(seq: u64, events: mpsc::Receiver<Arc<Event>>) -> RecordStream {
        RecordStream { seq, source: Source::Stream(events) }
    }

    pub(super) fn monitor(seq: u64, subscription: Subscription) -> RecordStream {
        let Subscription { backlog, live } = subscription;
        RecordStream { seq, source: Source::Monitor { backlog: backlog.into(), live } }
    }

    /// Answers are forwarded by a task that ends with the query or the connection.
    pub(super) fn query(seq: u64, mut query: QueryStream) -> RecordStream {
        let (records, receiver) = mpsc::channel(ANSWERS_WAITING);
        task::spawn(async move {
            while let Some(item) = query.next().await {
                let Some(record) = query_record(item) else { continue };
                if records.send(record).await.is_err() {
                    return;
                }
            }
        });
        RecordStream { seq, source: Source::Query(receiver) }
    }

    pub(super) fn is_stream(&self) -> bool {
        matches!(self.source, Source::Stream(_))
    }

    pub(super) fn is_monitor(&self) -> bool {
        matches!(self.source, Source::Monitor { .. })
    }

    /// The next record; `None`: there will be no more.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Option<Record>> {
        match &mut self.source {
            Source::Stream(events) => events.poll_recv(context).map(|event| event.map(Record::Event)),
            Source::Monitor { backlog, live } => match backlog.pop_front() {
                Some(line) => Poll::Ready(Some(Record::Line(line))),
                None => live.poll_recv(context).map(|line| line.map(Record::Line)),
            },
            Source::Query(records) => records.poll_recv(context).map(|record| record.map(Record::Answer)),
        }
    }
}

fn query_record(item: QueryItem) -> Option<QueryRecord> {
    let record = |kind, from: &str, payload| Some(QueryRecord { from: from.to_owned(), kind, payload });
    match item {
        QueryItem::Ack { from } => record(QueryRecordKind::Ack, &from, Bytes::new()),
        QueryItem::Response { from, payload } => record(QueryRecordKind::Response, &from, payload),
        QueryItem::Done { .. } => record(QueryRecordKind::Done, "", Bytes::new()),
        _ => None,
    }
}

/// A connection's streams, polled round-robin.
#[derive(Default)]
pub(super) struct RecordStreams {
    list: Vec<RecordStream>,
    /// The index of the stream to poll first.
    next: usize,
}

impl RecordStreams {
    pub(super) fn add(&mut self, stream: RecordStream) {
        self.list.push(stream);
    }

    pub(super) fn len(&self) -> usize {
        self.list.len()
    }

    pub(super) fn any(&self, test: impl Fn(&RecordStream) -> bool) -> bool {
        self.list.iter().any(test)
    }

    /// Ends the stream or monitor of this number.
    pub(super) fn stop(&mut self, seq: u64) {
        self.list.retain(|stream| stream.seq != seq || !(stream.is_stream() || stream.is_monitor()));
    }

    /// The next record of any stream, with its sequence number.
    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<(u64, Record)> {
        let mut polled = 0;
        while polled < self.list.len() {
            let index = self.next % self.list.len();
            match self.list[index].poll(context) {
                Poll::Ready(Some(record)) => {
                    self.next = index + 1;
                    return Poll::Ready((self.list[index].seq, record));
                }
                Poll::Ready(None) => {
                    self.list.swap_remove(index);
                }
                Poll::Pending => {
                    self.next = index + 1;
                    polled += 1;
                }
            }
        }
        Poll::Pending
    }
}

/// The queries that were delivered to a connection and may be answered.
#[derive(Default)]
pub(super) struct PendingQueries {
    last_id: u64,
    open: BTreeMap<u64, QueryId>,
}

impl PendingQueries {
    fn add(&mut self, query: &Query) -> u64 {
        self.last_id += 1;
        self.open.insert(self.last_id, query.id);
        if self.open.len() > QUERIES_MAX {
            self.open.pop_first();
        }
        self.last_id
    }

    pub(super) fn get(&self, id: u64) -> Option<QueryId> {
        self.open.get(&id).copied()
    }

    pub(super) fn forget(&mut self, id: u64) {
        self.open.remove(&id);
    }
}

/// Appends a record with its header.
pub(super) fn encode(seq: u64, record: Record, queries: &mut PendingQueries, out: &mut Vec<u8>) {
    ResponseHeader { error: String::new(), seq }.encode(out);
    match record {
        Record::Event(event) => encode_event(&event, queries, out),
        Record::Line(line) => LogRecord { log: line.text.to_string() }.encode(out),
        Record::Answer(record) => record.encode(out),
    }
}

fn encode_event(event: &Event, queries: &mut PendingQueries, out: &mut Vec<u8>) {
    let record = match event {
        Event::Members(event) => StreamRecord::Members {
            event: event.kind.as_str().to_owned(),
            members: event.members.iter().map(members::to_protocol).collect(),
        },
        Event::User(event) => StreamRecord::User {
            coalesce: event.coalesce,
            ltime: event.ltime.0,
            name: event.name.to_string(),
            payload: event.payload.clone(),
        },
        Event::Query(query) => StreamRecord::Query {
            id: queries.add(query),
            ltime: query.id.ltime.0,
            name: query.name.to_string(),
            payload: query.payload.clone(),
        },
        _ => unreachable!("filters match members, user events and queries only"),
    };
    record.encode(out);
}
