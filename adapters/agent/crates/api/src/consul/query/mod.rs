//! `/v1/query...`: prepared queries (`adapters/agent/docs/http.md#prepared-queries`).
//!
//! Queries are kept in the store if there is one (`replication`), and otherwise at the agent that created them.

pub mod body;
pub(crate) mod execution;
mod local_copy;
pub(crate) mod replication;

use std::borrow::Cow;

use http::{Method, StatusCode};
use serde::Serialize;
use serde_json::json;
use tidings_agent_access::{Level, Resource};
use tidings_agent_member::lookup::LookupError;
use tidings_agent_member::lookup::query::PreparedQuery;
use tidings_agent_member::lookup::query_set::Draft;
use tidings_agent_store::ApiError;
use tidings_agent_store::service::Served;
use tidings_agent_web::params::Params;
use tidings_agent_web::paths::not_allowed;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::ReadMetadata;
use tidings_agent_web::response::{self, Response};

pub(super) use self::body::read;
use self::execution::execute;
use super::api::ConsulApi;
use super::authorize::query as authorize;
use super::catalog::reading::{self};

/// The parameter that gives a new query the ID that it had in Consul.
const IMPORT_ID: &str = "import-id";

/// `/v1/query`: lists queries, or creates one.
pub(super) async fn queries(api: &ConsulApi, request: &Request) -> Result<Response, ApiError> {
    match request.method {
        Method::POST => create(api, request).await,
        Method::GET => {
            request.params.consistency().map_err(Response::bad)?;
            request.caller.on_list(Resource::Query);
            let all = || {
                api.lookups
                    .queries
                    .all()
                    .into_iter()
                    .filter_map(|it| authorize::shown(&request.caller, it))
                    .collect()
            };
            blocking(api, &request.params, all).await
        }
        _ => Err(not_allowed(request, "OPTIONS,GET,POST").into()),
    }
}

/// `/v1/query/ID` and its sub-resources.
pub(super) async fn query(api: &ConsulApi, request: &Request) -> Result<Response, ApiError> {
    api.catalog.synced().await;
    let argument = request.argument.as_str();
    let of = |suffix: &str| argument.strip_suffix(suffix).filter(|_| request.method == Method::GET);
    if request.method == Method::GET {
        request.params.consistency().map_err(Response::bad)?;
    }
    if let Some(name) = of("/execute") {
        return Ok(execute(api, request, name).await?);
    }
    if let Some(name) = of("/explain") {
        authorize::require(&request.caller, Level::Read, api.lookups.queries.find(name).as_ref(), name)?;
        let query =
            authorize::shown(&request.caller, api.lookups.resolve_query(name).map_err(Response::from)?);
        return Ok(with_index(&ReadMetadata::of(json!({ "Query": query }), "leader"), 1));
    }
    let level = if request.method == Method::GET { Level::Read } else { Level::Write };
    if request.method != Method::OPTIONS {
        authorize::require(&request.caller, level, api.lookups.queries.get(argument).as_ref(), argument)?;
    }
    match request.method {
        Method::GET => {
            let one = || {
                api.lookups
                    .queries
                    .get(argument)
                    .and_then(|it| authorize::shown(&request.caller, it))
                    .into_iter()
                    .collect::<Vec<_>>()
            };
            if one().is_empty() {
                return Ok(LookupError::UnknownQuery.into());
            }
            blocking(api, &request.params, one).await
        }
        Method::PUT => update(api, request, argument).await,
        Method::DELETE => {
            let remove =
                |draft: &mut Draft<'_>| draft.remove(argument).then_some(()).ok_or_else(|| missing(argument));
            change(api, request, Some(argument), Response::done(), remove).await
        }
        _ => Err(not_allowed(request, "OPTIONS,GET,PUT,DELETE").into()),
    }
}

fn missing(id: &str) -> String {
    format!("Cannot modify non-existent prepared query: '{id}'")
}

fn with_index(value: &impl Serialize, index: u64) -> Response {
    reading::with_headers((index, response::written(value)), "leader")
}

