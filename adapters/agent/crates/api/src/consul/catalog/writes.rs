//! Applies the catalog writes of `/v1/catalog` and `/v1/txn` (`adapters/agent/docs/http.md#writing-to-the-catalog`).

use std::time::Duration;

use tidings_agent_access::{Caller, Level, Resource};
use tidings_agent_catalog::{SERF_HEALTH, Watch};
use tidings_agent_web::response::{Body, Response};
use tidings_core::Status;
use tidings_core::registry::catalog::{Catalog, Node};
use tidings_core::registry::check::Check;
use tidings_core::registry::command::{Erase, Erased, RegistryCommand, Write};
use tidings_core::registry::node::NodeInfo;
use tidings_core::registry::service::{Service, Text};
use tokio::time::{Instant, timeout_at};

use crate::consul::agent::services::run_command;
use crate::consul::api::ConsulApi;

/// The longest wait for a forwarded write to be replicated here. It never arrives if a later write has replaced it.
const REPLICATION_WAIT: Duration = Duration::from_secs(1);

/// Runs a `Write` or an `Erase` if the client may. On success, the response has no body.
pub(super) async fn apply(api: &ConsulApi, caller: &Caller, command: RegistryCommand) -> Response {
    let node = match &command {
        RegistryCommand::Erase(Erase { node, what: Erased::Node }) if has_failed(api, node) => {
            return force_leave(api, caller, node).await.unwrap_or_else(|error| error);
        }
        RegistryCommand::Write(Write { node, .. }) | RegistryCommand::Erase(Erase { node, .. }) => node,
        _ => return run_command(api, caller, command).await,
    };
    let response = run_command(api, caller, command.clone()).await;
    if matches!(response.body, Body::Empty) {
        wait_for_replication(api, node, &command).await;
    }
    response
}

fn has_failed(api: &ConsulApi, node: &str) -> bool {
    api.control.node().view().get(node).is_some_and(|member| member.status() == Status::Failed)
}

/// Removes the node of a failed agent, which cannot leave by itself.
async fn force_leave(api: &ConsulApi, caller: &Caller, node: &str) -> Result<Response, Response> {
    caller.require(Level::Write, Resource::Node, node)?;
    let left = api.control.force_leave(node.to_owned(), false).await;
    left.map(|()| Response::done()).map_err(|error| Response::refused(error.to_string()))
}

/// Waits until reads at this agent show a write. Otherwise, a client that reads the entry and writes it back would undo
/// its own change.
async fn wait_for_replication(api: &ConsulApi, node: &Text, command: &RegistryCommand) {
    let is_visible = || is_visible(&api.catalog.catalog(), api.name(), node, command);
    if is_visible() {
        return;
    }
    let (mut changed, deadline) =
        (api.catalog.watch(Watch::Node(node.clone())), Instant::now() + REPLICATION_WAIT);
    api.catalog.catch_up().await;
    while !is_visible() && matches!(timeout_at(deadline, changed.changed()).await, Ok(Ok(()))) {}
}

/// Whether the catalog of the agent `me` shows the effect of a command that has succeeded.
fn is_visible(catalog: &Catalog, me: &str, node: &str, command: &RegistryCommand) -> bool {
    match (catalog.node(node), command) {
        (None, command) => matches!(command, RegistryCommand::Erase(_)),
        (Some(node), _) if **node.owner() == *me => true,
        (Some(node), RegistryCommand::Write(write)) => {
            let has_check = |(id, new): &(Text, Check)| match catalog.check(node, id) {
                Some(shown) => shows_check(node, shown, new),
                None => **id == *SERF_HEALTH,
            };
            write.info.as_ref().is_none_or(|new| shows_node(node, new))
                && write.service.as_ref().is_none_or(|(id, new)| shows_service(node, id, new))
                && write.checks.iter().all(has_check)
        }
        (Some(node), RegistryCommand::Erase(erase)) => match &erase.what {
            Erased::Node => false,
            Erased::Service(id) => node.service(id).is_none(),
            Erased::Check(id) => catalog.check(node, id).is_none(),
        },
        _ => true,
    }
}

/// A write never changes the node of an agent.
fn shows_node(node: &Node, new: &NodeInfo) -> bool {
    let is_same = |shown: &NodeInfo| {
        (&shown.id, &shown.address, &shown.tagged_addresses, &shown.meta)
            == (&new.id, &new.address, &new.tagged_addresses, &new.meta)
    };
    node.member().is_some() || node.info().is_some_and(is_same)
}

fn shows_service(node: &Node, id: &str, new: &Service) -> bool {
    node.service(id).and_then(|entry| entry.record().service()).is_some_and(|shown| {
        shown == new || node.member().is_some() && shown.enable_tag_override && shown.tags == new.tags
    })
}

/// Of a check that an agent runs, a write changes at most the status and the output, and the agent may delay the output.
fn shows_check(node: &Node, shown: &Check, new: &Check) -> bool {
    let is_run = node.member().is_some() && !shown.kind.is_empty();
    let has_same_details = (&shown.name, &shown.notes, &shown.output, &shown.service_id)
        == (&new.name, &new.notes, &new.output, &new.service_id);
    shown.status == new.status && shown.definition == new.definition && (is_run || has_same_details)
}
