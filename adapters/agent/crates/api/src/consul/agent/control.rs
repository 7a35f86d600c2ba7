//! `/v1/control/`: the agent itself, commanded as by RPC (`adapters/agent/docs/control.md#operations`).

use bytes::Bytes;
use http::{Method, StatusCode};
use serde_json::{Map, Value, json};
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_web::params::{Params, argument};
use tidings_agent_web::paths::not_allowed;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{Body, Response};

use crate::consul::api::ConsulApi;
use crate::control_api::{self, Done, OperationError, Operator, Outcome};

const PATH: &str = "/v1/control";

/// Whether a path is below `/v1/control`, in any encoding.
pub(crate) fn has(path: &str) -> bool {
    argument(path).trim_start_matches('/').starts_with(&PATH[1..])
}

pub(super) fn operator(api: &ConsulApi) -> Result<&Operator, Response> {
    let off = "control commands over HTTP are disabled on this agent (see 'http_control')";
    let operator = api
        .operator
        .as_ref()
        .filter(|_| api.config.rules.has_control() && lock(&api.reloaded_rules).has_control());
    operator.ok_or_else(|| Response::error(StatusCode::FORBIDDEN, off))
}

/// Lists the operations.
pub(crate) async fn operations(api: &ConsulApi, _: &Request) -> Result<Response, Response> {
    operator(api)?;
    let all = control_api::all().iter();
    let row = |it: &control_api::Operation| json!({"name": it.name, "method": method(it).as_str()});
    Ok(Response::json(json!({"operations": all.map(row).collect::<Vec<_>>()})))
}

const fn method(operation: &control_api::Operation) -> Method {
    if operation.reads { Method::GET } else { Method::POST }
}

pub(crate) async fn operate(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let operator = &Operator { caller: request.caller.clone(), ..operator(api)?.clone() };
    let operation = control_api::find(&request.argument).map_err(refusal)?;
    // POST is always allowed, so that a long request can be sent as a body.
    let is_get = operation.reads && request.method == Method::GET;
    if !is_get && request.method != Method::POST {
        let allow = if operation.reads { "OPTIONS,GET,POST" } else { "OPTIONS,POST" };
        return Err(not_allowed(request, allow));
    }
    let outcome = if is_get {
        let params = request.params.clone().without(&["pretty", "token", "dc", "ns"]);
        match operation.run(operator.clone(), body(&params, false)).await {
            // Parameters are strings, but the operation may expect a number.
            Err(OperationError::Request(_)) => operation.run(operator.clone(), body(&params, true)).await,
            outcome => outcome,
        }
    } else {
        operation.run(operator.clone(), request.body.clone().into()).await
    };
    Ok(match outcome.map_err(refusal)? {
        Outcome::Done(Done { body, last }) => Response { last, ..Response::written(body.into()) },
        Outcome::Lines(lines) => Response::new(StatusCode::OK, Body::Lines(lines)),
    })
}

pub(super) fn refusal(error: OperationError) -> Response {
    let status = match error {
        OperationError::Denied(denied) => return denied.into(),
        OperationError::Unknown(_) => StatusCode::NOT_FOUND,
        OperationError::Request(_) | OperationError::Streaming(_) => StatusCode::BAD_REQUEST,
        OperationError::Invalid(_) | OperationError::Node(_) | OperationError::Failed(_) => {
            StatusCode::INTERNAL_SERVER_ERROR
        }
    };
    Response::error(status, error.to_string())
}

/// Converts parameters to a JSON object: `tags.role=web` is the field `role` of the object `tags`. With `typed`, numbers
/// and booleans are parsed.
fn body(params: &Params, typed: bool) -> Bytes {
    let read = |text: &str| match serde_json::from_str(text) {
        Ok(value @ (Value::Number(_) | Value::Bool(_))) if typed => value,
        _ => Value::from(text),
    };
    let mut object = Map::new();
    for (name, value) in params.pairs() {
        match name.split_once('.') {
            Some((outer, inner)) => {
                let nested = object.entry(outer).or_insert_with(|| Map::new().into());
                if let Value::Object(nested) = nested {
                    nested.insert(inner.to_owned(), read(value));
                }
            }
            None => _ = object.insert(name.to_owned(), read(value)),
        }
    }
    Value::Object(object).to_string().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_become_an_object() {
        let params = Params::parse("name=web-1&tags.role=web&tags.dc=1&verbose=true");
        assert_eq!(
            body(&params, false),
            r#"{"name":"web-1","tags":{"dc":"1","role":"web"},"verbose":"true"}"#
        );
        assert_eq!(body(&params, true), r#"{"name":"web-1","tags":{"dc":1,"role":"web"},"verbose":true}"#);
        assert_eq!(body(&Params::parse("a=1&a.b=2"), false), r#"{"a":"1"}"#, "the first one counts");
    }

    #[test]
    fn its_paths_are_known_however_they_are_written() {
        assert!(has("/v1/control/leave") && has("/v1/%63ontrol/leave") && has("//v1/control/leave"));
        assert!(!has("/v1/agent/leave"));
    }
}
