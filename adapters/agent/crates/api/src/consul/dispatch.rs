//! Routes a request to its endpoint, and handles caching and blocking queries.

use http::{HeaderName, HeaderValue, Method, StatusCode};
use tidings_agent_access::{Need, Resource};
use tidings_agent_catalog::Watch;
use tidings_agent_catalog::node_named;
use tidings_agent_member::lookup::remote::TRANSLATE;
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::threads::bulk;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::util::quote::Quoted;
use tidings_agent_store::api::kv;
use tidings_agent_store::request::{ACL, KEYS, SNAPSHOT};
use tidings_agent_web::access::{Access, credentials, is_cross_origin, load_token};
use tidings_agent_web::audit;
use tidings_agent_web::params::{self, BlockingQuery, Since};
use tidings_agent_web::paths::{cleaned, moved, not_allowed};
use tidings_agent_web::request::{Api, Head, LargeBody, Request, Served};
use tidings_agent_web::response::{Body, Response};
use tidings_core::registry::catalog::Catalog;

use super::agent::{control, keyring};
use super::api::ConsulApi;
use super::catalog::reading;
use super::query::execution;
use super::routes::{self, Crossing, Endpoint};
use super::{authorize, parameters, remote_dc, store};
use crate::ui;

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
        let mut open = true;
        for rules in [&self.config.rules, &lock(&self.reloaded_rules)] {
            if let Some(refusal) = rules.refusal(head.from.addr, head.method, head.path) {
                return Some(refusal);
            }
            open &= rules.is_open();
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
        let access = Access { token: self.config.token.as_deref(), open };
        let gate = self.control.gate();
        if commands && is_cross_origin(head.headers) && !access.has_token(gate, head) {
            return Some(Response::error(StatusCode::FORBIDDEN, CROSS_SITE));
        }
        access
            .admit(gate, head)
            .or_else(|| access.refuse_page(gate, head))
            .or_else(|| kv::refuse_body(head, self.registry.limits))
            .or_else(|| keyring::refuse_like_control(head, |control| self.refuse_head(control)))
    }
}

impl Api for ConsulApi {
    fn log(&self) -> &Log {
        self.control.log()
    }

    async fn prepare(&self, head: &Head<'_>) {
        let gate = self.control.gate();
        load_token(gate, head).await;
        if head.path == SNAPSHOT && head.method == Method::PUT {
            gate.load(gate.or_default_token(credentials(head)).identity).await;
        }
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
            let gate = self.control.gate();
            let caller = gate.identify(gate.or_default_token(credentials(head)));
            caller.check(Need::Write(Resource::Acl), "").map_err(|denied| {
                caller.record(format_args!("PUT {SNAPSHOT}"), format_args!(""), true, &denied);
                Response::from(denied).refused_by(self.name())
            })?;
        }
        self.store.snapshots().admit(head)
    }

    fn headers(&self) -> &[(HeaderName, HeaderValue)] {
        self.config.rules.headers()
    }

    fn on_served(&self, served: &Served<'_>) {
        let endpoint = routes::find(served.path).map(|(endpoint, _)| endpoint);
        let is_store = endpoint.is_some_and(|endpoint| endpoint.stored && endpoint.path != SNAPSHOT);
        self.traffic.record(served, endpoint.map(|endpoint| endpoint.path), is_store);
    }

    fn is_reload(&self, path: &str) -> bool {
        matches!(path, "/v1/agent/reload" | "/v1/control/reload")
    }

    fn issues_secret(&self, path: &str) -> bool {
        matches!(path, "/v1/acl/bootstrap" | "/v1/acl/login")
    }

    fn is_finite(&self, path: &str) -> bool {
        path == "/v1/control/query"
    }

    // An `async fn` would keep room for two copies of the request, for as long as a blocking query waits.
    fn answer(&self, mut request: Request) -> impl Future<Output = Response> + Send {
        request.credentials = self.control.gate().or_default_token(request.credentials);
        async move { answer(self, &mut request).await }
    }
}

