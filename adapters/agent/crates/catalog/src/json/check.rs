//! Checks, and instances with their checks.

use serde::Serialize;
use serde::ser::Serializer;
use serde_json::json;
use tidings_client::consul;
use tidings_core::registry::catalog::{Catalog, CatalogEntry, Instance, Node};
use tidings_core::registry::check::{Check, CheckSpec, Definition, Health};
use tidings_core::registry::service::Text;

use super::node::{NodeEntry, node};
use super::parts::{Entry, Texts, fields};
use super::service::{ServiceEntry, service};
use crate::SERF_HEALTH;
use crate::definition::headers_and_extra;

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct CheckEntry<'a> {
    pub node: &'a str,
    #[serde(rename = "CheckID")]
    pub id: &'a str,
    name: &'a str,
    status: &'static str,
    notes: &'a str,
    output: &'a str,
    #[serde(rename = "ServiceID")]
    service_id: &'a str,
    pub service_name: &'a str,
    service_tags: Texts<'a>,
    r#type: &'a str,
    definition: Defined<'a>,
    create_index: u64,
    pub modify_index: u64,
}

impl Entry for CheckEntry<'_> {}

impl<'a> CheckEntry<'a> {
    fn new(node: &'a str, id: &'a str, check: &'a Check) -> Self {
        CheckEntry {
            node,
            id,
            name: &check.name,
            status: check.status.as_str(),
            notes: &check.notes,
            output: &check.output,
            service_id: &check.service_id,
            service_name: &check.service_name,
            service_tags: Texts(&check.service_tags),
            r#type: &check.kind,
            definition: Defined(check.definition.as_deref()),
            create_index: 0,
            modify_index: 0,
        }
    }

    fn to_shared(&self) -> consul::Check {
        consul::Check {
            node: self.node.to_owned(),
            id: self.id.to_owned(),
            status: self.status.to_owned(),
            output: self.output.to_owned(),
            service_id: self.service_id.to_owned(),
            service_name: self.service_name.to_owned(),
            service_tags: Some(self.service_tags.to_vec()),
            kind: self.r#type.to_owned(),
            other: fields([
                ("Name", json!(self.name)),
                ("Notes", json!(self.notes)),
                ("Definition", json!(self.definition)),
                ("CreateIndex", json!(self.create_index)),
                ("ModifyIndex", json!(self.modify_index)),
            ]),
        }
    }
}

/// The fields of a definition that are set.
struct Defined<'a>(Option<&'a Definition>);

impl Serialize for Defined<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        use serde::ser::SerializeMap as _;

        let mut map = serializer.serialize_map(None)?;
        let Some(it) = self.0 else { return map.end() };
        for (name, text) in [("HTTP", &it.http), ("Method", &it.method), ("Body", &it.body), ("TCP", &it.tcp)]
        {
            if !text.is_empty() {
                map.serialize_entry(name, &**text)?;
            }
        }
        let after = "DeregisterCriticalServiceAfter";
        for (name, time) in [("Interval", it.interval), ("Timeout", it.timeout), (after, it.deregister_after)]
        {
            if !time.is_zero() {
                map.serialize_entry(name, &tidings_agent_runtime::util::duration::format(time))?;
            }
        }
        let (headers, extra) = headers_and_extra(it);
        if !headers.is_empty() {
            map.serialize_entry("Header", &Headers(&headers))?;
        }
        for (name, value) in &extra {
            map.serialize_entry(name, value)?;
        }
        if it.tls_skip_verify {
            map.serialize_entry("TLSSkipVerify", &true)?;
        }
        map.end()
    }
}

struct Headers<'a>(&'a [&'a (Text, Box<[Text]>)]);

impl Serialize for Headers<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(name, values)| (&**name, Texts(values))))
    }
}

fn shown_check<'a>(node: &'a Node, shown: &'a CatalogEntry) -> Option<CheckEntry<'a>> {
    let entry = CheckEntry::new(node.name(), shown.id(), shown.record().check()?);
    Some(CheckEntry { create_index: shown.created, modify_index: shown.modified, ..entry })
}

