//! `/v1/catalog/...` and `/v1/health/...`, reading (`adapters/agent/docs/http.md#catalog`).

pub(crate) mod cache;
pub(crate) mod coordinates;
pub(crate) mod entry_cache;
pub(crate) mod overview;
pub(crate) mod reading;
pub(crate) mod registration;
pub(crate) mod txn;
mod writes;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::Serialize;
use tidings_agent_access::{Caller, Resource};
use tidings_agent_catalog::filter::selectors;
use tidings_agent_catalog::json::{self, CheckEntry};
use tidings_agent_catalog::node_named;
use tidings_agent_member::lookup::instances;
use tidings_agent_member::lookup::near::Near;
use tidings_agent_runtime::util::go;
use tidings_agent_store::announce::is_reserved;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{self, Response};
use tidings_core::registry::catalog::{Catalog, Node};
use tidings_core::registry::check::Health;
use tidings_core::registry::service::Text;

use self::reading::{ListFilter, read};
use super::api::ConsulApi;

fn words<'a>(texts: impl Iterator<Item = &'a Text>) -> Vec<&'a str> {
    texts.map(|text| &**text).collect()
}

fn sees_node(caller: &Caller, node: &Node) -> bool {
    caller.sees(Resource::Node, &**node.name())
}

pub(super) async fn datacenters(api: &ConsulApi, _: &Request) -> Response {
    api.federation.settled().await;
    let routes = api.federation.routes();
    let others = routes.by_distance().into_iter().map(|(name, _)| &**name);
    Response::json([&*api.registry.datacenter].into_iter().chain(others).collect())
}

pub(super) async fn nodes(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let params = &request.params;
    let filter = ListFilter::of(params, selectors::NODE)?;
    let near = Near::to(&api.lookups, params.get("near").unwrap_or_default()).await;
    read(api, params, |catalog| {
        let mut nodes: Vec<_> =
            catalog.nodes().filter(|node| sees_node(&request.caller, node) && filter.node(node)).collect();
        near.sort(&mut nodes, |node| node.name());
        let list = filter.list(nodes.into_iter().map(|node| json::node(node, &api.registry.datacenter)));
        (catalog.nodes_index(), list)
    })
}

/// Whether a service appears in lists and templates. The agents' internal services are found only by name.
pub(super) fn is_shown(service: &str) -> bool {
    !is_reserved(service)
}

/// The names of all services with their tags. A filter selects instances, and only their names and tags are listed.
pub(super) async fn services(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let params = &request.params;
    let filter = ListFilter::of(params, selectors::CATALOG_SERVICE)?;
    read(api, params, |catalog| {
        let mut all = catalog.services();
        all.retain(|name, _| is_shown(name) && request.caller.sees(Resource::Service, &***name));
        if !filter.depends_on_nodes() {
            return (catalog.services_index(), written_tags(all));
        }
        // A lookup ignores case, so one lookup serves all spellings of a name.
        let names: BTreeSet<String> = all.into_keys().map(|name| name.to_lowercase()).collect();
        let mut found = TagsByService::new();
        for it in names.iter().flat_map(|name| instances(catalog, &request.caller, name)) {
            if filter.node(it.node) && filter.passes(&json::catalog_service(&it, &api.registry.datacenter)) {
                found.entry(&it.service.name).or_default().extend(&it.service.tags);
            }
        }
        (catalog.services_index().max(catalog.nodes_index()), written_tags(found))
    })
}

type TagsByService<'a> = BTreeMap<&'a Text, BTreeSet<&'a Text>>;

fn written_tags(services: TagsByService<'_>) -> Bytes {
    let texts: BTreeMap<&str, Vec<&str>> =
        services.into_iter().map(|(name, tags)| (&**name, words(tags.into_iter()))).collect();
    response::written(&texts)
}

pub(super) async fn service(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let (params, name) = (&request.params, required(request, "service name")?);
    let filter = ListFilter::of(params, selectors::CATALOG_SERVICE)?;
    let near = Near::to(&api.lookups, params.get("near").unwrap_or_default()).await;
    read(api, params, |catalog| {
        let mut found: Vec<_> =
            instances(catalog, &request.caller, name).filter(|it| filter.instance(it)).collect();
        near.sort(&mut found, |it| it.node.name());
        let list = filter.list(found.iter().map(|it| json::catalog_service(it, &api.registry.datacenter)));
        (catalog.service_index(name), list)
    })
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct OfNode<'a> {
    node: Option<json::NodeEntry<'a>>,
    services: Services<'a>,
}

/// The instances of a node. An empty list is shown as `null`.
#[derive(Serialize)]
#[serde(untagged)]
enum Services<'a> {
    ById(BTreeMap<&'a str, json::ServiceEntry<'a>>),
    List(Option<Vec<json::ServiceEntry<'a>>>),
}

/// A node with its instances by ID.
pub(super) async fn node(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    with_services(api, request, false)
}

/// A node with a list of its instances.
pub(super) async fn node_services(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    with_services(api, request, true)
}

