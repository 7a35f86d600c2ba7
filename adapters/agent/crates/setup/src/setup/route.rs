//! Makes a host advertise the address from which it reaches the servers, where the agent would choose another.
//!
//! The result is an address template in `advertise`. It follows DHCP, and earlier versions start with it after a rollback.

use std::fs;
use std::net::{IpAddr, UdpSocket};

use tidings_agent_config::{names_existing_interface, parse_as, resolve_with_port, template_for};
use tidings_agent_daemon::start::{default_address, is_in_snapshot};

use super::layout::Layout;
use super::own_files::OwnFiles;
use crate::address::HTTPS_PORT;

/// The address from which this host reaches another. This sends nothing.
pub(super) fn source_toward(ip: IpAddr) -> Option<IpAddr> {
    let socket = UdpSocket::bind(if ip.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).ok()?;
    socket.connect((ip, HTTPS_PORT)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// Whether the operator's files choose the address.
pub(super) fn is_overridden(own: &OwnFiles) -> bool {
    let bind = own.get("bind").and_then(|(_, value)| value.as_str());
    let binds_all =
        bind.is_none_or(|text| resolve_with_port(text, 0).is_ok_and(|it| it.ip().is_unspecified()));
    own.has("advertise") || own.has("interface") || !binds_all
}

/// The address or template that an earlier run wrote.
pub(super) fn installed_advertise(layout: &Layout) -> Option<String> {
    let path = layout.config_file();
    let content = parse_as(&path, &fs::read_to_string(&path).ok()?).ok()?;
    content.get("advertise")?.as_str().map(str::to_owned)
}

/// The template that an earlier run wrote, unless its interface is gone.
pub(super) fn installed_template(layout: &Layout) -> Option<String> {
    installed_advertise(layout).filter(|text| names_existing_interface(text))
}

/// The template for a host that reaches these servers, if it needs one.
pub(super) fn template_toward(servers: &[IpAddr], layout: &Layout) -> Option<String> {
    let sources = servers.iter().filter_map(|ip| source_toward(*ip)).filter(|ip| !ip.is_loopback());
    let sources: Vec<IpAddr> = sources.collect();
    // Without a template, the agent also waits for DHCP, and does not depend on the name of an interface.
    if default_address().is_some_and(|ip| sources.contains(&ip)) {
        return None;
    }
    // A server whose name has both IP versions advertises IPv4.
    let template = template_for(sources.into_iter().min_by_key(IpAddr::is_ipv6)?)?;
    // The address of an agent that has run may be reachable by another route, and firewall rules may name it.
    let is_new = !layout.has_agent_run();
    let selected = resolve_with_port(&template, 0).ok()?.ip();
    (is_new || is_in_snapshot(&layout.data.join("snapshot"), selected)).then_some(template)
}
