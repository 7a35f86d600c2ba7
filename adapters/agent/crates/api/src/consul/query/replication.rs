//! Prepared queries in the store, and every agent's copy of them.
//!
//! Each is a [reserved](tidings_core::store::RESERVED) entry. One more entry, the version, gets a new value with each
//! change, which is conditional on it: so names stay unique, whichever agent writes. An agent with a store watches that
//! entry. The others hold no request open: the store's agent gossips the version as a property, and they fetch the
//! changes when it changes (`local_copy`).

use std::collections::HashSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use http::{Method, StatusCode};
use serde_json::Value;
use tidings_agent_access::Mode;
use tidings_agent_member::lookup::query::PreparedQuery;
use tidings_agent_member::lookup::query_set::{Changes, Draft, QuerySet};
use tidings_agent_store::ApiError;
use tidings_agent_store::backup::QUERIES_VERSION;
use tidings_agent_store::request::QUERIES;
use tidings_agent_store::service::Served;
use tidings_agent_store::{ReadTarget, StoreBackend, StoreError, WaitOptions, first_index};
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{self, Response};
use tidings_core::store::{Condition, Failed, Failure, Operation};
use tokio::time::{Instant, sleep};

use super::local_copy::{self, NO_VERSION, keep, key, load, load_from_backend};
use crate::consul::api::ConsulApi;

/// The key of the version. The key of a query is this, a slash and its ID.
const VERSION: &[u8] = QUERIES_VERSION;
/// The property with the version. An agent of an earlier release lacks it, and cannot store queries.
pub(super) const PROPERTY: &str = "tidings.queries";
/// Bytes of all queries in the store: every agent holds them.
const BYTES_MAX: usize = 8 << 20;
/// Queries and bytes that are handed over in one transaction.
const BATCH: (usize, usize) = (32, 512 << 10);
/// Attempts of a change while other agents write, too.
const ATTEMPTS: usize = 16;
const RETRY_PAUSE: Duration = Duration::from_secs(2);
const WATCH_TIME: Duration = Duration::from_secs(10 * 60);

/// Whether a request creates, replaces or deletes a query.
pub(crate) fn is_change(request: &Request) -> bool {
    request.method != Method::GET && (request.path == "/v1/query" || request.path.starts_with("/v1/query/"))
}

