//! `/v1/catalog/...` and `/v1/health/...`, reading (`adapters/agent/docs/http.md#catalog`).

use std::collections::BTreeMap;

use serde::Serialize;
use tidings_core::registry::catalog::{Catalog, Node};
use tidings_core::registry::check::Health;
use tidings_core::registry::service::Text;

use super::ConsulApi;
use super::catalog_read::{ListFilter, read};
use super::json::{self, CheckEntry};
use super::near::Near;
use crate::filter::selectors;
use crate::go;
use crate::store::announce::is_reserved;
use crate::web::answer::{self, Answer};
use crate::web::params::Params;
use crate::web::request::Request;

fn words<'a>(texts: impl Iterator<Item = &'a Text>) -> Vec<&'a str> {
    texts.map(|text| &**text).collect()
}

pub(super) async fn datacenters(api: &ConsulApi, _: &Request) -> Answer {
    api.federation.settled().await;
    let routes = api.federation.routes();
    let others = routes.by_distance().into_iter().map(|(name, _)| &**name);
    Answer::json([&*api.registry.datacenter].into_iter().chain(others).collect())
}

pub(super) async fn nodes(api: &ConsulApi, request: &Request) -> Result<Answer, Answer> {
    let params = &request.params;
    let filter = ListFilter::of(params, selectors::NODE)?;
    let near = Near::of(api, params).await;
    read(api, params, |catalog| {
        let mut nodes: Vec<_> = catalog.nodes().filter(|node| filter.node(node)).collect();
        near.sort(&mut nodes, |node| node.name());
        let list = filter.list(nodes.into_iter().map(|node| json::node(node, &api.registry.datacenter)));
        (catalog.nodes_index(), list)
    })
}

/// Whether a service appears in lists and templates. The agents' internal services are found only by name.
pub(super) fn is_shown(service: &str) -> bool {
    !is_reserved(service)
}

/// Finds a node by its exact name, or else case-insensitively, like a service.
pub(super) fn node_named<'a>(catalog: &'a Catalog, name: &str) -> Option<&'a Node> {
    catalog.node(name).or_else(|| catalog.node_in_any_spelling(&name.to_lowercase()))
}

pub(super) async fn services(api: &ConsulApi, request: &Request) -> Result<Answer, Answer> {
    let params = &request.params;
    let filter = ListFilter::of(&params.clone().without(&["filter"]), selectors::NODE)?;
    read(api, params, |catalog| {
        let index = catalog.services_index();
        if !params.has("node-meta") {
            let all = catalog.services();
            let all = all.iter().filter(|(name, _)| is_shown(name));
            let all: BTreeMap<&str, Vec<&str>> =
                all.map(|(name, tags)| (&***name, words(tags.iter().copied()))).collect();
            return (index, answer::written(&all));
        }
        // Only services on nodes with the requested meta data.
        let mut found = BTreeMap::new();
        for name in catalog.services().into_keys().filter(|name| is_shown(name)) {
            let mut tags: Vec<&Text> = catalog
                .service(name)
                .filter(|it| filter.node(it.node))
                .flat_map(|it| &it.service.tags)
                .collect();
            tags.sort();
            tags.dedup();
            if catalog.service(name).any(|it| filter.node(it.node)) {
                found.insert(&**name, words(tags.into_iter()));
            }
        }
        (index, answer::written(&found))
    })
}

