//! Names looked up at running agents: recorded look-ups, hostile packets, other name servers on both sides, `dig`.

pub(crate) mod client;
mod hostile;
mod names;
mod recorded;
mod recursors;
mod servers;
mod tagged;
mod zones;
