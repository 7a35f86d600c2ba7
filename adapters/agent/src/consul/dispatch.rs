//! Routes a request to its endpoint, and handles forwarding, caching and blocking queries.

use std::time::Duration;

use http::{HeaderName, HeaderValue, Method, StatusCode};
use tidings_core::registry::catalog::Catalog;
use tokio::time::Instant;

use super::agent::control;
use super::api::ConsulApi;
use super::catalog::reading;
use super::query::execution;
use super::routes::{self, Crossing, Endpoint};
use super::{authorize, parameters, remote_dc, unsupported};
use crate::access::{Need, Resource};
use crate::catalog::Watch;
use crate::catalog::node_named;
use crate::log::Log;
use crate::lookup::remote::TRANSLATE;
use crate::store::StoreError;
use crate::store::api::kv::NOT_LEADER;
use crate::store::api::{kv, store_host, txn};
use crate::store::forward::upload::SNAPSHOT;
use crate::store::forward::{ACCEPT_TIMEOUT, ForwardResult, wait_options};
use crate::ui;
use crate::util::quote::Quoted;
use crate::web::access::{Access, credentials, is_cross_origin};
use crate::web::audit::{self, ACL, record};
use crate::web::params::{self, BlockingQuery, Since};
use crate::web::paths::{cleaned, moved, not_allowed};
use crate::web::request::{Api, Head, LargeBody, Request, Served};
use crate::web::response::{Body, Response};

/// Earlier versions registered services with such characters.
const UNPRINTABLE: &str = "the path must not contain control characters; to remove a service whose ID contains a \
    control character, use /v1/catalog/deregister";
/// Paths that name checks, nodes and prepared queries, whose names may have any character.
const ANY_NAME: [&str; 7] = [
    "/v1/agent/check/",
    "/v1/agent/force-leave/",
    "/v1/catalog/node",
    "/v1/coordinate/node/",
    "/v1/health/node/",
    "/v1/session/node/",
    "/v1/query/",
];

const CROSS_SITE: &str = "Permission denied: cross-site request refused: the Origin header does not match the Host header, and no token is \
     set";

impl ConsulApi {
    /// The error response for a request that is rejected before its body is read.
    fn refuse_head(&self, head: &Head<'_>) -> Option<Response> {
        if let Some(refusal) = self.config.rules.refusal(head.from.addr, head.method, head.path) {
            return Some(refusal);
        }
        // Clients use these to detect an agent and the methods that it allows.
        if head.path.starts_with("/v1/status/") || head.method == Method::OPTIONS {
            return None;
        }
        // The web UI is static, and prompts for the token.
        if self.config.ui && ui::has(head.path) {
            return None;
        }
        let commands = head.method != Method::GET && control::has(head.path);
        let access = Access { token: self.config.token.as_deref(), open: self.config.rules.is_open() };
        let gate = self.control.gate();
        if commands && is_cross_origin(head.headers) && !access.has_token(gate, head) {
            return Some(Response::error(StatusCode::FORBIDDEN, CROSS_SITE));
        }
        access
            .admit(gate, head)
            .or_else(|| access.refuse_page(gate, head))
            .or_else(|| kv::refuse_body(head, self.registry.limits))
    }
}

impl Api for ConsulApi {
    fn log(&self) -> &Log {
        self.control.log()
    }

    fn refusal(&self, head: &Head<'_>) -> Option<Response> {
        let refusal = self.refuse_head(head).map(|refusal| refusal.refused_by(self.name()));
        refusal.or_else(|| {
            parameters::reject_headers(head.headers).filter(|_| routes::find(head.path).is_some())
        })
    }

    fn large_body(&self, head: &Head<'_>) -> Result<Option<LargeBody>, Response> {
        if head.path == SNAPSHOT && head.method == Method::PUT {
            // Before the body is read, or any client could fill the memory and keep restores waiting.
            let caller = self.control.gate().identify(credentials(head));
            caller.check(Need::Write(Resource::Acl), "").map_err(|denied| {
                caller.record(format_args!("PUT {SNAPSHOT}"), format_args!(""), true, &denied);
                Response::from(denied).refused_by(self.name())
            })?;
        }
        self.snapshots.admit(head)
    }

