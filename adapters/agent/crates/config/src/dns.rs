//! Validated configuration of the DNS server (`adapters/agent/docs/configuration.md#dns`).

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use tidings_agent_catalog::registration::check_meta;
use tidings_agent_runtime::util::duration;

use super::error::ConfigError;
use super::net;
use super::settings::row;
use super::settings::values::Settings;

pub(super) const DNS_PORT: u16 = 8600;
const RECURSOR_PORT: u16 = 53;
/// Leaves room for service names within the 255 bytes of a DNS name.
const DOMAIN_MAX: usize = 128;

/// Configuration of the DNS server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DnsConfig {
    /// The first address on which the server listens, on UDP and TCP.
    pub addr: SocketAddr,
    /// A second domain with the same names, in lower case.
    pub alt_domain: Option<String>,
    /// Upstream DNS servers for names outside the domain, tried in this order.
    pub recursors: Vec<SocketAddr>,
    /// Time-out for each recursor.
    pub recursor_timeout: Duration,
    /// TTL of records about nodes, in seconds.
    pub node_ttl: u32,
    /// TTLs of records about services.
    pub service_ttl: ServiceTtl,
    /// The times in the SOA record.
    pub soa: Soa,
    /// Omits instances with a warning.
    pub only_passing: bool,
    /// Compresses names in messages.
    pub compression: bool,
    /// When a response with omitted records gets the `TC` bit.
    pub truncation: Truncation,
    /// Maximum answers in a datagram of 512 bytes.
    pub udp_answer_limit: usize,
    /// Maximum addresses per answer; `None`: no limit.
    pub a_record_limit: Option<usize>,
    /// Maximum bytes per datagram; `None`: 1,232 to other hosts, and the client's limit on this host.
    pub max_udp_size: Option<usize>,
    /// Adds node metadata as TXT records.
    pub node_meta_txt: bool,
}

/// When a response with omitted records gets the `TC` bit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Truncation {
    /// Never.
    Unsaid,
    /// If records did not fit, but not if only their number is limited.
    #[default]
    BySize,
    /// Always.
    Said,
}

/// The times in the SOA record, in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Soa {
    /// Refresh interval of a secondary server.
    pub refresh: u32,
    /// Retry interval after a failed refresh.
    pub retry: u32,
    /// Time until a secondary server discards the zone.
    pub expire: u32,
    /// TTL of negative answers.
    pub min_ttl: u32,
}

/// TTLs in seconds by service name: an exact match, else the longest prefix ending in `*`, else 0.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServiceTtl {
    exact: BTreeMap<String, u32>,
    /// Longest prefix first.
    prefixes: Vec<(String, u32)>,
}

impl ServiceTtl {
    fn new(settings: &BTreeMap<String, String>) -> Result<ServiceTtl, String> {
        let mut ttls = ServiceTtl::default();
        for (name, text) in settings {
            let wrong = |what: &str| format!("Invalid TTL for service '{name}': {what}");
            let time = duration::parse(text).map_err(|error| wrong(&error.to_string()))?;
            let ttl = seconds(time).map_err(|what| wrong(&what))?;
            let name = name.to_lowercase();
            match name.strip_suffix('*') {
                Some(prefix) => ttls.prefixes.push((prefix.to_owned(), ttl)),
                None => {
                    ttls.exact.insert(name, ttl);
                }
            }
        }
        ttls.prefixes.sort_by_key(|(prefix, _)| std::cmp::Reverse(prefix.len()));
        Ok(ttls)
    }

    /// The TTL of a service, whose name must be in lower case.
    #[must_use]
    pub fn of(&self, name: &str) -> u32 {
        let prefixed =
            || self.prefixes.iter().find(|(prefix, _)| name.starts_with(prefix)).map(|(_, ttl)| *ttl);
        self.exact.get(name).copied().or_else(prefixed).unwrap_or(0)
    }
}

fn seconds(time: Duration) -> Result<u32, String> {
    i32::try_from(time.as_secs())
        .map(i32::cast_unsigned)
        .map_err(|_| format!("{}s exceeds the maximum TTL of {}s", time.as_secs(), i32::MAX))
}

pub(super) fn zone_key(settings: &Settings) -> Result<Option<String>, ConfigError> {
    match &*settings.zone_key {
        "" => Ok(None),
        key if check_meta(&[(key.to_owned(), String::new())]).is_ok() => Ok(Some(key.to_owned())),
        key => Err(ConfigError::Setting {
            key: "dns_config",
            reason: format!("Invalid dns_config.zone_key: {key:?} is not a node_meta key, such as \"zone\""),
        }),
    }
}

