//! Inspects the registries of a cluster.

use tidings_core::registry::catalog::Catalog;
use tidings_core::registry::check::Health;
use tidings_core::registry::record::{Key, Record};
use tidings_core::{Status, View};

use crate::net::HostId;
use crate::rider::Rider;
use crate::world::{Disagreement, World};

/// An instance of a service as a host sees it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instance {
    /// The node it runs on, by name.
    pub node: String,
    /// The ID of the instance.
    pub id: String,
    /// The worst status among the instance's checks, its node's checks, and its node's membership.
    pub health: Health,
}

impl<R: Rider> World<R> {
    /// A host's current catalog. Each call rebuilds it from all the host's records.
    #[must_use]
    pub fn catalog(&self, at: HostId) -> Catalog {
        let mut catalog = Catalog::new(1);
        if let Some(node) = self.host(at).node() {
            catalog.update(&node.view(), node.registry().records());
        }
        catalog
    }

    /// The instances of a service that a host knows, by node and ID.
    #[must_use]
    pub fn instances(&self, at: HostId, service: &str) -> Vec<Instance> {
        let catalog = self.catalog(at);
        let seen = catalog.service(service).map(|it| Instance {
            node: it.node.name().to_string(),
            id: it.shown.id().to_string(),
            health: it.health(),
        });
        seen.collect()
    }

    /// The health of another host's instance as one host sees it; `None` if it sees no instance.
    #[must_use]
    pub fn health(&self, at: HostId, of: HostId, service: &str) -> Option<Health> {
        let name = self.host(of).name();
        self.instances(at, service).into_iter().find(|seen| seen.node == name).map(|seen| seen.health)
    }

    /// Whether all running hosts with a registry see this health for a host's instance.
    #[must_use]
    pub fn all_hold_health(&self, of: HostId, service: &str, health: Option<Health>) -> bool {
        self.registrars().into_iter().all(|at| self.health(at, of, service) == health)
    }

    /// Whether all running hosts with a registry see the service on exactly these hosts.
    #[must_use]
    pub fn all_see(&self, service: &str, on: &[HostId]) -> bool {
        let mut expected: Vec<&str> = on.iter().map(|host| self.host(*host).name()).collect();
        expected.sort_unstable();
        self.registrars().into_iter().all(|at| {
            let seen = self.instances(at, service);
            seen.iter().map(|seen| &*seen.node).eq(expected.iter().copied())
        })
    }

    /// The running hosts with a registry.
    #[must_use]
    pub fn registrars(&self) -> Vec<HostId> {
        let has_registry = |host: &HostId| self.host(*host).config.registry.enabled;
        self.living().into_iter().filter(has_registry).collect()
    }

    /// Checks that all of `hosts` that run a registry have the same records for every live member.
    ///
    /// # Errors
    /// The first disagreement found.
    pub fn registry_agreement_among(&self, hosts: &[HostId]) -> Result<(), Disagreement> {
        let has_registry = |host: &&HostId| self.host(**host).config.registry.enabled;
        let mut nodes =
            hosts.iter().filter(has_registry).filter_map(|host| Some((*host, self.host(*host).node()?)));
        let Some((first, reference)) = nodes.next() else { return Ok(()) };
        let (view, registry) = (reference.view(), reference.registry());
        for (host, node) in nodes {
            let other = node.registry();
            if registry.records().digest() == other.records().digest() {
                continue;
            }
            let mut found: Option<(Key, Option<Record>, Option<Record>)> = None;
            let other_view = node.view();
            registry.records().diff(other.records(), |a, b| {
                let Some(key) = a.or(b).map(Record::key) else { return };
                if found.is_none() && is_here(&view, &key.owner) && is_here(&other_view, &key.owner) {
                    found = Some((key.clone(), a.cloned(), b.cloned()));
                }
            });
            if let Some((key, a, b)) = found {
                let (at, with) = (self.host(first).name(), self.host(host).name());
                let what = format!(
                    "{at} and {with} disagree about {:?} {} (owner {}, node {}): {} vs. {}",
                    key.kind,
                    key.id,
                    key.owner,
                    key.node,
                    describe(a.as_ref()),
                    describe(b.as_ref())
                );
                return Err(Disagreement { at: with.into(), about: key.owner.to_string(), what });
            }
        }
        Ok(())
    }
}

fn is_here(view: &View, owner: &str) -> bool {
    view.get(owner).is_some_and(|member| member.status() == Status::Alive)
}

fn describe(record: Option<&Record>) -> String {
    record.map_or_else(|| "no record".into(), |record| format!("{} {:?}", record.stamp(), record.body()))
}
