//! The addresses under which Consul mode names the store's leader and the other servers.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use tidings_agent_member::control::Control;
use tidings_core::Status;

use super::api::ConsulApi;

/// Consul's default for `ports.server`.
const DEFAULT_PORT: u16 = 8300;
/// The property in which a server publishes any other port. The `consul` service does not tell, because many servers'
/// files define it with the HTTP port.
const PORT_PROPERTY: &str = "tidings.server_port";

pub(super) async fn publish_port(control: Control, port: Option<u16>) {
    let (node, port) =
        (control.node(), port.filter(|port| *port != DEFAULT_PORT).map(|port| port.to_string()));
    let result = match port {
        _ if port == node.property(&node.config().name, PORT_PROPERTY) => return,
        Some(port) => node.set_property(PORT_PROPERTY, port).await,
        None => node.delete_property(PORT_PROPERTY).await,
    };
    if let Err(error) = result {
        control
            .log()
            .warn("agent", format_args!("Failed to announce 'ports.server' to other agents: {error}"));
    }
}

/// `None` if the member is unknown.
pub(super) fn address(api: &ConsulApi, name: &str) -> Option<SocketAddr> {
    let node = api.control.node();
    let ip = node.view().get(name)?.addr().ip();
    let port = node.property(name, PORT_PROPERTY).and_then(|port| port.parse().ok());
    Some(SocketAddr::new(ip, port.unwrap_or(DEFAULT_PORT)))
}

pub(super) fn leader(api: &ConsulApi) -> Option<SocketAddr> {
    address(api, &api.store.peers().leader?)
}

/// Sorted. A voter that has left is no peer, even while its place is vacant.
pub(super) fn peers(api: &ConsulApi) -> Vec<SocketAddr> {
    let (view, names) = (api.control.node().view(), api.store.peers().peers);
    let remains = |name: &&String| view.get(name).is_some_and(|it| it.status() != Status::Left);
    let addresses: BTreeSet<_> = names.iter().filter(remains).filter_map(|name| address(api, name)).collect();
    addresses.into_iter().collect()
}