/// Finds a request's endpoint, and sets its argument.
///
/// # Errors
/// The response to a request that has no endpoint, or that its endpoint does not accept.
pub(super) fn resolve(api: &ConsulApi, request: &mut Request) -> Result<&'static Endpoint, Response> {
    if let Some(clean) = cleaned(&request.path) {
        return Err(moved(request, clean));
    }
    if params::argument(&request.path).chars().any(char::is_control)
        && !ANY_NAME.iter().any(|path| request.path.starts_with(path))
    {
        return Err(Response::bad(UNPRINTABLE));
    }
    if api.config.ui && ui::has(&request.path) {
        return Err(refuse_method(request, &Method::GET).unwrap_or_else(|| ui::answer(&request.path)));
    }
    if matches!(&*request.path, "/ui" | "/ui/") {
        return Err(Response::error(
            StatusCode::NOT_FOUND,
            "The web UI is off. Start the agent with -ui to turn it on.",
        ));
    }
    let Some((endpoint, argument)) = routes::find(&request.path) else {
        return Err(Response::new(StatusCode::NOT_FOUND, Body::Empty));
    };
    if let Some(refusal) = endpoint.method.as_ref().and_then(|method| refuse_method(request, method)) {
        return Err(refusal);
    }
    if let Some(refusal) = parameters::reject_params(&request.params, endpoint.unsupported) {
        return Err(refusal);
    }
    // Keys are bytes; all other names are text.
    if !request.path.starts_with(KEYS) && !params::is_utf8(argument) {
        return Err(Response::bad("the name in the path is not valid UTF-8"));
    }
    request.argument = params::argument(argument);
    Ok(endpoint)
}

/// Serves a client of this agent, or of a remote datacenter.
pub(super) async fn answer(api: &ConsulApi, request: &mut Request) -> Response {
    let endpoint = match resolve(api, request) {
        Ok(endpoint) => endpoint,
        Err(response) => return response,
    };
    // Only a remote datacenter can request WAN addresses.
    if request.forwarded_by.is_none() && request.params.has(TRANSLATE) {
        request.params = std::mem::take(&mut request.params).without(&[TRANSLATE]);
    }
    let gate = api.control.gate();
    if gate.has_api() && endpoint.need != Need::Nothing {
        gate.load_for(request.credentials.identity, endpoint.scope_of(request)).await;
        if request.method == Method::GET && matches!(request.params.waiting(), Ok(Some(_))) {
            return serve_until_token_changes(api, endpoint, request).await;
        }
    }
    route(api, endpoint, request).await
}

/// Ends a blocking query as soon as its token changes, with the response that the client may see then.
async fn serve_until_token_changes(api: &ConsulApi, endpoint: &Endpoint, request: &mut Request) -> Response {
    let gate = api.control.gate();
    let caller = gate.identify_for(request.credentials, endpoint.scope_of(request));
    tokio::select! {
        biased;
        () = caller.changed() => {}
        response = route(api, endpoint, request) => return response,
    }
    request.params = std::mem::take(&mut request.params).without(&["index", "wait", "hash"]);
    gate.load_for(request.credentials.identity, caller.scope()).await;
    route(api, endpoint, request).await
}

/// Passes a request to the agent that authorizes it.
async fn route(api: &ConsulApi, endpoint: &Endpoint, request: &mut Request) -> Response {
    if !endpoint.ignores_dc
        && let Some(datacenter) = remote_dc::target(api, &request.params)
    {
        // Boxed: it executes prepared queries, and would enlarge the future of every request.
        return Box::pin(serve_remote(api, endpoint, request, &datacenter)).await.into();
    }
    if endpoint.stored {
        return (endpoint.handler)(api, request).await;
    }
    if store::asks_store_host(request)
        && let Some(answer) = Box::pin(api.store.ask_about_acls(request)).await
    {
        return answer;
    }
    if request.path.starts_with(ACL) && Box::pin(api.acls.serves(request)).await {
        return Box::pin(api.acls.serve(request)).await.into();
    }
    authorize_and_serve(api, endpoint, request).await
}

