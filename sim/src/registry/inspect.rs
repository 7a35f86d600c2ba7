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
    /// The name of the node that the instance runs on.
    pub node: String,
    /// The ID of the instance.
    pub id: String,
    /// The worst status among the health checks of the instance and of its node. The node's checks include one for
    /// whether the cluster considers the node alive.
    pub health: Health,
}

impl<R: Rider> World<R> {
    /// Returns the service catalog as host `at` sees it now. Each call builds the catalog from scratch.
    #[must_use]
    pub fn catalog(&self, at: HostId) -> Catalog {
        let mut catalog = Catalog::new(1);
        if let Some(node) = self.host(at).node() {
            catalog.update(&node.view(), node.registry().records());
        }
        catalog
    }

    /// Returns the instances of `service` that host `at` knows, ordered by node and ID.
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

    /// Returns the health of the instance of `service` on host `of`, as host `at` sees it. Returns `None` if `at` knows
    /// no such instance.
    #[must_use]
    pub fn health(&self, at: HostId, of: HostId, service: &str) -> Option<Health> {
        let name = self.host(of).name();
        self.instances(at, service).into_iter().find(|seen| seen.node == name).map(|seen| seen.health)
    }

    /// Returns whether all running hosts with a registry report `health` for the instance of `service` on host `of`.
    /// Pass `None` to check that no host knows the instance. Returns `false` if no running host has a
    /// [registry](crate::Plan::registry).
    #[must_use]
    pub fn all_hold_health(&self, of: HostId, service: &str, health: Option<Health>) -> bool {
        self.all_registrars(|at| self.health(at, of, service) == health)
    }

    /// Returns whether all running hosts with a registry see `service` on exactly the hosts listed in `on`.
    /// Returns `false` if no running host has a [registry](crate::Plan::registry).
    #[must_use]
    pub fn all_see(&self, service: &str, on: &[HostId]) -> bool {
        let mut expected: Vec<&str> = on.iter().map(|host| self.host(*host).name()).collect();
        expected.sort_unstable();
        self.all_registrars(|at| {
            let seen = self.instances(at, service);
            seen.iter().map(|seen| &*seen.node).eq(expected.iter().copied())
        })
    }

    fn all_registrars(&self, holds: impl FnMut(HostId) -> bool) -> bool {
        let hosts = self.registrars();
        !hosts.is_empty() && hosts.into_iter().all(holds)
    }

    /// Returns the running hosts that have the service registry enabled.
    #[must_use]
    pub fn registrars(&self) -> Vec<HostId> {
        let has_registry = |host: &HostId| self.host(*host).config.registry.enabled;
        self.living().into_iter().filter(has_registry).collect()
    }

    /// Checks that `hosts` agree on the services and health checks that each live member has registered. Skips hosts
    /// that are down or have no service registry.
    ///
    /// # Errors
    /// The first disagreement found. It is also an error if all hosts are skipped.
    pub fn registry_agreement_among(&self, hosts: &[HostId]) -> Result<(), Disagreement> {
        let has_registry = |host: &&HostId| self.host(**host).config.registry.enabled;
        let mut nodes =
            hosts.iter().filter(has_registry).filter_map(|host| Some((*host, self.host(*host).node()?)));
        let Some((first, reference)) = nodes.next() else {
            return Err(Disagreement::unobserved("none of the hosts is running with a registry"));
        };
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
