//! Requests with the `dc` of another datacenter (`adapters/agent/docs/datacenters.md#supported-requests`), at the agent that
//! the client asks. The remote gateway answers them in `gateway_server`.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, StatusCode};
use tidings_agent_access::Denied;
use tidings_agent_member::lookup::remote::{OVERVIEW, TRANSLATE};
use tidings_agent_runtime::util::unix_time;
use tidings_agent_store::forward::read_answer;
use tidings_agent_web::params::{MAX_AGE, Params};
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{Body, INDEX, KNOWN_LEADER, LAST_CONTACT, Response};
use tidings_core::federation::{BorderError, Fetch, Mode, Read, Reading};
use tokio::time::{sleep, timeout, timeout_at};

use super::api::ConsulApi;
use super::query::execution::is_execution;

/// Parameters that do not change a copy.
const LOCAL_PARAMS: &[&str] = &[
    "index",
    "wait",
    "hash",
    "stale",
    "consistent",
    "cached",
    "max_stale",
    "dc",
    "pretty",
    MAX_AGE,
    TRANSLATE,
];
/// Delay for a request with another agent's index. Without it, a client behind a load balancer would busy-loop.
const PAUSE: Duration = Duration::from_millis(100);
/// Time to learn the address that a refusal recommends.
const ADVICE_TIME: Duration = Duration::from_secs(2);

/// The other datacenter that a request is for, in lower case.
pub(super) fn target(api: &ConsulApi, params: &Params) -> Option<String> {
    let name = params.non_empty("dc")?;
    (!name.eq_ignore_ascii_case(&api.registry.datacenter)).then(|| name.to_lowercase())
}

/// Consul's error for a datacenter without a route. Clients compare its text, so the reason is in a header.
pub(super) fn no_path(api: &ConsulApi, datacenter: &str) -> Response {
    let routes = api.federation.routes();
    let reason = if routes.get(datacenter).is_some() {
        format!("datacenter {datacenter:?} has no live gateway, or no local gateway can reach it")
    } else {
        let others = routes.by_distance().into_iter().map(|(name, _)| &**name);
        let known: Vec<&str> = [&*api.registry.datacenter].into_iter().chain(others).collect();
        let name: String = datacenter.escape_default().take(80).collect();
        format!("unknown datacenter \"{name}\"; known datacenters: {}", known.join(", "))
    };
    Response::refused(BorderError::NoPath.to_string()).with("x-tidings-warning", reason)
}

/// The refusal of a request that does not cross.
pub(super) fn local_only_error(what: &str, datacenter: &str, member: Option<String>) -> Response {
    let such_as = member.map(|host| format!(", such as the one on {host}")).unwrap_or_default();
    Response::bad(format!(
        "{what} cannot be forwarded to another datacenter, so nothing was done: send it to an agent in \
         {datacenter}{such_as}"
    ))
}

/// The IP address of a live member of another datacenter.
pub(super) async fn member_of(api: &ConsulApi, client: &Request, datacenter: &str) -> Option<String> {
    let answer = timeout(ADVICE_TIME, passed(api, &client.get("/v1/status/leader".into()), datacenter))
        .await
        .ok()?
        .ok()?;
    let Body::Written(json) = answer.body else { return None };
    Some(serde_json::from_slice::<SocketAddr>(json.plain()).ok()?.ip().to_string())
}

