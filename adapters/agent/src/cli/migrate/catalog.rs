//! `migrate catalog`: imports prepared queries and external nodes, which no agent's configuration defines.

use std::collections::{BTreeMap, BTreeSet};

use clap::Parser;
use http::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidings_agent_api::consul::query;
use tidings_agent_catalog::SERF_HEALTH;
use tidings_agent_catalog::registration::RegistrationError;
use tidings_agent_command::connection::web::{part, typed};
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::terminal::{Failure, Terminal, no_words};
use tidings_agent_member::lookup::query::PreparedQuery;
use tidings_client::consul::{Node, Pairs};

use super::agents::{AgentFlags, Agents, Need};
use super::api::{Api, ApiError, nullable};
use super::consul_acl::Link;
use super::instance::{Check, Instance, Registrations};
use super::report::{Progress, Report};
use super::tenancy;

pub(super) const SEVERAL_PORTS: &str =
    "an instance has only one port in Tidings; register each of its `Ports` as a separate instance";

#[derive(Debug, Parser)]
#[command(
    about = "Imports prepared queries, with their IDs, and external nodes, with their services and checks,\n  \
             from Consul. It deletes nothing. Exits with status 2 if something could not be imported.",
    override_usage = "tidings migrate catalog [options]"
)]
pub(crate) struct Flags {
    /// List the changes without making them
    #[arg(long, switch = false)]
    dry_run: bool,
    /// Overwrite the queries and external nodes that are different in Tidings
    #[arg(long, switch = false)]
    force: bool,
    #[command(flatten)]
    agents: AgentFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    no_words(&flags.words)?;
    let format = flags.agents.web.format()?;
    let Agents { consul, tidings, .. } = &Agents::connect(&flags.agents, &Need::CATALOG, terminal).await?;
    let queries = read_queries(consul).await?;
    if !queries.is_empty() {
        // Waits while new replicas elect a leader. Failing is fine, because queries also work without a store.
        let _ = tidings.store.wait(terminal, tidings.store.last_index("")).await;
    }
    let known_queries = read_queries(tidings).await?;
    let nodes = read_nodes(consul, |_, has_agent| !has_agent, terminal).await?;
    let known_nodes = read_nodes(tidings, |name, _| nodes.contains_key(name), terminal).await?;
    let mut progress = Progress::new("Importing queries and nodes", queries.len() + nodes.len());
    let mut import = Import { api: tidings, flags: &flags, report: Report::default(), unchanged: 0 };
    import.report.problems.extend(tenancy::left_behind(consul).await?);
    for (id, query) in &queries {
        import.query(id, query, known_queries.get(id)).await;
        progress.advance(1, terminal);
    }
    for (name, node) in &nodes {
        import.node(node, known_nodes.get(name)).await;
        progress.advance(1, terminal);
    }
    let Import { mut report, unchanged, .. } = import;
    let (imported, verb) = (report.notes.len(), if flags.dry_run { "to import" } else { "imported" });
    report.summary =
        format!("{imported} {verb}, {unchanged} unchanged, {} not converted", report.problems.len());
    report.print("Not converted", format, terminal)
}

pub(super) struct Query {
    /// How messages refer to the query.
    pub(super) label: String,
    pub(super) had_token: bool,
    /// As Tidings would store it, without an ID, indexes or a token.
    pub(super) definition: Result<PreparedQuery, RegistrationError>,
}

/// The prepared queries by ID.
pub(super) async fn read_queries(api: &Api) -> Result<BTreeMap<String, Query>, ApiError> {
    let convert = |shown: Value| {
        let text = |field: &str| shown[field].as_str().unwrap_or_default();
        // In Consul, the ID of an unnamed query is a secret.
        let label = format!("prepared query {:?} ({:.8})", text("Name"), text("ID"));
        let definition =
            query::body::read(shown.to_string().as_bytes()).and_then(|it| match it.service.connect {
                true => Err(RegistrationError::Invalid("Tidings has no service mesh".to_owned())),
                false => Ok(PreparedQuery { token: String::new(), ..it }.into_client_form()),
            });
        (text("ID").to_owned(), Query { label, had_token: !text("Token").is_empty(), definition })
    };
    Ok(api.list("query").await?.into_iter().map(convert).collect())
}

pub(super) struct CatalogNode {
    pub(super) node: Node,
    has_agent: bool,
    pub(super) registered: Registrations,
    /// The IDs of the instances with `Ports` that `Port` does not cover.
    pub(super) with_several_ports: BTreeSet<String>,
}

/// The body of `/v1/catalog/register`.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Registration<'a> {
    #[serde(flatten)]
    node: NodeFields<'a>,
    checks: &'a [Check],
    service: Option<&'a Instance>,
}

#[derive(PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
struct NodeFields<'a> {
    #[serde(rename = "ID")]
    id: &'a str,
    node: &'a str,
    address: &'a str,
    tagged_addresses: Pairs,
    node_meta: Pairs,
}

impl CatalogNode {
    fn fields(&self) -> NodeFields<'_> {
        let Node { id, name, address, tagged_addresses, meta, .. } = &self.node;
        let mut meta: Pairs = meta.clone().unwrap_or_default();
        meta.retain(|key, value| key != "consul-network-segment" || !value.is_empty());
        let tagged_addresses = tagged_addresses.clone().unwrap_or_default();
        NodeFields { id, node: name, address, tagged_addresses, node_meta: meta }
    }

    /// Whether `other` has the checks of an instance, or of the node, with the same status.
    fn has_checks_in(&self, other: &CatalogNode, id: &str) -> bool {
        let is_there = |check: &Check| {
            other.registered.checks(id).any(|it| it.id == check.id && it.health() == check.health())
        };
        self.registered.checks(id).all(is_there)
    }
}

