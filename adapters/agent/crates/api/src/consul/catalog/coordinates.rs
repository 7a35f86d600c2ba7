//! `/v1/coordinate/...` (`adapters/agent/docs/http.md#status-and-coordinates`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use http::StatusCode;
use serde_json::{Value, json};
use tidings_agent_access::{Level, Resource};
use tidings_agent_catalog::decode::Fields;
use tidings_agent_catalog::json;
use tidings_agent_catalog::registration::RegistrationError;
use tidings_agent_member::lookup::external_coordinates::EXTERNAL_MAX;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::util::unix_time;
use tidings_agent_web::params::Params;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{Body, Response};
use tidings_core::federation::datacenter_of;
use tidings_core::{Coordinate, Member};
use tokio::time::Instant;

use crate::consul::api::ConsulApi;

/// Interval at which blocking queries, together, poll the coordinates. These change with every probe, without notice.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Sets the coordinate of an external node; members measure their own.
pub(crate) async fn update(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let (node, coordinate) = read(&request.body)?;
    request.caller.require(Level::Write, Resource::Node, &node)?;
    let external = |name: &str| {
        let view = api.control.node().view();
        api.catalog.snapshot().node(name).is_some() && view.get(name).is_none()
    };
    // The coordinate of an unknown node is dropped.
    if external(&node) {
        api.lookups.external_coordinates.retain(external);
        if !api.lookups.external_coordinates.put(node, coordinate) {
            return Err(Response::refused(format!(
                "this agent has reached its limit of {EXTERNAL_MAX} external node coordinates"
            )));
        }
    }
    Ok(Response::done())
}

pub(crate) fn read(body: &[u8]) -> Result<(String, Coordinate), RegistrationError> {
    let mut fields = Fields::parse(body)?;
    let node = fields.text(&["Node"])?;
    for (names, feature) in [(&["Segment"], "Network segments"), (&["Partition"], "Partitions")] {
        if !matches!(&*fields.text(names)?, "" | "default") {
            let name = names[0];
            return Err(RegistrationError::Invalid(format!(
                "Bad request: Invalid field: {name:?} - {feature} are a Consul Enterprise feature"
            )));
        }
    }
    let mut reported = fields.object(&["Coord"])?.unwrap_or_default();
    let number = |value: Option<Value>| value.as_ref().map_or(Some(0.0), Value::as_f64);
    let vec = reported.take(&["Vec"]).unwrap_or_default();
    let vec: Option<Vec<f64>> = vec.as_array().and_then(|list| list.iter().map(Value::as_f64).collect());
    let incompatible = || RegistrationError::Refused("incompatible coordinate".to_owned());
    let coordinate = Coordinate {
        vec: vec.and_then(|vec| vec.try_into().ok()).ok_or_else(incompatible)?,
        error: number(reported.take(&["Error"])).ok_or_else(incompatible)?,
        adjustment: number(reported.take(&["Adjustment"])).ok_or_else(incompatible)?,
        height: number(reported.take(&["Height"])).ok_or_else(incompatible)?,
    };
    Ok((node, coordinate))
}

fn entry((name, coordinate): &(String, Coordinate)) -> Value {
    json!({ "Node": name, "Segment": "", "Coord": json::coordinate(coordinate) })
}

/// All coordinates and their index, cached for up to `max_age`.
async fn current(api: &ConsulApi, max_age: Duration) -> (u64, Arc<[(String, Coordinate)]>) {
    let latest = || lock(&api.lookups.external_coordinates.latest);
    {
        let latest = latest();
        if latest.at.is_some_and(|at| at.elapsed() < max_age) {
            return (latest.index, latest.all.clone());
        }
    }
    let view = api.control.node().view();
    let members = view.iter().map(|it| it.name().to_owned());
    let others = api.lookups.external_coordinates.all().into_keys().filter(|name| view.get(name).is_none());
    let names: Vec<String> = members.chain(others).collect();
    let all: Arc<[_]> = api.lookups.coordinates(names).await.into();
    let mut latest = latest();
    latest.at = Some(Instant::now());
    if latest.all != all {
        latest.index = unix_time::millis().max(latest.index + 1);
        latest.all = all.clone();
    }
    (latest.index, all)
}

/// The coordinates; a blocking query waits until they change.
async fn awaited(api: &ConsulApi, params: &Params) -> Result<(u64, Arc<[(String, Coordinate)]>), Response> {
    api.catalog.check_ready().await?;
    let waiting = params.waiting().map_err(Response::bad)?;
    let mut max_age = Duration::ZERO;
    let known = waiting.and_then(|waiting| Some((waiting.index()?, waiting.end())));
    loop {
        let (index, all) = current(api, max_age).await;
        match known {
            // A higher index is another agent's.
            Some((known, end)) if known == index && Instant::now() < end => {
                tokio::time::sleep_until(end.min(Instant::now() + POLL_INTERVAL)).await;
                max_age = POLL_INTERVAL / 2;
            }
            _ => return Ok((index, all)),
        }
    }
}

pub(crate) async fn nodes(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let (index, all) = awaited(api, &request.params).await?;
    let visible = all.iter().filter(|(name, _)| request.caller.sees(Resource::Node, name));
    Ok(Response::indexed(index, Body::Json(visible.map(entry).collect())))
}

pub(crate) async fn node(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let Request { params, argument: name, .. } = request;
    let (index, _) = awaited(api, params).await?;
    match api.lookups.coordinates(vec![api.catalog.canonical_name(name.as_str().into()).to_string()]).await {
        found if found.is_empty() => Ok(Response::new(StatusCode::NOT_FOUND, Body::Empty)),
        found => Ok(Response::indexed(index, Body::Json(found.iter().map(entry).collect()))),
    }
}

pub(crate) async fn datacenters(api: &ConsulApi, request: &Request) -> Response {
    let mut all = BTreeMap::<String, Vec<Value>>::new();
    match api.federation.gateway() {
        Some(gateway) => {
            let pool = gateway.node().inspect(|node| {
                let located = |it: &Member| Some((it.name().to_owned(), node.coordinate(it.name())?));
                node.view().iter().filter_map(located).collect::<BTreeMap<_, _>>()
            });
            for (name, it) in pool.await.unwrap_or_default() {
                let entries = all.entry(datacenter_of(&name).unwrap_or_default().to_owned()).or_default();
                entries.extend(request.caller.sees_gateway(&name).then(|| entry(&(name, it))));
            }
        }
        None => {
            let own = api.lookups.coordinates(vec![api.name().to_owned()]).await;
            all.insert(api.registry.datacenter.clone(), own.iter().map(entry).collect());
        }
    }
    let entry = |(name, all)| json!({ "Datacenter": name, "AreaID": "wan", "Coordinates": all });
    Response::json(all.into_iter().map(entry).collect())
}
