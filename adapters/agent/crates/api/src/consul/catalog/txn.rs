//! Operations of `/v1/txn` on nodes, services and checks. Each record is written by its owner, not by the store. So all
//! operations are validated first, then applied in order; if an owner refuses one, earlier ones are not rolled back.

use std::collections::{BTreeSet, VecDeque};

use serde_json::{Map, Value, json};
use tidings_agent_access::{Caller, Level, Resource};
use tidings_agent_catalog::{RegistrationError, json as shown};
use tidings_agent_runtime::util::quote::Quoted;
use tidings_agent_store::ApiError;
use tidings_agent_store::api::txn::failure;
use tidings_agent_store::transaction::{Kind, Step, Transaction};
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{Body, Response};
use tidings_core::registry::catalog::{Catalog, Node};
use tidings_core::registry::command::{Erase, Erased, RegistryCommand, RegistryError, Write};
use tidings_core::registry::service::Text;

use super::registration::{read_erase, read_write};
use super::writes;
use crate::consul::agent::services::refusal;
use crate::consul::api::ConsulApi;
use crate::consul::authorize::registry::RegistryAuthorizer;

/// Runs a transaction that has such operations. Only its keys go to the store: each agent has its own indexes of the
/// catalog, and the client has read those of this one.
pub(crate) async fn execute(
    api: &ConsulApi,
    caller: &Caller,
    request: &Request,
    transaction: &Transaction,
) -> Result<Response, ApiError> {
    request.params.consistency().map_err(Response::bad)?;
    let (mut steps, writes) = (transaction.registry.clone(), transaction.writes);
    // A transaction that only reads is a lookup.
    api.catalog
        .check_ready()
        .await
        .or_else(|error| if writes { Ok(()) } else { Err(Response::from(error)) })?;
    steps.iter_mut().for_each(|(_, step)| resolve_node(step, api));
    let mut failed = api.store.denied_keys(caller, transaction);
    failed.append(&mut authorize(api, caller, &mut steps));
    failed.sort();
    if failed.is_empty() {
        failed = faults(&api.catalog.snapshot(), &steps);
    }
    if !failed.is_empty() {
        return Ok(failure(failed.into_iter(), writes));
    }
    validate(api, &steps)?;
    let mut committed = api.store.commit_keys(caller, request, transaction).await?;
    committed.results.append(&mut carry_out(api, caller, steps).await?);
    Ok(committed.into_response(writes))
}

/// Adopts the catalog's letter case of the node's name.
fn resolve_node(step: &mut Step, api: &ConsulApi) {
    step.node = api.catalog.canonical_name(step.node.as_str().into()).to_string();
}

/// Finds the node that an operation names by ID. As in Consul, the ID takes precedence over the name only for `get`.
fn resolve_node_id(step: &mut Step, caller: &Caller, catalog: &Catalog) {
    if step.kind != Kind::Node || step.id.is_empty() || step.writes() && !step.node.is_empty() {
        return;
    }
    let has_id = |node: &&Node| node.info().is_some_and(|info| info.id.eq_ignore_ascii_case(&step.id));
    // An error about the operation would show the name of a hidden node.
    let found =
        catalog.nodes().filter(has_id).find(|node| caller.may(Level::Read, Resource::Node, &**node.name()));
    match found {
        Some(node) => step.node = node.name().to_string(),
        // The ID replaces the name, so that the error says which node does not exist.
        None if !step.writes() => step.node.clone_from(&step.id),
        None => {}
    }
}

/// The record's name for error messages.
fn shown(step: &Step) -> String {
    let (node, id) = (Quoted(&step.node), Quoted(&step.id));
    match step.kind {
        Kind::Node => format!("node {node}"),
        Kind::Service => format!("service {id} on node {node}"),
        Kind::Check => format!("check {id} on node {node}"),
    }
}

