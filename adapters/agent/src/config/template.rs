//! Address templates such as `{{ GetInterfaceIP "eth0" }}`, which Consul evaluates with go-sockaddr
//! (`adapters/agent/docs/configuration.md#address-templates`).
//!
//! Only the host's own interfaces and routing table are read. Nothing is sent over the network.

use std::borrow::Cow;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use if_addrs::IfAddr;
use regex::{Regex, RegexBuilder};
use thiserror::Error;

use crate::os;
use crate::util::errors::reason;
use crate::util::quote::{Quoted, redacted};

/// Maximum bytes of a compiled interface pattern.
const PATTERN_SIZE_MAX: usize = 1 << 18;
/// Maximum bytes of an interface pattern.
const PATTERN_MAX: usize = 256;

/// Why a template gives no address. No message quotes the whole template, which could be a misplaced secret.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub(crate) enum TemplateError {
    #[error(
        "unsupported address template; use {{{{ GetInterfaceIP \"NAME\" }}}}, {{{{ GetPrivateIP }}}} or \
         {{{{ GetPublicIP }}}}, optionally followed by :PORT, or use an IP address"
    )]
    Unsupported,
    #[error("the argument of GetInterfaceIP must be an interface name or a short regular expression")]
    Pattern,
    #[error("the port after the address template must be a number from 0 to 65535")]
    Port,
    #[error("cannot list the network interfaces for the address template: {0}")]
    Interfaces(String),
    #[error("{function} found no address; {advice}")]
    NoAddress { function: String, advice: String },
}

/// Replaces a template with the address that it selects: `IP`, `[IPV6]`, or either with the template's port. Text that
/// is not a template is returned unchanged.
///
/// # Errors
/// The template is not supported, or this host has no matching address.
pub(crate) fn expand(text: &str) -> Result<Cow<'_, str>, TemplateError> {
    if !text.contains("{{") || text.starts_with("unix:/") {
        return Ok(Cow::Borrowed(text));
    }
    Template::parse(text)?.evaluate(&host_addresses()?).map(Cow::Owned)
}

#[derive(Debug)]
pub(super) struct Template {
    function: Function,
    port: Option<u16>,
}

#[derive(Debug)]
enum Function {
    /// As in go-sockaddr, the pattern may match any part of the interface's name.
    Interface(Regex),
    Private,
    Public,
}

/// One address of a network interface.
#[derive(Clone, Debug)]
pub(super) struct HostAddress {
    pub(super) interface: String,
    pub(super) ip: IpAddr,
    pub(super) prefix_len: u8,
    pub(super) is_up: bool,
    pub(super) has_default_route: bool,
}

impl Template {
    /// Parses `{{ FUNCTION }}` or `[{{ FUNCTION }}]`, with an optional `:PORT`.
    pub(super) fn parse(text: &str) -> Result<Template, TemplateError> {
        let (open, close) = if text.starts_with('[') { ("[{{", "}}]") } else { ("{{", "}}") };
        let (action, rest) =
            text.strip_prefix(open).and_then(|it| it.rsplit_once(close)).ok_or(TemplateError::Unsupported)?;
        // Go's trim markers have no effect here.
        let action = action.strip_prefix("- ").unwrap_or(action);
        let action = action.strip_suffix(" -").unwrap_or(action).trim();
        let function = match action.split_once(char::is_whitespace) {
            None if action == "GetPrivateIP" => Function::Private,
            None if action == "GetPublicIP" => Function::Public,
            Some(("GetInterfaceIP", argument)) => {
                let pattern = string_literal(argument.trim_start()).ok_or(TemplateError::Unsupported)?;
                Function::Interface(compile(&pattern).ok_or(TemplateError::Pattern)?)
            }
            _ => return Err(TemplateError::Unsupported),
        };
        let port = match rest.strip_prefix(':') {
            Some(digits) => Some(digits.parse().map_err(|_| TemplateError::Port)?),
            None if rest.is_empty() => None,
            None => return Err(TemplateError::Unsupported),
        };
        Ok(Template { function, port })
    }