pub(super) async fn service(api: &ConsulApi, request: &Request) -> Result<Answer, Answer> {
    let (params, name) = (&request.params, required(request, "service name")?);
    let filter = ListFilter::of(params, selectors::CATALOG_SERVICE)?;
    let near = Near::of(api, params).await;
    read(api, params, |catalog| {
        let mut found: Vec<_> = catalog.service(name).filter(|it| filter.instance(it)).collect();
        near.sort(&mut found, |it| it.node.name());
        let list = filter.list(found.iter().map(|it| json::catalog_service(it, &api.registry.datacenter)));
        (catalog.service_index(name), list)
    })
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct OfNode<'a> {
    node: json::NodeEntry<'a>,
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
pub(super) async fn node(api: &ConsulApi, request: &Request) -> Result<Answer, Answer> {
    with_services(api, request, false)
}

/// A node with a list of its instances.
pub(super) async fn node_services(api: &ConsulApi, request: &Request) -> Result<Answer, Answer> {
    with_services(api, request, true)
}

fn with_services(api: &ConsulApi, request: &Request, as_list: bool) -> Result<Answer, Answer> {
    let (params, name) = (&request.params, required(request, "node name")?);
    let filter = ListFilter::of(params, selectors::SERVICE)?;
    read(api, params, |catalog| {
        let Some(node) = node_named(catalog, name) else {
            return (catalog.node_index(name), answer::written(&()));
        };
        let index = catalog.node_index(node.name());
        let services = node.services().filter(|shown| is_shown(shown.id())).filter_map(|shown| {
            let entry = json::service(shown, shown.record().service()?);
            filter.passes(&entry).then_some((&**shown.id(), entry))
        });
        let services = if as_list {
            let list: Vec<_> = services.map(|(_, entry)| entry).collect();
            Services::List(Some(list).filter(|list| !list.is_empty()))
        } else {
            Services::ById(services.collect())
        };
        (index, answer::written(&OfNode { node: json::node(node, &api.registry.datacenter), services }))
    })
}

pub(super) async fn health_node(api: &ConsulApi, request: &Request) -> Result<Answer, Answer> {
    let (params, name) = (&request.params, required(request, "node name")?);
    health_checks(api, params, |catalog| {
        let node = node_named(catalog, name);
        let index = catalog.node_index(node.map_or(name, |node| node.name()));
        (index, node.map(json::all_checks).unwrap_or_default())
    })
}

pub(super) async fn health_of_service(api: &ConsulApi, request: &Request) -> Result<Answer, Answer> {
    let (params, name) = (&request.params, required(request, "service name")?);
    health_checks(api, params, |catalog| {
        (catalog.service_index(name), json::checks_of_service(catalog, name))
    })
}

pub(super) async fn health_state(api: &ConsulApi, request: &Request) -> Result<Answer, Answer> {
    let (params, state) = (&request.params, required(request, "check state")?);
    health_checks(api, params, |catalog| {
        let checks = match (state, Health::from_word(state)) {
            ("any", _) => json::checks_with_status(catalog, None),
            (_, Some(health)) => json::checks_with_status(catalog, Some(health)),
            _ => Vec::new(),
        };
        (catalog.checks_index(), checks)
    })
}

fn health_checks(
    api: &ConsulApi,
    params: &Params,
    checks: impl for<'a> Fn(&'a Catalog) -> (u64, Vec<CheckEntry<'a>>),
) -> Result<Answer, Answer> {
    let filter = ListFilter::of(params, selectors::CHECK)?;
    read(api, params, |catalog| {
        let (index, checks) = checks(catalog);
        let on_matching_node =
            |check: &CheckEntry<'_>| catalog.node(check.node).is_some_and(|node| filter.node(node));
        (index, filter.list(checks.into_iter().filter(on_matching_node)))
    })
}

/// Instances with their nodes and checks: what load balancers read.
pub(super) async fn health_service(api: &ConsulApi, request: &Request) -> Result<Answer, Answer> {
    let (params, name) = (&request.params, required(request, "service name")?);
    let passing = match params.get("passing") {
        None => false,
        Some("") => true,
        Some(text) => go::parse_bool(text).ok_or_else(|| Answer::bad("Invalid value for ?passing"))?,
    };
    let filter = ListFilter::of(params, selectors::HEALTH_SERVICE)?;
    let near = Near::of(api, params).await;
    read(api, params, |catalog| {
        let mut found: Vec<_> = catalog
            .service(name)
            .filter(|it| filter.instance(it) && (!passing || it.health() == Health::Passing))
            .collect();
        near.sort(&mut found, |it| it.node.name());
        let datacenter = &*api.registry.datacenter;
        if filter.has_filter() {
            found.retain(|it| filter.passes(&json::health(it, datacenter)));
        }
        let list = api.entry_cache.health(&found, datacenter, params.has("registered-at"));
        (catalog.service_index(name), list)
    })
}

/// The argument in the path, which must not be empty.
fn required<'a>(request: &'a Request, what: &str) -> Result<&'a str, Answer> {
    if request.argument.is_empty() {
        Err(Answer::bad(format!("Missing {what}")))
    } else {
        Ok(&request.argument)
    }
}