    fn headers(&self) -> &[(HeaderName, HeaderValue)] {
        self.config.rules.headers()
    }

    fn on_served(&self, served: &Served<'_>) {
        let endpoint = routes::find(served.path).map(|(endpoint, _)| endpoint);
        let is_store = endpoint.is_some_and(|endpoint| endpoint.stored && endpoint.path != SNAPSHOT);
        self.traffic.record(served, endpoint.map(|endpoint| endpoint.path), is_store);
    }

    fn is_finite(&self, path: &str) -> bool {
        path == "/v1/control/query"
    }

    async fn answer(&self, request: Request) -> Response {
        answer(self, request).await
    }
}

/// Serves a client of this agent, or of a remote datacenter.
pub(crate) fn answer(api: &ConsulApi, request: Request) -> impl Future<Output = Response> {
    route(api, request, Origin::Client)
}

/// Serves a request that another member has forwarded. The response can have the status [`NOT_LEADER`].
pub(crate) fn answer_member(api: &ConsulApi, request: Request) -> impl Future<Output = Response> {
    route(api, request, Origin::Member)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    Client,
    Member,
}

async fn route(api: &ConsulApi, request: Request, origin: Origin) -> Response {
    if let Some(clean) = cleaned(&request.path) {
        return moved(&request, clean);
    }
    if params::argument(&request.path).chars().any(char::is_control)
        && !ANY_NAME.iter().any(|path| request.path.starts_with(path))
    {
        return Response::bad(UNPRINTABLE);
    }
    if api.config.ui && ui::has(&request.path) {
        return refuse_method(&request, &Method::GET).unwrap_or_else(|| ui::answer(&request.path));
    }
    let Some((endpoint, argument)) = routes::find(&request.path) else {
        return Response::new(StatusCode::NOT_FOUND, Body::Empty);
    };
    if let Some(refusal) = endpoint.method.as_ref().and_then(|method| refuse_method(&request, method)) {
        return refusal;
    }
    if let Some(refusal) = parameters::reject_params(&request.params, endpoint.unsupported) {
        return refusal;
    }
    // Keys are bytes; all other names are text.
    if !request.path.starts_with(kv::KEYS) && !params::is_utf8(argument) {
        return Response::bad("the name in the path is not valid UTF-8");
    }
    let mut request = Request { argument: params::argument(argument), ..request };
    // Only a remote datacenter can request WAN addresses.
    if request.forwarded_by.is_none() && request.params.has(TRANSLATE) {
        request.params = request.params.without(&[TRANSLATE]);
    }
    if !endpoint.ignores_dc
        && let Some(datacenter) = remote_dc::target(api, &request.params)
    {
        // Boxed: it executes prepared queries, and would enlarge the future of every request.
        return Box::pin(serve_remote(api, endpoint, request, &datacenter)).await.into();
    }
    if store_host::is_requested(&request)
        && let Some(answer) = Box::pin(store_host::ask(api, &request)).await
    {
        return answer;
    }
    if api.replica().is_some() {
        if origin == Origin::Client {
            return serve_at_replica(api, endpoint, request).await;
        }
        // A replica does not forward it again, because the leader would take it for a client of this agent.
        if let Err(error) = api.forwarder.check_only_holder().await {
            return error.into();
        }
        return authorize_and_serve(api, endpoint, &mut request).await;
    }
    // An in-memory store serves only this agent, and each agent reaches etcd directly.
    if endpoint.stored && (api.store_backend.is_none() && !txn::uses_catalog(&request) || api.announces()) {
        match api.forwarder.answer(api.announces(), &request).await {
            ForwardResult::Here => {}
            ForwardResult::NoStore => return unsupported::store(api),
            ForwardResult::Forwarded(answer) => return store_host::name_in_refusal(api, answer),
        }
    }
    authorize_and_serve(api, endpoint, &mut request).await
}

