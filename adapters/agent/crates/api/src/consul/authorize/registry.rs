//! The rights for changes of nodes, services and checks. Every such change of the HTTP API passes through here.
//!
//! A change needs the right on what it writes, and on what it replaces.

use tidings_agent_access::{Caller, Denied, Level, Need, Resource};
use tidings_agent_catalog::node_named;
use tidings_agent_catalog::{SERF_HEALTH, base_action};
use tidings_core::registry::NODE_MAINTENANCE;
use tidings_core::registry::catalog::{Catalog, Node};
use tidings_core::registry::check::{Action, CheckSpec, Probe};
use tidings_core::registry::command::{Erase, Erased, RegistryCommand, Write};
use tidings_core::registry::node::NodeInfo;
use tidings_core::registry::service::{Service, Text};

use crate::consul::api::ConsulApi;

/// Authorizes a command against the current catalog.
///
/// # Errors
/// The client lacks a right.
pub(in crate::consul) async fn require(
    api: &ConsulApi,
    caller: &Caller,
    command: &RegistryCommand,
) -> Result<(), Denied> {
    let all = [Resource::Node, Resource::Service, Resource::Agent];
    if !caller.is_unverified() && all.iter().all(|resource| caller.may_all(Level::Write, *resource, "")) {
        return Ok(());
    }
    api.catalog.catch_up().await;
    // This is brief, and a snapshot would make concurrent registrations copy parts of the catalog.
    RegistryAuthorizer::new(caller, &api.catalog.catalog(), api.name()).command(command)
}

/// Authorizes commands in the order in which they will run.
pub(in crate::consul) struct RegistryAuthorizer<'a> {
    caller: &'a Caller,
    catalog: &'a Catalog,
    /// The name of this agent's node.
    own: &'a str,
    /// Node, ID and name of the instances that the commands so far register.
    registered: Vec<(Text, Text, Text)>,
}

impl<'a> RegistryAuthorizer<'a> {
    pub(in crate::consul) const fn new(caller: &'a Caller, catalog: &'a Catalog, own: &'a str) -> Self {
        RegistryAuthorizer { caller, catalog, own, registered: Vec::new() }
    }

    /// # Errors
    /// The client lacks a right.
    pub(in crate::consul) fn command(&mut self, command: &RegistryCommand) -> Result<(), Denied> {
        let own = self.own;
        match command {
            RegistryCommand::Register { id, service, checks, .. } => {
                self.put_service(own, id, service)?;
                checks.iter().try_for_each(|spec| self.put_spec(spec, id))
            }
            RegistryCommand::RegisterCheck(spec) => self.put_spec(spec, &spec.service_id),
            RegistryCommand::Deregister(id) | RegistryCommand::Maintain { service: Some(id), .. } => {
                self.service(own, id, id)
            }
            RegistryCommand::DeregisterCheck(id) | RegistryCommand::Report { check: id, .. } => {
                self.check(own, id)
            }
            RegistryCommand::Maintain { service: None, .. } => self.node(own),
            RegistryCommand::Write(write) => self.write(write),
            RegistryCommand::Erase(Erase { node, what }) => match what {
                Erased::Node => self.node(node),
                _ if self.caller.may(Level::Write, Resource::Node, &**node) => Ok(()),
                Erased::Service(id) => self.service(node, id, id),
                Erased::Check(id) => self.check(node, id),
            },
            _ => self.caller.require(Level::Write, Resource::Acl, ""),
        }
    }

    fn node(&self, node: &str) -> Result<(), Denied> {
        self.caller.require(Level::Write, Resource::Node, node)
    }

    fn service_name(&self, node: &str, id: &str) -> Option<&str> {
        let new = self.registered.iter().rev().find(|it| *it.0 == *node && *it.1 == *id);
        let known = || Some(&*self.catalog.node(node)?.service(id)?.record().service()?.name);
        new.map(|(_, _, name)| &**name).or_else(known)
    }

