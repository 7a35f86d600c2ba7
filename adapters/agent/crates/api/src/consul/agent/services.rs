//! `/v1/agent/service...` and `/v1/agent/check...`: what is registered at this agent
//! (`adapters/agent/docs/http.md#services`).

use std::collections::{BTreeMap, HashMap};

use http::StatusCode;
use serde_json::{Value, json};
use tidings_agent_access::{Caller, Denied, Level, Resource};
use tidings_agent_catalog::decode::Fields;
use tidings_agent_catalog::filter::selectors;
use tidings_agent_catalog::registration::{self, RegistrationError};
use tidings_agent_catalog::{Watch, json, mirror, unsupported, warnings};
use tidings_agent_runtime::threads::bulk;
use tidings_agent_runtime::threads::inspect_each;
use tidings_agent_runtime::util::go;
use tidings_agent_store::announce::is_reserved;
use tidings_agent_web::params::Since;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{self, Body, Response};
use tidings_client::consul;
use tidings_core::CommandError;
use tidings_core::registry::catalog::{CatalogEntry, Node};
use tidings_core::registry::check::Health;
use tidings_core::registry::command::{RegistryCommand, RegistryError};
use tidings_core::registry::record::Kind;
use tidings_core::registry::service::Text;
use tidings_core::registry::{NODE_MAINTENANCE, SERVICE_MAINTENANCE};
use tidings_tokio::Error;
use tokio::time::Instant;

use super::role::is_catalog_only;
use crate::consul::api::ConsulApi;
use crate::consul::authorize;
use crate::consul::catalog::reading::ListFilter;

/// Runs a registry command if the client may. Once it is acknowledged, reads see its effect.
pub(crate) async fn run_command(api: &ConsulApi, caller: &Caller, command: RegistryCommand) -> Response {
    if let Err(denied) = authorize::registry::require(api, caller, &command).await {
        return denied.into();
    }
    let change = describe(&command);
    match api.catalog.node().register(command).await {
        Ok(()) => {
            if let Some((action, id)) = change {
                api.control.log().debug("agent", format_args!("{action} {:?}", &*id));
            }
            api.catalog.catch_up_lazily().await;
            Response::done()
        }
        Err(Error::Command(CommandError::Registry(error))) => refusal(api, &error),
        Err(error) => Response::refused(error.to_string()),
    }
}

/// What to log about a command, and the ID that it applies to. Status updates are too frequent to log.
fn describe(command: &RegistryCommand) -> Option<(&'static str, Text)> {
    match command {
        RegistryCommand::Register { id, .. } => Some(("Registered service", id.clone())),
        RegistryCommand::Deregister(id) => Some(("Deregistered service", id.clone())),
        RegistryCommand::RegisterCheck(spec) => Some(("Registered check", spec.id.clone())),
        RegistryCommand::DeregisterCheck(id) => Some(("Deregistered check", id.clone())),
        _ => None,
    }
}

pub(crate) fn refusal(api: &ConsulApi, error: &RegistryError) -> Response {
    match error {
        // This status makes clients register again.
        RegistryError::UnknownCheck(_) => {
            Response::error(api.config.rules.unknown_check_status(), error.to_string())
        }
        RegistryError::UnknownService(_) => Response::error(StatusCode::NOT_FOUND, error.to_string()),
        RegistryError::TooLarge { .. } => Response::error(StatusCode::PAYLOAD_TOO_LARGE, error.to_string()),
        RegistryError::Unusable { .. } => Response::bad(error.to_string()),
        RegistryError::NotAlive(node) => Response::refused(format!(
            "{error}. They return unchanged with the agent. To prevent that, run `tidings force-leave -prune {node}` \
             (unless it hosts the store or a replica), and delete registrations.log from its data directory before it \
             starts again"
        )),
        _ => Response::refused(error.to_string()),
    }
}

pub(crate) async fn register_service(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let fields = Fields::parse(&request.body).map_err(RegistrationError::Body)?;
    let registration::Registration { id, service, mut checks, unsupported } =
        registration::own_service(fields, api.registry.allowed)?;
    mirror::inherit_status(&api.catalog.node().registry(), api.name(), &mut checks);
    let replace_checks = request.params.get("replace-existing-checks").is_some_and(is_on);
    let warnings = [registration::reject(unsupported)?, warnings(&service)].concat();
    let answer =
        run_command(api, &request.caller, RegistryCommand::Register { id, service, checks, replace_checks })
            .await;
    Ok(answer.warned(api.control.log(), warnings))
}

