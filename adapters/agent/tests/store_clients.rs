//! What current Consul clients expect of keys, transactions and access control.
