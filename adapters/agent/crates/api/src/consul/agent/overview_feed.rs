//! `/v1/agent/overview`: all nodes, instances and checks with the history, and then only what changes
//! (`adapters/agent/docs/http.md#overview`). The web UI follows the cluster with it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use http::StatusCode;
use serde::Serialize;
use serde_json::{Value, json};
use tidings_agent_access::{Caller, Resource};
use tidings_agent_config::StoreConfig;
use tidings_agent_runtime::util::unix_time;
use tidings_agent_runtime::{task, version};
use tidings_agent_store::announce;
use tidings_agent_web::EncodedJson;
use tidings_agent_web::audit::mark_hidden;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{self, Body, Response};
use tidings_core::registry::RegistryView;
use tidings_core::registry::catalog::{Catalog, CatalogEntry, Node};
use tidings_core::registry::record::Kind;
use tidings_core::registry::service::Meta;
use tidings_core::{Member, View};

use super::latest_overview::EncodedOverview;
use crate::consul::api::ConsulApi;
use crate::consul::catalog::is_shown;
use crate::consul::history::{Change, DatedEntry, check_state, member_state, prefix};

/// Blocking queries return together at this interval, however often checks flap. They then have the same index, and
/// share the next response.
const INTERVAL_MS: u64 = 500;
/// Bytes of a check's output, and of its notes.
const OUTPUT_MAX: usize = 512;

pub(crate) async fn overview(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let waiting = request.params.waiting().map_err(Response::bad)?;
    let known = waiting.as_ref().and_then(|waiting| waiting.index()).unwrap_or(0);
    api.catalog.synced().await;
    if let Some(waiting) = waiting {
        let changed = async {
            api.history.changed_from(known).await;
            let rest = Duration::from_millis(INTERVAL_MS - unix_time::millis() % INTERVAL_MS);
            tokio::time::sleep(rest).await;
        };
        let _ = tokio::time::timeout_at(waiting.end(), changed).await;
    }
    let mut latest = api.latest_overview.0.lock().await;
    let current = api.history.index();
    let (caller, rights) = (&request.caller, request.caller.rights_id());
    let response = match &*latest {
        Some(it) if (it.known, it.rights, it.index) == (known, rights, current) => it,
        _ => {
            let (index, body) = encode(api, caller, known).await;
            &*latest.insert(EncodedOverview {
                known,
                rights,
                index,
                body,
                is_filtered: caller.take_filtered(),
            })
        }
    };
    if response.is_filtered {
        caller.hide();
    }
    let answer = Response::new(StatusCode::OK, Body::Written(Arc::clone(&response.body)))
        .with("x-consul-index", response.index)
        .with("x-tidings-time", unix_time::millis());
    let answer = mark_hidden(caller, &[Resource::Node, Resource::Service, Resource::Event], b"", answer);
    // Changes are of no use to a client that has read the rest with other rights.
    Ok(if caller.is_enforced() {
        answer.with("x-tidings-rights", format!("{}.{}", rights.0, rights.1))
    } else {
        answer
    })
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Overview<'a> {
    /// It replaces all that the client knows.
    complete: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    agent: Option<Value>,
    /// `None`: removed.
    nodes: BTreeMap<&'a str, Option<NodeJson<'a>>>,
    history: &'a [DatedEntry],
    history_since: &'a BTreeMap<&'static str, u64>,
}

/// The current index, and the response for a client at `known`.
async fn encode(api: &ConsulApi, caller: &Caller, known: u64) -> (u64, Arc<EncodedJson>) {
    let mut update = api.history.read(known);
    update.retain_visible(caller);
    // After reading the history, so that the catalog has every change up to that index.
    // A separate task never holds the catalog's lock while this request waits for its turn.
    let live = api.catalog.clone();
    let _ = task::spawn(async move { live.catch_up().await }).await;
    let (catalog, view) = (api.catalog.snapshot(), api.catalog.node().view());
    let registry = api.catalog.node().registry();
    let selections = match &update.changes {
        Some(changes) => {
            let mut selections = changed(changes);
            // External nodes are shown only as long as their owner is, without a change of their records.
            if selections.values().any(|it| it.complete) {
                let is_complete = |owner: &str| selections.get(owner).is_some_and(|it| it.complete);
                let keys = registry.records().iter().map(|record| record.key());
                let external = keys.filter(|key| key.kind == Kind::Node && is_complete(&key.owner));
                let names: Vec<&str> = external.map(|key| &*key.node).collect();
                selections.extend(names.into_iter().map(|name| (name, Selection::ALL)));
            }
            selections
        }
        None => {
            let names = catalog.nodes().map(|node| &**node.name()).chain(view.iter().map(Member::name));
            names.map(|name| (name, Selection::ALL)).collect()
        }
    };
    let complete = update.changes.is_none();
    let overview = Overview {
        complete,
        agent: complete.then(|| agent(api)),
        nodes: selections
            .iter()
            .filter(|(name, _)| caller.sees(Resource::Node, name))
            .map(|(name, it)| (*name, NodeJson::new(&catalog, &view, &registry, caller, name, it)))
            .collect(),
        history: &update.entries,
        history_since: &update.since,
    };
    (update.index, EncodedJson::new(response::written(&overview)))
}

fn agent(api: &ConsulApi) -> Value {
    let store = api.registry.store.as_ref().map(StoreConfig::kind);
    json!({
        "Name": api.name(),
        "Datacenter": api.registry.datacenter,
        "Version": version::VERSION,
        "Commit": version::commit(),
        "Domain": api.registry.domain,
        "DNSPort": super::dns_port(api),
        "Store": store,
    })
}

