//! One agent has the store, all others pass requests on to it: as recorded, over kills, and with a second store. The agents
//! are processes.

pub(crate) mod agents;
mod channel;
mod detection;
mod early;
mod elsewhere;
mod reboots;
mod recorded;
mod stale;
mod waiting;
