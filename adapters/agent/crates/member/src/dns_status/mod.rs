//! What the DNS server reports to the metrics and to `doctor`.

pub mod counts;
pub mod recursor_health;