    /// The ID of a check's instance, which is empty for a check of the node; `None`: there is no such check.
    fn instance_of(&self, node: &str, id: &str) -> Option<&'a str> {
        Some(&self.catalog.check(self.catalog.node(node)?, id)?.service_id)
    }

    /// The right on an instance. The client has named it, or a check of it, by `shown`.
    fn service(&self, node: &str, id: &str, shown: &str) -> Result<(), Denied> {
        self.caller.require_by_id(Level::Write, Resource::Service, self.service_name(node, id), shown)
    }

    fn check(&self, node: &str, id: &str) -> Result<(), Denied> {
        match self.instance_of(node, id) {
            Some("") => self.caller.require_by_id(Level::Write, Resource::Node, Some(node), id),
            Some(instance) => self.service(node, instance, id),
            None if self.caller.may(Level::Write, Resource::Node, node) => Ok(()),
            None => self.caller.require_by_id(Level::Write, Resource::Service, None, id),
        }
    }

    fn put_service(&mut self, node: &str, id: &Text, service: &Service) -> Result<(), Denied> {
        self.caller.require(Level::Write, Resource::Service, &*service.name)?;
        self.service(node, id, id)?;
        self.registered.push((node.into(), id.clone(), service.name.clone()));
        Ok(())
    }

    fn put_check(&self, node: &str, id: &str, instance: &str) -> Result<(), Denied> {
        // Sessions and the health of all instances depend on the checks with these IDs.
        if instance.is_empty() || id == NODE_MAINTENANCE || id == SERF_HEALTH {
            self.node(node)?;
        }
        match self.service_name(node, instance) {
            _ if instance.is_empty() => {}
            // Its agent may have an instance that is not known here yet.
            None if node != self.own && !self.caller.may_all(Level::Write, Resource::Service, "") => {
                self.caller.refuse_id(Level::Write, instance)?;
            }
            _ => self.service(node, instance, instance)?,
        }
        self.instance_of(node, id).map_or(Ok(()), |_| self.check(node, id))
    }

    fn put_spec(&self, spec: &CheckSpec, instance: &str) -> Result<(), Denied> {
        self.put_check(self.own, &spec.id, instance)?;
        let Probe::Run { action, .. } = &spec.probe else { return Ok(()) };
        match base_action(action) {
            Action::Script { .. } | Action::Docker { .. } => self
                .caller
                .check(Need::Write(Resource::Agent), "")
                .and_then(|()| self.caller.require_verified()),
            // Its output quotes the checks that it follows.
            Action::Alias { node, service } => {
                let node = if node.is_empty() { self.own } else { node };
                self.caller.require(Level::Read, Resource::Node, node)?;
                let node = node_named(self.catalog, node).map_or(node, |it| it.name());
                match self.service_name(node, service) {
                    _ if service.is_empty() => Ok(()),
                    Some(name) => {
                        self.caller.require_by_id(Level::Read, Resource::Service, Some(name), service)
                    }
                    // Any service may get this ID later.
                    None => self.caller.require_all(Level::Read, Resource::Service, ""),
                }
            }
            _ => Ok(()),
        }
    }

    fn write(&mut self, write: &Write) -> Result<(), Denied> {
        let Write { node, info, service, checks } = write;
        let is_known =
            self.catalog.node(node).is_some_and(|it| info.as_ref().is_none_or(|new| is_same(it, new)));
        if let Some((id, service)) = service {
            self.put_service(node, id, service)?;
        }
        checks.iter().try_for_each(|(id, check)| self.put_check(node, id, &check.service_id))?;
        // Last, since this refusal shows whether the node exists.
        if !is_known && info.is_some() || service.is_none() && checks.is_empty() {
            self.node(node)
        } else {
            Ok(())
        }
    }
}

/// Whether a registration leaves a node as it is. That of a member never changes it, but must name its address.
fn is_same(node: &Node, new: &NodeInfo) -> bool {
    match (node.gossip_addr(), node.info()) {
        (Some(addr), _) => new.address.parse() == Ok(addr.ip()),
        (None, Some(old)) => {
            (&old.id, &old.address, &old.tagged_addresses, &old.meta)
                == (&new.id, &new.address, &new.tagged_addresses, &new.meta)
        }
        (None, None) => false,
    }
}
