//! Warnings about instances that DNS cannot serve. They are still registered, for HTTP clients.

use std::net::IpAddr;

use tidings_core::registry::service::Service;

/// Maximum bytes of a DNS label.
const LABEL_MAX: usize = 63;

/// The warning for a node with this address, if any.
pub fn warning_of(address: &str) -> Option<String> {
    Some(format!("address {address:?} cannot be served over DNS: {}", wrong(address)?))
}

/// The warnings for an instance, one sentence each.
pub fn warnings(service: &Service) -> Vec<String> {
    let name = &*service.name;
    let unasked = if name.contains('.') {
        Some("contains a dot, which DNS lookups treat as the separator between tag and service")
    } else if name.len() > LABEL_MAX {
        Some("is longer than 63 bytes")
    } else {
        None
    };
    let tagged = service.tagged_addresses.iter().map(|(_, it)| &*it.address);
    let mut addresses: Vec<&str> = tagged.chain([&*service.address]).collect();
    addresses.sort_unstable();
    addresses.dedup();
    let unasked = unasked.map(|why| format!("service {name:?} cannot be looked up over DNS: its name {why}"));
    unasked.into_iter().chain(addresses.into_iter().filter_map(warning_of)).collect()
}

/// Why an address is neither an IP address nor a host name; `None` if it is valid or empty.
fn wrong(address: &str) -> Option<&'static str> {
    let is_label = |label: &str| {
        let fits = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
        !label.is_empty() && label.len() <= LABEL_MAX && label.bytes().all(fits)
    };
    let host = address.strip_suffix('.').unwrap_or(address);
    if address.is_empty() || address.parse::<IpAddr>().is_ok() || host.split('.').all(is_label) {
        return None;
    }
    Some(if address.contains("://") {
        "it is a URL; register only the host and the port"
    } else if address.starts_with('[') && address.ends_with(']') {
        "write an IPv6 address without brackets"
    } else if address.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok()) {
        "it includes a port; set the port in its separate field"
    } else {
        "it is neither an IP address nor a hostname"
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_dns_cannot_serve_is_named_with_the_reason() {
        let of = |name: &str, address: &str| {
            warnings(&Service { name: name.into(), address: address.into(), ..Service::default() })
        };
        for address in ["", "10.0.0.6", "fd00::1", "db-1.example.com.", "db_1", "localhost"] {
            assert_eq!(of("web", address), [""; 0], "{address}");
        }
        for (name, address, expected) in [
            ("web", "http://10.0.0.6", "address \"http://10.0.0.6\" cannot be served over DNS: it is a URL"),
            ("web", "[fd00::1]", "without brackets"),
            ("web", "h:80", "set the port in its separate field"),
            ("web", "[fd00::1]:80", "set the port in its separate field"),
            ("web", "a b", "neither an IP address nor a hostname"),
            ("a.b.c", "", "service \"a.b.c\" cannot be looked up over DNS: its name contains a dot"),
        ] {
            let found = of(name, address);
            assert!(found.len() == 1 && found[0].contains(expected), "{found:?}\nfor {expected}");
        }
        assert_eq!(of(&"x".repeat(64), "h:1").len(), 2);
    }
}