/// Why the operation would fail, as far as is known in advance.
fn fault(step: &Step, catalog: &Catalog) -> Option<String> {
    let there = record(catalog, step, "").map(|record| record.modify_index);
    let stale = there.unwrap_or(0) != step.index;
    match &*step.verb {
        "get" if there.is_none() => Some(format!("{} doesn't exist", shown(step))),
        "cas" if stale => Some(format!("failed to set {}, index is stale", shown(step))),
        "delete-cas" if stale && there.is_some() => {
            Some(format!("failed to delete {}, index is stale", shown(step)))
        }
        "get" | "set" | "cas" | "delete" | "delete-cas" => None,
        other => {
            let kind = ["Node", "Service", "Check"][step.kind as usize];
            Some(format!("unknown {kind} verb {}", Quoted(other)))
        }
    }
}

/// Leaves out the reads of hidden records. Returns the position and reason of each operation that is refused.
fn authorize(api: &ConsulApi, caller: &Caller, steps: &mut Vec<(usize, Step)>) -> Vec<(usize, String)> {
    let catalog = api.catalog.snapshot();
    steps.iter_mut().for_each(|(_, step)| resolve_node_id(step, caller, &catalog));
    steps.retain(|(_, step)| step.writes() || sees(caller, &catalog, step));
    let mut authorizer = RegistryAuthorizer::new(caller, &catalog, api.name());
    let refused = steps.iter().filter(|(_, step)| step.writes()).filter_map(|(at, step)| {
        let decision = match command(&[(*at, step.clone())]) {
            Ok(Some(command)) if step.kind != Kind::Node => authorizer.command(&command),
            // The result shows the node, even if it does not change.
            Ok(Some(command)) => caller
                .require(Level::Write, Resource::Node, &step.node)
                .and_then(|()| authorizer.command(&command)),
            // An invalid operation is reported after its index is compared, which takes a right as well.
            _ => caller.require(Level::Write, Resource::Node, &step.node),
        };
        decision.err().map(|denied| (*at, denied.to_string()))
    });
    refused.collect()
}

/// Whether a client may read a record. That there is none is reported only to who would have seen it.
fn sees(caller: &Caller, catalog: &Catalog, step: &Step) -> bool {
    let service = match (step.kind, record(catalog, step, "")) {
        (Kind::Node, _) => Some(""),
        (_, Some(record)) => Some(record.service),
        (_, None) => caller.may_all(Level::Read, Resource::Service, "").then_some(""),
    };
    service.map_or_else(|| !caller.hide(), |service| caller.sees_on(&step.node, service))
}

/// The error of each invalid operation, by position.
fn faults(catalog: &Catalog, steps: &[(usize, Step)]) -> Vec<(usize, String)> {
    steps.iter().filter_map(|(at, step)| Some((*at, fault(step, catalog)?))).collect()
}

/// Applies validated operations, and returns the records that they read or wrote.
///
/// # Errors
/// An owner refuses an operation. Earlier ones stay applied.
async fn carry_out(
    api: &ConsulApi,
    caller: &Caller,
    steps: Vec<(usize, Step)>,
) -> Result<Vec<Value>, Response> {
    let mut results = Vec::new();
    let mut commands = batches(&steps).map(command).collect::<Result<VecDeque<_>, _>>()?;
    let mut replaced = BTreeSet::new();
    for now in batches(&steps) {
        let next = commands.pop_front().flatten();
        let next = next
            .map(|it| keep_checked(it, commands.iter().flatten(), &api.catalog.snapshot(), &mut replaced));
        for command in next.unwrap_or_default() {
            let answer = writes::apply(api, caller, command).await;
            if !matches!(answer.body, Body::Empty) {
                return Err(answer);
            }
        }
        let catalog = api.catalog.snapshot();
        let remaining = now.iter().filter(|(_, step)| !step.verb.starts_with("delete"));
        // A write at another agent may not have been replicated here yet; then return what was sent.
        results.extend(remaining.map(|(_, step)| {
            let name = ["Node", "Service", "Check"][step.kind as usize];
            let found = record(&catalog, step, &api.registry.datacenter);
            let mut result = found.map_or_else(|| json!(step.object), |record| record.json);
            // Consul returns `null` here, but clients that were written for Tidings may rely on the list.
            if api.registry.consul.is_on && result["ServiceTags"] == json!([]) {
                result["ServiceTags"] = Value::Null;
            }
            json!({ name: result })
        }));
    }
    Ok(results)
}