/// Serves a client of a replica or spare. Leadership can move at any moment, so a request that this agent could not
/// execute is routed again.
async fn serve_at_replica(api: &ConsulApi, endpoint: &Endpoint, mut request: Request) -> Response {
    let is_for_leader = endpoint.stored && !txn::uses_catalog(&request);
    let (wait_end, mut until) = (wait_options(&request).map(|it| it.end), Instant::now() + ACCEPT_TIMEOUT);
    // Shortens a blocking query by the time that it has waited elsewhere.
    let keep_deadline = |request: &mut Request, since: Instant| {
        if let Some(end) = wait_end.filter(|_| since.elapsed() > Duration::from_millis(100)) {
            let left = end.saturating_duration_since(Instant::now()).as_millis().max(1);
            request.params =
                std::mem::take(&mut request.params).without(&["wait"]).with("wait", format!("{left}ms"));
            return true;
        }
        false
    };
    loop {
        let begun = Instant::now();
        if is_for_leader {
            // Boxed: `route` has the same large future.
            match Box::pin(api.forwarder.answer(api.serving_backend().is_some(), &request)).await {
                ForwardResult::Here => _ = keep_deadline(&mut request, begun),
                ForwardResult::NoStore => return StoreError::NoLeader.into(),
                ForwardResult::Forwarded(answer) => return store_host::name_in_refusal(api, answer),
            }
        }
        let answer = authorize_and_serve(api, endpoint, &mut request).await;
        if answer.status != NOT_LEADER {
            return answer;
        }
        if keep_deadline(&mut request, begun) {
            until = Instant::now() + ACCEPT_TIMEOUT;
        }
        if Instant::now() >= until {
            return StoreError::NoLeader.into();
        }
        // Lets the tracker notice the change.
        tokio::time::sleep(Duration::from_millis(2)).await;
        api.forwarder.pause_after(api.name()).await;
    }
}

/// Serves a request for a remote datacenter in the way that its route names.
async fn serve_remote(
    api: &ConsulApi,
    endpoint: &Endpoint,
    request: Request,
    datacenter: &str,
) -> Result<Response, Response> {
    api.catalog.check_ready().await?;
    api.federation.settled().await;
    if !api.federation.knows(datacenter) {
        return Err(remote_dc::no_path(api, datacenter));
    }
    match endpoint.crossing_of(&request) {
        Some(Crossing::Copied(_)) if execution::is_execution(&request) => {
            execution::execute_remotely(api, &request, datacenter).await
        }
        Some(Crossing::Copied(_)) => remote_dc::copied(api, &request, datacenter).await,
        Some(Crossing::Passed) => remote_dc::passed(api, &request, datacenter).await,
        None => {
            let member = remote_dc::member_of(api, &request, datacenter).await;
            Err(remote_dc::local_only_error(
                &format!("{} {}", request.method, Quoted(&request.path)),
                datacenter,
                member,
            ))
        }
    }
}

/// Answers a request with the rights of its credentials, and logs it.
async fn authorize_and_serve(api: &ConsulApi, endpoint: &Endpoint, request: &mut Request) -> Response {
    let waits = request.method == Method::GET && matches!(request.params.waiting(), Ok(Some(_)));
    let mut answer = attempt(api, endpoint, request).await;
    if waits && request.caller.is_outdated() {
        request.params = std::mem::take(&mut request.params).without(&["index", "wait", "hash"]);
        answer = attempt(api, endpoint, request).await;
    }
    let caller = &request.caller;
    audit::adopt_filtered(caller, &mut answer);
    if endpoint.need != Need::Nothing && answer.status != NOT_LEADER {
        record(request, &answer);
    }
    // A handler may also pass on another agent's 403.
    if caller.is_rejected() || caller.was_refused() || request.path.starts_with(ACL) {
        answer = answer.refused_by(api.name());
    }
    // Others could find out with it what exists.
    if caller.is_enforced() && caller.is_authenticated() {
        answer = audit::mark_filtered(caller, answer);
    }
    match caller.warning() {
        Some(warning) => answer.with("x-tidings-warning", warning),
        None => answer,
    }
}

