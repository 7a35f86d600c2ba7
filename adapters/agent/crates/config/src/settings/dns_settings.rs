//! DNS settings, before validation.

use std::collections::BTreeMap;
use std::time::Duration;

/// DNS settings as given; zero, empty and `false` mean unset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DnsSettings {
    /// Address of the DNS server, `HOST` or `HOST:PORT`; the port is 8600 if none is given.
    pub addr: String,
    /// A second domain under which the same names are found.
    pub alt_domain: String,
    /// Upstream DNS servers for names outside the domain, tried in this order.
    pub recursors: Vec<String>,
    /// Time-out for each recursor; 2 s by default.
    pub recursor_timeout: Duration,
    /// TTL of records about nodes; 0 by default.
    pub node_ttl: Duration,
    /// TTLs of records about services, such as `10s`, by name or by prefix (`db-*`); 0 by default.
    pub service_ttl: BTreeMap<String, String>,
    /// `REFRESH` of the SOA record in seconds; 3600 by default.
    pub soa_refresh: i64,
    /// `RETRY` in seconds; 600 by default.
    pub soa_retry: i64,
    /// `EXPIRE` in seconds; 86,400 by default.
    pub soa_expire: i64,
    /// `MINIMUM` in seconds: how long the absence of a name may be cached.
    pub soa_min_ttl: i64,
    /// Omits instances with a warning. Critical ones are always omitted.
    pub only_passing: bool,
    /// Does not compress names in messages.
    pub disable_compression: bool,
    /// Sets the `TC` bit whenever records are omitted, or never; by default if they did not fit.
    pub enable_truncate: Option<bool>,
    /// Maximum answers in a datagram of 512 bytes; 3 by default.
    pub udp_answer_limit: i64,
    /// Maximum addresses per answer; 0: no limit.
    pub a_record_limit: i64,
    /// Maximum bytes per datagram; by default 1,232 to other hosts, and the client's limit on this host.
    pub max_udp_size: i64,
    /// Adds node metadata as TXT records; on by default.
    pub node_meta_txt: Option<bool>,
}
