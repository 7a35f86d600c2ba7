//! Prepared queries in the store, and every agent's copy of them.
//!
//! Each is a [reserved](tidings_core::store::RESERVED) entry. One more entry, the version, gets a new value with each
//! change, which is conditional on it: so names stay unique, whichever agent writes. An agent with a store watches that
//! entry. The others hold no request open: the store's agent gossips the version as a property, and they fetch the
//! queries when it changes.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, StatusCode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidings_core::store::{Condition, Failed, Failure, Operation};
use tokio::time::{Instant, sleep};

use crate::consul::api::ConsulApi;
use crate::lookup::queries::{QuerySet, by_id, put};
use crate::lookup::query::PreparedQuery;
use crate::store::backup::QUERIES_VERSION;
use crate::store::forward::ForwardResult;
use crate::store::tracker::StoreState;
use crate::store::{ReadTarget, StoreBackend, WaitOptions, first_index};
use crate::web::request::Request;
use crate::web::response::{self, Body, Response};

/// The path at which the store's agent gives the queries to other members, and takes theirs. HTTP does not serve it.
pub(crate) const PATH: &str = "/member/store/queries";
/// The key of the version. The key of a query is this, a slash and its ID.
const VERSION: &[u8] = QUERIES_VERSION;
/// The property with the version. An agent of an earlier release lacks it, and cannot store queries.
const PROPERTY: &str = "tidings.queries";
/// The version of a store that never had a query.
const NO_VERSION: &str = "none";
/// Bytes of all queries in the store: every agent holds them.
const BYTES_MAX: usize = 8 << 20;
/// Queries and bytes that are handed over in one transaction.
const BATCH: (usize, usize) = (32, 512 << 10);
/// Attempts of a change while other agents write, too.
const ATTEMPTS: usize = 16;
const RETRY_PAUSE: Duration = Duration::from_secs(2);
const WATCH_TIME: Duration = Duration::from_secs(10 * 60);

/// Where this cluster's queries are stored.
pub(crate) enum Place<'a> {
    /// This agent reads and writes the store itself.
    Here(&'a StoreBackend),
    /// Another agent has it, at this version.
    Elsewhere(String),
    /// The cluster has a store, but it cannot be used now.
    Unavailable,
    Nowhere,
}

pub(crate) fn place(api: &ConsulApi) -> Place<'_> {
    if let Some(backend) = &api.store_backend {
        return Place::Here(backend);
    }
    match api.control.store().state() {
        StoreState::At { host } => {
            api.catalog.node().property(&host, PROPERTY).map_or(Place::Nowhere, Place::Elsewhere)
        }
        StoreState::Away(_) | StoreState::Several(_) | StoreState::Replaced(_) => Place::Unavailable,
        _ => Place::Nowhere,
    }
}

/// Whether a request creates, replaces or deletes a query.
pub(crate) fn is_change(request: &Request) -> bool {
    request.method != Method::GET && (request.path == "/v1/query" || request.path.starts_with("/v1/query/"))
}

/// The response at [`PATH`].
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct AllQueries {
    version: String,
    queries: Vec<PreparedQuery>,
}

struct Stored {
    queries: QuerySet,
    version: String,
    /// The index of the version's entry; 0: there is none.
    index: u64,
}

async fn read_stored(api: &ConsulApi, backend: &StoreBackend) -> Result<Stored, Response> {
    // A second store must take no queries: they would be lost with it.
    if api.announces() {
        api.forwarder.check_only_holder().await?;
    }
    let mut entries = backend.read(ReadTarget::Prefix(VERSION.into()), None, false).await?.entries;
    let version = entries.first().is_some_and(|entry| entry.key == VERSION).then(|| entries.remove(0));
    Ok(Stored {
        queries: by_id(entries.iter().filter_map(|entry| serde_json::from_slice(&entry.value).ok())),
        version: version.as_ref().map_or(NO_VERSION.into(), |it| String::from_utf8_lossy(&it.value).into()),
        index: version.map_or(0, |entry| entry.modify_index),
    })
}

/// Applies a change to the queries in this agent's store. It is given its index, and may be called again.
pub(crate) async fn change(
    api: &ConsulApi,
    backend: &StoreBackend,
    change: impl Fn(&mut QuerySet, u64) -> Result<(), String>,
) -> Result<(), Response> {
    let _guard = api.lookups.queries.load_lock.lock().await;
    for _ in 0..ATTEMPTS {
        let Stored { queries: before, index, .. } = read_stored(api, backend).await?;
        let mut after = before.clone();
        change(&mut after, first_index().max(*api.lookups.queries.changed.borrow() + 1))
            .map_err(Response::refused)?;
        // A query's token is never used, and must reach neither other agents nor a backup.
        after.values_mut().for_each(PreparedQuery::hide_token);
        let mut operations = writes(&before, &after)?;
        if !operations.is_empty() {
            operations.push(new_version(Condition::Index(index))?);
            match backend.transact(operations).await?.err().and_then(|failed| failed.into_iter().next()) {
                None => {}
                Some(Failed { failure: Failure::SetStale(_), .. }) => continue,
                Some(Failed { failure, .. }) => {
                    return Err(Response::error(StatusCode::PAYLOAD_TOO_LARGE, failure.to_string()));
                }
            }
        }
        keep(api, after).await;
        return Ok(());
    }
    Err(Response::refused(
        "the change was not applied because other agents are updating prepared queries concurrently: try again",
    ))
}

