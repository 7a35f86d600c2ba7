//! Check kinds, thresholds and definitions that current Consul clients register.
