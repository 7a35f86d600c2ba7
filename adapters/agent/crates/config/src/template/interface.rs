//! Writes a template that keeps selecting an interface's address when that address changes.

use std::net::IpAddr;

use super::{Template, Up, host_addresses};

/// The step that selects one interface by name.
fn name_step(interface: &str) -> String {
    format!("include `name` `^{}$`", regex::escape(interface))
}

/// A template that selects this address of the host now, and its successor later. It uses only syntax that version 0.6.0
/// supports. Returns `None` if the host lacks the address.
pub fn template_for(ip: IpAddr) -> Option<String> {
    let all = host_addresses(Up::ByFlag).ok()?;
    let own = all.iter().find(|it| it.ip == ip)?;
    let (name, version) = (name_step(&own.interface), if ip.is_ipv4() { "IPv4" } else { "IPv6" });
    let pipeline = |steps: &str| format!("{{{{ GetAllInterfaces | {name} | {steps} | attr `address` }}}}");
    // The first one also follows the host to another subnet.
    let candidates = [
        pipeline(&format!("include `type` `{version}` | include `flags` `global unicast`")),
        pipeline(&format!("include `network` `{ip}/{}`", own.prefix_len)),
    ];
    let selects_it = |text: &&String| Template::parse(text).is_ok_and(|it| it.select_ips(&all) == [ip]);
    // Another address of the same subnet is just as reachable.
    let chosen = candidates.iter().find(selects_it).unwrap_or(&candidates[1]);
    Template::parse(chosen).is_ok().then(|| chosen.clone())
}

/// Whether this is a result of [`template_for`] whose interface still exists, with or without an address.
pub fn names_existing_interface(template: &str) -> bool {
    let mut all = nix::ifaddrs::getifaddrs().into_iter().flatten();
    all.any(|it| template.contains(&name_step(&it.interface_name)))
}