/// Runs the handler for a client that has the endpoint's right.
async fn serve(api: &ConsulApi, endpoint: &Endpoint, request: &mut Request) -> Response {
    let Some(watched) = endpoint.watched else {
        return (endpoint.handler)(api, request).await;
    };
    let waiting = match request.params.waiting() {
        Ok(waiting) => waiting,
        Err(message) => return Response::bad(message),
    };
    let watch = watched(&request.argument);
    if let Err(error) = api.catalog.check_ready().await
        && !matches!(&watch, Watch::Node(name) if name.eq_ignore_ascii_case(api.name()))
    {
        return error.into();
    }
    let substitute = authorize::substitute(&request.caller, &watch);
    let (is_hidden, watch) = (substitute.is_some(), substitute.unwrap_or(watch));
    request.params = std::mem::take(&mut request.params).without(&["index", "wait", "hash"]);
    let request = &*request;
    let now = || async {
        let mut answer = look_up(api, endpoint, &watch, request).await;
        if is_hidden {
            authorize::replace_index(&mut answer, stamp(&api.catalog.catalog(), &watch));
        }
        answer
    };
    match waiting {
        Some(waiting @ BlockingQuery { since: Since::Index(index), .. }) => {
            reading::wait(api, watch.clone(), index, waiting.end(), now).await
        }
        _ => now().await,
    }
}

/// Serves a look-up in this part of the catalog. The response is cached unless it is sorted by distance, which changes
/// constantly.
async fn look_up(api: &ConsulApi, endpoint: &Endpoint, part: &Watch, request: &Request) -> Response {
    if request.params.has("near") {
        return (endpoint.handler)(api, request).await;
    }
    let key = authorize::cache_key(&request.caller, request.params.name(&request.path, &["pretty", "token"]));
    // Read the index first, so that stale data is never cached under a newer one.
    let stamp = stamp(&api.catalog.catalog(), part);
    if let Some(answer) = api.cache.get(stamp, &key) {
        return answer;
    }
    let answer = audit::mark_filtered(&request.caller, (endpoint.handler)(api, request).await);
    api.cache.put(stamp, key, &answer);
    answer
}

/// Differs after every change of a part of the catalog, or of the nodes by whose meta data its entries may
/// be chosen.
fn stamp(catalog: &Catalog, part: &Watch) -> u64 {
    match part {
        Watch::Nodes => catalog.nodes_index(),
        Watch::Services => catalog.services_index().max(catalog.nodes_index()),
        Watch::Checks => catalog.checks_index().max(catalog.nodes_index()),
        Watch::Service(name) => catalog.service_index(name),
        Watch::Node(name) => catalog.node_index(node_named(catalog, name).map_or(name, |node| node.name())),
    }
}

fn refuse_method(request: &Request, method: &Method) -> Option<Response> {
    (request.method != method).then(|| not_allowed(request, &format!("OPTIONS,{method}")))
}

async fn attempt(api: &ConsulApi, endpoint: &Endpoint, request: &mut Request) -> Response {
    request.caller = api.control.gate().identify(request.credentials);
    if let Err(denied) = request.caller.check(endpoint.need, &request.argument) {
        return denied.into();
    }
    // The order of a list would show that the node exists, and where.
    let near = request.params.non_empty("near").filter(|near| !["_agent", "_ip"].contains(near));
    if near.is_some_and(|near| !request.caller.sees(Resource::Node, near)) {
        request.params = std::mem::take(&mut request.params).without(&["near"]);
    }
    serve(api, endpoint, request).await
}