fn new_version(condition: Condition) -> Result<Operation, Response> {
    let version = crate::util::uuid::random().map_err(|error| Response::refused(error.to_string()))?;
    Ok(Operation::Put { key: VERSION.into(), value: version.into(), flags: 0, condition })
}

fn writes(before: &QuerySet, after: &QuerySet) -> Result<Vec<Operation>, Response> {
    let key = |id: &str| Bytes::from([VERSION, b"/", id.as_bytes()].concat());
    let deleted = before.keys().filter(|id| !after.contains_key(*id));
    let mut operations: Vec<_> = deleted.map(|id| Operation::Delete { key: key(id), index: None }).collect();
    let (mut bytes, mut is_written) = (0, false);
    for (id, query) in after {
        let value = response::written(query);
        bytes += value.len();
        if before.get(id) != Some(query) {
            is_written = true;
            operations.push(Operation::Put { key: key(id), value, flags: 0, condition: Condition::Always });
        }
    }
    if is_written && bytes > BYTES_MAX {
        let message = format!(
            "prepared queries would exceed the total size limit of {} MiB: delete some prepared queries first",
            BYTES_MAX >> 20
        );
        return Err(Response::error(StatusCode::PAYLOAD_TOO_LARGE, message));
    }
    Ok(operations)
}

async fn keep(api: &ConsulApi, queries: QuerySet) {
    if let Err(error) = api.lookups.queries.set_shared(queries).await {
        api.control
            .log()
            .error("store", format_args!("Failed to save the local copy of the prepared queries: {error}"));
    }
}

/// Brings this agent's copy up to date, and returns its version.
pub(crate) async fn load(api: &ConsulApi) -> Result<String, Response> {
    let _guard = api.lookups.queries.load_lock.lock().await;
    let (queries, version) = match &api.store_backend {
        Some(backend) => read_stored(api, backend).await.map(|stored| (stored.queries, stored.version))?,
        None => {
            let all: AllQueries = ask_store(api, Request::of_agent(Method::GET, PATH.into())).await?;
            (by_id(all.queries), all.version)
        }
    };
    let copy = api.lookups.queries.shared();
    if version == NO_VERSION && !copy.is_empty() {
        // The store is a new one. Names that clients look up must not be lost with its predecessor.
        let count = copy.len();
        api.control.log().warn(
            "store",
            format_args!("The cluster has a new store, so this agent is uploading its cached prepared queries ({count} \
                in total)"),
        );
        let take_back = |own: &mut QuerySet, _| {
            copy.iter().for_each(|(id, query)| _ = own.entry(id.clone()).or_insert_with(|| query.clone()));
            Ok(())
        };
        api.lookups.queries.change_own(take_back).await.map_err(Response::refused)?;
    }
    keep(api, queries).await;
    Ok(version)
}

async fn ask_store<T: DeserializeOwned>(api: &ConsulApi, request: Request) -> Result<T, Response> {
    match api.forwarder.answer(false, &request).await {
        ForwardResult::Forwarded(Response { status: StatusCode::OK, body: Body::Written(json), .. }) => {
            serde_json::from_slice(json.plain()).map_err(|error| Response::refused(error.to_string()))
        }
        ForwardResult::Forwarded(refusal) => Err(refusal),
        ForwardResult::Here | ForwardResult::NoStore => Err(crate::consul::unsupported::store()),
    }
}

/// Answers another member at [`PATH`].
pub(crate) async fn serve(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let backend = api.store_backend()?;
    if request.method == Method::GET {
        let Stored { queries, version, .. } = read_stored(api, backend).await?;
        return Ok(Response::json(json!(AllQueries { version, queries: queries.into_values().collect() })));
    }
    let offered: Vec<PreparedQuery> =
        serde_json::from_slice(&request.body).map_err(|it| Response::bad(it.to_string()))?;
    adopt(api, backend, &by_id(offered.into_iter().take(BATCH.0))).await?;
    Ok(Response::json(Value::Null))
}

