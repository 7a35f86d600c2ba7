//! `/v1/operator/keyring`: the gossip keys of the local datacenter (`adapters/agent/docs/http.md#gossip-keys`).
//!
//! Consul applies each operation to the WAN pool too. Here the WAN key must differ from all gossip keys, so it is left alone.

use std::collections::BTreeMap;

use bytes::Bytes;
use http::header::{HOST, ORIGIN};
use http::{HeaderValue, Method};
use serde::Serialize;
use serde_json::json;
use tidings_agent_access::{Level, Resource};
use tidings_agent_catalog::decode::Fields;
use tidings_agent_config::{decode_key, has_key_size};
use tidings_agent_runtime::util::go;
use tidings_agent_web::params::Params;
use tidings_agent_web::paths::not_allowed;
use tidings_agent_web::request::{Head, Request};
use tidings_agent_web::response::Response;
use tidings_core::KeyCommand;

use super::control;
use crate::consul::api::ConsulApi;
use crate::control_api::{KeyReport, keys};

const PATH: &str = "/v1/operator/keyring";
/// As in Consul.
const RELAY_FACTOR_MAX: u8 = 5;

struct Operation {
    method: Method,
    /// The same operation in the control API.
    control_path: &'static str,
    /// `None`: the operation lists the keys.
    change: Option<fn(Bytes) -> KeyCommand>,
}

static OPERATIONS: [Operation; 4] = [
    Operation { method: Method::GET, control_path: "/v1/control/list-keys", change: None },
    Operation {
        method: Method::POST,
        control_path: "/v1/control/install-key",
        change: Some(KeyCommand::Install),
    },
    Operation { method: Method::PUT, control_path: "/v1/control/use-key", change: Some(KeyCommand::Use) },
    Operation {
        method: Method::DELETE,
        control_path: "/v1/control/remove-key",
        change: Some(KeyCommand::Remove),
    },
];

fn operation(method: &Method) -> Option<&'static Operation> {
    OPERATIONS.iter().find(|it| it.method == method)
}

/// Applies `refuse` to the control API's equivalent of a keyring request. That is always a POST, so a client that may
/// only read never gets the keys.
pub(crate) fn refuse_like_control(
    head: &Head<'_>,
    refuse: impl FnOnce(&Head<'_>) -> Option<Response>,
) -> Option<Response> {
    let path = operation(head.method).filter(|_| head.path == PATH)?.control_path;
    let mut headers = head.headers.clone();
    // After DNS rebinding, a page's GET counts as same-origin, and so lacks the Origin header that its POST would have.
    if head.method == Method::GET
        && let Some(host) = head.headers.get(HOST).filter(|host| !host.is_empty())
    {
        let origin = HeaderValue::from_bytes(&[b"http://", host.as_bytes()].concat());
        headers.entry(ORIGIN).or_insert(origin.unwrap_or(HeaderValue::from_static("null")));
    }
    refuse(&Head { method: &Method::POST, path, headers: &headers, ..*head })
}

pub(crate) async fn keyring(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let Operation { change, .. } =
        operation(&request.method).ok_or_else(|| not_allowed(request, "OPTIONS,GET,POST,PUT,DELETE"))?;
    let (operator, is_list) = (control::operator(api)?, change.is_none());
    request.caller.require(if is_list { Level::Read } else { Level::Write }, Resource::Keyring, "")?;
    validate(&request.params, is_list)?;
    let command = match change {
        Some(change) => change(read_key(&request.body)?),
        None => KeyCommand::List,
    };
    let report = keys::run(&operator.control, Ok(command)).await.map_err(control::refusal)?;
    let datacenter = &api.registry.datacenter;
    if !report.error.is_empty() {
        return Err(failure(datacenter, &report));
    }
    if is_list {
        return Ok(listing(datacenter, &report));
    }
    let is_federated = !api.federation.routes().by_distance().is_empty();
    let warning = is_federated.then(|| {
        format!("Changed the gossip keys of {datacenter} only. Other datacenters and the WAN pool have separate keys")
    });
    Ok(Response::done().warned(api.control.log(), warning.into_iter().collect()))
}

/// Neither parameter can change a successful response. Every operation is local, and fails unless all members respond.
fn validate(params: &Params, is_list: bool) -> Result<(), Response> {
    if params.non_empty("relay-factor").is_some_and(|text| !matches!(text.parse(), Ok(0..=RELAY_FACTOR_MAX)))
    {
        return Err(Response::bad(format!(
            "Bad request: \"relay-factor\" must be a number from 0 to {RELAY_FACTOR_MAX}"
        )));
    }
    match params.non_empty("local-only").map(go::parse_bool) {
        Some(None) => Err(Response::bad("Bad request: \"local-only\" must be true or false")),
        Some(Some(true)) if !is_list => {
            Err(Response::bad("Bad request: \"local-only\" is only for listing keys"))
        }
        _ => Ok(()),
    }
}

fn read_key(body: &[u8]) -> Result<Bytes, Response> {
    let text = Fields::parse(body).and_then(|mut fields| {
        let text = fields.text(&["Key"])?;
        fields.done_or_empty(&[]).map(|()| text)
    });
    // The decoder's own message could quote the key.
    let key = text.ok().and_then(|text| decode_key(&text).ok());
    key.filter(has_key_size).ok_or_else(|| {
        Response::bad(
            r#"Bad request: the body must be {"Key": "KEY"}, where KEY is 16, 24 or 32 bytes in base64"#,
        )
    })
}

fn listing(datacenter: &str, report: &KeyReport) -> Response {
    #[derive(Serialize)]
    #[serde(rename_all = "PascalCase")]
    struct Pool<'a> {
        #[serde(rename = "WAN")]
        wan: bool,
        datacenter: &'a str,
        segment: &'a str,
        keys: &'a BTreeMap<String, usize>,
        primary_keys: &'a BTreeMap<String, usize>,
        num_nodes: usize,
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        messages: &'a BTreeMap<String, String>,
    }
    let KeyReport { keys, primary_keys, num_nodes, messages, .. } = report;
    let pool =
        Pool { wan: false, datacenter, segment: "", keys, primary_keys, num_nodes: *num_nodes, messages };
    Response::json(json!([pool])).with("cache-control", "no-store")
}

/// The summary and each member's message, in Consul's format.
fn failure(datacenter: &str, report: &KeyReport) -> Response {
    let mut errors = vec![format!("{datacenter} (LAN) error: {}", report.error)];
    errors.extend(report.messages.iter().map(|(member, message)| format!("{member}: {message}")));
    let noun = if errors.len() == 1 { "error" } else { "errors" };
    Response::refused(format!("{} {noun} occurred:\n\t* {}\n\n", errors.len(), errors.join("\n\t* ")))
}
