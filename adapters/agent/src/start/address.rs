//! The address that an agent advertises, at its start.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use crate::config::{AgentConfig, Settings, resolve_with_port};
use crate::log::{Console, Log};

/// Time between two checks whether the host has an address.
const RETRY: Duration = Duration::from_secs(1);
/// The address that Debian and Ubuntu give the host's own name in `/etc/hosts`.
const DEBIAN_HOSTNAME: Ipv4Addr = Ipv4Addr::new(127, 0, 1, 1);

/// Waits until the host has an address to advertise, if the agent is set up to find its cluster later: at boot it may
/// start before DHCP has answered.
pub(super) async fn wait_for_network(config: &AgentConfig, console: &Console) {
    let joins_later = !config.retry_join.is_empty() || config.mdns.is_some() || config.snapshot.is_some();
    let needs_address = config.core.advertise.ip().is_unspecified() && config.bind.ip().is_unspecified();
    if joins_later && needs_address && lacks_address(config.bind.ip()) {
        console.headline("Waiting for this host to get a network address (-bind or -advertise names one)...");
        while lacks_address(config.bind.ip()) {
            tokio::time::sleep(RETRY).await;
        }
    }
}

fn lacks_address(listening: IpAddr) -> bool {
    let is_usable = |it: &if_addrs::Interface| {
        !it.is_loopback() && !it.is_link_local() && (it.ip().is_ipv4() || listening.is_ipv6())
    };
    if_addrs::get_if_addrs().is_ok_and(|all| !all.iter().any(is_usable))
}

/// The interface of `-iface`, unless `-bind` names one of its addresses.
pub(super) fn followed_interface(settings: &Settings) -> Option<String> {
    let is_followed = !settings.interface.is_empty()
        && resolve_with_port(&settings.bind, 0).is_ok_and(|addr| addr.ip().is_unspecified());
    is_followed.then(|| settings.interface.clone())
}

/// Logs why this address is advertised, and warns of one that is probably a mistake.
pub(super) fn explain(config: &AgentConfig, addr: SocketAddr, log: &Log) {
    if config.core.advertise.ip().is_unspecified() {
        let why =
            "private addresses of this host come first, those of bridges last; -advertise names another one";
        log.info("agent", format_args!("found the address for other members: {addr} ({why})"));
    }
    if addr.ip() == DEBIAN_HOSTNAME {
        let advice = "if /etc/hosts resolves the host's name to it, give -bind or -advertise an IP address";
        log.warn("agent", format_args!("{addr} is advertised, which no other host can reach: {advice}"));
    }
}