/// Whether a flag parameter, which needs no value, is true.
fn is_on(text: &str) -> bool {
    text.is_empty() || go::parse_bool(text) == Some(true)
}

pub(crate) async fn register_check(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let fields = Fields::parse(&request.body).map_err(RegistrationError::Body)?;
    let (mut spec, unsupported) = registration::lone_check(fields, api.registry.allowed)?;
    mirror::inherit_status(&api.catalog.node().registry(), api.name(), std::slice::from_mut(&mut spec));
    let warnings = registration::reject(unsupported)?;
    Ok(run_command(api, &request.caller, RegistryCommand::RegisterCheck(spec))
        .await
        .warned(api.control.log(), warnings))
}

pub(crate) async fn deregister_service(api: &ConsulApi, request: &Request) -> Response {
    let id = &request.argument;
    if id.is_empty() {
        return Response::refused("ServiceID missing");
    }
    run_command(api, &request.caller, RegistryCommand::Deregister(id.as_str().into())).await
}

pub(crate) async fn deregister_check(api: &ConsulApi, request: &Request) -> Response {
    let id = &request.argument;
    if id.is_empty() {
        return Response::refused("CheckID missing");
    }
    run_command(api, &request.caller, RegistryCommand::DeregisterCheck(id.as_str().into())).await
}

pub(crate) async fn pass_check(api: &ConsulApi, request: &Request) -> Response {
    report(api, request, Health::Passing).await
}

pub(crate) async fn warn_check(api: &ConsulApi, request: &Request) -> Response {
    report(api, request, Health::Warning).await
}

pub(crate) async fn fail_check(api: &ConsulApi, request: &Request) -> Response {
    report(api, request, Health::Critical).await
}

async fn report(api: &ConsulApi, request: &Request, status: Health) -> Response {
    let output = request.params.get("note").unwrap_or_default().to_owned();
    update_status(api, request, status, output).await
}

/// Updates the status of a TTL check.
async fn update_status(api: &ConsulApi, request: &Request, status: Health, output: String) -> Response {
    let id = request.argument.as_str();
    run_command(api, &request.caller, RegistryCommand::Report { check: id.into(), status, output }).await
}

/// Parses the status and output of a check update.
pub(crate) fn read_report(body: &[u8]) -> Result<(String, String), RegistrationError> {
    let mut fields = Fields::parse(body)?;
    registration::reject(unsupported::scope(&mut fields))?;
    Ok((fields.text(&["Status"])?, fields.text(&["Output"])?))
}

pub(crate) async fn update_check(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let (word, output) = read_report(&request.body)?;
    let status =
        Health::from_word(&word).ok_or_else(|| Response::bad(format!("Invalid check status: '{word}'")))?;
    Ok(update_status(api, request, status, output).await)
}

pub(crate) async fn maintain_service(api: &ConsulApi, request: &Request) -> Response {
    match request.argument.as_str() {
        "" => Response::bad("Missing service ID"),
        id => maintain(api, request, Some(id)).await,
    }
}

pub(crate) async fn maintain_node(api: &ConsulApi, request: &Request) -> Response {
    maintain(api, request, None).await
}

/// Maintenance of an instance; `None`: of the node.
async fn maintain(api: &ConsulApi, request: &Request, service: Option<&str>) -> Response {
    let params = &request.params;
    let Some(text) = params.non_empty("enable") else { return Response::bad("Missing value for enable") };
    let Some(enable) = go::parse_bool(text) else {
        return Response::bad(format!("Invalid value for enable: {text:?}"));
    };
    let reason = enable.then(|| params.get("reason").unwrap_or_default().to_owned());
    run_command(api, &request.caller, RegistryCommand::Maintain { service: service.map(Into::into), reason })
        .await
}

/// Reads the agent's own node.
fn own<T>(api: &ConsulApi, reader: impl FnOnce(&Node) -> T) -> Option<T> {
    api.catalog.snapshot().node(api.name()).map(reader)
}

