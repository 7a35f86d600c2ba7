//! Chooses the addresses of this host's agent.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use tidings_agent_access::sha256;
use tidings_agent_command::terminal::Failure;
use tokio::net::lookup_host;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::layout::Layout;
use super::own_files::OwnFiles;
use super::route;
use crate::address::Address;
use crate::bundle::Bundle;
use crate::error;

pub(super) const GOSSIP_PORT: u16 = 7946;
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Network {
    /// Set if the whole cluster runs on this machine. The agent then listens only on this address.
    pub(super) loopback: Option<IpAddr>,
    /// An address with its port, or a template.
    pub(super) advertise: Option<String>,
    /// HTTPS clients reach this server over IPv6.
    pub(super) is_ipv6: bool,
}

async fn resolve(address: &Address) -> Vec<IpAddr> {
    let found = timeout(LOOKUP_TIMEOUT, lookup_host(address.https())).await;
    found.into_iter().flatten().flatten().map(|it| it.ip()).collect()
}

/// The template that selects the address of this host's route to the servers, if the agent needs one.
async fn route_template(servers: &[Address], layout: &Layout, own: &OwnFiles) -> Option<String> {
    if route::is_overridden(own) {
        return None;
    }
    if let Some(installed) = route::installed_template(layout) {
        return Some(installed);
    }
    let mut lookups = JoinSet::new();
    for (index, server) in servers.iter().cloned().enumerate() {
        lookups.spawn(async move { (index, resolve(&server).await) });
    }
    let mut found = lookups.join_all().await;
    found.sort_unstable();
    route::template_toward(&Vec::from_iter(found.into_iter().flat_map(|(_, ips)| ips)), layout)
}

impl Network {
    pub(super) async fn choose(bundle: &Bundle, layout: &Layout, own: &OwnFiles) -> Result<Network, Failure> {
        if bundle.servers.iter().any(|it| it.loopback().is_some()) {
            // Clients are set up before any of them runs, so a free address cannot be found by trying.
            let [a, b, c, ..] = sha256(&[layout.data.as_os_str().as_encoded_bytes()]);
            let of_client = Ipv4Addr::new(127, a.clamp(1, 254), b, c.clamp(1, 254)).into();
            let chosen = bundle
                .server
                .as_ref()
                .and_then(Address::loopback)
                .or_else(|| own.get("bind")?.1.as_str()?.parse().ok());
            return Ok(Network {
                loopback: Some(chosen.filter(IpAddr::is_loopback).unwrap_or(of_client)),
                ..Network::default()
            });
        }
        let Some(server) = &bundle.server else {
            return Ok(Network {
                advertise: route_template(&bundle.servers, layout, own).await,
                ..Network::default()
            });
        };
        let ips = resolve(server).await;
        if !own.has("advertise") && !ips.iter().any(|ip| UdpSocket::bind((*ip, 0)).is_ok()) {
            let why = if ips.is_empty() {
                "that name does not resolve here"
            } else {
                "this host does not have that address"
            };
            return Err(error(format_args!(
                "this bundle is for the server {server}, but {why}. Use this host's bundle, or correct the address with `tidings init`. If the host is behind NAT, set \
                 `advertise` in a file in {}",
                layout.config.display()
            )));
        }
        // A name may point to another address later.
        let is_fixed = matches!(server, Address::Ip(_)) && !own.has("interface");
        let advertise = match ips.first().filter(|_| is_fixed) {
            Some(ip) => Some(SocketAddr::new(*ip, GOSSIP_PORT).to_string()),
            None => route_template(&bundle.servers, layout, own).await,
        };
        Ok(Network { loopback: None, advertise, is_ipv6: !ips.is_empty() && ips.iter().all(IpAddr::is_ipv6) })
    }
}