/// Answers from the copy, which a blocking query waits for.
pub(super) async fn copied(
    api: &ConsulApi,
    request: &Request,
    datacenter: &str,
) -> Result<Response, Response> {
    let consistency = request.params.consistency().map_err(Response::bad)?;
    let waiting = request.params.waiting().map_err(Response::bad)?;
    let mut params = request.params.clone().without(LOCAL_PARAMS);
    // This agent and its client have no coordinate in the remote datacenter.
    if matches!(params.get("near"), Some("" | "_agent" | "_ip")) {
        params = params.without(&["near"]);
    }
    // Clients with one token share the copy, wherever they are.
    let question = api.lookups.encode_for_gateway(request, params, None);
    let read = |read| api.federation.read(datacenter, question.clone(), read);
    let now = if consistency == "consistent" { Read::Current } else { Read::Last };
    let mut reading = read(now).await;
    if let Some((index, end)) = waiting.and_then(|waiting| Some((waiting.index()?, waiting.end()))) {
        match reading.as_ref().ok().and_then(|it| it.index) {
            Some(current) if current == index => {
                reading = match timeout_at(end, read(Read::Change(index))).await {
                    Ok(changed) => changed,
                    Err(_) => read(now).await,
                };
            }
            Some(current) if current < index => sleep(PAUSE).await,
            _ => {}
        }
    }
    if reading.as_ref().is_ok_and(|it| max_age(request).is_some_and(|limit| it.age > limit)) {
        reading = read(Read::Current).await;
    }
    let Reading { body, index, age, .. } = reading.map_err(|error| failure(api, datacenter, &error))?;
    let mut answer = decoded(api, request, datacenter, &body)?;
    if let Some(index) = index {
        answer = answer
            .with(INDEX, index)
            .with(KNOWN_LEADER, age.is_zero())
            .with(LAST_CONTACT, age.as_millis())
            .with("x-consul-effective-consistency", consistency);
    }
    if request.path == OVERVIEW {
        answer = answer.with("x-tidings-time", unix_time::millis());
    }
    Ok(if age.is_zero() { answer } else { answer.with("age", age.as_secs()) })
}

/// The age of the oldest copy that the client accepts. As in Consul, `Cache-Control` applies only to prepared queries.
fn max_age(request: &Request) -> Option<Duration> {
    let seconds =
        request.params.get(MAX_AGE).filter(|_| is_execution(request)).and_then(|it| it.parse().ok());
    seconds.map(Duration::from_secs).into_iter().chain(request.params.max_stale()).min()
}

/// Passes a request on as it is.
pub(super) async fn passed(
    api: &ConsulApi,
    request: &Request,
    datacenter: &str,
) -> Result<Response, Response> {
    let mode = match request.params.waiting() {
        _ if request.method != Method::GET => Mode::Write,
        Ok(Some(_)) => Mode::Wait,
        _ => Mode::Read,
    };
    let question = api.lookups.encode_for_gateway(
        request,
        request.params.clone().without(&["dc", "pretty"]),
        request.credentials.from,
    );
    let reading =
        api.federation.pass(Fetch { datacenter: datacenter.into(), question, mode, is_urgent: false });
    decoded(api, request, datacenter, &reading.await.map_err(|error| failure(api, datacenter, &error))?.body)
}

fn decoded(api: &ConsulApi, request: &Request, datacenter: &str, body: &Bytes) -> Result<Response, Response> {
    let unreadable =
        |error| Response::refused(format!("cannot decode the response from the remote datacenter: {error}"));
    let mut answer = read_answer(body).map_err(unreadable)?;
    // Another datacenter must not set cookies or redirect this agent's clients.
    answer
        .headers
        .retain(|(name, _)| ["x-consul-", "x-tidings-"].iter().any(|it| name.as_str().starts_with(it)));
    if answer.status == StatusCode::FORBIDDEN && api.lookups.withholds_token(request.credentials) {
        return Err(Response::refused(
            "cannot forward the token to a gateway because this agent's gossip is not encrypted: set 'encrypt_key'",
        ));
    }
    if let Body::Text(text) = &mut answer.body
        && *text == Denied::Unknown.to_string()
    {
        *text += &format!(" in datacenter {datacenter}");
    }
    if matches!(answer.body, Body::Other(..)) {
        answer = answer.with("x-content-type-options", "nosniff").with("content-security-policy", "sandbox");
    }
    Ok(if api.federation.translates() { answer.with("x-consul-translate-addresses", true) } else { answer })
}

fn failure(api: &ConsulApi, datacenter: &str, error: &BorderError) -> Response {
    match error {
        BorderError::NoPath => no_path(api, datacenter),
        BorderError::Busy(..) => Response::error(StatusCode::TOO_MANY_REQUESTS, error.to_string()),
        _ => Response::refused(error.to_string()),
    }
}