impl Settings {
    #[doc(hidden)]
    pub fn zone_warning(&self) -> Option<String> {
        let key = &self.zone_key;
        (!key.is_empty() && self.node_meta.get(key).is_none_or(String::is_empty)).then(|| {
            format!(
                "DNS prefers no zone, because 'node_meta' lacks the key {key:?} from 'dns_config.zone_key'"
            )
        })
    }
}

impl DnsConfig {
    /// Checks the settings; `None`: DNS is off.
    ///
    /// # Errors
    /// The first invalid setting.
    pub(super) fn new(settings: &Settings) -> Result<Option<DnsConfig>, ConfigError> {
        let dns = &settings.dns;
        let addrs = addresses(settings)?;
        let addr = match addrs.first() {
            Some(addr) => *addr,
            None if dns.recursors.is_empty() => return Ok(None),
            None => {
                let reason = "-recursor requires the DNS server: set -dns-addr to enable it".to_owned();
                return Err(ConfigError::Setting { key: "recursors", reason });
            }
        };
        let alt_domain = match dns.alt_domain.as_str() {
            "" => None,
            text => Some(
                domain_name(text)
                    .ok_or_else(|| format!("Invalid alternative domain: '{text}' is not a valid DNS name"))
                    .map_err(ConfigError::setting("alt_domain"))?,
            ),
        };
        let number = |key, given| {
            row::number(key, given).map_err(String::from).map_err(ConfigError::setting("dns_config"))
        };
        let a_record_limit = number("dns_config.a_record_limit", dns.a_record_limit)?;
        let udp_answer_limit = number("dns_config.udp_answer_limit", dns.udp_answer_limit)?;
        let max_udp_size = number("dns_config.max_udp_size", dns.max_udp_size)?;
        Ok(Some(DnsConfig {
            addr,
            alt_domain,
            recursors: recursors(&dns.recursors, &addrs).map_err(ConfigError::setting("recursors"))?,
            recursor_timeout: row::time("dns_config.recursor_timeout", dns.recursor_timeout),
            node_ttl: seconds(dns.node_ttl)
                .map_err(|what| format!("Invalid 'dns_config.node_ttl': {what}"))
                .map_err(ConfigError::setting("dns_config.node_ttl"))?,
            service_ttl: ServiceTtl::new(&dns.service_ttl)
                .map_err(ConfigError::setting("dns_config.service_ttl"))?,
            soa: Soa {
                refresh: number("dns_config.soa.refresh", dns.soa_refresh)? as u32,
                retry: number("dns_config.soa.retry", dns.soa_retry)? as u32,
                expire: number("dns_config.soa.expire", dns.soa_expire)? as u32,
                min_ttl: number("dns_config.soa.min_ttl", dns.soa_min_ttl)? as u32,
            },
            only_passing: dns.only_passing,
            compression: !dns.disable_compression,
            truncation: match dns.enable_truncate {
                None => Truncation::BySize,
                Some(true) => Truncation::Said,
                Some(false) => Truncation::Unsaid,
            },
            udp_answer_limit,
            a_record_limit: Some(a_record_limit).filter(|limit| *limit > 0),
            max_udp_size: Some(max_udp_size).filter(|size| *size > 0),
            node_meta_txt: dns.node_meta_txt != Some(false),
        }))
    }
}

/// The addresses in `dns_addr`.
pub(super) fn addresses(settings: &Settings) -> Result<Vec<SocketAddr>, ConfigError> {
    let text = if settings.dev && settings.dns.addr.is_empty() { "127.0.0.1" } else { &settings.dns.addr };
    let resolve = |text: &str| {
        net::resolve_with_port(text, DNS_PORT).map_err(|error| format!("Invalid DNS address: {error}"))
    };
    net::resolve_all(text, resolve).map_err(ConfigError::setting("dns_addr"))
}

/// The domain in lower case without a trailing dot; `None` if it is invalid.
pub(super) fn domain_name(text: &str) -> Option<String> {
    let domain = text.strip_suffix('.').unwrap_or(text).to_lowercase();
    let fits = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    let label = |label: &str| (1..=63).contains(&label.len()) && label.chars().all(fits);
    (domain.len() <= DOMAIN_MAX && domain.split('.').all(label)).then_some(domain)
}