pub(crate) async fn services(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let filter = ListFilter::of(&request.params, selectors::SERVICE)?;
    let all = own(api, |node| {
        let services = node.services().filter_map(|shown| {
            let id = &**shown.id();
            let service = shown.record().service()?;
            let value = json::own_service(id, service);
            // Hide the store's own service: a client would take it for a foreign registration.
            (!is_reserved(id)
                && !is_catalog_only(api, id)
                && request.caller.sees(Resource::Service, &*service.name)
                && filter.passes(&value))
            .then_some((id, value))
        });
        response::written(&services.collect::<BTreeMap<_, _>>())
    });
    Ok(Response::written(all.unwrap_or_else(|| "{}".into())))
}

/// The instances that configuration files define, for `DebugConfig.Services`.
pub(super) async fn configured(api: &ConsulApi, caller: &Caller) -> Option<Vec<Value>> {
    let all = own(api, |node| node.services().cloned().collect()).unwrap_or_default();
    let from_files = inspect_each(api.catalog.node(), all, |node, entry: CatalogEntry| {
        (!node.is_registered_by_client(Kind::Service, entry.id())).then_some(entry)
    });
    let describe = |entry: &CatalogEntry| {
        let (id, name) = (&**entry.id(), &*entry.record().service()?.name);
        (!is_reserved(id) && !is_catalog_only(api, id) && caller.sees(Resource::Service, name))
            .then(|| json!({ "ID": id, "Name": name }))
    };
    Some(from_files.await.ok()?.iter().filter_map(describe).collect())
}

fn one(api: &ConsulApi, caller: &Caller, id: &str) -> Result<Option<Value>, Denied> {
    let found = own(api, |node| {
        let service = node.service(id).filter(|_| !is_catalog_only(api, id))?.record().service()?;
        Some((service.name.clone(), json::value(&json::own_service(id, service))))
    });
    let (name, found) = found.flatten().unzip();
    caller.require_by_id(Level::Read, Resource::Service, name.as_deref(), id).map(|()| found)
}

/// An instance with its content hash. With `hash`, blocks until the hash differs.
pub(crate) async fn service(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let Request { params, argument: id, .. } = request;
    let waiting = params.waiting().map_err(Response::bad)?.and_then(|waiting| match waiting.since {
        Since::Hash(hash) => Some((hash, Instant::now() + waiting.wait)),
        Since::Index(_) => None,
    });
    let mut changed = api.catalog.watch(Watch::Node(api.name().into()));
    loop {
        let Some(mut value) = one(api, &request.caller, id)? else {
            return Err(Response::error(StatusCode::NOT_FOUND, format!("unknown service ID: {id}")));
        };
        let hash = super::content_hash::of(&value);
        let over = match &waiting {
            Some((known, end)) if *known == hash => {
                !matches!(tokio::time::timeout_at(*end, changed.changed()).await, Ok(Ok(())))
            }
            _ => true,
        };
        if over {
            value["ContentHash"] = json!(hash);
            return Ok(Response::json(value).with("x-consul-contenthash", hash));
        }
    }
}

/// The current state of the selected local checks. The node has more recent output than the catalog.
async fn own_checks(api: &ConsulApi, select: impl FnOnce(&Node) -> Vec<CatalogEntry>) -> Vec<consul::Check> {
    let checks = inspect_each(api.catalog.node(), own(api, select).unwrap_or_default(), |node, known| {
        let it = node.check(known.id())?;
        Some((it.spec.clone(), it.status, it.output.clone(), known))
    });
    let checks = checks.await.unwrap_or_default();
    let is_large = checks.len() > bulk::ITEMS;
    let shown = checks.into_iter().filter_map(|(spec, status, output, known)| {
        Some(json::own_check(api.name(), &spec, status, &output, known.record().check()?))
    });
    bulk::run_if(is_large, || shown.collect()).await
}

pub(crate) async fn checks(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let filter = ListFilter::of(&request.params, selectors::CHECK)?;
    let sees = |check: &consul::Check| match &*check.service_name {
        "" => request.caller.sees(Resource::Node, api.name()),
        service => request.caller.sees(Resource::Service, service),
    };
    let all = own_checks(api, |node| node.checks().cloned().collect()).await;
    let (is_large, shown) =
        (all.len() > bulk::ITEMS, all.into_iter().filter(|check| sees(check) && filter.passes(check)));
    Ok(bulk::run_if(is_large, || {
        Response::json(shown.map(|check| (check.id.clone(), json::value(&check))).collect())
    })
    .await)
}

/// The aggregated health of an instance, also as one word for load balancers without JSON.
struct Aggregate {
    word: &'static str,
    entry: Value,
}