/// Applies a change to the queries in this agent's store. `change` is called again if another agent writes first.
pub(crate) async fn change(
    api: &ConsulApi,
    backend: &StoreBackend,
    change: impl Fn(&mut Draft<'_>) -> Result<(), String>,
) -> Result<(), ApiError> {
    let queries = &api.lookups.queries;
    let mut history = queries.history.lock().await;
    for _ in 0..ATTEMPTS {
        let version_index = load_from_backend(api, backend, &mut history).await?;
        let index = first_index().max(*queries.changed.borrow() + 1);
        let changes = queries.with_shared(|shared| validated(shared, index, &change))?;
        if changes.is_empty() {
            return Ok(());
        }
        let version = tidings_agent_runtime::util::uuid::random()
            .map_err(|error| Response::refused(error.to_string()))?;
        let value = match backend {
            // A store host of version 0.2.0 gossips the whole value, so it must stay short.
            StoreBackend::Local(_) | StoreBackend::Replicated(_) => version.clone().into(),
            StoreBackend::Etcd(_) => history.publish(&version, changes.keys().cloned().collect()).into(),
        };
        let condition = Condition::Index(version_index);
        let mut operations = writes(&changes);
        operations.push(Operation::Put { key: VERSION.into(), value, flags: 0, condition });
        match backend.transact(operations).await?.err().and_then(|failed| failed.into_iter().next()) {
            None => {
                keep(api, &mut history, version, changes).await;
                return Ok(());
            }
            Some(Failed { failure: Failure::SetStale(_), .. }) => {}
            Some(Failed { failure, .. }) => {
                return Err(Response::error(StatusCode::PAYLOAD_TOO_LARGE, failure.to_string()).into());
            }
        }
    }
    Err(Response::refused(
        "the change was not applied because other agents are updating prepared queries concurrently: try again",
    ).into())
}

/// The changes that `change` makes to the store's queries, if they fit.
fn validated(
    shared: &QuerySet,
    index: u64,
    change: impl Fn(&mut Draft<'_>) -> Result<(), String>,
) -> Result<Changes, Response> {
    let mut draft = Draft::new(shared, index);
    change(&mut draft).map_err(Response::refused)?;
    let Draft { mut changes, .. } = draft;
    // A query's token is never used, and must reach neither other agents nor a backup.
    changes.values_mut().flatten().for_each(PreparedQuery::hide_token);
    if changes.values().any(Option::is_some) && shared.bytes_after(&changes) > BYTES_MAX {
        let message = format!(
            "prepared queries would exceed the total size limit of {} MiB: delete some prepared queries first",
            BYTES_MAX >> 20
        );
        return Err(Response::error(StatusCode::PAYLOAD_TOO_LARGE, message));
    }
    Ok(changes)
}

fn writes(changes: &Changes) -> Vec<Operation> {
    let write = |(id, query): (&String, &Option<PreparedQuery>)| match query {
        Some(query) => Operation::Put {
            key: key(id),
            value: response::written(query),
            flags: 0,
            condition: Condition::Always,
        },
        None => Operation::Delete { key: key(id), index: None },
    };
    changes.iter().map(write).collect()
}

/// Answers another member at [`QUERIES`].
pub(crate) async fn serve(
    api: &ConsulApi,
    backend: &StoreBackend,
    request: &Request,
) -> Result<Response, ApiError> {
    if request.method == Method::GET {
        return local_copy::serve(api, backend, &request.params).await;
    }
    let mut offered: Vec<PreparedQuery> =
        serde_json::from_slice(&request.body).map_err(|it| Response::bad(it.to_string()))?;
    // A handover carries no token, so any member could use it to define queries.
    let is_protected = api.control.store().tls().is_required() && api.control.gate().mode() == Mode::Enforced;
    offered.truncate(if is_protected { 0 } else { BATCH.0 });
    adopt(api, backend, &offered).await?;
    Ok(Response::json(Value::Null))
}

/// Adds those queries to the store whose IDs and names are free.
async fn adopt(api: &ConsulApi, backend: &StoreBackend, offered: &[PreparedQuery]) -> Result<(), ApiError> {
    change(api, backend, |draft| {
        for query in offered.iter().filter(|query| !query.id.is_empty() && !query.service.service.is_empty())
        {
            if draft.get(&query.id).is_none() {
                let index = query.modify_index.unwrap_or(draft.index).min(draft.index);
                let _ = draft.put(&query.id, query, index);
            }
        }
        Ok(())
    })
    .await
}

/// Offers this agent's own queries to the store, and drops those that it has taken. `offered`: those that it has left.
async fn hand_over(api: &ConsulApi, offered: &mut HashSet<String>) -> Result<(), ApiError> {
    let queries = &api.lookups.queries;
    let own = queries.own();
    let mut pending =
        own.iter().filter(|query| !offered.contains(&query.id)).collect::<Vec<_>>().into_iter().peekable();
    while pending.peek().is_some() {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while let Some(query) = pending.next_if(|_| batch.len() < BATCH.0 && bytes < BATCH.1) {
            bytes += response::written(query).len();
            batch.push(query.clone());
        }
        match offer(api, &batch).await {
            // The store is full, which a further attempt would not change.
            Err(
                ApiError::Response(Response { status: StatusCode::PAYLOAD_TOO_LARGE, .. })
                | ApiError::Store(StoreError::TooLarge(_)),
            ) => {}
            result => result?,
        }
        let (taken, left): (Vec<_>, Vec<_>) =
            queries.with_shared(|shared| batch.iter().partition(|query| shared.contains(&query.id)));
        let drop_taken = |own: &mut Draft<'_>| {
            for query in taken {
                // One that a client has changed meanwhile stays.
                if own.get(&query.id) == Some(query) {
                    own.remove(&query.id);
                }
            }
            Ok(())
        };
        queries.change_own(drop_taken).await.map_err(Response::refused)?;
        for PreparedQuery { id, name, .. } in left {
            let why = "the store is full, requires a token, or already has a query with that name";
            let advice = "To use the store's version instead, delete the query on this agent";
            api.control.log().warn(
                "store",
                format_args!("Prepared query {name:?} ({id}) was not replicated: {why}. {advice}"),
            );
        }
        let own = queries.own();
        offered.extend(batch.into_iter().map(|query| query.id).filter(|id| own.contains(id)));
    }
    Ok(())
}

async fn offer(api: &ConsulApi, batch: &[PreparedQuery]) -> Result<(), ApiError> {
    let mut list = batch.to_vec();
    list.iter_mut().for_each(PreparedQuery::hide_token);
    let request =
        Request { body: response::written(&list).into(), ..Request::of_agent(Method::PUT, QUERIES.into()) };
    if let Served::Forwarded(response) = api.store.run(&request, |backend| adopt(api, backend, batch)).await?
    {
        response.decode::<()>()?;
        load(api).await?;
    }
    Ok(())
}

/// Keeps this agent's copy up to date, until aborted.
pub(crate) async fn follow(api: Arc<ConsulApi>) {
    let own_store = async {
        let offered = tokio::sync::Mutex::default();
        loop {
            let error = api.store.while_serving(|backend| follow_backend(&api, backend, &offered)).await;
            pause_after(&api, error).await;
        }
    };
    tokio::join!(own_store, follow_store_host(&api));
}

/// Loads the queries whenever another agent that hosts the store gossips a new version.
async fn follow_store_host(api: &ConsulApi) {
    let (mut known, mut offered) = (None::<String>, HashSet::new());
    loop {
        let has_own = || api.lookups.queries.own().iter().any(|query| !offered.contains(&query.id));
        let needs_sync = |version: &String| known.as_ref() != Some(version) || has_own();
        let Some(version) = api.store.host_property(PROPERTY, needs_sync).await else { return };
        let sync = async {
            // A store that never had a query need not be asked.
            let is_empty = version == NO_VERSION && api.lookups.queries.with_shared(QuerySet::is_empty);
            if known.as_ref() != Some(&version) && !is_empty {
                load(api).await?;
            }
            known = Some(version);
            hand_over(api, &mut offered).await
        };
        if let Err(error) = sync.await {
            pause_after(api, error).await;
        }
    }
}

async fn pause_after(api: &ConsulApi, error: ApiError) {
    api.control.log().debug("store", format_args!("Failed to sync prepared queries with the store: {error}"));
    sleep(RETRY_PAUSE).await;
}

/// Loads the queries of this agent's store after each change. Returns only if the store fails.
async fn follow_backend(
    api: &ConsulApi,
    backend: &StoreBackend,
    offered: &tokio::sync::Mutex<HashSet<String>>,
) -> Result<Infallible, ApiError> {
    let (mut since, mut known, mut offered) = (None, None, offered.lock().await);
    loop {
        let read = backend.read(ReadTarget::Key(VERSION.into()), since, false).await?;
        let value = Some(read.entries.first().map(|entry| entry.value.clone()));
        if value != known {
            let version = load(api).await?;
            if api.store.is_shared() {
                let set = api.catalog.node().set_property(PROPERTY, version).await;
                set.map_err(|error| Response::refused(error.to_string()))?;
            }
            hand_over(api, &mut offered).await?;
            known = value;
        }
        since = Some(WaitOptions { index: read.index, end: Instant::now() + WATCH_TIME });
    }
}
