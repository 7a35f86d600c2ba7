//! Resolves bind and advertise addresses.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _};

use if_addrs::Interface;
use tidings_agent_runtime::util::quote::may_hold_secret;
use tidings_net::text::is_numeric;

pub(crate) use super::template::split_addresses;
use super::template::{self, is_link_local};

/// The gossip port where none is given.
pub(super) const GOSSIP_PORT: u16 = 7946;

/// Maximum number of addresses in one setting.
const ADDRESSES_MAX: usize = 64;

/// Resolves each address of a list, and drops repetitions.
///
/// # Errors
/// The list is too long, or has an invalid address.
pub(super) fn resolve_all<T: PartialEq>(
    text: &str,
    resolve: impl Fn(&str) -> Result<T, String>,
) -> Result<Vec<T>, String> {
    let given = split_addresses(text);
    if given.len() > ADDRESSES_MAX {
        return Err(format!("Cannot listen on {} addresses: the limit is {ADDRESSES_MAX}", given.len()));
    }
    let mut resolved = Vec::new();
    for text in given {
        let address = resolve(text)?;
        if !resolved.contains(&address) {
            resolved.push(address);
        }
    }
    Ok(resolved)
}

/// A gossip address given as `host`, `host:port`, `[v6]`, `[v6]:port`, a bare IPv6 literal or an address template.
///
/// # Errors
/// The address is invalid; the text is Serf's.
pub(super) fn resolve_address(text: &str) -> Result<SocketAddr, String> {
    resolve_with_port(text, GOSSIP_PORT)
}

/// Like [`resolve_address`], with another default port.
///
/// # Errors
/// The address is invalid; the text is Serf's.
pub fn resolve_with_port(text: &str, default: u16) -> Result<SocketAddr, String> {
    if text.starts_with("unix:/") {
        return Err(format!("address {text}: only -http-addr and -rpc-addr accept a Unix socket"));
    }
    let text = &*template::expand(text).map_err(|error| error.to_string())?;
    reject_secret(text)?;
    let (host, port) = split_host_port(text, default)?;
    if host.is_empty() {
        return Ok(SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), port));
    }
    if let Ok(ip) = host.parse::<IpAddr>() {
        return Ok(SocketAddr::new(ip, port));
    }
    if is_numeric(host) {
        return Err(format!("lookup {host}: no such host"));
    }
    let found: Vec<SocketAddr> = (host, port).to_socket_addrs().map(Iterator::collect).unwrap_or_default();
    let first_v4 = found.iter().find(|addr| addr.is_ipv4()).or(found.first());
    first_v4.copied().ok_or_else(|| format!("lookup {host}: no such host"))
}

/// Rejects an address that may contain a credential, so that it is neither looked up nor quoted.
///
/// # Errors
/// It may contain one, and so cannot be valid.
pub(super) fn reject_secret(address: &str) -> Result<(), String> {
    if may_hold_secret(address) {
        return Err("expected HOST:PORT, without credentials or options".to_owned());
    }
    Ok(())
}

fn split_host_port(text: &str, default: u16) -> Result<(&str, u16), String> {
    let port = |digits: &str| digits.parse::<u16>().map_err(|_| format!("address {digits}: invalid port"));
    if let Some(rest) = text.strip_prefix('[') {
        let (host, rest) =
            rest.split_once(']').ok_or_else(|| format!("address {text}: missing ']' in address"))?;
        return match rest.strip_prefix(':') {
            Some(digits) => Ok((host, port(digits)?)),
            None if rest.is_empty() => Ok((host, default)),
            None => Err(format!("address {text}: unexpected '{rest}' after ']' in address")),
        };
    }
    if text.parse::<Ipv6Addr>().is_ok() {
        return Ok((text, default));
    }
    match text.split_once(':') {
        None => Ok((text, default)),
        Some((_, rest)) if rest.contains(':') => Err(format!("address {text}: too many colons in address")),
        Some((host, digits)) => Ok((host, port(digits)?)),
    }
}

/// The address of `interface` to bind; with an address given by `bind`, checks that the interface
/// has it.
///
/// # Errors
/// The interface is unusable; the text is Serf's.
pub(super) fn interface_address(interface: &str, bind: Option<IpAddr>) -> Result<IpAddr, String> {
    let all = if_addrs::get_if_addrs().map_err(|error| {
        format!("Failed to get network interfaces: {}", tidings_agent_runtime::util::errors::reason(&error))
    })?;
    let addresses: Vec<IpAddr> =
        all.iter().filter(|entry| entry.name == interface).map(Interface::ip).collect();
    choose_address(interface, &addresses, bind)
}

