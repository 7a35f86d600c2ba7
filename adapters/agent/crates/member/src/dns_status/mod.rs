//! What the DNS server reports to the metrics and to `doctor`.

pub mod counts;
pub mod recursor_health;

/// Why the DNS server cannot answer a query for its own domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LookupFailure {
    /// Its token can read nothing. That may be intended if no client uses DNS.
    Refused { has_clients: bool },
    /// It responds with SERVFAIL.
    Failed,
}

/// Tries a lookup as a DNS client would.
pub type LookupProbe = Box<dyn Fn() -> Option<LookupFailure> + Send + Sync>;
