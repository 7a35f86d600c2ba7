//! `/v1/query...`: prepared queries (`adapters/agent/docs/http.md#prepared-queries`).
//!
//! A query exists only at the agent that created it, and is persisted if there is a data directory. Failover is not
//! supported: there is one data centre.

use std::collections::BTreeMap;

use http::{Method, StatusCode};
use serde_json::{Value, json};

use super::ConsulApi;
use super::catalog_read;
use super::json;
use super::judge::query as judge;
use super::near::Near;
use super::query_store::QUERIES_MAX;
use super::template;
use crate::access::{Caller, Level, Need, Resource};
use crate::catalog::decode::Fields;
use crate::catalog::registration::RegistrationError;
use crate::web::answer::{self, Answer};
use crate::web::params::Params;
use crate::web::paths::not_allowed;
use crate::web::request::Request;

/// `/v1/query`: lists queries, or creates one.
pub(super) async fn queries(api: &ConsulApi, request: &Request) -> Result<Answer, Answer> {
    match request.method {
        Method::POST => create(api, &request.caller, &request.body).await,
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
        return execute(api, &request.caller, &request.params, name).await;
    }
    if let Some(name) = of("/explain") {
        judge::require(&request.caller, Level::Read, api.queries.find(name).as_ref(), name)?;
        let query = judge::shown(&request.caller, resolved(api, name)?);
        return Ok(with_index(
            json!({ "Query": query, "Index": 0, "LastContact": 0, "KnownLeader": true, "ConsistencyLevel": "leader" }),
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
        Method::PUT => update(api, &request.caller, argument, &request.body).await,
        Method::DELETE => {
            let done = api
                .queries
                .change(|all, _| all.remove(argument).map(|_| ()).ok_or_else(|| missing(argument)));
            done.await.map(|()| Answer::done()).map_err(Answer::refused)
        }
        _ => Err(not_allowed(request, "OPTIONS,GET,PUT,DELETE")),
    }
}

fn unknown() -> Answer {
    Answer::error(StatusCode::NOT_FOUND, "Query not found")
}

/// The query with this ID or name, or else the matching template, rendered.
fn resolved(api: &ConsulApi, name: &str) -> Result<Value, Answer> {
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

fn with_index(value: Value, index: u64) -> Answer {
    catalog_read::with_headers((index, answer::written(&value)), "leader")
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
    Ok(with_index(reader(), index))
}

async fn create(api: &ConsulApi, caller: &Caller, body: &[u8]) -> Result<Answer, Answer> {
    let query = read(body)?;
    judge::require_new(caller, &query)?;
    let id = crate::uuid::random().map_err(|error| Answer::refused(error.to_string()))?;
    let answer = Answer::json(json!({ "ID": id }));
    let done = api.queries.change(move |all, index| {
        if all.len() >= QUERIES_MAX {
            return Err(format!("this agent has reached its limit of {QUERIES_MAX} prepared queries"));
        }
        put(all, id, query, index, index)
    });
    done.await.map(|()| answer).map_err(Answer::refused)
}

async fn update(api: &ConsulApi, caller: &Caller, id: &str, body: &[u8]) -> Result<Answer, Answer> {
    let query = read(body)?;
    judge::require_new(caller, &query)?;
    let done = api.queries.change(|all, index| {
        let created = all.get(id).ok_or_else(|| missing(id))?["CreateIndex"].as_u64().unwrap_or(index);
        put(all, id.to_owned(), query, created, index)
    });
    done.await.map(|()| Answer::done()).map_err(Answer::refused)
}

fn put(
    all: &mut BTreeMap<String, Value>,
    id: String,
    mut query: Value,
    created: u64,
    modified: u64,
) -> Result<(), String> {
    let name = query["Name"].as_str().unwrap_or_default();
    let is_named = |other: &Value| {
        let same = other["Name"].as_str().is_some_and(|it| it.eq_ignore_ascii_case(name));
        // Many queries may be unnamed, but only one can be the catch-all template.
        same && (!name.is_empty() || template::is_template(&query) && template::is_template(other))
    };
    if all.values().any(|other| is_named(other) && other["ID"] != *id) {
        return Err(format!("name '{name}' aliases an existing query name"));
    }
    query["ID"] = json!(id);
    query["CreateIndex"] = json!(created);
    query["ModifyIndex"] = json!(modified);
    all.insert(id, query);
    Ok(())
}

/// Parses a query, and fills in the defaults.
pub(super) fn read(body: &[u8]) -> Result<Value, RegistrationError> {
    let invalid = |message: &str| RegistrationError::Refused(format!("Invalid prepared query: {message}"));
    let mut fields = Fields::parse(body)?;
    let (name, token) = (fields.text(&["Name"])?, fields.text(&["Token"])?);
    if !fields.text(&["Session"])?.is_empty() {
        return Err(invalid("sessions need a consistent store, which this agent does not have"));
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

async fn execute(api: &ConsulApi, caller: &Caller, params: &Params, name: &str) -> Result<Answer, Answer> {
    caller.check(Need::Sees(&[Resource::Service, Resource::Node]), "")?;
    let text = params.non_empty("limit").unwrap_or("0");
    let limit = match text.parse() {
        Ok(0) => usize::MAX,
        Ok(limit) => limit,
        Err(_) => return Err(Answer::bad(format!("Invalid limit {text:?}: it must be a number"))),
    };
    let query = resolved(api, name)?;
    let criteria = &query["Service"];
    let near = params.non_empty("near").or_else(|| criteria["Near"].as_str());
    let near = Near::to(api, near.unwrap_or_default()).await;
    let service = criteria["Service"].as_str().unwrap_or_default();
    let only_passing = params.has("passing-only") || criteria["OnlyPassing"] == true;
    let mut nodes: Vec<Value> = {
        let catalog = api.catalog.catalog();
        let mut found: Vec<_> = super::catalog::instances(&catalog, caller, service).collect();
        // Spreads the load of clients that use the first instance.
        if let Some(rng) = &api.queries.rng {
            rng.shuffle(&mut found);
        }
        near.sort(&mut found, |it| it.node.name());
        found.iter().map(|it| json::value(&json::health(it, &api.registry.datacenter))).collect()
    };
    nodes.retain(|entry| is_healthy(entry, criteria, only_passing) && is_selected(entry, criteria));
    nodes.truncate(limit);
    Ok(with_index(
        json!({
            "Service": service,
            "Nodes": nodes,
            "DNS": query["DNS"],
            "Datacenter": api.registry.datacenter,
            "Failovers": 0,
            "Index": 0,
            "LastContact": 0,
            "KnownLeader": true,
            "ConsistencyLevel": "leader",
        }),
        1,
    ))
}

/// Whether an instance is healthy, apart from ignored checks.
fn is_healthy(entry: &Value, criteria: &Value, only_passing: bool) -> bool {
    let ignored = criteria["IgnoreCheckIDs"].as_array();
    let counts = |check: &&Value| ignored.is_none_or(|ids| !ids.contains(&check["CheckID"]));
    let well =
        |check: &Value| check["Status"] == "passing" || (!only_passing && check["Status"] != "critical");
    entry["Checks"].as_array().into_iter().flatten().filter(counts).all(well)
}

/// Whether an instance has the required tags and meta data, and no tag excluded with `!`.
fn is_selected(entry: &Value, criteria: &Value) -> bool {
    let tags: Vec<String> = texts(&entry["Service"]["Tags"]).map(str::to_lowercase).collect();
    let tagged = texts(&criteria["Tags"]).all(|tag| match tag.strip_prefix('!') {
        Some(tag) => !tags.contains(&tag.to_lowercase()),
        None => tags.contains(&tag.to_lowercase()),
    });
    let has = |found: &Value, criteria: &Value| {
        criteria.as_object().into_iter().flatten().all(|(key, value)| found[key] == *value)
    };
    tagged
        && has(&entry["Node"]["Meta"], &criteria["NodeMeta"])
        && has(&entry["Service"]["Meta"], &criteria["ServiceMeta"])
}

fn texts(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}
