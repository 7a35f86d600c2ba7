//! `/v1/query...`: prepared queries (`adapters/agent/docs/http.md#prepared-queries`).
//!
//! Queries are kept in the store if there is one (`query_sync`), and otherwise at the agent that created them.

pub(crate) mod execution;
pub(crate) mod replication;

use http::{Method, StatusCode};
use serde::Serialize;
use serde_json::json;

use self::execution::execute;
use self::replication::Place;
use super::api::ConsulApi;
use super::authorize::query as authorize;
use super::catalog::reading::{self, ReadMetadata};
use super::unsupported;
use crate::access::{Level, Resource};
use crate::catalog::decode::Fields;
use crate::catalog::registration::RegistrationError;
use crate::lookup::queries::{QuerySet, put};
use crate::lookup::query::{Criteria, Failover, PreparedQuery, QueryDns, Template};
use crate::lookup::{LookupError, template};
use crate::store::forward::ForwardResult;
use crate::web::params::Params;
use crate::web::paths::not_allowed;
use crate::web::request::Request;
use crate::web::response::{self, Response};

/// `/v1/query`: lists queries, or creates one.
pub(super) async fn queries(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    match request.method {
        Method::POST => create(api, request).await,
        Method::GET => {
            request.caller.on_list(Resource::Query);
            let all = || {
                api.lookups
                    .queries
                    .all()
                    .into_values()
                    .filter_map(|it| authorize::shown(&request.caller, it))
                    .collect()
            };
            blocking(api, &request.params, all).await
        }
        _ => Err(not_allowed(request, "OPTIONS,GET,POST")),
    }
}