/// A member's `serfHealth` check; `None` for an external node.
fn serf_health(node: &Node) -> Option<CheckEntry<'_>> {
    let status = node.membership()?;
    let output =
        if status == Health::Passing { "Agent alive and reachable" } else { "Agent not live or unreachable" };
    Some(CheckEntry {
        node: node.name(),
        id: SERF_HEALTH,
        name: "Serf Health Status",
        status: status.as_str(),
        notes: "",
        output,
        service_id: "",
        service_name: "",
        service_tags: Texts(&[]),
        r#type: "",
        definition: Defined(None),
        create_index: node.created,
        modify_index: node.status_modified,
    })
}

/// The checks of a node itself, by ID.
fn node_checks(node: &Node) -> Vec<CheckEntry<'_>> {
    let mut checks: Vec<_> = node.checks_of("").filter_map(|shown| shown_check(node, shown)).collect();
    checks.extend(serf_health(node));
    checks.sort_by_key(|check| check.id);
    checks
}

/// All checks of a node and of its instances.
pub fn all_checks(node: &Node) -> Vec<CheckEntry<'_>> {
    let mut checks = node_checks(node);
    let of_services = node
        .checks()
        .filter(|shown| shown.record().check().is_some_and(|check| !check.service_id.is_empty()));
    checks.extend(of_services.filter_map(|shown| shown_check(node, shown)));
    checks
}

/// The checks of the instances of a service, without those of their nodes.
pub fn checks_of_service<'a>(catalog: &'a Catalog, name: &str) -> Vec<CheckEntry<'a>> {
    let mut checks = Vec::new();
    for Instance { node, shown, .. } in catalog.service(name) {
        checks.extend(node.checks_of(shown.id()).filter_map(|shown| shown_check(node, shown)));
    }
    checks
}

/// All checks with this status; `None`: any.
pub fn checks_with_status(catalog: &Catalog, health: Option<Health>) -> Vec<CheckEntry<'_>> {
    let is_selected = |status: Health| health.is_none_or(|health| health == status);
    let mut checks = Vec::new();
    for status in
        [Health::Passing, Health::Warning, Health::Critical].into_iter().filter(|it| is_selected(*it))
    {
        checks
            .extend(catalog.checks_with_status(status).filter_map(|(node, shown)| shown_check(node, shown)));
    }
    for node in catalog.nodes().filter(|node| node.membership().is_some_and(is_selected)) {
        checks.extend(serf_health(node));
    }
    checks
}

/// An instance with its node and all checks that count for it.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct HealthEntry<'a> {
    node: NodeEntry<'a>,
    service: ServiceEntry<'a>,
    checks: Vec<CheckEntry<'a>>,
}

impl Entry for HealthEntry<'_> {
    fn use_wan_addresses(&mut self) {
        self.node.use_wan_addresses();
        self.service.use_wan_addresses();
    }
}

impl HealthEntry<'_> {
    /// An owned copy, which serializes to the same JSON.
    pub fn to_shared(&self) -> consul::HealthEntry {
        let checks = Some(self.checks.iter().map(CheckEntry::to_shared).collect());
        consul::HealthEntry {
            node: self.node.to_shared(),
            service: self.service.to_shared(),
            checks,
            registered_at: None,
        }
    }
}

pub fn health<'a>(instance: &Instance<'a>, dc: &'a str) -> HealthEntry<'a> {
    let Instance { node: at, shown, service: it } = *instance;
    let mut checks = node_checks(at);
    checks.extend(at.checks_of(shown.id()).filter_map(|shown| shown_check(at, shown)));
    HealthEntry { node: node(at, dc), service: service(shown, it), checks }
}

/// A check as its own agent shows it; `known` is its replicated record.
pub fn own_check(
    node: &str,
    spec: &CheckSpec,
    status: Health,
    output: &Text,
    known: &Check,
) -> consul::Check {
    let entry = CheckEntry::new(node, &spec.id, known);
    CheckEntry { status: status.as_str(), output, ..entry }.to_shared()
}

/// A check within an instance's aggregated health. There Consul omits its type, and prints all fields of an empty
/// definition.
pub fn aggregated_check(check: &consul::Check) -> consul::Check {
    let mut check = consul::Check { kind: String::new(), ..check.clone() };
    let definition = json!({
        "Body": "",
        "DeregisterCriticalServiceAfter": "0s",
        "HTTP": "",
        "Header": null,
        "Interval": "0s",
        "Method": "",
        "TCP": "",
        "TLSSkipVerify": false,
        "Timeout": "0s",
    });
    check.other.insert("Definition".to_owned(), definition);
    check.service_tags.take_if(|_| check.service_id.is_empty());
    check
}
