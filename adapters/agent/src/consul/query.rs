//! `/v1/query...`: prepared queries (`adapters/agent/docs/http.md#prepared-queries`).
//!
//! Queries are kept in the store if there is one (`query_sync`), and otherwise at the agent that created them.

use http::{Method, StatusCode};
use serde_json::{Value, json};

use super::judge::query as judge;
use super::query_execute::execute;
use super::query_sync::{self, Place};
use super::{ConsulApi, catalog_read, unsupported};
use crate::access::{Level, Resource};
use crate::catalog::decode::Fields;
use crate::catalog::registration::RegistrationError;
use crate::lookup::queries::{QuerySet, put};
use crate::lookup::template;
use crate::store::forward::ForwardResult;
use crate::web::answer::{self, Answer};
use crate::web::params::Params;
use crate::web::paths::not_allowed;
use crate::web::request::Request;

/// `/v1/query`: lists queries, or creates one.
pub(super) async fn queries(api: &ConsulApi, request: &Request) -> Result<Answer, Answer> {
    match request.method {
        Method::POST => create(api, request).await,
        Method::GET => {
            request.caller.on_list(Resource::Query);
            let all = || {
                api.queries.all().into_values().filter_map(|it| judge::shown(&request.caller, it)).collect()
            };
            blocking(api, &request.params, all).await
        }
        _ => Err(not_allowed(request, "OPTIONS,GET,POST")),
    }
}

/// `/v1/query/ID` and its sub-resources.
pub(super) async fn query(api: &ConsulApi, request: &Request) -> Result<Answer, Answer> {
    api.catalog.synced().await;
    let argument = request.argument.as_str();
    let of = |suffix: &str| argument.strip_suffix(suffix).filter(|_| request.method == Method::GET);
    if let Some(name) = of("/execute") {
        return execute(api, request, name).await;
    }
    if let Some(name) = of("/explain") {
        judge::require(&request.caller, Level::Read, api.queries.find(name).as_ref(), name)?;
        let query = judge::shown(&request.caller, resolved(api, name)?);
        return Ok(with_index(
            &json!({ "Query": query, "Index": 0, "LastContact": 0, "KnownLeader": true, "ConsistencyLevel": "leader" }),
            1,
        ));
    }
    let level = if request.method == Method::GET { Level::Read } else { Level::Write };
    if request.method != Method::OPTIONS {
        judge::require(&request.caller, level, api.queries.all().get(argument), argument)?;
    }
    match request.method {
        Method::GET => {
            let one = || {
                api.queries
                    .all()
                    .remove(argument)
                    .and_then(|it| judge::shown(&request.caller, it))
                    .into_iter()
                    .collect::<Value>()
            };
            if one().as_array().is_none_or(Vec::is_empty) {
                return Err(unknown());
            }
            blocking(api, &request.params, one).await
        }
        Method::PUT => update(api, request, argument).await,
        Method::DELETE => {
            let remove =
                |all: &mut QuerySet, _| all.remove(argument).map(drop).ok_or_else(|| missing(argument));
            change(api, request, Some(argument), Answer::done(), remove).await
        }
        _ => Err(not_allowed(request, "OPTIONS,GET,PUT,DELETE")),
    }
}

fn unknown() -> Answer {
    Answer::error(StatusCode::NOT_FOUND, "Query not found")
}

/// The query with this ID or name, or else the matching template, rendered.
pub(super) fn resolved(api: &ConsulApi, name: &str) -> Result<Value, Answer> {
    let query = api.queries.find(name).ok_or_else(unknown)?;
    if template::is_template(&query) {
        template::rendered(&query, name).map_err(Answer::refused)
    } else {
        Ok(query)
    }
}

fn missing(id: &str) -> String {
    format!("Cannot modify non-existent prepared query: '{id}'")
}

pub(super) fn with_index(value: &Value, index: u64) -> Answer {
    catalog_read::with_headers((index, answer::written(value)), "leader")
}

/// Reads the current value; a blocking query first waits for a change.
async fn blocking(api: &ConsulApi, params: &Params, reader: impl Fn() -> Value) -> Result<Answer, Answer> {
    let mut changed = api.queries.changed.subscribe();
    if let Some(waiting) = params.waiting().map_err(Answer::bad)?
        && let Some(index) = waiting.index()
    {
        let end = waiting.end();
        // On time-out, return the current value. A higher index is another agent's.
        let _ = tokio::time::timeout_at(end, changed.wait_for(|now| *now != index)).await;
    }
    let index = *changed.borrow();
    Ok(with_index(&reader(), index))
}

async fn create(api: &ConsulApi, request: &Request) -> Result<Answer, Answer> {
    let query = read(&request.body)?;
    judge::require_new(&request.caller, &query)?;
    let id = crate::uuid::random().map_err(|error| Answer::refused(error.to_string()))?;
    let answer = Answer::json(json!({ "ID": id }));
    change(api, request, None, answer, |all, index| put(all, &id, &query, index)).await
}

