//! Hash maps for IDs that this node assigns.
//!
//! Each kind of `BTreeMap` adds about 12 kB of machine code to a program, and a hash map a third of that. The hasher has no
//! seed, so a peer must not be able to choose the keys. The order of iteration depends on the platform, so it must not affect
//! the node's output.

use foldhash::fast::FixedState;

pub(crate) type IdMap<K, V> = hashbrown::HashMap<K, V, FixedState>;
pub(crate) type IdSet<K> = hashbrown::HashSet<K, FixedState>;