/// The commands to run in place of one, so that an instance does not look healthy until the `later` commands have run.
///
/// An instance is written together with its checks. A check stays until its replacement is written, or until its instance
/// or node is removed. `replaced` has the node and ID of each replacement that was already written ahead of its turn.
fn keep_checked<'a>(
    mut command: RegistryCommand,
    later: impl Iterator<Item = &'a RegistryCommand>,
    catalog: &Catalog,
    replaced: &mut BTreeSet<(Text, Text)>,
) -> Vec<RegistryCommand> {
    let mut replacements = Vec::new();
    let instance_of = |node: &str, id: &str| Some(catalog.check(catalog.node(node)?, id)?.service_id.clone());
    for later in later {
        match (&mut command, later) {
            (RegistryCommand::Write(write), RegistryCommand::Write(later)) if write.node == later.node => {
                let Some((id, _)) = &write.service else { break };
                let its =
                    later.checks.iter().filter(|(_, it)| it.service_id.is_empty() || it.service_id == *id);
                write.checks.extend(its.cloned());
            }
            (
                RegistryCommand::Erase(Erase { node, what: Erased::Check(id) }),
                RegistryCommand::Erase(later),
            ) if *node == later.node => {
                let instance = instance_of(node, id).map(Erased::Service);
                if later.what == Erased::Node || instance.as_ref() == Some(&later.what) {
                    return Vec::new();
                }
            }
            (
                RegistryCommand::Erase(Erase { node, what: Erased::Check(id) }),
                RegistryCommand::Write(later),
            ) if *node == later.node => {
                let instance = instance_of(node, id);
                let its = later.checks.iter().filter(|(_, it)| Some(&it.service_id) == instance.as_ref());
                let mut checks: Vec<_> = its.cloned().collect();
                // On an agent, a write would keep the old check's TTL or probe.
                let is_external = catalog.node(node).is_some_and(|it| it.membership().is_none());
                if is_external && checks.iter().any(|(new, _)| new == id) {
                    return Vec::new();
                }
                if checks.iter().any(|(new, _)| new == id) {
                    continue;
                }
                checks.retain(|(new, _)| !replaced.contains(&(node.clone(), new.clone())));
                if !checks.is_empty() {
                    let write = Write { node: node.clone(), info: None, service: None, checks };
                    replacements.push(write);
                }
            }
            _ => {}
        }
    }
    for write in &replacements {
        replaced.extend(write.checks.iter().map(|(id, _)| (write.node.clone(), id.clone())));
    }
    if let RegistryCommand::Erase(Erase { node, what: Erased::Check(id) }) = &command {
        replaced.remove(&(node.clone(), id.clone()));
    }
    replacements.into_iter().map(RegistryCommand::Write).chain([command]).collect()
}

/// The operations in groups, each of which is one command.
fn batches(mut left: &[(usize, Step)]) -> impl Iterator<Item = &[(usize, Step)]> {
    std::iter::from_fn(move || left.split_off(..together(left).max(1)))
}

/// The command for a group of operations; `None`: it only reads.
fn command(batch: &[(usize, Step)]) -> Result<Option<RegistryCommand>, RegistrationError> {
    let first = &batch[0].1;
    Ok(match &*first.verb {
        "set" | "cas" => {
            let mut write = read_write(json!(written(batch)).to_string().as_bytes())?.write;
            // Unlike a registration, an operation on a service or a check never creates its node.
            write.info.take_if(|info| info.address.is_empty());
            Some(RegistryCommand::Write(write))
        }
        "delete" | "delete-cas" => {
            let body = match first.kind {
                Kind::Node => json!({ "Node": first.node }),
                Kind::Service => json!({ "Node": first.node, "ServiceID": first.id }),
                Kind::Check => json!({ "Node": first.node, "CheckID": first.id }),
            };
            Some(RegistryCommand::Erase(read_erase(body.to_string().as_bytes())?.1))
        }
        _ => None,
    })
}

