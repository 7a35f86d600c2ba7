//! `/v1/query/NAME/execute` (`adapters/agent/docs/http.md#prepared-queries`).

use http::{Method, StatusCode};
use tidings_agent_member::lookup::execute::{Execution, Options};
use tidings_agent_member::lookup::near::{self, Source};
use tidings_agent_member::lookup::remote::{TRANSLATE, UNSHUFFLED};
use tidings_agent_runtime::threads::bulk;
use tidings_agent_runtime::util::go;
use tidings_agent_web::EncodedJson;
use tidings_agent_web::params::Params;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::ReadMetadata;
use tidings_agent_web::response::{self, Body, Response};
use tidings_client::consul::HealthEntry;

use crate::consul::api::ConsulApi;
use crate::consul::catalog::reading::with_headers;
use crate::consul::remote_dc;

pub(crate) fn is_execution(request: &Request) -> bool {
    request.method == Method::GET
        && request.path.starts_with("/v1/query/")
        && request.path.ends_with("/execute")
}

fn limit(params: &Params) -> Result<usize, Response> {
    let text = params.non_empty("limit").unwrap_or("0");
    match text.parse() {
        Ok(0) => Ok(usize::MAX),
        Ok(limit) => Ok(limit),
        Err(_) => Err(Response::bad(format!("Invalid limit {text:?}: it must be a number"))),
    }
}

/// Parses `connect`. A parameter without a value is not set, as in Consul.
fn connect(params: &Params) -> Result<bool, Response> {
    let text = params.non_empty("connect").unwrap_or("false");
    go::parse_bool(text)
        .ok_or_else(|| Response::bad(format!("Invalid connect {text:?}: it must be true or false")))
}

pub(crate) async fn execute(api: &ConsulApi, request: &Request, name: &str) -> Result<Response, Response> {
    let Request { params, caller, credentials, .. } = request;
    let limit = limit(params)?;
    let options = Options {
        near: params.non_empty("near"),
        source: request.forwarded_for.or(credentials.from).map(Source::address),
        only_passing: params.has("passing-only"),
        connect: connect(params)?,
        is_unshuffled: params.has(UNSHUFFLED),
    };
    let mut execution = api.lookups.execute(caller, *credentials, name, options).await?;
    let is_large = execution.nodes.len() > bulk::ITEMS;
    let encode = move || {
        execution.nodes.truncate(limit);
        if params.has(TRANSLATE) {
            execution.nodes.iter_mut().for_each(use_wan_addresses);
        }
        response::written(&ReadMetadata::of(execution, "leader"))
    };
    Ok(with_headers((1, bulk::run_if(is_large, encode).await), "leader"))
}

fn use_wan_addresses(HealthEntry { node, service, .. }: &mut HealthEntry) {
    if let Some(wan) =
        node.tagged_addresses.as_ref().and_then(|all| all.get("wan")).filter(|it| !it.is_empty())
    {
        node.address = wan.clone();
    }
    if let Some(wan) = service.tagged_addresses.as_ref().and_then(|all| all.get("wan")) {
        (service.address, service.port) = (wan.address.clone(), wan.port);
    }
}

/// Executes a query of a remote datacenter, from the cached result.
pub(crate) async fn execute_remotely(
    api: &ConsulApi,
    request: &Request,
    datacenter: &str,
) -> Result<Response, Response> {
    // Gateways of version 0.2.0 ignore `connect`.
    let limit = if connect(&request.params)? { 0 } else { limit(&request.params)? };
    let params = request.params.clone().without(&["limit", "index", "wait", UNSHUFFLED]).with(UNSHUFFLED, "");
    let answer = remote_dc::copied(api, &Request { params, ..request.clone() }, datacenter).await?;
    let Response { status: StatusCode::OK, body: Body::Written(json), .. } = &answer else {
        return Ok(answer);
    };
    let decoded =
        bulk::run_if(answer.body.exceeds(bulk::BYTES), || serde_json::from_slice::<Execution>(json.plain()));
    let Ok(mut execution) = decoded.await else { return Ok(answer) };
    // The remote datacenter sorts by distance only from its own nodes, and neither this agent nor the client is one.
    if matches!(request.params.non_empty("near"), None | Some(near::AGENT | near::CLIENT)) {
        api.lookups.shuffle(&mut execution.nodes);
    }
    execution.nodes.truncate(limit);
    let json = response::written(&ReadMetadata::of(execution, "leader"));
    Ok(Response { body: Body::Written(EncodedJson::new(json)), ..answer })
}
