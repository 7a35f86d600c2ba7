//! Executes prepared queries, with fail-over to other datacentres (`adapters/agent/docs/http.md#prepared-queries`).

use std::time::Duration;

use http::{Method, StatusCode};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use super::catalog::instances;
use super::near::Near;
use super::query::{resolved, with_index};
use super::{ConsulApi, across};
use crate::access::{Need, Resource};
use crate::catalog::json;
use crate::web::EncodedJson;
use crate::web::answer::{self, Answer, Body};
use crate::web::params::Params;
use crate::web::request::Request;

/// The parameter by which another datacentre requests the instances in a fixed order, so that its copy changes only
/// with them.
const UNSHUFFLED: &str = "unshuffled";
/// Time for a datacentre to give its first answer, before the next one is tried. Its copy is still fetched.
const FAILOVER_TIME: Duration = Duration::from_secs(2);

pub(super) fn is_execution(request: &Request) -> bool {
    request.method == Method::GET
        && request.path.starts_with("/v1/query/")
        && request.path.ends_with("/execute")
}

fn limit(params: &Params) -> Result<usize, Answer> {
    let text = params.non_empty("limit").unwrap_or("0");
    match text.parse() {
        Ok(0) => Ok(usize::MAX),
        Ok(limit) => Ok(limit),
        Err(_) => Err(Answer::bad(format!("Invalid limit {text:?}: it must be a number"))),
    }
}

/// Spreads the load of clients that use the first instance.
fn shuffle<T>(api: &ConsulApi, instances: &mut [T]) {
    if let Some(rng) = &api.queries.rng {
        rng.shuffle(instances);
    }
}

pub(super) async fn execute(api: &ConsulApi, request: &Request, name: &str) -> Result<Answer, Answer> {
    let Request { params, caller, .. } = request;
    caller.check(Need::Sees(&[Resource::Service, Resource::Node]), "")?;
    let (limit, is_shuffled) = (limit(params)?, !params.has(UNSHUFFLED));
    let query = resolved(api, name)?;
    let criteria = &query["Service"];
    let near = params.non_empty("near").or_else(|| criteria["Near"].as_str()).filter(|_| is_shuffled);
    let near = Near::to(api, near.unwrap_or_default()).await;
    let service = criteria["Service"].as_str().unwrap_or_default();
    let only_passing = params.has("passing-only") || criteria["OnlyPassing"] == true;
    let passes = |entry: &Value| is_healthy(entry, criteria, only_passing) && is_selected(entry, criteria);
    let mut nodes: Vec<Value> = {
        let catalog = api.catalog.catalog();
        let mut found: Vec<_> = instances(&catalog, caller, service).collect();
        if is_shuffled {
            shuffle(api, &mut found);
        }
        near.sort(&mut found, |it| it.node.name());
        found.iter().map(|it| json::value(&json::health(it, &api.registry.datacenter))).collect()
    };
    nodes.retain(passes);
    let (mut datacenter, mut failovers) = (api.registry.datacenter.clone(), 0);
    if nodes.is_empty() {
        let found;
        (found, failovers) = fail_over(api, request, criteria, passes).await;
        if let Some(found) = found {
            (datacenter, nodes) = found;
        }
        if is_shuffled {
            shuffle(api, &mut nodes);
        }
    }
    nodes.truncate(limit);
    let result = json!({
        "Service": service,
        "Nodes": nodes,
        "DNS": query["DNS"],
        "Datacenter": datacenter,
        "Failovers": failovers,
        "Index": 0,
        "LastContact": 0,
        "KnownLeader": true,
        "ConsistencyLevel": "leader",
    });
    Ok(with_index(&result, 1))
}

/// The first other datacentre with instances that pass, and how many were tried. One that is cut off counts only if no
/// reachable one has any.
async fn fail_over(
    api: &ConsulApi,
    client: &Request,
    criteria: &Value,
    passes: impl Fn(&Value) -> bool,
) -> (Option<(String, Vec<Value>)>, usize) {
    let service = utf8_percent_encode(criteria["Service"].as_str().unwrap_or_default(), NON_ALPHANUMERIC);
    let request = client.get(format!("/v1/health/service/{service}"));
    let (mut last_known, mut tried) = (None, 0);
    for datacenter in candidates(api, &criteria["Failover"]).await {
        tried += 1;
        let answer = tokio::time::timeout(FAILOVER_TIME, across::copied(api, &request, &datacenter)).await;
        let Ok(Ok(answer)) = answer else { continue };
        let Some(Value::Array(mut nodes)) = parsed(&answer) else { continue };
        nodes.retain(&passes);
        if nodes.is_empty() {
            continue;
        }
        if !answer.headers.iter().any(|(name, _)| name == http::header::AGE) {
            return (Some((datacenter, nodes)), tried);
        }
        last_known.get_or_insert((datacenter, nodes));
    }
    (last_known, tried)
}

/// The nearest `NearestN` datacentres that can be reached, then the other known ones of `Datacenters`.
async fn candidates(api: &ConsulApi, failover: &Value) -> Vec<String> {
    let nearest = failover["NearestN"].as_u64().and_then(|count| count.try_into().ok()).unwrap_or(0);
    if nearest == 0 && texts(&failover["Datacenters"]).next().is_none() {
        return Vec::new();
    }
    api.federation.settled().await;
    let routes = api.federation.routes();
    let mut all = routes.by_distance();
    all.sort_by_key(|(_, route)| route.gateways.is_empty());
    let mut names: Vec<String> = all.into_iter().take(nearest).map(|(name, _)| name.to_string()).collect();
    for name in texts(&failover["Datacenters"]).map(str::to_lowercase) {
        if routes.get(&name).is_some() && !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

/// Executes a query of another datacentre, from the copy of its result.
pub(super) async fn across(api: &ConsulApi, request: &Request, datacenter: &str) -> Result<Answer, Answer> {
    let limit = limit(&request.params)?;
    let params = request.params.clone().without(&["limit", "index", "wait", UNSHUFFLED]).with(UNSHUFFLED, "");
    let answer = across::copied(api, &Request { params, ..request.clone() }, datacenter).await?;
    let Some(mut result) = parsed(&answer) else { return Ok(answer) };
    if let Some(Value::Array(nodes)) = result.get_mut("Nodes") {
        shuffle(api, nodes);
        nodes.truncate(limit);
    }
    Ok(Answer { body: Body::Written(EncodedJson::new(answer::written(&result))), ..answer })
}

fn parsed(answer: &Answer) -> Option<Value> {
    match answer {
        Answer { status: StatusCode::OK, body: Body::Written(json), .. } => {
            serde_json::from_slice(json.plain()).ok()
        }
        _ => None,
    }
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
