//! Read access to a node's registry, and the work that the registry needs from SWIM.

use crate::node::Node;
use crate::registry::anti_entropy::reachability::CallOut;
use crate::registry::command::RegistryCommand;
use crate::registry::record::Kind;
use crate::registry::service::Text;
use crate::registry::{CatalogStatus, OwnCheck, RegistryView};
use crate::swim::detection::ping_back::request_ping;
use crate::swim::joining::push_pull::start_push_pull;

impl Node {
    /// Returns an immutable snapshot of the service registry: the nodes, service instances and health checks that this
    /// node knows of. Takes O(1) time. The snapshot is empty if the registry is disabled.
    #[must_use]
    pub fn registry(&self) -> RegistryView {
        self.registry.as_ref().map_or_else(RegistryView::default, |it| it.view())
    }

    /// Whether the catalog was full, incomplete or stale at the last input.
    #[doc(hidden)]
    #[must_use]
    pub fn catalog_status(&self) -> CatalogStatus {
        self.registry.as_ref().map_or_else(CatalogStatus::default, |it| {
            it.status(&self.cx, &self.cluster.members, &self.cluster.transport)
        })
    }

    /// Iterates over the health checks registered on this node, sorted by ID.
    pub fn checks(&self) -> impl Iterator<Item = OwnCheck<'_>> {
        self.registry.iter().flat_map(|registry| registry.checks())
    }

    /// Returns the health check with this ID, if it is registered on this node.
    #[must_use]
    pub fn check(&self, id: &str) -> Option<OwnCheck<'_>> {
        self.registry.as_ref()?.check(id)
    }

    /// Whether an instance or a check of this node was last registered by a client, and not by a configuration file.
    #[doc(hidden)]
    #[must_use]
    pub fn is_registered_by_client(&self, kind: Kind, id: &str) -> bool {
        self.registry.as_ref().is_some_and(|registry| registry.is_registered_by_client(kind, id))
    }

    /// Returns the name of the member that this node would forward `command` to, or `None` if the command would run
    /// locally. Only [`RegistryCommand::Write`] and [`RegistryCommand::Erase`] are forwarded, because they can target
    /// catalog entries that only another member may change.
    #[must_use]
    pub fn decided_by(&self, command: &RegistryCommand) -> Option<Text> {
        self.registry.as_ref()?.decided_by(&self.cluster.members, command)
    }

    /// Returns this node's copy of a [property](crate::Command::SetProperty), a value that the named member has
    /// published under `key`. Returns `None` if the property is not set or has not arrived yet, or if
    /// [`registry.enabled`](crate::config::Registry::enabled) is off.
    #[must_use]
    pub fn property(&self, member: &str, key: &str) -> Option<&str> {
        self.registry.as_ref()?.property(member, key)
    }

    /// Returns the keys and values of a member's properties whose keys start with `prefix`, sorted by key. The cost is
    /// proportional to the number of results.
    pub fn list_properties<'a, 'p>(
        &'a self,
        member: &str,
        prefix: &'p str,
    ) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a, 'p> {
        let list = self.registry.as_ref().map(|it| it.table.properties().list(member, prefix));
        list.into_iter().flatten().map(|(key, value)| (&**key, &**value))
    }

    /// Returns a member's [generation](crate::config::Registry::generation), a number that increases each time the member
    /// restarts. [`Event::Restarted`](crate::Event::Restarted) reports each increase.
    ///
    /// Generations are replicated through the service registry. Returns `None` if the member's generation has not
    /// arrived yet, or if either node runs without the registry, as HashiCorp Serf agents do.
    #[must_use]
    pub fn generation(&self, member: &str) -> Option<u64> {
        self.registry().generation(self.members(), member)
    }

    /// The earlier name of [`is_synced`](Self::is_synced).
    #[deprecated(note = "renamed to `is_synced`")]
    #[must_use]
    pub fn has_compared_registry(&self) -> bool {
        self.is_synced()
    }

    /// Returns whether this node has completed its first registry sync, in which it fetches all the properties and
    /// services that a synced peer has. Until then, a missing property may just not have arrived yet.
    /// [`Event::Synced`](crate::Event::Synced) reports the change.
    ///
    /// Always returns `true` if this node's registry is disabled. Otherwise, the node must first meet another member.
    /// If no other member of its cluster has a registry, there is nothing to fetch, and the node counts as synced.
    /// So does a node that is its own only [seed](crate::Command::Seek), if no cluster finds it within five probe
    /// intervals.
    #[must_use]
    pub fn is_synced(&self) -> bool {
        self.registry.as_ref().is_none_or(|registry| registry.is_synced())
    }

    /// Whether this node is unreachable at an address that has never worked, so that its driver should try another one.
    #[doc(hidden)]
    #[must_use]
    pub fn has_wrong_address(&self) -> bool {
        self.registry.as_ref().is_some_and(|registry| registry.has_wrong_address())
    }

    /// Keeps this node's catalog and member list current while gossip fails.
    pub(super) fn fall_back_to_tcp(&mut self) {
        let Node { cx, cluster, swim, registry, .. } = self;
        if let Some(registry) = registry {
            registry.on_fallback_due(cx, &cluster.members, &mut cluster.transport, swim);
        }
    }

    /// Keeps this node a member while nothing reaches it, or not in time.
    pub(super) fn call_out(&mut self) {
        let Node { cx, cluster, swim, registry, .. } = self;
        let Some(call) =
            registry.as_mut().and_then(|it| it.next_call_out(cx, &cluster.members, &cluster.transport))
        else {
            return;
        };
        if call == CallOut::Refute {
            swim.raise_incarnation(cx, cluster);
            request_ping(cx, &cluster.members, &mut cluster.transport);
            if let Some(registry) = registry {
                registry.push_reachability_check(cx, &cluster.members, &mut cluster.transport);
            }
        }
        start_push_pull(cx, &cluster.members, &mut cluster.transport);
    }
}
