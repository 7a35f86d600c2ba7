//! Hash tables for domain names.

/// A fast hash with a random seed, because names come from the network.
pub(super) type Map<K, V> = std::collections::HashMap<K, V, foldhash::fast::RandomState>;

pub(super) type Set<T> = std::collections::HashSet<T, foldhash::fast::RandomState>;