/// Checks the content of the operations, and that the nodes and instances exist which they refer to.
///
/// # Errors
/// The response that the first invalid operation would get.
fn validate(api: &ConsulApi, steps: &[(usize, Step)]) -> Result<(), Response> {
    let catalog = api.catalog.snapshot();
    let (mut new_nodes, mut new_services) = (BTreeSet::new(), BTreeSet::new());
    for batch in batches(steps) {
        let Some(command) = command(batch)? else { continue };
        command.validate(api.catalog.node().config()).map_err(|error| refusal(api, &error))?;
        let RegistryCommand::Write(write) = command else { continue };
        new_nodes.extend(write.info.map(|_| write.node.clone()));
        new_services.extend(write.service.map(|(id, _)| (write.node.clone(), id)));
        let node = catalog.node(&write.node);
        if node.is_none() && !new_nodes.contains(&write.node) {
            return Err(refusal(api, &RegistryError::NoAddress));
        }
        // Another agent may have an instance that is not known here yet.
        if node.is_some_and(|node| **node.owner() != *api.name()) {
            continue;
        }
        for id in write.checks.iter().map(|(_, check)| &check.service_id).filter(|id| !id.is_empty()) {
            let is_new = new_services.contains(&(write.node.clone(), id.clone()));
            if !is_new && node.and_then(|node| node.service(id)).is_none() {
                return Err(refusal(api, &RegistryError::NoService(id.to_string())));
            }
        }
    }
    Ok(())
}

/// How many writes one owner can apply atomically: those of one node, with at most one service.
fn together(steps: &[(usize, Step)]) -> usize {
    let mut count = [0; 3];
    let fits = |(_, step): &&(usize, Step)| {
        count[step.kind as usize] += 1;
        matches!(&*step.verb, "set" | "cas") && step.node == steps[0].1.node && count[0] <= 1 && count[1] <= 1
    };
    steps.iter().take_while(fits).count()
}

/// The steps as one registration, as `/v1/catalog/register` takes it.
fn written(steps: &[(usize, Step)]) -> Map<String, Value> {
    let mut all = Map::new();
    let mut checks = Vec::new();
    for (_, step) in steps {
        match step.kind {
            Kind::Node => {
                for (name, value) in &step.object {
                    let name = if name.eq_ignore_ascii_case("Meta") { "NodeMeta" } else { name };
                    all.insert(name.to_owned(), value.clone());
                }
            }
            Kind::Service => drop(all.insert("Service".into(), json!(step.object))),
            Kind::Check => checks.push(json!(step.object)),
        }
    }
    let has_node = steps.iter().any(|(_, step)| step.kind == Kind::Node);
    all.insert("Node".into(), json!(steps[0].1.node));
    all.insert("SkipNodeUpdate".into(), json!(!has_node));
    all.insert("Checks".into(), json!(checks));
    for index in ["CreateIndex", "ModifyIndex"] {
        all.remove(index);
    }
    all
}

/// The node, service or check that a step refers to.
struct Record<'a> {
    /// The name of the service that it belongs to, if any.
    service: &'a str,
    modify_index: u64,
    json: Value,
}

fn record<'a>(catalog: &'a Catalog, step: &Step, datacenter: &str) -> Option<Record<'a>> {
    let node = catalog.node(&step.node)?;
    let (service, modify_index, json) = match step.kind {
        Kind::Node => ("", node.modified, shown::value(&shown::node(node, datacenter))),
        Kind::Service => {
            let found = node.service(&step.id)?;
            let service = found.record().service()?;
            (&*service.name, found.modified, shown::value(&shown::service(found, service)))
        }
        Kind::Check => {
            let check = shown::all_checks(node).into_iter().find(|check| check.id == step.id)?;
            (check.service_name, check.modify_index, shown::value(&check))
        }
    };
    Some(Record { service, modify_index, json })
}
