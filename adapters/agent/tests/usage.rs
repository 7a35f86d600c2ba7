//! Help, usage errors and hints for people who come from Consul.
