//! Background joins: to the seed addresses (`retry`), to the snapshot's members (`rejoin`), and by mDNS. `lookup` finds
//! seed addresses in SRV records and in the output of commands.

mod command;
pub mod lookup;
pub(crate) mod mdns;
pub(crate) mod rejoin;
pub(crate) mod retry;
