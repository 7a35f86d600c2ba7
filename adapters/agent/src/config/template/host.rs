//! The host's addresses, and the blocks that they belong to.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use if_addrs::IfAddr;

use crate::os;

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
        if self.prefix_len == bits(self.ip) {
            self.ip.to_string()
        } else {
            format!("{}/{}", self.ip, self.prefix_len)
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Network {
    ip: IpAddr,
    prefix_len: u8,
}

impl Network {
    /// Parses `IP/LENGTH` or `IP`.
    pub(super) fn parse(text: &str) -> Option<Network> {
        let (ip, length) = text.split_once('/').map_or((text, None), |(ip, length)| (ip, Some(length)));
        let ip = ip.parse().ok()?;
        let prefix_len = length.map_or(Ok(bits(ip)), str::parse).ok()?;
        (prefix_len <= bits(ip)).then_some(Network { ip, prefix_len })
    }

    /// As in go-sockaddr, the network must contain the address's whole subnet.
    pub(super) fn contains(self, address: &HostAddress) -> bool {
        let common_bits = match (self.ip, address.ip) {
            (IpAddr::V4(a), IpAddr::V4(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
            (IpAddr::V6(a), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
            _ => return false,
        };
        common_bits >= u32::from(self.prefix_len) && address.prefix_len >= self.prefix_len
    }
}

const fn bits(ip: IpAddr) -> u8 {
    if ip.is_ipv4() { 32 } else { 128 }
}

/// The addresses in Go's order, which is by interface. IPv6 link-local addresses are left out.
pub(super) fn addresses() -> io::Result<Vec<HostAddress>> {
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
            is_up: entry.is_oper_up(),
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
