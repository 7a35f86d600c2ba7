//! IPv4 addresses in the targets of health checks and webhooks that are not written as four decimal numbers.
//!
//! URL parsers and the C library accept octal, hexadecimal and short forms, so `127.0.0.010` is 127.0.0.8 to them. The
//! API rejects all of these forms. Configuration files and stored checks may still contain them, and there the agent
//! only refuses to connect to an [ambiguous](NonstandardIpv4::is_ambiguous) address.

use std::net::Ipv4Addr;

use tidings_agent_runtime::util::quote::Quoted;
use url::Host;

/// A host that stands for an IPv4 address, but is not in dotted decimal form.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{} is not a standard IPv4 address: write four decimal numbers from 0 to 255, without leading zeros",
    Quoted(.0)
)]
pub struct NonstandardIpv4(String);

impl NonstandardIpv4 {
    /// Examines the host of a URL, whose scheme is optional.
    pub fn in_url(url: &str) -> Option<Self> {
        // URL parsers drop tabs and line breaks, and read a backslash as a slash.
        let url = url.trim_matches(|c: char| c <= ' ' || c.is_whitespace()).replace(['\t', '\n', '\r'], "");
        let is_http = |scheme: &str| ["http", "https"].iter().any(|it| scheme.eq_ignore_ascii_case(it));
        let rest = url.split_once(':').filter(|(scheme, _)| is_http(scheme)).map_or(&*url, |(_, rest)| rest);
        let authority = rest.trim_start_matches(['/', '\\']).split(['/', '\\', '?', '#']).next()?;
        Self::in_address(authority.rsplit('@').next()?)
    }

    /// Examines the host of `host:port`.
    pub fn in_address(address: &str) -> Option<Self> {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        // Some Go programs put brackets around IPv4 addresses too.
        let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        let is_decimal = !host.is_empty() && host.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
        let is_address = is_decimal || matches!(Host::parse(host), Ok(Host::Ipv4(_)));
        (is_address && host.parse::<Ipv4Addr>().is_err()).then(|| NonstandardIpv4(host.to_owned()))
    }

    /// The host as it was written.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether the author may have meant another address than the one that a URL parser reads. `10.0.0.010` is
    /// ambiguous, but `10.0.0.001` and `127.1` are not.
    pub fn is_ambiguous(&self) -> bool {
        let differs_in_octal = |part: &str| part.starts_with('0') && part.parse().is_ok_and(|it: u64| it > 7);
        // Escapes and full-width digits can hide a leading zero.
        !self.0.is_ascii() || self.0.contains('%') || self.0.split('.').any(differs_in_octal)
    }
}

/// Fills in `localhost` if an address or a URL has a port but no host, as in `:9000`. Go programs write their own
/// address that way.
pub fn with_default_host(target: &str) -> String {
    let start = target.find("://").filter(|at| !target[..*at].contains('/')).map_or(0, |at| at + 3);
    let authority = target[start..].split(['/', '?', '#']).next().unwrap_or_default();
    let host = authority.rfind('@').map_or(0, |at| at + 1);
    let mut target = target.to_owned();
    if authority[host..].strip_prefix(':').is_some_and(|port| port.parse::<u16>().is_ok()) {
        target.insert_str(start + host, "localhost");
    }
    target
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nonstandard_addresses_are_found_wherever_a_url_parser_reads_a_host() {
        for (url, host, is_ambiguous) in [
            ("http://127.0.0.010/", "127.0.0.010", true),
            (" HTTPS://u:p@a@0177.0.0.1:443?x", "0177.0.0.1", true),
            ("127.0.0.09:80/health", "127.0.0.09", true),
            ("http:\\\\127.0.0.0\t10\\x", "127.0.0.010", true),
            ("//127.0.0.010#x", "127.0.0.010", true),
            ("http://127.0.0.%3010/", "127.0.0.%3010", true),
            ("http://127.0.0.０１０/", "127.0.0.０１０", true),
            ("http://127.000.000.001/", "127.000.000.001", false),
            ("http://127.1/", "127.1", false),
            ("http://0x7f000001/", "0x7f000001", false),
            ("http://2130706433:80", "2130706433", false),
        ] {
            let found = NonstandardIpv4::in_url(url).expect(url);
            assert_eq!((found.as_str(), found.is_ambiguous()), (host, is_ambiguous), "{url}");
        }
        for url in [
            "http://127.0.0.10/010",
            "http://010:010@10.0.0.1/",
            "http://[127.0.0.1]:80/",
            "http://[::1]/",
            "http://[::ffff:10.0.0.1]:80/",
            "http://010.example/",
            "web.1:80",
            ":80",
            "",
        ] {
            assert_eq!(NonstandardIpv4::in_url(url), None, "{url}");
        }
    }
}
