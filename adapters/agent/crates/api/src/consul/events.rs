//! `/v1/event/...`: user events, with filters for their receivers (`adapters/agent/docs/http.md#events`).

use tidings_agent_web::request::Request;
use tidings_agent_web::response::Response;
use tidings_core::serf::filter::compile;
use tokio::time::Instant;

use super::api::ConsulApi;
use super::event_log::{Fired, PREFIX};

pub(super) async fn fire(api: &ConsulApi, request: &Request) -> Response {
    let Request { params, argument: name, body, .. } = request;
    if name.is_empty() {
        return Response::bad("Missing name");
    }
    let of = |name| params.get(name).unwrap_or_default().to_owned();
    let (node, service, tag) = (of("node"), of("service"), of("tag"));
    if !tag.is_empty() && service.is_empty() {
        return Response::refused("Cannot provide tag filter without service filter");
    }
    for (what, filter) in [("node", &node), ("service", &service), ("tag", &tag)] {
        if let Err(error) = compile(filter) {
            return Response::refused(format!("Invalid {what} filter: error parsing regexp: {error}"));
        }
    }
    let id = match tidings_agent_runtime::util::uuid::random() {
        Ok(id) => id,
        Err(error) => return Response::refused(error.to_string()),
    };
    let payload = body.to_vec();
    let fired = Fired { id, name: name.to_owned(), payload, node, service, tag, version: 1, ltime: 0 };
    match api.control.user_event(format!("{PREFIX}{name}"), fired.encode().into(), false).await {
        Ok(()) => Response::json(fired.shown()),
        Err(error) => Response::refused(format!(
            "1 error occurred:\n\t* error broadcasting event to segment \"\": {error}\n\n"
        )),
    }
}

pub(super) async fn list(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let params = &request.params;
    let name = params.get("name").unwrap_or_default();
    let waiting = params.waiting().map_err(Response::bad)?;
    let known = waiting.and_then(|waiting| Some((waiting.index()?, Instant::now() + waiting.wait)));
    let mut changed = api.events.subscribe();
    loop {
        let (index, events) = api.events.read(&request.caller, name);
        let over = match known {
            Some((known, end)) if known == index => {
                !matches!(tokio::time::timeout_at(end, changed.changed()).await, Ok(Ok(())))
            }
            _ => true,
        };
        if over {
            return Ok(Response::json(events).with("x-consul-index", index));
        }
    }
}