/// Serves a request for a remote datacenter in the way that its route names.
async fn serve_remote(
    api: &ConsulApi,
    endpoint: &Endpoint,
    request: &Request,
    datacenter: &str,
) -> Result<Response, Response> {
    let caller = api.control.gate().identify_for(request.credentials, endpoint.scope_of(request));
    if caller.bypasses_servers() && !endpoint.stored {
        caller.check(endpoint.need, "")?;
    }
    api.catalog.check_ready().await?;
    api.federation.settled().await;
    if !api.federation.knows(datacenter) {
        return Err(remote_dc::no_path(api, datacenter));
    }
    match endpoint.crossing_of(request) {
        Some(Crossing::Copied(_)) if execution::is_execution(request) => {
            execution::execute_remotely(api, request, datacenter).await
        }
        Some(Crossing::Copied(_)) => remote_dc::copied(api, request, datacenter).await,
        Some(Crossing::Passed) => remote_dc::passed(api, request, datacenter).await,
        None => {
            let member = remote_dc::member_of(api, request, datacenter).await;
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
    audit::finish(api.name(), &request.caller, request, endpoint.need, answer)
}

/// Runs the handler for a client that has the endpoint's right.
async fn serve(api: &ConsulApi, endpoint: &Endpoint, request: &mut Request) -> Response {
    let Some(watched) = endpoint.watched else {
        let is_large =
            endpoint.scanned.is_some_and(|part| part(api.name()).is_large(&api.catalog.snapshot()));
        return bulk::poll_in(queue(endpoint, request, is_large), (endpoint.handler)(api, request)).await;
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
            authorize::replace_index(&mut answer, stamp(&api.catalog.snapshot(), &watch));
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
    let queue = || queue(endpoint, request, part.is_large(&api.catalog.snapshot()));
    if request.params.has("near") {
        return bulk::poll_in(queue(), (endpoint.handler)(api, request)).await;
    }
    let key = authorize::cache_key(&request.caller, request.params.name(&request.path, &["pretty", "token"]));
    // Read the index first, so that stale data is never cached under a newer one.
    let index = stamp(&api.catalog.snapshot(), part);
    // A remote datacenter would take a change of the header for a change of the response.
    let reports_cache = request.params.has("cached") && request.forwarded_by.is_none();
    let mark =
        |answer: Response, result: &str| if reports_cache { answer.with("x-cache", result) } else { answer };
    if let Some(answer) = api.cache.get(index, &key) {
        return mark(answer, "HIT");
    }
    let queue = queue();
    let build = async {
        // Another client may have cached the response while this one waited for its turn.
        if queue.is_some()
            && let Some(answer) = api.cache.get(index, &key)
        {
            return mark(answer, "HIT");
        }
        let answer = audit::mark_filtered(&request.caller, (endpoint.handler)(api, request).await);
        let catalog = api.catalog.snapshot();
        api.cache.put(part, index, key, &answer, |part| stamp(&catalog, part));
        mark(answer, "MISS")
    };
    bulk::poll_in(queue, build).await
}

/// The queue in which a request waits. `None` if it is small enough to run on a client thread.
fn queue(endpoint: &Endpoint, request: &Request, is_large: bool) -> Option<bulk::Queue> {
    if is_large {
        return Some(endpoint.queue);
    }
    // A regular expression, or an expression of many terms, can take long even on a short list.
    let filter = request.params.get("filter")?;
    (filter.len() > 512 || filter.contains("matches")).then_some(bulk::Queue::Filters)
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
    request.caller = api.control.gate().identify_for(request.credentials, endpoint.scope_of(request));
    // Each operation checks its own permission, and those on the agent itself need no server.
    let need = if request.caller.bypasses_servers() && endpoint.is_control() {
        Need::Nothing
    } else {
        endpoint.need
    };
    if let Err(denied) = request.caller.check(need, &request.argument) {
        return denied.into();
    }
    // The order of a list would show that the node exists, and where.
    let near = request.params.non_empty("near").filter(|near| !["_agent", "_ip"].contains(near));
    if near.is_some_and(|near| !request.caller.sees(Resource::Node, near)) {
        request.params = std::mem::take(&mut request.params).without(&["near"]);
    }
    serve(api, endpoint, request).await
}
