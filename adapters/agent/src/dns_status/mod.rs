//! What the DNS server reports to the metrics and to `doctor`.

pub(crate) mod counts;
pub(crate) mod recursor_health;