/// The hint for an interface error: its name, and the available interfaces or addresses.
pub(super) fn interface_hint(interface: &str) -> String {
    let all = if_addrs::get_if_addrs().unwrap_or_default();
    let addresses: Vec<String> =
        all.iter().filter(|entry| entry.name == interface).map(|entry| entry.ip().to_string()).collect();
    if addresses.is_empty() {
        let mut names: Vec<&str> = all.iter().map(|entry| entry.name.as_str()).collect();
        names.sort_unstable();
        names.dedup();
        return format!(
            "-iface={interface}: choose one of the interfaces that have an address: {}",
            names.join(", ")
        );
    }
    format!(
        "-iface={interface}: the addresses of this interface are {}. A link-local address (fe80::, 169.254.x.x) \
         is used only if you pass it to -bind, as in -bind='[fe80::1%{interface}]'",
        addresses.join(", ")
    )
}

fn choose_address(interface: &str, addresses: &[IpAddr], bind: Option<IpAddr>) -> Result<IpAddr, String> {
    if addresses.is_empty() {
        return Err(if nix::net::if_::if_nametoindex(interface).is_ok() {
            format!("Interface '{interface}' has no addresses")
        } else {
            "Invalid network interface: route ip+net: no such network interface".to_owned()
        });
    }
    match bind {
        Some(ip) if addresses.contains(&ip) => Ok(ip),
        Some(ip) => Err(format!("Interface '{interface}' has no '{ip}' address")),
        None => addresses
            .iter()
            .find(|ip| !is_link_local(**ip))
            .copied()
            .ok_or_else(|| format!("Failed to find usable address for interface '{interface}'")),
    }
}

/// The IPv6 wildcard address in place of the IPv4 one. It accepts both IP versions.
pub(super) fn with_ipv6_wildcard(addr: SocketAddr) -> SocketAddr {
    if addr.ip().is_unspecified() { (Ipv6Addr::UNSPECIFIED, addr.port()).into() } else { addr }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_understood_with_and_without_port() {
        let cases = [
            ("127.0.0.1", "127.0.0.1:7946"),
            ("127.0.0.1:1234", "127.0.0.1:1234"),
            ("[::1]", "[::1]:7946"),
            ("[::1]:99", "[::1]:99"),
            ("::1", "[::1]:7946"),
            (":8000", "0.0.0.0:8000"),
        ];
        for (text, expected) in cases {
            assert_eq!(resolve_address(text).unwrap().to_string(), expected);
        }
    }

    #[test]
    fn lists_are_split_outside_templates_and_socket_paths() {
        let cases: [&[&str]; 5] = [
            &[],
            &["a", "[::1]:1", ":2"],
            &["{{ GetInterfaceIP \"lo\" }}:1", "b", "{{ unclosed c"],
            &["unix:///my files/a  b.sock"],
            &["unix:///a b", "127.0.0.1", "/c", "unix:///d", "host:1"],
        ];
        for expected in cases {
            assert_eq!(split_addresses(&expected.join("  ")), expected);
        }
    }

    #[test]
    fn wrong_addresses_are_named() {
        let cases = [
            ("[::1", "address [::1: missing ']' in address"),
            ("a:b:c", "address a:b:c: too many colons in address"),
            ("127.0.0.1:99999", "address 99999: invalid port"),
            ("300.1.1.1", "lookup 300.1.1.1: no such host"),
            // The system resolver would read the last number as octal.
            ("127.67.0.011", "lookup 127.67.0.011: no such host"),
            ("2130706433", "lookup 2130706433: no such host"),
        ];
        for (text, expected) in cases {
            assert_eq!(resolve_address(text).unwrap_err(), expected);
        }
    }

    #[test]
    fn an_interface_gives_its_first_address_that_is_not_link_local() {
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        let addresses = [ip("169.254.1.1"), ip("fe80::1"), ip("10.0.0.5"), ip("10.0.0.6")];
        assert_eq!(choose_address("eth9", &addresses, None), Ok(ip("10.0.0.5")));
        assert_eq!(choose_address("eth9", &addresses, Some(ip("10.0.0.6"))), Ok(ip("10.0.0.6")));
        assert_eq!(
            choose_address("eth9", &addresses, Some(ip("10.0.0.7"))).unwrap_err(),
            "Interface 'eth9' has no '10.0.0.7' address"
        );
        assert_eq!(
            choose_address("eth9", &addresses[..2], None).unwrap_err(),
            "Failed to find usable address for interface 'eth9'"
        );
        assert_eq!(
            choose_address("no-such-interface", &[], None).unwrap_err(),
            "Invalid network interface: route ip+net: no such network interface"
        );
    }
}
