//! Names looked up at running agents: recorded look-ups, hostile packets, other name servers on both sides, `dig`.

pub(crate) mod client;
mod dig;
mod hostile;
mod names;
mod recorded;
mod recursors;
mod resolvers;
mod servers;
mod silent;
mod tagged;
mod zones;

use crate::support::needs::MANY_IPS;
use crate::support::{Agent, AgentBuilder};

/// An agent that serves DNS, and has this address in its records.
fn agent_at(name: &str, ip: &str) -> AgentBuilder {
    // An agent that joins no other does not have to listen on the address.
    let flag = if MANY_IPS.is_met() { format!("-bind={ip}:0") } else { format!("-advertise={ip}") };
    Agent::named(name).dns().arg(flag)
}