fn recursors(texts: &[String], own: &[SocketAddr]) -> Result<Vec<SocketAddr>, String> {
    let one = |text: &String| {
        let addr = net::resolve_with_port(text, RECURSOR_PORT)
            .map_err(|error| format!("Invalid recursor address: {error}"))?;
        if addr.ip().is_unspecified() {
            return Err(format!("Invalid recursor address: '{text}' must include a specific host"));
        }
        if own.contains(&addr) {
            return Err(format!("Invalid recursor address: '{text}' is this agent's own DNS address"));
        }
        Ok(addr)
    };
    texts.iter().map(one).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::dns_settings::DnsSettings;

    fn of(dns: DnsSettings) -> Result<Option<DnsConfig>, ConfigError> {
        DnsConfig::new(&Settings { dns, ..Settings::default() })
    }

    fn at(addr: &str) -> DnsSettings {
        DnsSettings { addr: addr.into(), ..DnsSettings::default() }
    }

    #[test]
    fn dns_is_off_by_default() {
        assert_eq!(of(DnsSettings::default()), Ok(None));
        let dev = DnsConfig::new(&Settings { dev: true, ..Settings::default() }).unwrap().unwrap();
        assert_eq!(dev.addr.to_string(), "127.0.0.1:8600");
        assert_eq!(of(at("[::1]")).unwrap().unwrap().addr.to_string(), "[::1]:8600");
        assert_eq!(of(at(":53")).unwrap().unwrap().addr.to_string(), "0.0.0.0:53");
    }

    #[test]
    fn without_settings_it_is_as_documented() {
        let config = of(at("127.0.0.1")).unwrap().unwrap();
        assert_eq!((config.node_ttl, config.service_ttl.of("web")), (0, 0));
        assert_eq!(config.soa, Soa { refresh: 3600, retry: 600, expire: 86_400, min_ttl: 0 });
        assert_eq!((config.udp_answer_limit, config.a_record_limit, config.max_udp_size), (3, None, None));
        assert_eq!(config.recursor_timeout, Duration::from_secs(2));
        assert!(config.compression && config.node_meta_txt && !config.only_passing);
        assert_eq!(config.truncation, Truncation::BySize);
    }

    #[test]
    fn the_longest_matching_pattern_sets_the_ttl() {
        let texts = [("*", "5s"), ("web", "20s"), ("db-*", "33s"), ("db-Primary*", "1m"), ("we*", "9s")];
        let texts = texts.map(|(name, text)| (name.to_owned(), text.to_owned())).into();
        let ttl = ServiceTtl::new(&texts).unwrap();
        for (name, expected) in [("web", 20), ("web2", 9), ("db-x", 33), ("db-primary-1", 60), ("x", 5)] {
            assert_eq!(ttl.of(name), expected, "{name}");
        }
    }

    #[test]
    fn invalid_settings_are_refused() {
        let here = || at("127.0.0.1:53");
        let soon = |text: &str| [("web".to_owned(), text.to_owned())].into();
        let cases = [
            (at("127.0.0.1:x"), "Invalid DNS address: address x: invalid port"),
            (
                DnsSettings { recursors: vec!["192.0.2.1".into()], ..DnsSettings::default() },
                "-recursor requires the DNS server: set -dns-addr to enable it",
            ),
            (
                DnsSettings { recursors: vec!["127.0.0.1".into()], ..here() },
                "Invalid recursor address: '127.0.0.1' is this agent's own DNS address",
            ),
            (
                DnsSettings { recursors: vec![":53".into()], ..here() },
                "Invalid recursor address: ':53' must include a specific host",
            ),
            (
                DnsSettings { alt_domain: "a..b".into(), ..here() },
                "Invalid alternative domain: 'a..b' is not a valid DNS name",
            ),
            (
                DnsSettings { udp_answer_limit: -1, ..here() },
                "'dns_config.udp_answer_limit' is -1, but must be from 1 to 65535",
            ),
            (
                DnsSettings { max_udp_size: 100, ..here() },
                "'dns_config.max_udp_size' is 100, but must be from 512 to 65507",
            ),
            (
                DnsSettings { soa_retry: 1 << 40, ..here() },
                "'dns_config.soa.retry' is 1099511627776, but must be from 1 to 2147483647",
            ),
            (
                DnsSettings { service_ttl: soon("5"), ..here() },
                "Invalid TTL for service 'web': time: missing unit in duration \"5\"",
            ),
            (
                DnsSettings { node_ttl: Duration::from_secs(1 << 31), ..here() },
                "Invalid 'dns_config.node_ttl': 2147483648s exceeds the maximum TTL of 2147483647s",
            ),
        ];
        for (settings, expected) in cases {
            assert_eq!(of(settings).unwrap_err().to_string(), expected);
        }
    }
}