async fn update(api: &ConsulApi, request: &Request, id: &str) -> Result<Answer, Answer> {
    let query = read(&request.body)?;
    judge::require_new(&request.caller, &query)?;
    let replace = |all: &mut QuerySet, index| {
        if all.contains_key(id) { put(all, id, &query, index) } else { Err(missing(id)) }
    };
    change(api, request, Some(id), Answer::done(), replace).await
}

/// Applies a change where the query with this ID is, or where a new one belongs. `done`: the answer after it.
async fn change(
    api: &ConsulApi,
    request: &Request,
    id: Option<&str>,
    done: Answer,
    change: impl Fn(&mut QuerySet, u64) -> Result<(), String>,
) -> Result<Answer, Answer> {
    api.catalog.synced().await;
    api.control.store().synced().await;
    // This agent's own queries are not those of the agent that has forwarded the request.
    let is_own = request.forwarded_by.is_none() && id.is_some_and(|id| api.queries.own().contains_key(id));
    match query_sync::place(api) {
        Place::Here(backend) if !is_own => query_sync::change(api, backend, change).await?,
        Place::Elsewhere(_) | Place::Unavailable if !is_own => {
            let ForwardResult::Forwarded(answer) = api.forwarder.answer(false, request).await else {
                return Err(unsupported::store());
            };
            if answer.status == StatusCode::OK {
                // So that the client reads what it has written. After a failure the copy follows soon.
                let _ = query_sync::load(api).await;
            }
            return Ok(answer);
        }
        _ if !is_own && id.is_some_and(|id| api.queries.shared().contains_key(id)) => {
            return Err(unsupported::store());
        }
        _ => api.queries.change_own(change).await.map_err(Answer::refused)?,
    }
    Ok(done)
}

/// Parses a query, and fills in the defaults.
pub(super) fn read(body: &[u8]) -> Result<Value, RegistrationError> {
    let invalid = |message: &str| RegistrationError::Refused(format!("Invalid prepared query: {message}"));
    let mut fields = Fields::parse(body)?;
    let (name, token) = (fields.text(&["Name"])?, fields.text(&["Token"])?);
    if !fields.text(&["Session"])?.is_empty() {
        return Err(invalid(
            "a query cannot be tied to a session here: leave out Session, and delete the query when it is no longer needed",
        ));
    }
    let mut template = fields.object(&["Template"])?.unwrap_or_default();
    let template = json!({
        "Type": template.text(&["Type"])?,
        "Regexp": template.text(&["Regexp"])?,
        "RemoveEmptyTags": template.boolean(&["RemoveEmptyTags"])?,
    });
    let mut service = fields.object(&["Service"])?.unwrap_or_default();
    let of = service.text(&["Service"])?;
    if of.is_empty() {
        return Err(invalid("Must provide a Service name to query"));
    }
    let mut failover = service.object(&["Failover"])?.unwrap_or_default();
    let mut dns = fields.object(&["DNS"])?.unwrap_or_default();
    let ttl = dns.text(&["TTL"])?;
    if !ttl.is_empty() && !matches!(crate::duration::parse_nanos(&ttl), Ok(0..)) {
        return Err(RegistrationError::Refused(format!(
            "Bad DNS TTL '{ttl}': it must be a duration such as 10s, and not negative"
        )));
    }
    let list = |texts: Vec<String>| if texts.is_empty() { Value::Null } else { json!(texts) };
    let map = |pairs: Vec<(String, String)>| {
        if pairs.is_empty() {
            Value::Null
        } else {
            pairs.into_iter().map(|(key, it)| (key, json!(it))).collect()
        }
    };
    let query = json!({
        "ID": "",
        "Name": name,
        "Session": "",
        "Token": token,
        "Template": template,
        "Service": {
            "Service": of,
            "Failover": {
                "NearestN": failover.number(&["NearestN"])?.unwrap_or(0),
                "Datacenters": list(failover.texts(&["Datacenters"])?),
            },
            "OnlyPassing": service.boolean(&["OnlyPassing"])?,
            "IgnoreCheckIDs": list(service.texts(&["IgnoreCheckIDs"])?),
            "Near": service.text(&["Near"])?,
            "Tags": list(service.texts(&["Tags"])?),
            "NodeMeta": map(service.pairs(&["NodeMeta"])?),
            "ServiceMeta": map(service.pairs(&["ServiceMeta"])?),
            "Connect": service.boolean(&["Connect"])?,
        },
        "DNS": { "TTL": ttl },
    });
    if template::is_template(&query) {
        template::check(&query).map_err(|why| invalid(&why))?;
    }
    Ok(query)
}