/// `/v1/query/ID` and its sub-resources.
pub(super) async fn query(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    api.catalog.synced().await;
    let argument = request.argument.as_str();
    let of = |suffix: &str| argument.strip_suffix(suffix).filter(|_| request.method == Method::GET);
    if let Some(name) = of("/execute") {
        return execute(api, request, name).await;
    }
    if let Some(name) = of("/explain") {
        authorize::require(&request.caller, Level::Read, api.lookups.queries.find(name).as_ref(), name)?;
        let query = authorize::shown(&request.caller, api.lookups.resolve_query(name)?);
        return Ok(with_index(&ReadMetadata::of(json!({ "Query": query }), "leader"), 1));
    }
    let level = if request.method == Method::GET { Level::Read } else { Level::Write };
    if request.method != Method::OPTIONS {
        authorize::require(&request.caller, level, api.lookups.queries.all().get(argument), argument)?;
    }
    match request.method {
        Method::GET => {
            let one = || {
                api.lookups
                    .queries
                    .all()
                    .remove(argument)
                    .and_then(|it| authorize::shown(&request.caller, it))
                    .into_iter()
                    .collect::<Vec<_>>()
            };
            if one().is_empty() {
                return Err(LookupError::UnknownQuery.into());
            }
            blocking(api, &request.params, one).await
        }
        Method::PUT => update(api, request, argument).await,
        Method::DELETE => {
            let remove =
                |all: &mut QuerySet, _| all.remove(argument).map(drop).ok_or_else(|| missing(argument));
            change(api, request, Some(argument), Response::done(), remove).await
        }
        _ => Err(not_allowed(request, "OPTIONS,GET,PUT,DELETE")),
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
) -> Result<Response, Response> {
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

async fn create(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let query = read(&request.body)?;
    authorize::require_new(&request.caller, &query)?;
    let id = crate::util::uuid::random().map_err(|error| Response::refused(error.to_string()))?;
    let answer = Response::json(json!({ "ID": id }));
    change(api, request, None, answer, |all, index| put(all, &id, &query, index)).await
}

async fn update(api: &ConsulApi, request: &Request, id: &str) -> Result<Response, Response> {
    let query = read(&request.body)?;
    authorize::require_new(&request.caller, &query)?;
    let replace = |all: &mut QuerySet, index| {
        if all.contains_key(id) { put(all, id, &query, index) } else { Err(missing(id)) }
    };
    change(api, request, Some(id), Response::done(), replace).await
}

/// Applies a change where the query with this ID is, or where a new one belongs. `done`: the answer after it.
async fn change(
    api: &ConsulApi,
    request: &Request,
    id: Option<&str>,
    done: Response,
    change: impl Fn(&mut QuerySet, u64) -> Result<(), String>,
) -> Result<Response, Response> {
    api.catalog.synced().await;
    api.control.store().synced().await;
    // This agent's own queries are not those of the agent that has forwarded the request.
    let is_own =
        request.forwarded_by.is_none() && id.is_some_and(|id| api.lookups.queries.own().contains_key(id));
    match replication::place(api) {
        Place::Here(backend) if !is_own => replication::change(api, backend, change).await?,
        Place::Elsewhere(_) | Place::Unavailable if !is_own => {
            let ForwardResult::Forwarded(answer) = api.forwarder.answer(false, request).await else {
                return Err(unsupported::store());
            };
            if answer.status == StatusCode::OK {
                // So that the client reads what it has written. After a failure the copy follows soon.
                let _ = replication::load(api).await;
            }
            return Ok(answer);
        }
        _ if !is_own && id.is_some_and(|id| api.lookups.queries.shared().contains_key(id)) => {
            return Err(unsupported::store());
        }
        _ => api.lookups.queries.change_own(change).await.map_err(Response::refused)?,
    }
    Ok(done)
}

/// Parses a query, and fills in the defaults.
pub(super) fn read(body: &[u8]) -> Result<PreparedQuery, RegistrationError> {
    let invalid = |message: &str| RegistrationError::Refused(format!("Invalid prepared query: {message}"));
    let mut fields = Fields::parse(body)?;
    let (name, token) = (fields.text(&["Name"])?, fields.text(&["Token"])?);
    if !fields.text(&["Session"])?.is_empty() {
        return Err(invalid(
            "tying a query to a session is not supported: omit Session, and delete the query when it is no \
             longer needed",
        ));
    }
    let mut template = fields.object(&["Template"])?.unwrap_or_default();
    let template = Template {
        kind: template.text(&["Type"])?,
        regexp: template.text(&["Regexp"])?,
        remove_empty_tags: template.boolean(&["RemoveEmptyTags"])?,
        ..Template::default()
    };
    let mut service = fields.object(&["Service"])?.unwrap_or_default();
    let of = service.text(&["Service"])?;
    if of.is_empty() {
        return Err(invalid("Must provide a Service name to query"));
    }
    let mut failover = service.object(&["Failover"])?.unwrap_or_default();
    let mut dns = fields.object(&["DNS"])?.unwrap_or_default();
    let ttl = dns.text(&["TTL"])?;
    if !ttl.is_empty() && !matches!(crate::util::duration::parse_nanos(&ttl), Ok(0..)) {
        return Err(RegistrationError::Refused(format!(
            "Bad DNS TTL '{ttl}': it must be a duration such as 10s, and not negative"
        )));
    }
    let list = |texts: Vec<String>| (!texts.is_empty()).then_some(texts);
    let map = |pairs: Vec<(String, String)>| (!pairs.is_empty()).then(|| pairs.into_iter().collect());
    let service = Criteria {
        service: of,
        failover: Failover {
            nearest_n: failover.number(&["NearestN"])?.unwrap_or(0),
            datacenters: list(failover.texts(&["Datacenters"])?),
            ..Failover::default()
        },
        only_passing: service.boolean(&["OnlyPassing"])?,
        ignored_checks: list(service.texts(&["IgnoreCheckIDs"])?),
        near: service.text(&["Near"])?,
        tags: list(service.texts(&["Tags"])?),
        node_meta: map(service.pairs(&["NodeMeta"])?),
        service_meta: map(service.pairs(&["ServiceMeta"])?),
        connect: service.boolean(&["Connect"])?,
        ..Criteria::default()
    };
    let dns = QueryDns { ttl, ..QueryDns::default() };
    let query = PreparedQuery { name, token, template, service, dns, ..PreparedQuery::default() };
    if query.is_template() {
        template::check(&query).map_err(|why| invalid(&why))?;
    }
    Ok(query)
}