    pub(super) fn evaluate(&self, addresses: &[HostAddress]) -> Result<String, TemplateError> {
        let usable = || addresses.iter().filter(|it| is_forwardable(it.ip));
        let by_version_and_size = |it: &&HostAddress| (it.ip.is_ipv6(), it.prefix_len);
        let best = |private: bool| {
            usable()
                .filter(|it| it.is_up && is_private(it.ip) == private)
                .min_by_key(|it| (!it.has_default_route, by_version_and_size(it)))
        };
        let chosen = match &self.function {
            Function::Interface(pattern) => {
                usable().filter(|it| pattern.is_match(&it.interface)).min_by_key(by_version_and_size)
            }
            Function::Private => best(true),
            Function::Public => best(false),
        };
        let host = match chosen.ok_or_else(|| self.no_address(usable()))?.ip {
            IpAddr::V4(ip) => ip.to_string(),
            IpAddr::V6(ip) => format!("[{ip}]"),
        };
        Ok(match self.port {
            Some(port) => format!("{host}:{port}"),
            None => host,
        })
    }

    fn no_address<'a>(&self, usable: impl Iterator<Item = &'a HostAddress>) -> TemplateError {
        const LISTED_MAX: usize = 10;
        let describe = |it: &HostAddress| {
            format!("{} ({}{})", it.ip, it.interface, if it.is_up { "" } else { ", down" })
        };
        let listed: Vec<String> = usable.take(LISTED_MAX).map(describe).collect();
        let mut advice = if listed.is_empty() {
            "this host has only loopback, link-local or reserved addresses, which templates skip".to_owned()
        } else {
            format!("this host's usable addresses include {}", listed.join(", "))
        };
        let function = match &self.function {
            Function::Interface(pattern) => format!("GetInterfaceIP {}", Quoted(redacted(pattern.as_str()))),
            Function::Private => "GetPrivateIP".to_owned(),
            Function::Public => {
                advice.push_str(". If the host is behind NAT, specify its public IP address instead");
                "GetPublicIP".to_owned()
            }
        };
        TemplateError::NoAddress { function, advice }
    }
}

/// The value of a single Go string in backticks or double quotes. The only escapes are `\\` and `\"`.
fn string_literal(text: &str) -> Option<String> {
    if let Some(raw) = text.strip_prefix('`') {
        return raw.strip_suffix('`').filter(|raw| !raw.contains('`')).map(str::to_owned);
    }
    let (mut chars, mut value) = (text.strip_prefix('"')?.chars(), String::new());
    loop {
        match chars.next()? {
            '"' => return chars.next().is_none().then_some(value),
            '\\' => value.push(chars.next().filter(|c| matches!(c, '\\' | '"'))?),
            c => value.push(c),
        }
    }
}

/// An empty pattern is rejected: it would match every interface, and usually comes from an unset variable.
fn compile(pattern: &str) -> Option<Regex> {
    if !(1..=PATTERN_MAX).contains(&pattern.len()) {
        return None;
    }
    RegexBuilder::new(pattern).size_limit(PATTERN_SIZE_MAX).build().ok()
}