/// Adds those queries to the store whose IDs and names are free.
async fn adopt(api: &ConsulApi, backend: &StoreBackend, offered: &QuerySet) -> Result<(), Response> {
    change(api, backend, |all, index| {
        for (id, query) in offered {
            if !all.contains_key(id) && !query.service.service.is_empty() {
                let _ = put(all, id, query, query.modify_index.unwrap_or(index).min(index));
            }
        }
        Ok(())
    })
    .await
}

/// Offers this agent's own queries to the store, and drops those that it has taken. `offered`: those that it has left.
async fn hand_over(api: &ConsulApi, offered: &mut HashSet<String>) -> Result<(), Response> {
    let own = api.lookups.queries.own();
    let mut pending =
        own.iter().filter(|(id, _)| !offered.contains(*id)).collect::<Vec<_>>().into_iter().peekable();
    while pending.peek().is_some() {
        let (mut batch, mut bytes) = (QuerySet::new(), 0);
        while let Some((id, query)) = pending.next_if(|_| batch.len() < BATCH.0 && bytes < BATCH.1) {
            bytes += response::written(query).len();
            batch.insert(id.clone(), query.clone());
        }
        match offer(api, &batch).await {
            // The store is full, which a further attempt would not change.
            Err(refusal) if refusal.status == StatusCode::PAYLOAD_TOO_LARGE => {}
            result => result?,
        }
        let shared = api.lookups.queries.shared();
        let drop_taken = |own: &mut QuerySet, _| {
            // One that a client has changed meanwhile stays.
            own.retain(|id, query| !shared.contains_key(id) || batch.get(id) != Some(query));
            Ok(())
        };
        api.lookups.queries.change_own(drop_taken).await.map_err(Response::refused)?;
        for (id, query) in batch.iter().filter(|(id, _)| !shared.contains_key(*id)) {
            let (name, why) = (&query.name, "the store is full or already has a query with that name");
            let advice = "To use the store's version instead, delete the query on this agent";
            let line = format_args!("Prepared query {name:?} ({id}) was not replicated: {why}. {advice}");
            api.control.log().warn("store", line);
        }
        let own = api.lookups.queries.own();
        offered.extend(batch.into_keys().filter(|id| own.contains_key(id)));
    }
    Ok(())
}

async fn offer(api: &ConsulApi, batch: &QuerySet) -> Result<(), Response> {
    if let Some(backend) = &api.store_backend {
        return adopt(api, backend, batch).await;
    }
    let mut list: Vec<PreparedQuery> = batch.values().cloned().collect();
    list.iter_mut().for_each(PreparedQuery::hide_token);
    let body = response::written(&list).into();
    ask_store::<()>(api, Request { body, ..Request::of_agent(Method::PUT, PATH.into()) }).await?;
    load(api).await.map(drop)
}

/// Keeps this agent's copy up to date, until aborted.
pub(crate) async fn follow(api: Arc<ConsulApi>) {
    let (mut known, mut offered) = (None::<String>, HashSet::new());
    let (mut properties, mut holder) = (api.catalog.node().changes(), api.control.store().changes());
    loop {
        let result = match place(&api) {
            Place::Here(backend) => follow_backend(&api, backend, &mut offered).await,
            Place::Elsewhere(version) if known.as_ref() != Some(&version) => {
                // A store that never had a query need not be asked.
                let loaded = if version == NO_VERSION && api.lookups.queries.shared().is_empty() {
                    Ok(())
                } else {
                    load(&api).await.map(drop)
                };
                loaded.map(|()| known = Some(version))
            }
            place => {
                let handed = match place {
                    Place::Nowhere | Place::Unavailable => Ok(()),
                    _ => hand_over(&api, &mut offered).await,
                };
                if handed.is_ok() {
                    tokio::select! {
                        Ok(()) = properties.changed() => {}
                        Ok(()) = holder.changed() => {}
                        else => return,
                    }
                }
                handed
            }
        };
        if let Err(Response { body, .. }) = result {
            if let Body::Text(why) = body {
                api.control
                    .log()
                    .debug("store", format_args!("Failed to sync prepared queries with the store: {why}"));
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}

/// Loads the queries of this agent's store after each change. Returns only if the store fails.
async fn follow_backend(
    api: &ConsulApi,
    backend: &StoreBackend,
    offered: &mut HashSet<String>,
) -> Result<(), Response> {
    let (mut since, mut known) = (None, None);
    loop {
        let read = backend.read(ReadTarget::Key(VERSION.into()), since, false).await?;
        let value = Some(read.entries.first().map(|entry| entry.value.clone()));
        if value != known {
            let version = load(api).await?;
            if api.announces() {
                let set = api.catalog.node().set_property(PROPERTY, version).await;
                set.map_err(|error| Response::refused(error.to_string()))?;
            }
            hand_over(api, offered).await?;
            known = value;
        }
        since = Some(WaitOptions { index: read.index, end: Instant::now() + WATCH_TIME });
    }
}
