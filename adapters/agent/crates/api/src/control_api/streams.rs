//! Streaming operations: events, the log, and query responses. Each record is a line of JSON.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Value, json};
use tidings_agent_access::{Caller, Need, Resource};
use tidings_agent_config::handlers::filter::EventFilter;
use tidings_agent_runtime::log::{Level, Line, Subscription};
use tidings_agent_runtime::task;
use tidings_agent_runtime::util::duration;
use tidings_core::{Event, QueryParams};
use tidings_tokio::QueryItem;
use tokio::sync::mpsc;

use super::members::to_protocol;
use super::operator::{Lines, OperationError, Operator};
use super::serf::query_id;
use super::{authorize, payload};

/// Lines buffered for a slow client, before the source's own queue fills.
const LINES_WAITING: usize = 64;

/// The client's name in log messages about lagging.
const CLIENT: &str = "an HTTP client";

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Stream {
    /// A list with commas such as `member-join,user:deploy,query`; empty: all.
    r#type: String,
}

pub(super) async fn stream(operator: Operator, request: Stream) -> Result<Lines, OperationError> {
    let mut caller = operator.caller;
    authorize::require_stream(&caller)?;
    let filters = EventFilter::parse_list(&request.r#type)
        .map_err(|_| OperationError::Invalid("Invalid event filter".to_owned()))?;
    let mut events = operator.hub.subscribe(filters, CLIENT.to_owned());
    let (sender, lines) = mpsc::channel(LINES_WAITING);
    task::spawn(async move {
        while let Some(Some(event)) =
            unless_closed(&sender, caller.loses(authorize::require_stream), events.recv()).await
        {
            if !caller.keeps(authorize::require_stream) {
                return;
            }
            if let Some(record) = authorize::visible(&caller, event).as_ref().and_then(event_record)
                && sender.send(line(record)).await.is_err()
            {
                return;
            }
        }
    });
    Ok(lines)
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Monitor {
    /// Lines of this level and above; `info` by default.
    log_level: String,
}

pub(super) async fn monitor(operator: Operator, request: Monitor) -> Result<Lines, OperationError> {
    let name = if request.log_level.is_empty() { "info" } else { &request.log_level };
    let level = Level::parse(name)
        .ok_or_else(|| OperationError::Invalid(format!("Unknown log level: {}", name.to_uppercase())))?;
    let Subscription { backlog, mut live } = operator.control.log().subscribe(level, CLIENT.to_owned());
    let (sender, lines) = mpsc::channel(LINES_WAITING);
    let mut caller = operator.caller;
    let may_monitor = |caller: &Caller| caller.check(Need::Read(Resource::Agent), "");
    let render = |it: Line| line(json!({"log": &*it.text}));
    task::spawn(async move {
        for it in backlog {
            if sender.send(render(it)).await.is_err() {
                return;
            }
        }
        while let Some(Some(it)) = unless_closed(&sender, caller.loses(may_monitor), live.recv()).await {
            let is_allowed = caller.keeps(may_monitor);
            if !is_allowed || sender.send(render(it)).await.is_err() {
                return;
            }
        }
    });
    Ok(lines)
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Query {
    name: String,
    payload: String,
    payload_base64: String,
    filter_nodes: Vec<String>,
    filter_tags: BTreeMap<String, String>,
    request_ack: bool,
    relay_factor: u8,
    /// `5s`, or nanoseconds.
    timeout: Value,
}

pub(super) async fn query(operator: Operator, request: Query) -> Result<Lines, OperationError> {
    authorize::require_query(&operator.caller, &request.name)?;
    let timeout = match duration::from_json(&request.timeout) {
        None if request.timeout.is_null() => 0,
        None => return Err(OperationError::Invalid("timeout must be a duration such as 5s".to_owned())),
        Some(nanos) => nanos.map_err(|error| OperationError::Invalid(format!("timeout: {error}")))?,
    };
    let params = QueryParams {
        payload: payload::read(request.payload, &request.payload_base64)?,
        name: request.name.clone(),
        nodes: request.filter_nodes,
        tags: request.filter_tags.into_iter().collect(),
        ack: request.request_ack,
        relay_factor: request.relay_factor,
        timeout: Duration::from_nanos(u64::try_from(timeout).unwrap_or(0)),
    };
    let mut answers = operator.control.query(params).await?;
    let (sender, lines) = mpsc::channel(LINES_WAITING);
    task::spawn(async move {
        let mut caller = operator.caller;
        let may_query = |caller: &Caller| authorize::require_query(caller, &request.name);
        while let Some(Some(item)) = unless_closed(&sender, caller.loses(may_query), answers.next()).await {
            if let Some(record) = answer_record(item)
                && sender.send(line(record)).await.is_err()
            {
                return;
            }
        }
    });
    Ok(lines)
}

/// Awaits `next`; `None`: the client has disconnected, or has lost its permission.
async fn unless_closed<T>(
    sender: &mpsc::Sender<Bytes>,
    denied: impl Future<Output = ()>,
    next: impl Future<Output = T>,
) -> Option<T> {
    task::select! {
        next = next => Some(next),
        () = sender.closed() => None,
        () = denied => None,
    }
}

fn line(record: Value) -> Bytes {
    format!("{record}\n").into()
}

fn event_record(event: &Arc<Event>) -> Option<Value> {
    Some(match &**event {
        Event::Members(event) => {
            let members = event.members.iter().map(|it| super::serf::Member::from(to_protocol(it)));
            json!({"event": event.kind.as_str(), "members": members.collect::<Vec<_>>()})
        }
        Event::User(event) => {
            let (name, ltime) = (&*event.name, event.ltime.0);
            let record = json!({"event": "user", "name": name, "ltime": ltime, "coalesce": event.coalesce});
            payload::attach(record, &event.payload)
        }
        Event::Query(query) => {
            let (name, ltime, id) = (&*query.name, query.id.ltime.0, query_id(query.id));
            payload::attach(json!({"event": "query", "name": name, "ltime": ltime, "id": id}), &query.payload)
        }
        _ => return None,
    })
}

fn answer_record(item: QueryItem) -> Option<Value> {
    Some(match item {
        QueryItem::Ack { from } => json!({"type": "ack", "from": &*from}),
        QueryItem::Response { from, payload } => {
            payload::attach(json!({"type": "response", "from": &*from}), &payload)
        }
        QueryItem::Missed(count) => json!({"type": "missed", "count": count}),
        QueryItem::Done { .. } => json!({"type": "done"}),
        _ => return None,
    })
}