fn host_addresses() -> Result<Vec<HostAddress>, TemplateError> {
    let all =
        if_addrs::get_if_addrs().map_err(|error| TemplateError::Interfaces(reason(&error).to_string()))?;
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
fn is_forwardable(ip: IpAddr) -> bool {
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Evaluates a template on a host whose default route is on `eth1`, and whose `down0` is down.
    fn evaluate(text: &str, addresses: &[(&str, &str)]) -> Result<String, TemplateError> {
        let address = |&(interface, network): &(&str, &str)| {
            let (ip, prefix_len) = network.split_once('/').unwrap();
            HostAddress {
                interface: interface.to_owned(),
                ip: ip.parse().unwrap(),
                prefix_len: prefix_len.parse().unwrap(),
                is_up: interface != "down0",
                has_default_route: interface == "eth1",
            }
        };
        Template::parse(text)?.evaluate(&addresses.iter().map(address).collect::<Vec<_>>())
    }

    const HOST: &[(&str, &str)] = &[
        ("lo", "127.0.0.1/8"),
        ("down0", "11.0.0.1/8"),
        ("eth0", "169.254.0.1/16"),
        ("eth0", "fd00::1/8"),
        ("eth0", "10.1.0.5/24"),
        ("eth0", "10.2.0.5/16"),
        ("eth0", "12.0.0.1/24"),
        ("eth1", "192.168.0.5/24"),
        ("tun0", "fe80::1/64"),
        ("tun0", "fd01::1/64"),
    ];

    #[test]
    fn templates_select_addresses_as_go_sockaddr_does() {
        for (text, expected) in [
            ("{{ GetPrivateIP }}", "192.168.0.5"),
            ("{{GetPrivateIP}}:8301", "192.168.0.5:8301"),
            ("{{- GetPublicIP -}}", "12.0.0.1"),
            (r#"{{ GetInterfaceIP "eth0" }}"#, "10.2.0.5"),
            ("{{ GetInterfaceIP `^eth\\d$` }}:0", "10.2.0.5:0"),
            (r#"{{ GetInterfaceIP  "^(ens|eth)1\\b" }}"#, "192.168.0.5"),
            (r#"{{ GetInterfaceIP "tun" }}:1"#, "[fd01::1]:1"),
            (r#"[{{ GetInterfaceIP "tun0" }}]:1"#, "[fd01::1]:1"),
        ] {
            assert_eq!(evaluate(text, HOST).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn addresses_are_classified_by_rfc_6890() {
        for (network, is_private, is_public) in [
            ("100.64.0.1/10", true, false),
            ("100.128.0.1/24", false, true),
            ("172.31.0.1/16", true, false),
            ("172.32.0.1/16", false, true),
            ("198.19.0.1/15", true, false),
            ("192.0.2.1/24", false, false),
            ("240.0.0.1/24", false, false),
            ("2001:db8::1/64", false, false),
            ("2600::1/64", false, true),
            ("fc00::1/64", true, false),
        ] {
            let found = |text| evaluate(text, &[("eth0", network)]).is_ok();
            assert_eq!(
                (found("{{GetPrivateIP}}"), found("{{GetPublicIP}}")),
                (is_private, is_public),
                "{network}"
            );
        }
    }

    #[test]
    fn other_templates_are_rejected() {
        use TemplateError::{Pattern, Port, Unsupported};
        for (text, expected) in [
            (r#"{{ GetPrivateInterfaces | include "network" "10.0.0.0/8" | attr "address" }}"#, Unsupported),
            (r#"{{ GetInterfaceIP "eth0" | printf "%s" }}"#, Unsupported),
            ("{{ GetPrivateIPs }}", Unsupported),
            ("{{ GetPrivateIP }} 127.0.0.1", Unsupported),
            ("127.0.0.1 {{ GetPrivateIP }}", Unsupported),
            ("{{ GetPrivateIP }} {{ GetPublicIP }}", Unsupported),
            ("{{ GetPrivateIP", Unsupported),
            ("{{ GetInterfaceIP eth0 }}", Unsupported),
            ("{{ GetInterfaceIP }}", Unsupported),
            (r#"{{ GetInterfaceIP "" }}"#, Pattern),
            (r#"{{ GetInterfaceIP "(" }}"#, Pattern),
            ("{{ GetPrivateIP }}:65536", Port),
        ] {
            assert_eq!(evaluate(text, HOST), Err(expected), "{text}");
        }
    }

    #[test]
    fn a_template_without_a_match_lists_the_alternatives() {
        let error = |text, addresses| evaluate(text, addresses).unwrap_err().to_string();
        assert_eq!(
            error(r#"{{ GetInterfaceIP "lo" }}"#, &HOST[..2]),
            "GetInterfaceIP \"lo\" found no address; this host's usable addresses include 11.0.0.1 (down0, down)"
        );
        assert!(error("{{ GetPublicIP }}", &HOST[..1]).contains("behind NAT"));
    }
}
