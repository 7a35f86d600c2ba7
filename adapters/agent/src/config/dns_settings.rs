//! What files and flags may set of DNS.

use std::collections::BTreeMap;
use std::time::Duration;

/// What was given about DNS; zero, empty and `false` mean "not given".
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DnsSettings {
    /// Address of the DNS server, `HOST` or `HOST:PORT`; the port is 8600 if none is given.
    pub addr: String,
    /// A second domain under which the same names are found.
    pub alt_domain: String,
    /// Name servers that are asked for names outside the domain, in this order.
    pub recursors: Vec<String>,
    /// Time for each of them; 2 s by default.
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
    /// Leaves out instances with a check that warns. Critical ones are never answered.
    pub only_passing: bool,
    /// Writes names out in full instead of pointing to where they occurred before.
    pub disable_compression: bool,
    /// Sets the bit `TC` always when something was left out, or never; by default if it did not fit.
    pub enable_truncate: Option<bool>,
    /// Answers in a datagram of 512 bytes at most; 3 by default.
    pub udp_answer_limit: i64,
    /// Addresses in any answer at most; 0: no limit.
    pub a_record_limit: i64,
    /// Bytes of a datagram at most; by default 1,232 to other hosts, and to this one what the client takes.
    pub max_udp_size: i64,
    /// Adds the meta data of nodes as TXT records; on by default.
    pub node_meta_txt: Option<bool>,
}