/// The instances and checks of a node that a response has.
#[derive(Default)]
struct Selection<'a> {
    complete: bool,
    services: BTreeSet<&'a str>,
    checks: BTreeSet<&'a str>,
}

impl Selection<'_> {
    const ALL: Self = Selection { complete: true, services: BTreeSet::new(), checks: BTreeSet::new() };
}

fn changed(changes: &[Change]) -> BTreeMap<&str, Selection<'_>> {
    let mut selections = BTreeMap::<&str, Selection<'_>>::new();
    for change in changes {
        let selection = selections.entry(&change.node).or_default();
        match change.kind {
            Kind::Node => selection.complete = true,
            Kind::Service => _ = selection.services.insert(&change.id),
            Kind::Check => _ = selection.checks.insert(&change.id),
        }
    }
    selections
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct NodeJson<'a> {
    /// `services` and `checks` replace those that the client knows.
    complete: bool,
    state: &'static str,
    address: String,
    meta: BTreeMap<&'a str, &'a str>,
    hosts_store: bool,
    /// That store is replicated.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    holds_replica: bool,
    #[serde(flatten)]
    member: Option<MemberJson>,
    services: BTreeMap<&'a str, Option<ServiceJson<'a>>>,
    checks: BTreeMap<&'a str, Option<CheckJson<'a>>>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct MemberJson {
    port: u16,
    tags: BTreeMap<String, String>,
    protocol: u8,
    /// It announces an extension of the protocol that only Tidings has.
    tidings: bool,
    /// Of its program, with the commit.
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<String>,
}

impl<'a> NodeJson<'a> {
    /// A member that has left is in the view only, an external node in the catalog only.
    fn new(
        catalog: &'a Catalog,
        view: &View,
        registry: &RegistryView,
        caller: &Caller,
        name: &str,
        selection: &Selection<'a>,
    ) -> Option<Self> {
        let (node, member) = (catalog.node(name), view.get(name));
        let info = node.and_then(Node::info);
        let address = match member {
            Some(member) => member.addr().ip().to_string(),
            None => info?.address.to_string(),
        };
        let Selection { complete, services, checks } = selection;
        let sees = |entry: &&CatalogEntry| match (entry.record().service(), entry.record().check()) {
            (Some(service), _) => !is_shown(&service.name) || caller.sees_on(name, &service.name),
            (_, check) => check.is_some_and(|check| caller.sees_on(name, &check.service_name)),
        };
        Some(NodeJson {
            complete: *complete,
            state: member.and_then(member_state).unwrap_or("external"),
            address,
            meta: info.map(|info| pairs(&info.meta)).unwrap_or_default(),
            hosts_store: node.is_some_and(|node| node.service(announce::SERVICE).is_some()),
            holds_replica: node.is_some_and(announce::is_replica),
            member: member.map(|member| MemberJson {
                port: member.addr().port(),
                tags: member.tags().iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
                protocol: member.identity().versions.delegate_cur,
                tidings: member.identity().on_rings() || member.identity().keeps_registry(),
                version: version::of(registry, name).map(str::to_owned),
            }),
            services: select(
                node.into_iter().flat_map(Node::services).filter(sees),
                *complete,
                services,
                ServiceJson::new,
            ),
            checks: select(
                node.into_iter().flat_map(Node::checks).filter(sees),
                *complete,
                checks,
                CheckJson::new,
            ),
        })
    }
}

/// All entries, or those with these IDs. An ID without an entry maps to `None`.
fn select<'a, T>(
    entries: impl Iterator<Item = &'a CatalogEntry>,
    all: bool,
    ids: &BTreeSet<&'a str>,
    json: fn(&'a CatalogEntry) -> Option<T>,
) -> BTreeMap<&'a str, Option<T>> {
    let mut selected: BTreeMap<_, _> = ids.iter().map(|id| (*id, None)).collect();
    let entries = entries.filter(|entry| all || ids.contains(&**entry.id()));
    selected.extend(entries.filter_map(|entry| Some((&**entry.id(), Some(json(entry)?)))));
    selected
}

fn pairs(meta: &Meta) -> BTreeMap<&str, &str> {
    meta.iter().map(|(key, value)| (&**key, &**value)).collect()
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct ServiceJson<'a> {
    name: &'a str,
    address: &'a str,
    port: i64,
    tags: Vec<&'a str>,
    meta: BTreeMap<&'a str, &'a str>,
    registered_at: u64,
}

impl<'a> ServiceJson<'a> {
    fn new(entry: &'a CatalogEntry) -> Option<Self> {
        let service = entry.record().service().filter(|service| is_shown(&service.name))?;
        Some(ServiceJson {
            name: &service.name,
            address: &service.address,
            port: service.port,
            tags: service.tags.iter().map(|tag| &**tag).collect(),
            meta: pairs(&service.meta),
            registered_at: entry.record().registered_at(),
        })
    }
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct CheckJson<'a> {
    name: &'a str,
    #[serde(rename = "ServiceID")]
    service_id: &'a str,
    r#type: &'a str,
    state: &'static str,
    output: &'a str,
    notes: &'a str,
    /// The output or the notes are longer.
    truncated: bool,
}

impl<'a> CheckJson<'a> {
    fn new(entry: &'a CatalogEntry) -> Option<Self> {
        let check = entry.record().check()?;
        Some(CheckJson {
            name: &check.name,
            service_id: &check.service_id,
            r#type: &check.kind,
            state: check_state(check),
            output: prefix(&check.output, OUTPUT_MAX),
            notes: prefix(&check.notes, OUTPUT_MAX),
            truncated: check.output.len().max(check.notes.len()) > OUTPUT_MAX,
        })
    }
}
