//! Servers and clients. Only an agent that runs Consul's configuration tells them apart, and other agents report every
//! member as a server (`adapters/agent/docs/consul-differences.md#no-servers`).

use tidings_core::registry::catalog::Node;

use crate::consul::api::ConsulApi;

/// The ID of the service that servers register.
const SERVICE: &str = "consul";

pub(super) const fn is_server(api: &ConsulApi) -> bool {
    !api.registry.consul.is_on || api.registry.consul.is_server
}

/// Consul's `leader` statistic.
pub(super) fn is_leader(api: &ConsulApi) -> bool {
    is_server(api) && api.store.counts_as_leader()
}

/// The `role` tag of the member with this catalog entry.
pub(super) fn tag(api: &ConsulApi, node: Option<&Node>) -> &'static str {
    let is_client = api.registry.consul.is_on && node.is_none_or(|it| it.service(SERVICE).is_none());
    if is_client { "node" } else { "consul" }
}

/// Whether this is a server's own `consul` service. Consul keeps it only in the catalog, out of the reach of tools that
/// deregister every local service that they do not know.
pub(super) fn is_catalog_only(api: &ConsulApi, id: &str) -> bool {
    api.registry.consul.is_server && id == SERVICE
}