/// The nodes by lowercase name. `is_wanted` gets that name, and whether the node runs an agent.
pub(super) async fn read_nodes(
    api: &Api,
    is_wanted: impl Fn(&str, bool) -> bool,
    terminal: &mut Terminal<'_>,
) -> Result<BTreeMap<String, CatalogNode>, ApiError> {
    #[derive(Deserialize)]
    struct Listing {
        #[serde(rename = "Services", deserialize_with = "nullable")]
        instances: BTreeMap<String, Value>,
    }
    let all: Vec<Node> = api.list("catalog/nodes").await?;
    // A new member can be in Consul's catalog before its `serfHealth` check is.
    let members: Vec<Link> = api.list("agent/members").await?;
    let mut checks = BTreeMap::<_, Vec<_>>::new();
    for check in api.list::<Check>("health/state/any").await? {
        checks.entry(check.node.to_lowercase()).or_default().push(check);
    }
    let (mut nodes, mut progress) =
        (BTreeMap::new(), Progress::new(format!("Reading nodes from {}", api.system), all.len()));
    for node in all {
        let name = node.name.to_lowercase();
        let checks = checks.remove(&name).unwrap_or_default();
        let has_agent =
            checks.iter().any(|it| it.id == SERF_HEALTH) || members.iter().any(|it| it.name == node.name);
        if is_wanted(&name, has_agent)
            && let Some(Listing { instances }) =
                api.get(&format!("catalog/node/{}", part(&node.name))).await?
        {
            let with_several_ports =
                instances.iter().filter(|(_, it)| has_several_ports(it)).map(|(id, _)| id.clone()).collect();
            let instances = instances.into_iter().map(|(id, it)| Ok((id, api.named(typed(&it))?)));
            let registered = Registrations::new(instances.collect::<Result<_, ApiError>>()?, checks);
            nodes.insert(name, CatalogNode { node, has_agent, registered, with_several_ports });
        }
        progress.advance(1, terminal);
    }
    Ok(nodes)
}

fn has_several_ports(instance: &Value) -> bool {
    instance["Ports"].as_array().is_some_and(|ports| ports.iter().any(|it| it["Port"] != instance["Port"]))
}

struct Import<'a> {
    api: &'a Api,
    flags: &'a Flags,
    report: Report,
    unchanged: usize,
}

impl Import<'_> {
    fn skip(&mut self, label: &str, reason: &str) {
        self.report.problems.push(format!("{label}: {reason}"));
    }

    /// Writes one item if necessary, and returns whether it is now in Tidings. `is_equal` is `None` if Tidings lacks it.
    async fn item(
        &mut self,
        label: &str,
        is_equal: Option<bool>,
        method: Method,
        path: &str,
        body: Value,
    ) -> bool {
        let problems = self.report.problems.len();
        match is_equal {
            Some(true) => self.unchanged += 1,
            Some(false) if !self.flags.force => {
                self.skip(label, "it is different in Tidings; pass -force to overwrite it")
            }
            _ if self.flags.dry_run => self.report.notes.push(format!("Would import {label}")),
            _ => match self.api.send(method, path, body.to_string()).await {
                Ok(_) => self.report.notes.push(format!("Imported {label}")),
                Err(error) => self.skip(label, &error.to_string()),
            },
        }
        self.report.problems.len() == problems
    }

    async fn query(&mut self, id: &str, query: &Query, known: Option<&Query>) {
        let definition = match &query.definition {
            Ok(definition) => definition,
            Err(error) => return self.skip(&query.label, &error.in_a_file()),
        };
        let (method, path) = match known {
            Some(_) => (Method::PUT, format!("query/{}", part(id))),
            None => (Method::POST, format!("query?import-id={}", part(id))),
        };
        let is_equal = known.map(|known| known.definition == query.definition);
        if self.item(&query.label, is_equal, method, &path, json!(definition)).await && query.had_token {
            self.skip(
                &format!("the token of {}", query.label),
                "the query now runs with its caller's permissions",
            );
        }
    }

    async fn node(&mut self, node: &CatalogNode, known: Option<&CatalogNode>) {
        let label = format!("external node {:?}", node.node.name);
        if known.is_some_and(|known| known.has_agent) {
            return self.skip(&label, "a Tidings agent has the same name");
        }
        // Checks are written together with their node or instance, which would look healthy without them.
        let registration = |id: &str| {
            let (checks, service) =
                (node.registered.checks(id).as_slice(), node.registered.instances.get(id));
            json!(Registration { node: node.fields(), checks, service })
        };
        let is_equal = known.map(|known| known.fields() == node.fields() && node.has_checks_in(known, ""));
        if !self.item(&label, is_equal, Method::PUT, "catalog/register", registration("")).await {
            return;
        }
        for (id, instance) in &node.registered.instances {
            let label = format!("{id:?} on {label}");
            if instance.is_mesh() {
                self.skip(&label, "Tidings has no service mesh");
                continue;
            }
            if node.with_several_ports.contains(id) {
                self.skip(&label, SEVERAL_PORTS);
                continue;
            }
            let is_equal = known.and_then(|known| {
                Some(
                    known.registered.instances.get(id)?.differences(instance).is_empty()
                        && node.has_checks_in(known, id),
                )
            });
            self.item(&label, is_equal, Method::PUT, "catalog/register", registration(id)).await;
        }
    }
}
