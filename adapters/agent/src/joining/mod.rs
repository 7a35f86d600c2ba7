//! Background joins: to the seed addresses (`retry`), to the snapshot's members (`rejoin`), and by mDNS.

pub(crate) mod mdns;
pub(crate) mod rejoin;
pub(crate) mod retry;