/// Checks by the ID of their instance, which is empty for those of the node.
type ChecksByInstance<'a> = HashMap<&'a str, Vec<&'a consul::Check>>;

fn by_instance(checks: &[consul::Check]) -> ChecksByInstance<'_> {
    let mut groups = ChecksByInstance::new();
    for check in checks {
        groups.entry(&check.service_id).or_default().push(check);
    }
    groups
}

/// The checks of a hidden node count, but are not shown.
fn aggregate(caller: &Caller, id: &str, service: Value, checks: &ChecksByInstance<'_>) -> Aggregate {
    let mut of_it: Vec<_> = [id, ""].iter().filter_map(|id| checks.get(id)).flatten().copied().collect();
    of_it.sort_by_key(|check| &check.id);
    let in_maintenance =
        of_it.iter().any(|it| it.id == NODE_MAINTENANCE || it.id.starts_with(SERVICE_MAINTENANCE));
    let word = if in_maintenance { "maintenance" } else { consul::worst(of_it.iter().copied()).as_str() };
    of_it.retain(|it| !it.service_id.is_empty() || caller.sees(Resource::Node, &it.node));
    let shown: Vec<_> = of_it.into_iter().map(json::aggregated_check).collect();
    let entry = json!({ "AggregatedStatus": word, "Service": service, "Checks": shown });
    Aggregate { word, entry }
}

fn status_of(word: &str) -> StatusCode {
    match word {
        "passing" => StatusCode::OK,
        "warning" => StatusCode::TOO_MANY_REQUESTS,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    }
}

/// A health response with the reason in a header; with `as_text`, the body is only the status word.
fn health_response(status: StatusCode, word: &str, reason: &str, body: Value, as_text: bool) -> Response {
    let text = || Response::new(status, Body::Other("text/plain", word.to_owned().into()));
    let answer = if as_text { text() } else { Response { status, ..Response::json(body) } };
    answer.with("x-consul-reason", reason)
}

pub(crate) async fn health_by_id(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let (id, as_text) = (&request.argument, request.as_text);
    if id.is_empty() {
        return Err(Response::refused("Bad request: Missing serviceID"));
    }
    let Some(service) = one(api, &request.caller, id)? else {
        let body = json!({ "AggregatedStatus": "critical", "Service": null, "Checks": null });
        let reason = format!("ServiceId {id} not found");
        return Ok(health_response(StatusCode::NOT_FOUND, "critical", &reason, body, as_text));
    };
    let checks =
        own_checks(api, |node| node.checks_of("").chain(node.checks_of(id)).cloned().collect()).await;
    let Aggregate { word, entry } = aggregate(&request.caller, id, service, &by_instance(&checks));
    Ok(health_response(status_of(word), word, word, entry, as_text))
}

pub(crate) async fn health_by_name(api: &ConsulApi, request: &Request) -> Response {
    let (name, as_text) = (&request.argument, request.as_text);
    if name.is_empty() {
        return Response::refused("Bad request: Missing service Name");
    }
    let named = own(api, |node| {
        let named = node.services().filter_map(|shown| {
            let service = shown.record().service()?;
            (*service.name == *name && !is_catalog_only(api, shown.id()))
                .then(|| (shown.id().to_string(), json::value(&json::own_service(shown.id(), service))))
        });
        named.collect::<Vec<_>>()
    });
    let ids = named.iter().flatten().map(|(id, _)| id.as_str()).chain([""]).collect::<Vec<_>>();
    let checks =
        own_checks(api, |node| ids.iter().flat_map(|id| node.checks_of(id)).cloned().collect()).await;
    let checks = by_instance(&checks);
    let all: Vec<Aggregate> = named
        .into_iter()
        .flatten()
        .map(|(id, service)| aggregate(&request.caller, &id, service, &checks))
        .collect();
    if all.is_empty() {
        let reason = format!("ServiceName {name} Not Found");
        return health_response(StatusCode::NOT_FOUND, "critical", &reason, json!([]), as_text);
    }
    let order = ["passing", "warning", "critical", "maintenance"];
    let rank = |it: &Aggregate| order.iter().position(|word| *word == it.word);
    let word = all.iter().max_by_key(|it| rank(it)).map_or("critical", |it| it.word);
    let body = all.into_iter().map(|it| it.entry).collect();
    health_response(status_of(word), word, word, body, as_text)
}