fn with_services(api: &ConsulApi, request: &Request, as_list: bool) -> Result<Response, Response> {
    let (params, name) = (&request.params, required(request, "node name")?);
    let filter = ListFilter::of(params, selectors::SERVICE)?;
    read(api, params, |catalog| {
        let is_visible = request.caller.sees(Resource::Node, name);
        let Some(node) = node_named(catalog, name).filter(|_| is_visible) else {
            // Consul responds with an object on one route, and with `null` on the other.
            let unknown = as_list.then_some(OfNode { node: None, services: Services::List(None) });
            return (catalog.node_index(name), response::written(&unknown));
        };
        let index = catalog.node_index(node.name());
        let services = node.services().filter(|shown| is_shown(shown.id())).filter_map(|shown| {
            let service =
                shown.record().service().filter(|it| request.caller.sees(Resource::Service, &*it.name))?;
            let entry = json::service(shown, service);
            filter.passes(&entry).then(|| (&**shown.id(), filter.translate(entry)))
        });
        let services = if as_list {
            let list: Vec<_> = services.map(|(_, entry)| entry).collect();
            Services::List(Some(list).filter(|list| !list.is_empty()))
        } else {
            Services::ById(services.collect())
        };
        (
            index,
            response::written(&OfNode {
                node: Some(filter.translate(json::node(node, &api.registry.datacenter))),
                services,
            }),
        )
    })
}

pub(super) async fn health_node(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let name = required(request, "node name")?;
    let is_visible = request.caller.sees(Resource::Node, name);
    health_checks(api, request, |catalog| {
        let node = node_named(catalog, name).filter(|_| is_visible);
        let index = catalog.node_index(node.map_or(name, |node| node.name()));
        (index, node.map(json::all_checks).unwrap_or_default())
    })
    .await
}

pub(super) async fn health_of_service(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let name = required(request, "service name")?;
    let is_visible = request.caller.sees(Resource::Service, name);
    health_checks(api, request, |catalog| {
        (
            catalog.service_index(name),
            if is_visible { json::checks_of_service(catalog, name) } else { Vec::new() },
        )
    })
    .await
}

pub(super) async fn health_state(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let state = required(request, "check state")?;
    health_checks(api, request, |catalog| {
        let checks = match (state, Health::from_word(state)) {
            ("any", _) => json::checks_with_status(catalog, None),
            (_, Some(health)) => json::checks_with_status(catalog, Some(health)),
            _ => Vec::new(),
        };
        let nodes_index = if request.params.has("node-meta") { catalog.nodes_index() } else { 0 };
        (catalog.checks_index().max(nodes_index), checks)
    })
    .await
}

async fn health_checks(
    api: &ConsulApi,
    request: &Request,
    checks: impl for<'a> Fn(&'a Catalog) -> (u64, Vec<CheckEntry<'a>>),
) -> Result<Response, Response> {
    let params = &request.params;
    let filter = ListFilter::of(params, selectors::CHECK)?;
    let near = Near::to(&api.lookups, params.get("near").unwrap_or_default()).await;
    read(api, params, |catalog| {
        let (index, checks) = checks(catalog);
        let visible =
            checks.into_iter().filter(|check| request.caller.sees_on(check.node, check.service_name));
        let mut found: Vec<_> = visible
            .filter_map(|check| Some((catalog.node(check.node).filter(|node| filter.node(node))?, check)))
            .collect();
        near.sort(&mut found, |(node, _)| node.name());
        (index, filter.list(found.into_iter().map(|(_, check)| check)))
    })
}

/// Instances with their nodes and checks: what load balancers read.
pub(super) async fn health_service(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let (params, name) = (&request.params, required(request, "service name")?);
    let passing = match params.get("passing") {
        None => false,
        Some("") => true,
        Some(text) => go::parse_bool(text).ok_or_else(|| Response::bad("Invalid value for ?passing"))?,
    };
    let filter = ListFilter::of(params, selectors::HEALTH_SERVICE)?;
    let near = Near::to(&api.lookups, params.get("near").unwrap_or_default()).await;
    read(api, params, |catalog| {
        let mut found: Vec<_> = instances(catalog, &request.caller, name)
            .filter(|it| filter.instance(it) && (!passing || it.health() == Health::Passing))
            .collect();
        near.sort(&mut found, |it| it.node.name());
        let datacenter = &*api.registry.datacenter;
        if filter.has_filter() {
            found.retain(|it| filter.passes(&json::health(it, datacenter)));
        }
        let list = api.entry_cache.health(
            catalog,
            &found,
            datacenter,
            params.has("registered-at"),
            filter.translates,
        );
        (catalog.service_index(name), list)
    })
}

/// The argument in the path, which must not be empty.
fn required<'a>(request: &'a Request, what: &str) -> Result<&'a str, Response> {
    if request.argument.is_empty() {
        Err(Response::bad(format!("Missing {what}")))
    } else {
        Ok(&request.argument)
    }
}