/// Reads the current value; a blocking query first waits for a change.
async fn blocking(
    api: &ConsulApi,
    params: &Params,
    reader: impl Fn() -> Vec<PreparedQuery>,
) -> Result<Response, ApiError> {
    let mut changed = api.lookups.queries.changed.subscribe();
    if let Some(waiting) = params.waiting().map_err(Response::bad)?
        && let Some(index) = waiting.index()
    {
        let end = waiting.end();
        // On time-out, return the current value. A higher index is another agent's.
        let _ = tokio::time::timeout_at(end, changed.wait_for(|now| *now != index)).await;
    }
    let index = *changed.borrow();
    Ok(with_index(&reader(), index))
}

async fn create(api: &ConsulApi, request: &Request) -> Result<Response, ApiError> {
    let query = read(&request.body)?;
    authorize::require_new(&request.caller, &query)?;
    let id = new_id(request)?;
    let answer = Response::json(json!({ "ID": id }));
    let request = for_store_host(request, &query);
    let is_imported = request.params.get(IMPORT_ID).is_some();
    let add = |draft: &mut Draft<'_>| match draft.get(&id) {
        Some(_) if is_imported => Err("a prepared query with this ID already exists".to_owned()),
        _ => draft.put(&id, &query, draft.index),
    };
    change(api, &request, None, answer, add).await
}

fn new_id(request: &Request) -> Result<String, Response> {
    let Some(id) = request.params.get(IMPORT_ID) else {
        return tidings_agent_runtime::util::uuid::random()
            .map_err(|error| Response::refused(error.to_string()));
    };
    // A chosen ID could capture the clients of a query with any name.
    request.caller.require_all(Level::Write, Resource::Query, "")?;
    if tidings_agent_runtime::util::uuid::is_valid(id) {
        Ok(id.to_owned())
    } else {
        Err(Response::bad(format!("{IMPORT_ID} must be a UUID in lowercase")))
    }
}

/// The request as it is forwarded. A store host of version 0.2.0 drops `Targets`, so it gets the stored form of the query,
/// which also lists the targets in `Datacenters`.
fn for_store_host<'a>(request: &'a Request, query: &PreparedQuery) -> Cow<'a, Request> {
    if query.service.failover.targets.is_empty() {
        return Cow::Borrowed(request);
    }
    Cow::Owned(Request { body: response::written(query).into(), ..request.clone() })
}

async fn update(api: &ConsulApi, request: &Request, id: &str) -> Result<Response, ApiError> {
    let query = read(&request.body)?;
    authorize::require_new(&request.caller, &query)?;
    let replace = |draft: &mut Draft<'_>| {
        if draft.get(id).is_some() { draft.put(id, &query, draft.index) } else { Err(missing(id)) }
    };
    change(api, &for_store_host(request, &query), Some(id), Response::done(), replace).await
}

/// Applies a change where the query with this ID is, or where a new one belongs. `done`: the answer after it.
async fn change(
    api: &ConsulApi,
    request: &Request,
    id: Option<&str>,
    done: Response,
    change: impl Fn(&mut Draft<'_>) -> Result<(), String> + Sync,
) -> Result<Response, ApiError> {
    api.catalog.synced().await;
    api.store.synced().await;
    // This agent's own queries are not those of the agent that has forwarded the request.
    let is_own =
        request.forwarded_by.is_none() && id.is_some_and(|id| api.lookups.queries.own().contains(id));
    if !is_own && api.store.supports(replication::PROPERTY) {
        let served = api.store.run(request, |backend| replication::change(api, backend, &change)).await?;
        let Served::Forwarded(answer) = served else { return Ok(done) };
        if answer.status == StatusCode::OK {
            // So that the client reads what it has written. After a failure the copy follows soon.
            let _ = local_copy::load(api).await;
        }
        return Ok(answer);
    }
    if !is_own && id.is_some_and(|id| api.lookups.queries.with_shared(|shared| shared.contains(id))) {
        return Err(api.store.no_store().into());
    }
    api.lookups.queries.change_own(change).await.map_err(Response::refused)?;
    Ok(done)
}
