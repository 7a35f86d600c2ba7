//! Persistent collections, and the hash functions that are the same on every platform.

pub(crate) mod btree;
pub(crate) mod hash;
pub(crate) mod id_map;
pub(crate) mod shared_code;
#[doc(hidden)]
pub mod trie;
