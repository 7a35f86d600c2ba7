//! The host's addresses, and the blocks that they belong to.

use std::collections::HashSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use if_addrs::IfAddr;
use nix::ifaddrs::getifaddrs;
use nix::net::if_::InterfaceFlags;
use tidings_agent_runtime::os;
use tidings_agent_web::network::Network;

/// One address of a network interface.
#[derive(Clone, Debug)]
pub(crate) struct HostAddress {
    pub(crate) interface: String,
    pub(crate) ip: IpAddr,
    pub(crate) prefix_len: u8,
    pub(crate) is_up: bool,
    pub(crate) has_default_route: bool,
}

impl HostAddress {
    /// The address with its prefix length, which is left out if the subnet has no other address.
    pub(super) fn cidr(&self) -> String {
        if self.prefix_len == Network::single(self.ip).prefix_len {
            self.ip.to_string()
        } else {
            format!("{}/{}", self.ip, self.prefix_len)
        }
    }
}

/// Which interfaces count as up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Up {
    /// All that are enabled, as in Consul. That includes a bridge such as `docker0` before its first container starts.
    ByFlag,
    WithCarrier,
}

/// The addresses in Go's order, which is by interface. IPv6 link-local addresses are left out.
pub(super) fn addresses(up: Up) -> io::Result<Vec<HostAddress>> {
    let enabled = getifaddrs()?.filter(|it| up == Up::ByFlag && it.flags.contains(InterfaceFlags::IFF_UP));
    let enabled: HashSet<String> = enabled.map(|it| it.interface_name).collect();
    let mut all = if_addrs::get_if_addrs()?;
    all.sort_by_key(|entry| entry.index);
    let default = os::default_route_interface();
    let convert = |entry: &if_addrs::Interface| {
        // Linux lists an address with a label as `eth0:1`.
        let interface = entry.name.split(':').next().unwrap_or_default();
        HostAddress {
            interface: interface.to_owned(),
            ip: entry.ip(),
            prefix_len: match &entry.addr {
                IfAddr::V4(addr) => addr.prefixlen,
                IfAddr::V6(addr) => addr.prefixlen,
            },
            is_up: entry.is_oper_up() || enabled.contains(&entry.name),
            has_default_route: default.as_deref() == Some(interface),
        }
    };
    Ok(all.iter().map(convert).collect())
}

/// Whether routers may forward packets with this address, according to RFC 6890.
pub(super) fn is_forwardable(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => {
            let is_reserved = matches!(ip.octets(), [0 | 240.., ..] | [192, 0, 0, _]);
            !(is_reserved || ip.is_loopback() || ip.is_link_local() || ip.is_documentation())
        }
        IpAddr::V6(ip) => {
            let is_reserved = matches!(ip.segments(), [0x2001, 0xdb8 | 0x10..=0x1f, ..]);
            let is_local = ip.is_loopback() || ip.is_unspecified() || ip.is_unicast_link_local();
            !(is_reserved || is_local || ip.to_ipv4_mapped().is_some())
        }
    }
}

/// Whether a forwardable address is in one of the special-purpose blocks of RFC 6890.
fn is_private(ip: IpAddr) -> bool {
    let v4 = |ip: Ipv4Addr| {
        ip.is_private() || matches!(ip.octets(), [100, 64..=127, ..] | [198, 18 | 19, ..] | [192, 88, 99, _])
    };
    let v6 = |ip: Ipv6Addr| {
        ip.is_unique_local()
            || matches!(
                ip.segments(),
                [0x64, 0xff9b, 0, 0, 0, 0, ..]
                    | [0x100, 0, 0, 0, ..]
                    | [0x2001, 0..=0x1ff, ..]
                    | [0x2002, ..]
            )
    };
    match ip {
        IpAddr::V4(ip) => v4(ip),
        IpAddr::V6(ip) => v6(ip),
    }
}

/// Whether an address is in any of the special-purpose blocks of RFC 6890.
pub(super) fn is_special(ip: IpAddr) -> bool {
    !is_forwardable(ip) || is_private(ip)
}

pub(crate) fn is_link_local(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    }
}
